import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import {
  fillerBatch,
  kafkaBatch,
  toKafka,
  toNative,
} from '../../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../../broker/core/batches/record-writer.ts'
import { retainRecords } from '../../../../broker/core/batches/retain-records.ts'
import { splitBatch } from '../../../../broker/core/batches/split-batch.ts'
import {
  checkStored,
  readStoredHeader,
  walkStored,
  wrapInPlace,
} from '../../../../broker/core/batches/stored-batch.ts'
import {
  type BatchRecord,
  compressBatch,
  decodeBatch,
  encodeBatch,
} from '../../../../wire/batches/batch.ts'
import { crc32c } from '../../../../wire/bytes/crc32c.ts'
import { at, recordsOf as bodyOf, wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

function recordsOf(count: number): BatchRecord[] {
  return Array.from({ length: count }, (_, i) => ({
    offsetDelta: i,
    // Unordered timestamps, some before the first.
    timestamp: 1_800_000_000_000 + ((i * 7919) % 1000) - 500,
    key: i % 3 === 0 ? null : bytes(`key ${i}`),
    value: i % 5 === 0 ? null : bytes('v'.repeat((i * 37) % 300)),
    headers: i % 4 === 0 ? [['name', bytes(`h${i}`)] as const, ['name', bytes('')] as const] : [],
  }))
}

/** A Kafka batch as the log stores it. */
function stored(records: readonly BatchRecord[], codec: 'none' | 'gzip' = 'none'): Uint8Array {
  const baseTimestamp = records[0]?.timestamp ?? 0
  const writer = new RecordWriter()
  for (const record of records) writer.add(record, record.timestamp - baseTimestamp)
  const body = writer.done()
  const batch = kafkaBatch(codec === 'gzip' ? gzipSync(body) : body, {
    attributes: codec === 'gzip' ? 1 : 0,
    span: (records.at(-1)?.offsetDelta ?? 0) + 1,
    count: records.length,
    baseTimestamp,
    maxTimestamp: Math.max(...records.map(({ timestamp }) => timestamp)),
  })
  return wrapped(batch)
}

function wrapped(batch: Uint8Array): Uint8Array {
  const memory = new Uint8Array(wrapperBytes + batch.length)
  memory.set(batch, wrapperBytes)
  return wrapInPlace(memory, wrapperBytes, batch.length)
}

async function readAll(batch: Uint8Array): Promise<BatchRecord[]> {
  const records: BatchRecord[] = []
  const visit = (record: BatchRecord): boolean => records.push(record) > 0
  await walkStored(batch, { from: 0, recordBytesMax: Number.MAX_SAFE_INTEGER, visit })
  return records
}

const plain = (records: readonly BatchRecord[]): unknown =>
  records.map(({ key, value, headers, ...rest }) => ({
    ...rest,
    key: key && [...key],
    value: value && [...value],
    headers: headers.map(([name, held]) => [name, [...held]]),
  }))

describe('a stored Kafka batch', () => {
  it.each(['none', 'gzip'] as const)('returns its records (%s)', async codec => {
    const records = recordsOf(300)
    const batch = stored(records, codec)
    expect(checkStored(batch, { bytesMax: 1 << 20 })).toMatchObject({
      codec,
      count: 300,
      span: 300,
    })
    expect(plain(await readAll(batch))).toEqual(plain(records))
  })

  it.each(['none', 'gzip'] as const)('round-trips through the native format (%s)', async codec => {
    const records = recordsOf(300)
    const own = (await toNative(stored(records, codec))).batch as Uint8Array
    expect(plain(await decodeBatch(own))).toEqual(plain(records))
    expect(plain(await readAll(wrapped(await toKafka(own))))).toEqual(plain(records))
  })

  it.each(['none', 'gzip'] as const)(
    'keeps its offsets when records are removed (%s)',
    async codec => {
      const records = recordsOf(100)
      const kept = records.filter(({ offsetDelta }) => offsetDelta % 5 === 2)
      const deltas = new Set(kept.map(({ offsetDelta }) => offsetDelta))
      const less = await retainRecords(stored(records, codec), deltas)
      const maxTimestamp = Math.max(...kept.map(({ timestamp }) => timestamp))
      expect(readStoredHeader(less)).toMatchObject({ codec, count: 20, span: 100, maxTimestamp })
      expect(plain(await readAll(less))).toEqual(plain(kept))
    },
  )

  it('keeps its attributes, producer and the bytes of the remaining records', async () => {
    // Key `k`, no value, and a header whose name is not UTF-8 and whose value is null.
    const record = (offsetDelta: number) => [
      22,
      0,
      0,
      2 * offsetDelta,
      2,
      107,
      1,
      2,
      4,
      255,
      254,
      1,
    ]
    const shape = { attributes: 0x18, span: 2, count: 2, baseTimestamp: 5, maxTimestamp: 9000 }
    const batch = kafkaBatch(Uint8Array.from([...record(0), ...record(1)]), shape) as Buffer
    batch.writeBigInt64BE(77n, at.producerId)
    const less = await retainRecords(wrapped(batch), new Set([1]))
    expect([...bodyOf(less)]).toEqual(record(1))
    expect(checkStored(less, { bytesMax: 1000 })).toMatchObject({
      producerId: 77,
      maxTimestamp: 9000,
      kafka: { appendTime: true, transactional: true },
    })
    const sent = Buffer.from(less.subarray(wrapperBytes))
    expect(sent.readUInt32BE(at.crc)).toBe(crc32c(sent.subarray(at.attributes)))
  })

  it('has exact timestamps after a first record without a timestamp', async () => {
    const records = recordsOf(2).map((record, i) => ({ ...record, timestamp: i === 0 ? -1 : 500 }))
    expect((await readAll(stored(records))).map(({ timestamp }) => timestamp)).toEqual([-1, 500])
  })

  it('is rejected when a byte is corrupted on disk', () => {
    const batch = stored(recordsOf(20))
    for (const position of [wrapperBytes, wrapperBytes + at.count, batch.length - 1]) {
      const corrupt = batch.slice()
      corrupt[position] = (corrupt[position] as number) ^ 1
      expect(() => checkStored(corrupt, { bytesMax: 1 << 20 })).toThrow(/CRC-32/)
    }
  })

  it('covers a gap with a filler batch that has no records', () => {
    const marker = Buffer.from(fillerBatch(5, 1000))
    expect(marker.readInt32BE(at.lastOffsetDelta)).toBe(4)
    expect(marker.readInt16BE(at.attributes)).toBe(0x30)
    expect(marker.readUInt32BE(at.crc)).toBe(crc32c(marker.subarray(at.attributes)))
  })
})

it('computes the CRC-32C of RFC 3720', () => {
  expect(crc32c(new Uint8Array(32))).toBe(0x8a91_36aa)
  expect(crc32c(new Uint8Array(32).fill(0xff))).toBe(0x62a8_ab43)
  expect(crc32c(Uint8Array.from({ length: 32 }, (_, i) => i))).toBe(0x46dd_794e)
  expect(crc32c(bytes('123456789'))).toBe(0xe306_9283)
})

it('still reads native batches', async () => {
  const own = encodeBatch([{ key: 'a', value: 'b' }], { now: 5 })
  expect(checkStored(own, { bytesMax: 1000 }).kafka).toBeUndefined()
  expect((await readAll(own)).length).toBe(1)
})

describe('a split batch', () => {
  const records = recordsOf(300)
  const native = encodeBatch(records, { now: 0 })
  /** Every seventh record is left out. */
  const route = ({ offsetDelta }: { offsetDelta: number }): number | undefined =>
    offsetDelta % 7 === 0 ? undefined : offsetDelta % 3

  it.each([
    ['native', () => native],
    ['native with gzip', () => compressBatch(native, 'gzip')],
    ['Kafka', () => stored(records)],
    ['Kafka with gzip', () => stored(records, 'gzip')],
  ])('has the records of each partition at consecutive offsets (%s)', async (_, create) => {
    const batch = await create()
    const parts = await splitBatch(batch, route)
    expect(new Set(parts.keys())).toEqual(new Set([0, 1, 2]))
    for (const [partition, part] of parts) {
      const own = records.filter(record => route(record) === partition)
      const expected = own.map((record, offsetDelta) => ({ ...record, offsetDelta }))
      expect(plain(await readAll(part))).toEqual(plain(expected))
      expect(checkStored(part, { bytesMax: 1 << 20 })).toMatchObject({
        codec: readStoredHeader(batch).codec,
        count: own.length,
        span: own.length,
        maxTimestamp: Math.max(...own.map(({ timestamp }) => timestamp)),
      })
    }
  })
})
