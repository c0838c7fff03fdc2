// Preserves request strings that are not valid UTF-8.
//
// Languages with byte strings (PHP, Lua, Python 2) encode binary keys and values as msgpack strings. Decoding those as
// UTF-8 would insert replacement characters, and distinct keys could collide. So a request that contains such strings
// is decoded again from a copy in which they are retagged as binary. Header names must be text: an invalid one becomes
// `invalidUtf8Key`, which `publish` rejects.

import { isUtf8 } from 'node:buffer'
import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import { forEachString } from '../../../wire/frames/guard.ts'

/** Replaces a map key that is not UTF-8. It begins with a noncharacter, so no real text equals it. */
export const invalidUtf8Key = '\uFFFFnot UTF-8'
const invalidUtf8KeyBytes = Buffer.from(invalidUtf8Key)

/** Returns the frame, decoded again if `bytes` contains invalid UTF-8. `bytes` MUST be valid msgpack. */
export function preserveByteStrings(bytes: Uint8Array, frame: Frame): Frame {
  const chunks: Uint8Array[] = []
  let copied = 0
  forEachString(bytes, (token, start, end, isKey) => {
    if (isText(bytes, start, end)) return
    const text = isKey ? invalidUtf8KeyBytes : bytes.subarray(start, end)
    chunks.push(bytes.subarray(copied, token), isKey ? strHead(text) : binHead(text), text)
    copied = end
  })
  if (copied === 0) return frame
  return unpackFrame(Buffer.concat([...chunks, bytes.subarray(copied)]))
}

function isText(bytes: Uint8Array, start: number, end: number): boolean {
  // Short strings are usually ASCII, and checking that is cheaper than creating a view.
  if (end - start <= 32) {
    let at = start
    while (at < end && (bytes[at] as number) < 0x80) at++
    if (at === end) return true
  }
  return isUtf8(bytes.subarray(start, end))
}

const strHead = ({ length }: Uint8Array): Uint8Array => Uint8Array.of(0xa0 | length)

function binHead({ length }: Uint8Array): Uint8Array {
  const head = Buffer.alloc(5)
  head[0] = 0xc6
  head.writeUInt32BE(length, 1)
  return head
}
