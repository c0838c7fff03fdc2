// Splits a large message into `fragment` pushes, for a client that sees only whole WebSocket messages and could not
// otherwise tell a slow download from a dead connection (protocol.md 1.6).

import { binHeader, packFramePrefix } from '../../wire/frames/frame.ts'
import { SharedMessage } from '../../wire/transport/binary-frame.ts'

/** A quarter of a second at 30 kB/s, and half of a TLS record, which can only be decrypted as a whole. */
const fragmentBytes = 8192

const morePrefix = packFramePrefix({ op: 'fragment', more: true }, 'data')
const lastPrefix = packFramePrefix({ op: 'fragment' }, 'data')
const moreHeader = Buffer.concat([morePrefix, binHeader(fragmentBytes)])
const cache = new WeakMap<SharedMessage, readonly SharedMessage[]>()

/** The messages to send in its place: itself, if it is small. Connections that send the same message share them. */
export function fragmentsOf(message: SharedMessage): readonly SharedMessage[] {
  const bytes = message.chunks.reduce((sum, chunk) => sum + chunk.length, 0)
  if (bytes <= fragmentBytes) return [message]
  const fragments = cache.get(message) ?? split(message.chunks)
  cache.set(message, fragments)
  return fragments
}

function split(chunks: readonly Uint8Array[]): readonly SharedMessage[] {
  const fragments: SharedMessage[] = []
  let parts: Uint8Array[] = []
  let bytes = 0
  for (const chunk of chunks) {
    for (let at = 0; at < chunk.length; ) {
      if (bytes === fragmentBytes) {
        fragments.push(new SharedMessage([moreHeader, ...parts]))
        parts = []
        bytes = 0
      }
      const part = chunk.subarray(at, at + fragmentBytes - bytes)
      parts.push(part)
      bytes += part.length
      at += part.length
    }
  }
  return [...fragments, new SharedMessage([lastPrefix, binHeader(bytes), ...parts])]
}
