// Encoders for Kafka's compression formats. They take explicit literals and matches, so tests can build any valid or
// invalid body.

/** Literals, then a match that may overlap its own output. */
export interface Sequence {
  readonly literals: Uint8Array
  readonly distance: number
  readonly length: number
}

const repeated = (piece: readonly number[], times: number): Buffer =>
  Buffer.alloc(piece.length * times, Uint8Array.from(piece))

export function lz4Frame(blocks: readonly Uint8Array[]): Buffer {
  const parts = blocks.flatMap(block => {
    const size = Buffer.alloc(4)
    size.writeUInt32LE(block.length)
    return [size, block]
  })
  const head = Buffer.from([4, 0x22, 0x4d, 0x18, 0x60, 0x70, 0])
  return Buffer.concat([head, ...parts, Buffer.alloc(4)])
}

/** `last` holds the trailing literals, fewer than 15. */
export function lz4Block(list: readonly Sequence[], last: Uint8Array = Buffer.alloc(0)): Buffer {
  const parts = list.flatMap(({ distance, length, literals }) => [
    Buffer.of((Math.min(15, literals.length) << 4) | Math.min(15, length - 4)),
    lz4Length(literals.length),
    literals,
    Buffer.of(distance & 255, distance >>> 8),
    lz4Length(length - 4),
  ])
  return Buffer.concat([...parts, Buffer.of(last.length << 4), last])
}

/** The extra length bytes for a value that exceeds four bits. */
function lz4Length(value: number): Buffer {
  if (value < 15) return Buffer.alloc(0)
  const rest = value - 15
  return Buffer.concat([Buffer.alloc(Math.floor(rest / 255), 255), Buffer.of(rest % 255)])
}

/** The snappy-java header, which is followed by length-prefixed blocks. */
export const xerialHead = Buffer.from([
  0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0, 0, 0, 0, 1, 0, 0, 0, 1,
])

/** Declares an uncompressed size of `length`. Matches longer than 64 bytes are split. */
export function snappyBlock(
  list: readonly Sequence[],
  length: number,
  last: Uint8Array = Buffer.alloc(0),
): Buffer {
  const parts: Uint8Array[] = [Uint8Array.from(uvarint(length))]
  const literals = (bytes: Uint8Array): void => {
    if (bytes.length > 0) parts.push(Buffer.of((bytes.length - 1) << 2), bytes)
  }
  for (const each of list) {
    literals(each.literals)
    const match = (bytes: number): number[] => [
      ((bytes - 1) << 2) | 2,
      each.distance & 255,
      each.distance >>> 8,
    ]
    parts.push(repeated(match(64), Math.floor(each.length / 64)))
    if (each.length % 64 > 0) parts.push(Buffer.from(match(each.length % 64)))
  }
  literals(last)
  return Buffer.concat(parts)
}

/** A raw block or an RLE block. */
export type ZstdBlock = Uint8Array | { readonly byte: number; readonly times: number }

/** `window` must be a power of two. */
export function zstdFrame(blocks: readonly ZstdBlock[], window: number): Buffer {
  const parts = blocks.flatMap((block, i) => {
    const isRaw = block instanceof Uint8Array
    const size = isRaw ? block.length : block.times
    const head = (size << 3) | (isRaw ? 0 : 2) | Number(i === blocks.length - 1)
    const content = isRaw ? block : Buffer.of(block.byte)
    return [Buffer.of(head & 255, (head >>> 8) & 255, head >>> 16), content]
  })
  return Buffer.concat([
    Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0, (Math.log2(window) - 10) << 3]),
    ...parts,
  ])
}

export function uvarint(value: number): number[] {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 128)
  return [...bytes, rest]
}

const zstdBlockBytes = 128 << 10

/** Compresses the blocks that repeat one byte, and stores the others raw. */
export function zstdCompress(bytes: Buffer): Buffer {
  const blocks: ZstdBlock[] = []
  for (let at = 0; at < bytes.length; at += zstdBlockBytes) {
    const block = bytes.subarray(at, at + zstdBlockBytes)
    const byte = block[0] as number
    blocks.push(block.every(each => each === byte) ? { byte, times: block.length } : block)
  }
  return zstdFrame(blocks, zstdBlockBytes)
}
