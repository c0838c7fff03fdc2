// Kafka batches of any size in each codec and framing, and a topic that holds them.

import { gzipSync } from 'node:zlib'
import { expect } from 'vitest'
import { uvarint, xerialHead } from '../../broker/core/batches/encoders.ts'
import { type Codec, codecs } from '../../kafka/codecs.ts'
import type { Side } from '../../kafka/side.ts'
import { makeTopic, write } from '../../kafka/steps.ts'

/** Encodes `bytes` in pieces that are small enough for {@link codecs}. */
function inPieces(bytes: Uint8Array, pack: (piece: Uint8Array) => Uint8Array): Buffer {
  const starts = Array.from({ length: Math.ceil(bytes.length / 200) }, (_, i) => 200 * i)
  return Buffer.concat(starts.map(start => pack(bytes.subarray(start, start + 200))))
}

function xerialBlock(piece: Uint8Array): Uint8Array {
  const block = codecs.snappy.pack(piece)
  return Buffer.concat([Uint8Array.of(0, 0, 0, block.length), block])
}

const snappyLiteral = (piece: Uint8Array): Uint8Array =>
  Buffer.concat([Uint8Array.of(60 << 2, piece.length - 1), piece])

export const framings = {
  none: { id: 0, pack: bytes => bytes },
  gzip: { id: 1, pack: bytes => gzipSync(bytes) },
  snappy: {
    id: 2,
    pack: bytes =>
      Buffer.concat([Uint8Array.from(uvarint(bytes.length)), inPieces(bytes, snappyLiteral)]),
  },
  xerial: { id: 2, pack: bytes => Buffer.concat([xerialHead, inPieces(bytes, xerialBlock)]) },
  lz4: { id: 3, pack: bytes => inPieces(bytes, codecs.lz4.pack) },
  zstd: { id: 4, pack: bytes => inPieces(bytes, codecs.zstd.pack) },
} as const satisfies Readonly<Record<string, Codec>>

/** The broker accepts this, because it does not decompress produced batches. */
export const invalidLz4: Codec = { id: 3, pack: () => Buffer.from('not an LZ4 frame') }

/** Creates a topic with one batch of `count` records (`value 0`, `value 1`, …) for each codec. @returns its name */
export async function topicWith(
  side: Side,
  name: string,
  batches: readonly Codec[],
  count = 2,
): Promise<string> {
  const topic = await makeTopic(side, name)
  for (const codec of batches)
    expect(await write(side, { name: topic.name, index: 0 }, { codec, count })).toBe(0)
  return topic.name
}
