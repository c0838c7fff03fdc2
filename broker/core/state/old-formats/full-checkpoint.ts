// Reads checkpoint format 1, which has the whole state in one file. Releases before 0.5.0 wrote it.
//
//   0 magic "LLCP"   4 u32 format 1   8 u64 applied   16 pairs { u32 key length, u32 value length, key, value } …
//   end: u32 0, u32 CRC-32 of all preceding bytes

import type { Disk } from '../../../../loglets/ports/ports.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { getU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { checkpointMagic, chunkBytes } from '../checkpoints/files.ts'
import type { StorePair } from '../store/store.ts'

const format = 1
const headerBytes = 16

/** Streams the pairs; returns the applied position, or undefined if the file is not a complete checkpoint. */
export async function readFullFile(
  disk: Disk,
  path: string,
  onPair: (pair: StorePair) => void | Promise<void> = () => {},
): Promise<number | undefined> {
  const file = await disk.open(path)
  try {
    const size = await file.size()
    if (size < headerBytes + 8) return undefined
    const header = await file.read(0, headerBytes)
    const view = viewOf(header)
    if (view.getUint32(0) !== checkpointMagic || view.getUint32(4) !== format) return undefined
    let crc = crc32(header)
    const end = size - 8
    let rest: Uint8Array = new Uint8Array(0)
    for (let at = headerBytes; at < end; ) {
      // Read the rest of a partial pair in one call, so that even a large pair is concatenated only once. A pair larger
      // than the rest of the file means corruption.
      const missing = bytesMissing(rest)
      if (missing > end - at) return undefined
      const chunk = await file.read(at, Math.min(Math.max(chunkBytes, missing), end - at))
      if (chunk.length === 0) return undefined
      crc = crc32(chunk, crc)
      at += chunk.length
      rest = await takePairs(rest.length === 0 ? chunk : Buffer.concat([rest, chunk]), onPair)
    }
    const trailer = viewOf(await file.read(end, 8))
    if (rest.length > 0 || trailer.getUint32(0) !== 0 || trailer.getUint32(4) !== crc)
      return undefined
    return getU64(view, 8)
  } finally {
    await file.close()
  }
}

/** Bytes still needed for the pair at the start of `rest`; 1 if its length fields are incomplete. */
function bytesMissing(rest: Uint8Array): number {
  if (rest.length < 8) return 1
  const view = viewOf(rest)
  return 8 + view.getUint32(0) + view.getUint32(4) - rest.length
}

/** Calls `onPair` for each complete pair, and returns the remaining bytes. */
async function takePairs(
  bytes: Uint8Array,
  onPair: (pair: StorePair) => void | Promise<void>,
): Promise<Uint8Array<ArrayBuffer>> {
  const view = viewOf(bytes)
  let at = 0
  while (at + 8 <= bytes.length) {
    const keyEnd = at + 8 + view.getUint32(at)
    const end = keyEnd + view.getUint32(at + 4)
    if (end > bytes.length) break
    const pending = onPair([bytes.subarray(at + 8, keyEnd), bytes.subarray(keyEnd, end)])
    if (pending !== undefined) await pending
    at = end
  }
  return new Uint8Array(bytes.subarray(at))
}
