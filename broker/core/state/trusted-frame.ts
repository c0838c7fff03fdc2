// Unpacks frames that brokers wrote themselves: store rows and log commands. Their content was validated at request
// time, and the stricter limits for client frames must not apply: an unreadable row or entry would stop all brokers
// permanently.

import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'

/** Array items and map pairs: more than the largest entry or row can hold. */
const trustedElementsMax = 1 << 28

/** @throws BAD_FRAME if it is corrupt */
export function unpackTrusted(bytes: Uint8Array): Frame {
  return unpackFrame(bytes, { elementsMax: trustedElementsMax })
}

/** Like {@link unpackTrusted}, for a row whose encoder has the type `Row`. */
export function unpackRow<Row extends object>(bytes: Uint8Array): Readonly<Row> {
  return unpackTrusted(bytes) as Row
}
