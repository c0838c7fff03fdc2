// Tests the decompressors against frames from the reference tools, against a naive decoder, and with decompression
// bombs.

import { readFileSync } from 'node:fs'
import { array, assert, integer, oneof, property, record, uint8Array } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { withDecompressed } from '../../../../wire/kafka/decompressors.ts'
import type { KafkaCodec } from '../../../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import {
  lz4Block,
  lz4Frame,
  type Sequence,
  snappyBlock,
  xerialHead,
  type ZstdBlock,
  zstdFrame,
} from '../../../support/broker/core/batches/encoders.ts'

const fixture = (name: string): Uint8Array =>
  readFileSync(new URL(`../../../fixtures/codecs/${name}`, import.meta.url))
/** Copies the result, which is valid only during the callback. */
const decompress = (codec: KafkaCodec, bytes: Uint8Array): Promise<Uint8Array> =>
  withDecompressed(codec, bytes, async body => new Uint8Array(body))
const numbers = Array.from({ length: 100_000 }, (_, i) => `${(i * 7919) % 997} `).join('')

it.each([
  ['zstd', 'sized.zst'],
  ['zstd', 'streamed.zst'],
  ['lz4', 'linked.lz4'],
] as const)('opens %s as its own tool makes it: %s', async (codec, name) => {
  const text = Buffer.from(await decompress(codec, fixture(name))).toString()
  expect(text.length).toBe(numbers.length)
  expect(text === numbers).toBe(true)
  const twice = Buffer.concat([fixture(name), fixture(name)])
  expect((await decompress(codec, twice)).length).toBe(2 * numbers.length)
})

const sequences = array(
  record({
    literals: uint8Array({ minLength: 1, maxLength: 40 }),
    distance: integer({ min: 1, max: 300 }),
    length: oneof(integer({ min: 4, max: 64 }), integer({ min: 4, max: 100_000 })),
  }),
  { minLength: 1, maxLength: 8 },
)

/** A naive byte-by-byte decoder. Distances are clamped to be valid. */
function plain(list: readonly Sequence[]): {
  readonly bytes: Uint8Array
  readonly fitting: readonly Sequence[]
} {
  const bytes: number[] = []
  const fitting = list.map(each => {
    for (const byte of each.literals) bytes.push(byte)
    const distance = 1 + ((each.distance - 1) % bytes.length)
    for (let i = 0; i < each.length; i++) bytes.push(bytes[bytes.length - distance] as number)
    return { ...each, distance }
  })
  return { bytes: Uint8Array.from(bytes), fitting }
}

describe('random literals and matches', () => {
  it('decode like the naive decoder in LZ4', () =>
    assert(
      property(sequences, async list => {
        const { bytes, fitting } = plain(list)
        const found = await decompress('lz4', lz4Frame([lz4Block(fitting)]))
        expect(Buffer.compare(found, bytes)).toBe(0)
      }),
      { numRuns: 50 },
    ))

  it('decode like the naive decoder in Snappy', () =>
    assert(
      property(sequences, async list => {
        const { bytes, fitting } = plain(list)
        const found = await decompress('snappy', snappyBlock(fitting, bytes.length))
        expect(Buffer.compare(found, bytes)).toBe(0)
      }),
      { numRuns: 50 },
    ))
})

const mib = 1 << 20
const long = (length: number): Sequence => ({ literals: Uint8Array.of(97), distance: 1, length })
/** A frame of RLE blocks. */
const zstd = (blocks: number, times: number, window = 64 * mib): Buffer =>
  zstdFrame(
    Array.from({ length: blocks }, (): ZstdBlock => ({ byte: 97, times })),
    window,
  )
/** A length-prefixed empty block. */
const emptyBlock = Uint8Array.of(0, 0, 0, 1, 0)

/** Each body is smaller than 1 MiB. */
const bombs: readonly (readonly [name: string, codec: KafkaCodec, body: () => Uint8Array])[] = [
  ['one match of 60 MiB', 'lz4', () => lz4Frame([lz4Block([long(60 * mib)])])],
  ['200,000 empty blocks', 'lz4', () => lz4Frame(Array(200_000).fill(Buffer.alloc(1)))],
  ['90,000 empty frames', 'lz4', () => Buffer.concat(Array(90_000).fill(lz4Frame([])))],
  [
    '200,000 empty blocks',
    'snappy',
    () => Buffer.concat([xerialHead, Buffer.alloc(1_000_000, emptyBlock)]),
  ],
  ['15 MiB of short matches', 'snappy', () => snappyBlock([long(15 * mib)], 15 * mib + 1)],
]

describe('decompression bombs', () => {
  it.each(bombs)('do not block the event loop: %s (%s)', async (_, codec, body) => {
    const bytes = body()
    expect(bytes.length).toBeLessThan(mib)
    let ticks = 0
    let isOver = false
    const count = (): void => {
      ticks++
      if (!isOver) setImmediate(count)
    }
    count()
    // A rejection is also acceptable.
    await decompress(codec, bytes).catch(error =>
      expect(error).toMatchObject({ code: 'BATCH_CORRUPT' }),
    )
    isOver = true
    expect(ticks).toBeGreaterThan(1)
  })

  // The thread pool may be done before the event loop's next iteration, so this cannot count iterations.
  it.each([
    ['50,000 tiny blocks', () => zstd(50_000, 1), 50_001],
    ['60 MiB in 480 blocks', () => zstd(480, 128 << 10, 8 * mib), 60 * mib + 1],
  ])('leave the main thread: %s and a second frame (zstd)', async (_, body, length) => {
    const result = decompress('zstd', Buffer.concat([body(), zstd(1, 1)]))
    const afterMicrotasks = new Promise(resolve => process.nextTick(resolve, 'pending'))
    expect(await Promise.race([result, afterMicrotasks])).toBe('pending')
    expect((await result).length).toBe(length)
  })

  it.each([
    ['lz4', () => lz4Frame([lz4Block([long(70 * mib)])])],
    ['snappy', () => snappyBlock([long(mib)], 70 * mib)],
    ['zstd', () => zstd(600, 128 << 10)],
  ] as const)('give no more than they may (%s)', async (codec, body) => {
    expect(wireLimits.batchRawBytesMax).toBeLessThan(70 * mib)
    await expect(decompress(codec, body())).rejects.toMatchObject({ code: 'BATCH_CORRUPT' })
  })

  it('are rejected if many blocks would each shift a large window', async () => {
    const body = zstd(249_000, 1)
    await expect(decompress('zstd', body)).rejects.toMatchObject({ code: 'BATCH_CORRUPT' })
  })
})
