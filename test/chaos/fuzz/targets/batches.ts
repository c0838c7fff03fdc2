// Record batches: broker validation, decoding and the builder (wire/batches/).
//
// Invariants: only four error codes occur; the reference decoder accepts the same batches and returns the same records;
// records survive a round trip. `batches-gzip` does the same with compressed bodies, where the header bounds the
// decompressed size.

import { gzipSync } from 'node:zlib'
import {
  type BatchRecord,
  checkBatch,
  decodeBatch,
  decodeBatchSync,
  encodeBatch,
  readBatchHeader,
} from '../../../../wire/batches/batch.ts'
import { batchHeaderBytes } from '../../../../wire/batches/batch-builder.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { MsgpackGenerator } from '../../../support/fuzz/msgpack-generator.ts'
import type { FuzzRandom } from '../../../support/fuzz/random.ts'
import { type PlainRecord, referenceBatch } from '../reference-batch.ts'
import { must, rejectedWith, type Target } from '../target.ts'

const codes = new Set(['BATCH_CORRUPT', 'UNSUPPORTED_CODEC', 'MESSAGE_TOO_LARGE'])
const limit = { bytesMax: wireLimits.batchBytesMax }
let counter = 0
let generator: MsgpackGenerator | undefined

export const batches: Target = {
  name: 'batches',
  bytesMax: 8192,
  seeds,
  generate: generateBatch,
  reseal,
  run: input => {
    const expected = counter++ % 4 === 0 ? referenceBatch(input) : null
    let records: readonly BatchRecord[]
    try {
      checkBatch(input, limit)
      records = decodeBatchSync(input)
    } catch (error) {
      must(
        expected === null || expected === undefined,
        `the reference decoder accepts a rejected batch: ${(error as Error).message}`,
      )
      return rejectedWith(error, codes)
    }
    must(expected !== undefined, 'the reference decoder rejects it')
    if (expected !== null) same(expected, records)
    if (counter % 4 === 2) roundTrip(input, records)
    return true
  },
}

export const batchesGzip: Target = {
  name: 'batches-gzip',
  bytesMax: 8192,
  seeds: () => seeds().map(compressed),
  generate: random => compressed(generateBatch(random)),
  reseal: (input, random) => {
    if (input.length < batchHeaderBytes) return
    input[8] = random.oneIn(50) ? random.below(4) : 1
    reseal(input, random)
  },
  run: async input => {
    try {
      checkBatch(input, limit)
      const records = await decodeBatch(input)
      must(
        records.length === readBatchHeader(input).count,
        'the record count differs from the header',
      )
      return true
    } catch (error) {
      return rejectedWith(error, codes)
    }
  },
}

/** Fixes the CRC, and usually the lengths. */
export function reseal(batch: Uint8Array, random: FuzzRandom): void {
  if (batch.length < batchHeaderBytes) return
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length)
  if (!random.oneIn(8)) {
    view.setUint32(12, batch.length - batchHeaderBytes)
    if (batch[8] === 0) view.setUint32(24, batch.length - batchHeaderBytes)
  }
  view.setUint32(4, crc32(batch.subarray(8)))
}

export function seeds(): Uint8Array[] {
  const now = 1_700_000_000_000
  return [
    encodeBatch([{ value: 'v' }], { now }),
    encodeBatch([{ key: 'k', value: null, headers: { h: 'x' } }, { value: 'w' }], { now }),
    encodeBatch(Array.from({ length: 40 }, (_, i) => ({ key: `k${i}`, value: 'x'.repeat(i) })), { now }),
    encodeBatch([{ value: 'a', timestamp: 5 }, { value: 'b', timestamp: 2 ** 40 }], { now, offsetDeltas: [3, 9], span: 12 }),
    encodeBatch([{ value: 'p' }], { now, producer: { producerId: 7, producerEpoch: 2, baseSequence: 9 } }),
    encodeBatch([{ value: new Uint8Array(3000) }], { now }),
    encodeBatch([{ key: '', value: '', headers: [['a', ''], ['a', '1'], ['ü', '2']] }], { now }),
  ] // biome-ignore format: one batch a line
}

/** Generates a batch with a valid CRC. One in eight has header fields that disagree with the body. */
export function generateBatch(random: FuzzRandom): Uint8Array {
  if (generator?.random !== random) generator = new MsgpackGenerator(random)
  const count = 1 + random.size(random.oneIn(20) ? 200 : 6)
  const isSparse = random.oneIn(4)
  generator.begin()
  for (let i = 0; i < batchHeaderBytes; i++) generator.u8(0)
  generator.array(count)
  let offset = -1
  for (let i = 0; i < count; i++) {
    generator.array(isSparse ? 5 : 4)
    bytesOrNil(generator, random)
    bytesOrNil(generator, random)
    headers(generator, random)
    generator.uint(random.size(random.oneIn(30) ? 2 ** 31 : 100_000))
    offset += 1 + (random.oneIn(3) ? random.size(100) : 0)
    if (isSparse) generator.uint(offset)
  }
  const batch = generator.end()
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length)
  view.setUint16(0, 0xb101)
  batch[9] = (isSparse ? 1 : 0) | (random.oneIn(2) ? 2 : 0)
  view.setUint32(12, batch.length - batchHeaderBytes)
  view.setUint32(16, count)
  view.setUint32(20, isSparse ? offset + 1 + random.size(50) : count)
  view.setUint32(24, batch.length - batchHeaderBytes)
  view.setUint32(28, random.size(1000))
  view.setUint32(36, random.u32())
  view.setUint32(40, 1)
  if (random.oneIn(8))
    view.setUint32(8 + 4 * random.below(14), random.oneIn(2) ? random.u32() : random.size(300))
  view.setUint32(4, crc32(batch.subarray(8)))
  return batch
}

function bytesOrNil(to: MsgpackGenerator, random: FuzzRandom): void {
  if (random.oneIn(5)) to.u8(0xc0)
  else if (random.oneIn(100)) to.value(2)
  else to.binary(new Uint8Array(random.size(random.oneIn(20) ? 2000 : 60)).fill(random.u32()))
}

function headers(to: MsgpackGenerator, random: FuzzRandom): void {
  if (!random.oneIn(3)) return to.u8(0xc0)
  const pairs = random.size(random.oneIn(20) ? 40 : 4)
  to.array(pairs * 2 + (random.oneIn(60) ? 1 : 0))
  for (let i = 0; i < pairs; i++) {
    to.key()
    to.binary(new Uint8Array(random.size(20)))
  }
}

/** The same batch with a gzipped body, even if that is larger. */
function compressed(batch: Uint8Array): Uint8Array {
  const body = gzipSync(batch.subarray(batchHeaderBytes))
  const result = new Uint8Array(batchHeaderBytes + body.length)
  result.set(batch.subarray(0, batchHeaderBytes))
  result.set(body, batchHeaderBytes)
  const view = new DataView(result.buffer)
  view.setUint8(8, 1)
  view.setUint32(12, body.length)
  view.setUint32(4, crc32(result.subarray(8)))
  return result
}

function same(expected: readonly PlainRecord[], records: readonly BatchRecord[]): void {
  must(expected.length === records.length, 'the reference decoder gets a different record count')
  records.forEach((record, i) => {
    const other = expected[i] as PlainRecord
    const headersSame =
      record.headers.length * 2 === other.headers.length &&
      record.headers.every(
        ([name, value], n) =>
          name === other.headers[n * 2] &&
          Buffer.compare(value, other.headers[n * 2 + 1] as Uint8Array) === 0,
      )
    const isSame =
      record.timestamp === other.timestamp &&
      record.offsetDelta === other.offsetDelta &&
      sameBytes(record.key, other.key) &&
      sameBytes(record.value, other.value) &&
      headersSame
    must(isSame, `the reference decoder differs at record ${i}`)
  })
}

function sameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0
}

function roundTrip(input: Uint8Array, records: readonly BatchRecord[]): void {
  const { sparse, span, producerId, producerEpoch, baseSequence } = readBatchHeader(input)
  const again = encodeBatch(records, {
    now: 0,
    producer: { producerId, producerEpoch, baseSequence },
    ...(sparse ? { offsetDeltas: records.map(each => each.offsetDelta), span } : {}),
  })
  const decoded = decodeBatchSync(again)
  must(decoded.length === records.length, 'a round trip loses records')
  decoded.forEach((record, i) => {
    const before = records[i] as BatchRecord
    const isSame =
      record.timestamp === before.timestamp &&
      record.offsetDelta === before.offsetDelta &&
      sameBytes(record.key, before.key) &&
      sameBytes(record.value, before.value) &&
      record.headers.length === before.headers.length &&
      record.headers.every(
        ([name, value], n) =>
          name === before.headers[n]?.[0] && sameBytes(value, before.headers[n]?.[1] ?? null),
      )
    must(isSame, `a round trip changes record ${i}`)
  })
}
