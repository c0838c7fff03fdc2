// Random batches of both formats, as the broker stores them. The encoders are independent of the product's, so they can
// also write the unusual encodings that the formats allow. Headers and CRCs are always valid, but bodies may not be.

import { gzipSync, zstdCompressSync } from 'node:zlib'
import { crc32 } from '../../../../../wire/bytes/crc32.ts'
import { crc32c } from '../../../../../wire/bytes/crc32c.ts'
import { at, attribute, wrapperBytes } from '../../../../../wire/kafka/kafka-batch.ts'
import type { FuzzRandom } from '../../../fuzz/random.ts'
import { uvarint } from './encoders.ts'

export type BatchFormat = 'native' | 'kafka'

export interface TestRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  /** The native format has no null value, so it gets an empty one. */
  readonly headers: readonly (readonly [name: Uint8Array, value: Uint8Array | null])[]
  readonly timestampDelta: number
}

export interface TestBatch {
  readonly format: BatchFormat
  readonly baseTimestamp: number
  readonly records: readonly TestRecord[]
  readonly codec?: 'gzip' | 'zstd'
  /** Leaves every other offset unused. */
  readonly isSparse?: boolean
  /** Only in Kafka's format. */
  readonly attributes?: number
  readonly producer?: {
    readonly producerId: number
    readonly producerEpoch: number
    readonly baseSequence: number
  }
  /** Chooses encodings that are wider than necessary. */
  readonly widen?: FuzzRandom
  /** Changes the uncompressed body. */
  readonly mutate?: (body: Buffer) => Buffer
}

/** The lengths at which an encoding or a way of copying changes. */
const edgeLengths = [0, 1, 3, 4, 5, 31, 32, 33, 63, 64, 127, 128, 255, 256, 257]
const validNames = ['', 'a', 'a', 'trace', 'größe', '鍵', '\ufeffbom', `${'n'.repeat(40)}é`].map(
  name => Buffer.from(name),
)
/** The bad byte is in each position of a word, and after a long prefix. */
export const invalidNames: readonly Buffer[] = [0, 1, 2, 3, 4, 40].map(prefix =>
  Buffer.from(`${'n'.repeat(prefix)}\xff`, 'latin1'),
)

export function randomBytes(random: FuzzRandom, length: number): Buffer {
  return Buffer.alloc(length, Buffer.from(Array.from({ length: 7 }, () => random.below(256))))
}

/** Records that any client could write, with timestamps up to a second after the base timestamp. */
export function randomRecords(
  random: FuzzRandom,
  count: number,
  names: readonly Uint8Array[] = validNames,
): TestRecord[] {
  const field = (): Buffer | null =>
    random.oneIn(6)
      ? null
      : randomBytes(random, random.oneIn(4) ? random.pick(edgeLengths) : random.below(20))
  return Array.from({ length: count }, (_, i) => ({
    key: field(),
    value: field(),
    headers: Array.from(
      { length: random.oneIn(3) ? random.pick([1, 1, 2, 2, 3, 7, 8, 9]) : 0 },
      () => [random.pick(names), field()] as const,
    ),
    timestampDelta: i === 0 ? 0 : random.size(1000),
  }))
}

/** Changes, inserts or removes a few bytes. */
export function mutateBody(random: FuzzRandom, body: Buffer): Buffer {
  const index = random.oneIn(2) ? random.size(body.length - 1) : random.below(body.length)
  const old = body[index] as number
  const tags = [0, 1, 0x7f, 0x80, 0x90, 0x94, 0x95, 0xa0, 0xc0, 0xc4, 0xc6, 0xcf, 0xdc, 0xdd, 0xff]
  const byte = random.pick([random.pick(tags), old + 1, old - 1, old + 2, old - 2, random.u32()])
  const [before, after] = [body.subarray(0, index), body.subarray(index + 1)]
  const changed = [before, Buffer.of(byte), after]
  const others = [
    [before],
    [before, after],
    [before, Buffer.of(byte, old), after],
    [body, Buffer.of(byte)],
  ]
  return Buffer.concat(random.oneIn(3) ? random.pick(others) : changed)
}

/** The stored form. A Kafka client sends it without the first `wrapperBytes`. */
export function encodeStored(batch: TestBatch): Buffer {
  const { codec, format, mutate = body => body } = batch
  const raw = mutate(format === 'native' ? nativeBody(batch) : kafkaBody(batch))
  const body = codec === undefined ? raw : codec === 'gzip' ? gzipSync(raw) : zstdCompressSync(raw)
  const stored =
    format === 'native' ? nativeBatch(batch, body, raw.length) : kafkaBatch(batch, body)
  stored.writeUInt32BE(crc32(stored.subarray(8)), 4)
  return stored
}

const spanOf = ({ isSparse, records }: TestBatch): number => records.length * (isSparse ? 2 : 1)

const maxTimestampOf = ({ baseTimestamp, records }: TestBatch): bigint =>
  BigInt(Math.max(0, baseTimestamp + Math.max(0, ...records.map(each => each.timestampDelta))))

function nativeBatch(batch: TestBatch, body: Buffer, rawLength: number): Buffer {
  const stored = Buffer.concat([Buffer.alloc(64), body])
  stored.set([0xb1, 1])
  stored.set([[undefined, 'gzip', 'zstd'].indexOf(batch.codec), batch.isSparse ? 1 : 0], 8)
  for (const [i, value] of [body.length, batch.records.length, spanOf(batch), rawLength].entries())
    stored.writeUInt32BE(value, 12 + 4 * i)
  stored.writeBigInt64BE(BigInt(batch.baseTimestamp), 32)
  stored.writeBigInt64BE(maxTimestampOf(batch), 40)
  return stored
}

function nativeBody({ isSparse, records, widen }: TestBatch): Buffer {
  /** `forms` has a tag, the size of the number after it, and the limit of that number. */
  const token = (value: number, forms: readonly (readonly [number, number, number])[]): Buffer => {
    const fitting = forms.filter(([, , limit]) => value < limit)
    const [tag = 0, size = 0] = (widen?.oneIn(4) ? widen.pick(fitting) : fitting[0]) ?? []
    if (size === 0) return Buffer.of(tag + value)
    const number = Buffer.alloc(8)
    if (tag === 0xcb) number.writeDoubleBE(value)
    else number.writeBigUInt64BE(BigInt(value))
    return Buffer.of(tag, ...number.subarray(8 - size))
  }
  const sized = (tag: number, ...sizes: number[]): [number, number, number][] =>
    sizes.map((size, i) => [tag + i, size, 256 ** size])
  const array = (length: number): Buffer => token(length, [[0x90, 0, 16], ...sized(0xdc, 2, 4)])
  const uint = (value: number): Buffer =>
    token(value, [[0, 0, 128], ...sized(0xcc, 1, 2, 4, 8), [0xd2, 4, 2 ** 31], [0xcb, 8, 2 ** 53]])
  const nil = Buffer.of(0xc0)
  const binary = (bytes: Uint8Array | null): Uint8Array[] =>
    bytes === null ? [nil] : [token(bytes.length, sized(0xc4, 1, 2, 4)), bytes]
  const parts = records.flatMap(({ headers, key, timestampDelta, value }, i) => [
    array(isSparse ? 5 : 4),
    ...binary(key),
    ...binary(value),
    headers.length === 0 && !widen?.oneIn(2) ? nil : array(2 * headers.length),
    ...headers.flatMap(([name, bytes]) => [
      token(name.length, [[0xa0, 0, 32], ...sized(0xd9, 1, 2, 4)]),
      name,
      ...binary(bytes ?? Buffer.alloc(0)),
    ]),
    uint(Math.abs(timestampDelta)),
    ...(isSparse ? [uint(2 * i)] : []),
  ])
  return Buffer.concat([array(records.length), ...parts])
}

function kafkaBatch(batch: TestBatch, body: Buffer): Buffer {
  const { attributes = 0, codec, producer } = batch
  const stored = Buffer.concat([Buffer.of(0xb1, 2), Buffer.alloc(67), body])
  const kafka = stored.subarray(wrapperBytes)
  const codecId = codec === undefined ? 0 : codec === 'gzip' ? 1 : 4
  kafka.writeInt32BE(kafka.length - 12, at.length)
  kafka.writeInt8(2, at.magic)
  kafka.writeInt16BE(attributes | codecId | (producer ? attribute.transactional : 0), at.attributes)
  kafka.writeInt32BE(spanOf(batch) - 1, at.lastOffsetDelta)
  kafka.writeBigInt64BE(BigInt(batch.baseTimestamp), at.baseTimestamp)
  kafka.writeBigInt64BE(maxTimestampOf(batch), at.maxTimestamp)
  kafka.writeBigInt64BE(BigInt(producer?.producerId ?? -1), at.producerId)
  kafka.writeInt16BE(producer?.producerEpoch ?? -1, at.producerEpoch)
  kafka.writeInt32BE(producer?.baseSequence ?? -1, at.baseSequence)
  kafka.writeInt32BE(batch.records.length, at.count)
  kafka.writeUInt32BE(crc32c(kafka.subarray(at.attributes)), at.crc)
  return stored
}

function kafkaBody({ isSparse, records, widen }: TestBatch): Buffer {
  const varint = (value: number): Buffer => {
    const bytes = uvarint(value < 0 ? -2 * value - 1 : 2 * value)
    const padding = widen?.oneIn(4) ? 1 + widen.size(3) : 0
    for (let i = 0; i < padding && bytes.length < 10; i++) bytes.push((bytes.pop() ?? 0) | 128, 0)
    return Buffer.from(bytes)
  }
  const field = (bytes: Uint8Array | null): Uint8Array[] =>
    bytes === null ? [varint(widen?.oneIn(8) ? -2 : -1)] : [varint(bytes.length), bytes]
  const parts = records.flatMap(({ headers, key, timestampDelta, value }, i) => {
    const record = Buffer.concat([
      Buffer.of(widen?.below(256) ?? 0),
      varint(timestampDelta),
      varint(isSparse ? 2 * i : i),
      ...field(key),
      ...field(value),
      varint(headers.length),
      ...headers.flat().flatMap(field),
    ])
    return [varint(record.length), record]
  })
  return Buffer.concat(parts)
}
