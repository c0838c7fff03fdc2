// Frames: the guard, decoder, field readers and encoder (wire/frames/).
//
// Invariants: BAD_FRAME is the only rejection; the decoder accepts whatever the guard accepts, and agrees with the
// reference decoder; field readers use only their two error codes; re-encoding a decoded frame is stable.

import * as fields from '../../../../wire/frames/fields.ts'
import { type Frame, packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { MsgpackGenerator } from '../../../support/fuzz/msgpack-generator.ts'
import type { FuzzRandom } from '../../../support/fuzz/random.ts'
import { difference, referenceDecode } from '../reference-msgpack.ts'
import { must, rejectedWith, type Target } from '../target.ts'

const badFrame = new Set(['BAD_FRAME'])
const badField = new Set(['INVALID_REQUEST', 'NUMBER_OUT_OF_RANGE'])
const readers = [
  fields.str, fields.uint, fields.int, fields.bool, fields.bin, fields.map, fields.array,
  fields.optStr, fields.optUint, fields.optInt, fields.optBool, fields.optBin, fields.optMap, fields.optArray,
] as const // biome-ignore format: a list
let counter = 0
let generator: MsgpackGenerator | undefined

export const frames: Target = {
  name: 'frames',
  bytesMax: 8192,
  seeds: () => [
    packFrame({ op: 'hello', id: 1, protocol: 1, client: 'fuzz' }),
    packFrame({
      op: 'produce',
      id: 2,
      topic: 't',
      partition: 0,
      batch: new Uint8Array(80),
      acks: -1,
    }),
    packFrame({ op: 'subscribe', id: 3, topic: 't', from: { timestamp: 1e12 }, codecs: ['none'] }),
    packFrame({ op: 'publish', id: 4, records: [{ topic: 't', value: 'v', headers: { a: 'b' } }] }),
    packFrame({ id: 5, list: Array.from({ length: 40 }, (_, i) => ({ i, text: 'x'.repeat(i) })) }),
    packFrame({ id: 2 ** 53 - 1, float: 0.1, negative: -(2 ** 40), nil: null, yes: true }),
    // Very long and deeply nested values.
    Uint8Array.from([0x81, 0xa1, 0x61, 0xdc, 0x20, 0, ...Array.from({ length: 8192 }, () => 0xc0)]),
    Uint8Array.from([0x81, 0xa1, 0x61, ...Array.from({ length: 6 }, () => 0x91), 0xc0]),
  ],
  generate: random => frameFrom(random),
  run: input => {
    let frame: Frame
    try {
      frame = unpackFrame(input)
    } catch (error) {
      must(
        (error as { details?: Frame }).details?.rule !== 'decoder',
        `the guard accepted a frame that the decoder rejects: ${(error as Error).message}`,
      )
      return rejectedWith(error, badFrame)
    }
    must(Object.getPrototypeOf(frame) === Object.prototype, 'a frame has a foreign prototype')
    for (const key in frame) {
      must(Object.hasOwn(frame, key), `${key} is inherited`)
      try {
        ;(readers[counter++ % readers.length] as (typeof readers)[number])(frame, key)
      } catch (error) {
        rejectedWith(error, badField)
      }
    }
    if (counter % 4 === 0) {
      const found = difference(referenceDecode(input), frame)
      must(found === undefined, `the reference decoder differs at ${found}`)
    }
    if (counter % 4 === 1) repack(frame)
    return true
  },
}

/** Generates a frame from the grammar. */
export function frameFrom(random: FuzzRandom): Uint8Array {
  if (generator?.random !== random) generator = new MsgpackGenerator(random)
  generator.begin()
  generator.pairs(random.size(12), 1 + random.below(8))
  return generator.end()
}

function repack(frame: Frame): void {
  const packed = packFrame(frame)
  const again = packFrame(unpackFrame(packed))
  must(Buffer.compare(packed, again) === 0, 'a round trip changes the bytes')
}
