// Gives group joins low priority while the event loop is busy. At startup, a thousand clients may join a group at once,
// and each join waits for the others anyway (service/groups/join-batcher.ts), so other requests go first.

import { packField } from '../../wire/frames/frame.ts'

/** The encoded `op` field of a join. */
const joinOpBytes = Buffer.concat([packField('op'), packField('joinGroup')])
/** Longer messages are not searched; only a join with many topics is larger. */
const searchedBytesMax = 4096

/** Detects a join by searching the raw bytes, because decoding is the very cost to postpone. */
export function isJoinRequest({ buffer, byteOffset, length }: Uint8Array): boolean {
  return length <= searchedBytesMax && Buffer.from(buffer, byteOffset, length).includes(joinOpBytes)
}
