// The SDK's batch decoder. For stored Kafka batches, it is compared with the broker's conversion, which decompresses
// asynchronously.

import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { kafkaBatch, toNative } from '../../../broker/core/batches/convert.ts'
import { wrapInPlace } from '../../../broker/core/batches/stored-batch.ts'
import { BatchDecoder, yieldAfterBytes } from '../../../client/reader/batch-decoder.ts'
import { decodedElementsMax, syncBodyBytesMax } from '../../../wire/batches/batch-body.ts'
import { type BatchRecord, compressBatch, decodeBatch, encodeBatch } from '../../../wire/index.ts'
import { attribute, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { uvarint, zstdFrame } from '../../support/broker/core/batches/encoders.ts'
import { framings } from '../../support/client/reader/kafka-batches.ts'

const varint = (value: number): Uint8Array =>
  Uint8Array.from(uvarint(value < 0 ? -2 * value - 1 : 2 * value))
const field = (bytes: Uint8Array | null): Uint8Array =>
  bytes === null ? varint(-1) : Buffer.concat([varint(bytes.length), bytes])

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 300, size: 'max' }),
  fc.constantFrom('', 'text', '\uFEFFtext').map(text => Buffer.from(text)),
)
const nullable = fc.option(bytes, { freq: 3 })
const record = fc.record({
  skipped: fc.oneof(fc.constant(0), fc.nat(20_000)),
  timestampDelta: fc.oneof(fc.integer({ min: -200, max: 200 }), fc.integer()),
  key: nullable,
  value: nullable,
  headers: fc.array(fc.tuple(bytes, nullable), { maxLength: 3 }),
})
const batch = fc.record({
  records: fc.array(record, { maxLength: 6 }),
  skippedAtEnd: fc.nat(2),
  framing: fc.constantFrom(...Object.values(framings)),
  flags: fc.constantFrom(0, attribute.logAppendTime, attribute.transactional),
  baseTimestamp: fc.constantFrom(-1, 0, 1_700_000_000_000, Number.MAX_SAFE_INTEGER - 100),
})
type Batch = typeof batch extends fc.Arbitrary<infer T> ? T : never

function wrap(body: Uint8Array, fields: Partial<Parameters<typeof kafkaBatch>[1]>): Uint8Array {
  const defaults = { attributes: 0, span: 1, count: 1, baseTimestamp: 0, maxTimestamp: 0 }
  const kafka = kafkaBatch(body, { ...defaults, ...fields })
  return wrapInPlace(Buffer.concat([Buffer.alloc(wrapperBytes), kafka]), wrapperBytes, kafka.length)
}

function encode(batch: Batch, change = (body: Buffer): Uint8Array => body): Uint8Array {
  const { baseTimestamp, flags, framing, records, skippedAtEnd } = batch
  let offsetDelta = -1
  const encoded = records.map(({ headers, key, skipped, timestampDelta, value }) => {
    offsetDelta += 1 + skipped
    const head = [Uint8Array.of(0), varint(timestampDelta), varint(offsetDelta)]
    const tail = [varint(headers.length), ...headers.flat().map(field)]
    return field(Buffer.concat([...head, field(key), field(value), ...tail]))
  })
  return wrap(change(Buffer.from(framing.pack(Buffer.concat(encoded)))), {
    attributes: flags | framing.id,
    span: offsetDelta + 1 + skippedAtEnd,
    count: records.length,
    baseTimestamp,
    maxTimestamp: baseTimestamp + 50,
  })
}

const hex = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString('hex')
const comparable = (records: readonly BatchRecord[] | undefined): unknown =>
  records?.map(({ key, value, headers, ...rest }) => ({
    ...rest,
    key: hex(key),
    value: hex(value),
    headers: headers.map(([name, headerValue]) => [name, hex(headerValue)]),
  }))

const decode = (stored: Uint8Array): ReturnType<BatchDecoder['decode']> =>
  new BatchDecoder().decode(stored)

/** @returns whether the batch is valid */
async function expectSameAsConverted(stored: Uint8Array): Promise<boolean> {
  const converted = await toNative(stored, 0, true)
    .then(({ batch }) => decodeBatch(batch as Uint8Array))
    .catch(() => undefined)
  expect(comparable(await decode(stored))).toEqual(comparable(converted))
  return converted !== undefined
}

const runs = { seed: 32, numRuns: 150 }

it('returns the same records as the conversion', async () => {
  let valid = 0
  for (const each of await fc.sample(batch, runs))
    if (await expectSameAsConverted(encode(each))) valid++
  // The others are empty or have a timestamp beyond 2^53.
  expect(valid).toBeGreaterThan(75)
  expect(valid).toBeLessThan(runs.numRuns)
})

it('rejects the same malformed bodies as the conversion', async () => {
  let invalid = 0
  const changes = fc.tuple(batch, fc.nat(), fc.option(fc.nat(255)))
  for (const [each, position, byte] of await fc.sample(changes, runs)) {
    const stored = encode(each, body => {
      const at = position % Math.max(1, body.length)
      return byte === null
        ? body.subarray(0, at)
        : body.fill(byte, at, Math.min(at + 1, body.length))
    })
    if (!(await expectSameAsConverted(stored))) invalid++
  }
  expect(invalid).toBeGreaterThan(50)
  expect(invalid).toBeLessThan(runs.numRuns)
})

it('rejects a batch with any byte changed after the magic', async () => {
  const stored = wrap(field(Uint8Array.of(0, 0, 0, 1, 1, 0)), {})
  expect(await decode(stored)).toHaveLength(1)
  for (let at = 4; at < stored.length; at++)
    expect(await decode(stored.map((byte, i) => (i === at ? byte ^ 1 : byte)))).toBeUndefined()
})

/** One record whose value of `length` bytes is in the compressed `frame`. */
function around(codec: 'lz4' | 'zstd', frame: Uint8Array, length: number): Uint8Array {
  const { id, pack } = framings[codec]
  const head = Buffer.concat([Uint8Array.of(0, 0, 0), varint(-1), varint(length)])
  const before = Buffer.concat([varint(head.length + length + 1), head])
  return wrap(Buffer.concat([pack(before), frame, pack(varint(0))]), { attributes: id })
}

it.each([
  ['zstd', 'sized.zst'],
  ['zstd', 'streamed.zst'],
  ['lz4', 'linked.lz4'],
] as const)('reads %s from the reference tool: %s', async (codec, name) => {
  const numbers = Array.from({ length: 100_000 }, (_, i) => `${(i * 7919) % 997} `).join('')
  const frame = readFileSync(new URL(`../../fixtures/codecs/${name}`, import.meta.url))
  const value = (await decode(around(codec, frame, numbers.length)))?.[0]?.value
  expect(Buffer.from(value ?? []).equals(Buffer.from(numbers))).toBe(true)
  expect(value?.buffer.byteLength).toBeLessThan(numbers.length + 20)
})

function bomb(mebibytes: number): Uint8Array {
  const blocks = Array.from({ length: 8 * mebibytes }, () => ({ byte: 97, times: 128 << 10 }))
  return around('zstd', zstdFrame(blocks, 128 << 10), mebibytes << 20)
}

it('bounds the decompressed size of a batch, and of a delivery', async () => {
  expect(await decode(bomb(65))).toBeUndefined()
  const decoder = new BatchDecoder()
  expect(await decoder.decode(bomb(32))).toHaveLength(1)
  expect(await decoder.decode(bomb(32))).toHaveLength(1)
  expect(await decoder.decode(bomb(1))).toBeUndefined()
})

it('limits the records and headers of a batch together', async () => {
  const withHeaders = (count: number): Uint8Array => {
    const parts = [Uint8Array.of(0, 0, 0, 1, 1), varint(count), Buffer.alloc(2 * count)]
    return wrap(field(Buffer.concat(parts)), {})
  }
  expect(await decode(withHeaders(decodedElementsMax - 1))).toHaveLength(1)
  expect(await decode(withHeaders(decodedElementsMax))).toBeUndefined()
})

function kafkaWith(framing: keyof typeof framings, value: Uint8Array): Uint8Array {
  const { id, pack } = framings[framing]
  const record = Buffer.concat([Uint8Array.of(0, 0, 0), field(null), field(value), varint(0)])
  return wrap(pack(field(record)), { attributes: id })
}

const nativeWith = (codec: 'gzip' | 'zstd', value: Uint8Array): Promise<Uint8Array> =>
  compressBatch(encodeBatch([{ value }], { now: 1 }), codec)

type BatchWith = (value: Uint8Array) => Uint8Array | Promise<Uint8Array>
const compressed: readonly [string, BatchWith][] = [
  ['native gzip', value => nativeWith('gzip', value)],
  ['native zstd', value => nativeWith('zstd', value)],
  ['Kafka gzip', value => kafkaWith('gzip', value)],
]
const others = (['none', 'snappy', 'xerial', 'lz4', 'zstd'] as const).map(
  (name): [string, BatchWith] => [`Kafka ${name}`, value => kafkaWith(name, value)],
)

describe.each([...compressed, ...others])('a batch in %s', (_, batchWith) => {
  it('is decoded without a promise once its code is loaded, into plain byte arrays', async () => {
    const value = new Uint8Array(1000).fill(7)
    const stored = Buffer.from(await batchWith(value))
    await decode(stored)
    expect(decode(stored)).toStrictEqual([expect.objectContaining({ key: null })])
    expect((await decode(stored))?.[0]?.value).toStrictEqual(value)
  })

  it('is decoded with a promise if it is large', async () => {
    const value = Buffer.alloc(syncBodyBytesMax, 7)
    await decode(await batchWith(value.subarray(0, 1000)))
    const decoding = decode(await batchWith(value))
    expect(decoding).toBeInstanceOf(Promise)
    expect(value.equals((await decoding)?.[0]?.value as Uint8Array)).toBe(true)
  })
})

it.each(compressed)(
  'yields to the event loop during a large delivery in %s',
  async (_, batchWith) => {
    const stored = await batchWith(new Uint8Array(yieldAfterBytes / 8))
    await decode(stored)
    const decoder = new BatchDecoder()
    const yieldsBefore: number[] = []
    for (let i = 0; i < 20; i++) {
      let hasYielded = false
      const immediate = setImmediate(() => (hasYielded = true))
      expect(await decoder.decode(stored)).toHaveLength(1)
      clearImmediate(immediate)
      if (hasYielded) yieldsBefore.push(i)
    }
    expect(yieldsBefore).toEqual([8, 16])
  },
)
