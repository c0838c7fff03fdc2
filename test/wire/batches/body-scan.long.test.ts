// The streaming scan agrees with `readBody` on keys and records, for any body and any chunking.

import { gzipSync } from 'node:zlib'
import {
  array,
  assert,
  constantFrom,
  integer,
  option,
  property,
  record,
  string,
  tuple,
  uint8Array,
} from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  batchHeaderBytes,
  decodeBatch,
  encodeBatch,
  findKeyless,
  readBatchHeader,
  walkBatch,
} from '../../../wire/batches/batch.ts'
import { type BatchRecord, type BodyShape, readBody } from '../../../wire/batches/batch-body.ts'
import { BodyScan } from '../../../wire/batches/body-scan.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { decompressChunks } from '../../../wire/transport/platform.node.ts'
import { withCrc } from '../../support/broker/gateway/raw-client.ts'

const bytes = uint8Array({ maxLength: 300 })
const records = array(
  record({
    key: option(bytes, { freq: 6 }),
    value: option(bytes),
    headers: array(tuple(string(), bytes), { maxLength: 3 }),
    timestamp: integer({ min: 0, max: 2 ** 45 }),
  }),
  { minLength: 1, maxLength: 8 },
)
/** Chunk lengths; the last one repeats. */
const cuts = array(integer({ min: 0, max: 40 }), { minLength: 1, maxLength: 20 })
/** Positions to overwrite, in thousandths of the body. */
const corruptions = array(
  tuple(
    integer({ min: 0, max: 999 }),
    constantFrom(0, 1, 0x90, 0x94, 0xc0, 0xc4, 0xc6, 0xcf, 0xff),
  ),
  { maxLength: 2 },
)

/** Gaps between offsets; null for a dense batch. */
const gaps = option(array(integer({ min: 1, max: 3 }), { minLength: 8, maxLength: 8 }))

function sparseBy(count: number, spaces: readonly number[] | null) {
  if (spaces === null) return {}
  let last = -1
  return { offsetDeltas: spaces.slice(0, count).map(space => (last += space)), span: last + 3 }
}

function gzipped(batch: Uint8Array): Uint8Array {
  const body = gzipSync(batch.subarray(batchHeaderBytes), { level: 1 })
  const whole = Buffer.concat([batch.subarray(0, batchHeaderBytes), body])
  whole[8] = 1
  whole.writeUInt32BE(body.length, 12)
  return withCrc(whole)
}

function chunks(body: Uint8Array, lengths: readonly number[]): readonly Uint8Array[] {
  const cut: Uint8Array[] = []
  for (let at = 0, i = 0; at < body.length; i++) {
    const length = i < lengths.length ? (lengths[i] as number) : Math.max(1, lengths.at(-1) ?? 1)
    cut.push(Buffer.from(body.subarray(at, at + length)))
    at += length
  }
  return cut
}

function scanAll(scan: BodyScan, body: Uint8Array, lengths: readonly number[]): void {
  for (const chunk of chunks(body, lengths)) {
    scan.add(chunk)
    // Like decompressed chunks, each becomes invalid once it has been consumed.
    chunk.fill(0xaa)
  }
  scan.end()
}

/** Index of the first record without a key, or the code of the error. */
function scanned(body: Uint8Array, lengths: readonly number[], shape: BodyShape): number | string {
  const scan = new BodyScan(shape)
  return orCode(() => {
    scanAll(scan, body, lengths)
    return scan.keyless
  })
}

interface Selection {
  readonly from: number
  readonly recordBytesMax: number
  readonly records: number
}

function sizeOf({ key, value, headers }: BatchRecord): number {
  const inHeaders = headers.map(([name, held]) => Buffer.byteLength(name) + held.length)
  return inHeaders.reduce((a, b) => a + b, (key?.length ?? 0) + (value?.length ?? 0))
}

const plain = (bytes: Uint8Array | null): string | null =>
  bytes && Buffer.from(bytes).toString('hex')

/** What the visitor should receive for a record. */
function expectedVisit(record: BatchRecord, recordBytesMax: number): unknown {
  const size = sizeOf(record)
  return shown(
    size > recordBytesMax ? { ...record, key: null, value: null, headers: [] } : record,
    size,
  )
}

function shown(
  { offsetDelta, timestamp, key, value, headers }: BatchRecord,
  size: number,
): unknown {
  return {
    offsetDelta,
    timestamp,
    size,
    key: plain(key),
    value: plain(value),
    headers: headers.map(([name, held]) => [name, plain(held)]),
  }
}

function expectedOf(records: readonly BatchRecord[], selection: Selection): readonly unknown[] {
  return records
    .filter(({ offsetDelta }) => offsetDelta >= selection.from)
    .slice(0, selection.records)
    .map(each => expectedVisit(each, selection.recordBytesMax))
}

/** Collects visited records in the format of `expectedVisit`. */
function collector({ from, recordBytesMax, records }: Selection) {
  const taken: unknown[] = []
  return {
    taken,
    walk: {
      from,
      recordBytesMax,
      visit: (record: BatchRecord, size: number) => {
        taken.push(shown(record, size))
        return taken.length < records
      },
    },
  }
}

const wants = record({
  from: integer({ min: -3, max: 12 }),
  recordBytesMax: constantFrom(-1, 0, 50, 300, 100_000),
  records: integer({ min: 1, max: 10 }),
})

function read(body: Uint8Array, shape: BodyShape): number | string {
  return orCode(() => readBody(body, shape).findIndex(({ key }) => key === null))
}

function orCode(work: () => number): number | string {
  try {
    return work()
  } catch (error) {
    if (error instanceof LogloomError) return error.code
    throw error
  }
}

describe('the scan', () => {
  it('accepts and rejects the same bodies as readBody', async () => {
    let refused = 0
    await assert(
      property(records, cuts, corruptions, (list, lengths, harm) => {
        const batch = encodeBatch(list, { now: 1_000_000 })
        const body = batch.slice(batchHeaderBytes)
        for (const [place, byte] of harm) body[Math.floor((place / 1000) * body.length)] = byte
        const shape = readBatchHeader(batch)
        const expected = read(body, shape)
        if (expected === 'BATCH_CORRUPT') refused++
        expect(scanned(body, lengths, shape)).toBe(expected)
      }),
      { numRuns: 3000 },
    )
    expect(refused).toBeGreaterThan(100)
  })

  it('reads the offsets of sparse bodies', () => {
    const shape = { count: 2, span: 7, sparse: true, baseTimestamp: 5 }
    const body = (...offsets: readonly number[]): Uint8Array =>
      Uint8Array.from([0x92, ...offsets.flatMap(each => [0x95, 0xc4, 0, 0xc0, 0xc0, 0, each])])
    for (const offsets of [
      [0, 6],
      [3, 4],
      [4, 3],
      [3, 3],
      [0, 7],
    ])
      for (const length of [1, 3, 100])
        expect(scanned(body(...offsets), [length], shape)).toBe(read(body(...offsets), shape))
  })

  it('detects a truncated body and trailing bytes', () => {
    const batch = encodeBatch([{ key: 'k', value: 'a value' }], { now: 1 })
    const body = batch.subarray(batchHeaderBytes)
    const shape = readBatchHeader(batch)
    for (let length = 0; length < body.length; length++)
      expect(scanned(body.slice(0, length), [3], shape)).toBe('BATCH_CORRUPT')
    expect(scanned(Uint8Array.from([...body, 0xc0]), [3], shape)).toBe('BATCH_CORRUPT')
    expect(scanned(body.slice(), [3], shape)).toBe(-1)
  })
})

describe('visited records', () => {
  it('match those of readBody, as do the errors', async () => {
    let [refused, handedOut] = [0, 0]
    await assert(
      property(
        records,
        gaps,
        cuts,
        corruptions,
        wants,
        (list, spaces, lengths, harm, selection) => {
          const batch = encodeBatch(list, { now: 1_000_000, ...sparseBy(list.length, spaces) })
          const body = batch.slice(batchHeaderBytes)
          for (const [place, byte] of harm) body[Math.floor((place / 1000) * body.length)] = byte
          const shape = readBatchHeader(batch)
          const { taken, walk } = collector(selection)
          const result = orCode(() => {
            scanAll(new BodyScan(shape, walk), body, lengths)
            return 0
          })
          let expected: readonly BatchRecord[] = []
          const code = orCode(() => {
            expected = readBody(body, shape)
            return 0
          })
          expect(result).toBe(code)
          if (code === 'BATCH_CORRUPT') refused++
          else if (harm.length === 0) {
            expect(taken).toEqual(expectedOf(expected, selection))
            handedOut += taken.length
          }
        },
      ),
      { numRuns: 3000 },
    )
    expect(refused).toBeGreaterThan(100)
    expect(handedOut).toBeGreaterThan(500)
  })

  it('match those of decodeBatch for compressed batches of any size', async () => {
    await assert(
      property(
        integer({ min: 1, max: 30_000 }),
        integer({ min: 0, max: 400_000 }),
        integer({ min: 0, max: 1 << 30 }),
        wants,
        async (count, large, seed, some) => {
          const list = Array.from({ length: count }, (_, i) => ({
            key: i % 3 === 0 ? null : `k${i * seed}`,
            value: 'v'.repeat(i % 97 === 5 && i < 1000 ? large : (i * seed) % 130),
            headers: i % 7 === 0 ? ([['näme', `${i}`]] as [string, string][]) : [],
          }))
          const batch = gzipped(encodeBatch(list, { now: 1_000_000 }))
          const selection = { ...some, from: some.from * 700, records: some.records * 900 }
          const { taken, walk } = collector(selection)
          await walkBatch(batch, walk)
          expect(taken).toEqual(expectedOf(await decodeBatch(batch), selection))
        },
      ),
      { numRuns: 25 },
    )
  })
})

describe('decompressed chunks', () => {
  it('add up to the whole, and are freed after use', async () => {
    await assert(
      property(integer({ min: 0, max: 3 << 20 }), integer(), async (size, seed) => {
        const raw = Uint8Array.from({ length: size }, (_, i) => ((i >> 9) * seed) & 0xff)
        const copies: Uint8Array[] = []
        const seen: Uint8Array[] = []
        for await (const chunk of decompressChunks('gzip', gzipSync(raw), size)) {
          copies.push(Uint8Array.from(chunk))
          seen.push(chunk)
        }
        expect(Buffer.concat(copies).equals(raw)).toBe(true)
        const full = copies.filter(({ length }) => length === 256 << 10).length
        expect(seen.filter(({ length }) => length === 0).length).toBe(full)
      }),
      { numRuns: 20 },
    )
  })

  it('stop soon after the byte limit', async () => {
    let size = 0
    for await (const chunk of decompressChunks('gzip', gzipSync(Buffer.alloc(8 << 20)), 1000))
      size += chunk.length
    expect(size).toBeLessThanOrEqual(256 << 10)
  })
})

describe('a batch', () => {
  it('whose decompressed size differs from its header is rejected', async () => {
    const batch = encodeBatch([{ key: 'k', value: 'x'.repeat(2000) }], { now: 1 })
    const body = gzipSync(batch.subarray(batchHeaderBytes))
    const header = { ...readBatchHeader(batch), codec: 'gzip' as const }
    const whole = Buffer.concat([batch.subarray(0, batchHeaderBytes), body])
    expect(await findKeyless(whole, header)).toBe(-1)
    for (const rawLength of [header.rawLength - 1, header.rawLength + 1])
      await expect(findKeyless(whole, { ...header, rawLength })).rejects.toMatchObject({
        code: 'BATCH_CORRUPT',
      })
    await expect(findKeyless(whole.subarray(0, -9), header)).rejects.toMatchObject({
      code: 'BATCH_CORRUPT',
    })
  })
})
