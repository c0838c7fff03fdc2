// Merged batches against the decoders of the broker and of the SDK.

import { beforeAll, describe, expect, it } from 'vitest'
import {
  isMergedComplete,
  stage,
  stageIfIntact,
  takeMerged,
  tryMerge,
} from '../../../../broker/core/batches/merge.ts'
import { decodeStoredSync, verifyStored } from '../../../../broker/core/batches/stored-batch.ts'
import { BatchDecoder } from '../../../../client/reader/batch-decoder.ts'
import { type BatchRecord, verifyBatch } from '../../../../wire/batches/batch.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { attribute } from '../../../../wire/kafka/kafka-batch.ts'
import {
  type BatchFormat,
  encodeStored,
  invalidNames,
  mutateBody,
  randomBytes,
  randomRecords,
  type TestBatch,
} from '../../../support/broker/core/batches/random-batches.ts'
import { contentOf } from '../../../support/broker/gateway/read-items.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { someTime } from '../../../support/kafka/batches.ts'
import { testSeed } from '../../../support/seed.ts'

const formats = ['native', 'kafka'] as const
const allocate = (bytes: number): Uint8Array => new Uint8Array(bytes)
/** The distances at which the encoding of a timestamp delta changes. */
const distances = [7, 8, 16, 27, 28, 31, 32, 40].flatMap(bits => [2 ** bits - 1, 2 ** bits])

type Variation = (random: FuzzRandom, batch: TestBatch) => Partial<TestBatch>

/** The ways in which a batch differs from an ordinary one, and whether such batches are merged. */
const variations = {
  ordinary: ['always', () => ({})],
  longField: [
    'always',
    (random, { records }) => ({
      records: records
        .slice(0, 1)
        .map(record => ({ ...record, value: randomBytes(random, random.size(50_000)) })),
    }),
  ],
  manyHeaders: [
    'always',
    (random, { records }) => ({
      records: records.slice(0, 1).map(record => ({
        ...record,
        headers: Array.from({ length: 8 + random.size(300) }, () => [Buffer.from('h'), null]),
      })),
    }),
  ],
  appendTime: ['always', () => ({ attributes: attribute.logAppendTime })],
  transactional: [
    'always',
    () => ({ producer: { producerId: 7, producerEpoch: 1, baseSequence: 3 } }),
  ],
  muchLater: [
    'always',
    (random, { baseTimestamp }) => ({ baseTimestamp: baseTimestamp + random.pick(distances) }),
  ],
  oddBaseTimestamp: [
    'sometimes',
    random => ({
      baseTimestamp: random.pick([0, -1, -someTime, someTime - 1, 2 ** 52, 2 ** 53 - 2000]),
    }),
  ],
  oddDeltas: [
    'sometimes',
    (random, { records }) => ({
      attributes: random.oneIn(4) ? attribute.logAppendTime : 0,
      records: records.map(record => ({
        ...record,
        timestampDelta: random.pick([1, 1, -1]) * random.pick(distances),
      })),
    }),
  ],
  invalidNames: ['sometimes', random => ({ records: randomRecords(random, 3, invalidNames) })],
  wideEncodings: ['sometimes', random => ({ widen: random })],
  mutated: ['sometimes', random => ({ mutate: body => mutateBody(random, body) })],
  compressed: ['never', random => ({ codec: random.pick(['gzip', 'zstd'] as const) })],
  sparse: ['never', () => ({ isSparse: true })],
} as const satisfies Record<string, readonly [string, Variation]>
type Kind = keyof typeof variations
const kinds = Object.keys(variations) as Kind[]

function ordinary(random: FuzzRandom, format: BatchFormat, baseTimestamp: number): TestBatch {
  return { format, baseTimestamp, records: randomRecords(random, 1 + random.size(4)) }
}

/** @returns undefined if the decoder rejects the batch */
function decodedBy(decode: () => ReturnType<BatchDecoder['decode']>): string[] | undefined {
  try {
    return (decode() as readonly BatchRecord[] | undefined)?.map(contentOf)
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return undefined
    throw error
  }
}

/** The records of an uncompressed batch, if both decoders accept it. */
function decoded(batch: Uint8Array): string[] | undefined {
  const byBroker = decodedBy(() => decodeStoredSync(batch))
  const bySdk = decodedBy(() => new BatchDecoder().decode(batch))
  return bySdk?.join() === byBroker?.join() ? byBroker : undefined
}

/** Merges those of the batches that can be, from one staged range. */
function merge(batches: readonly Uint8Array[]): { isMerged: boolean[]; merged?: Uint8Array } {
  stage(Buffer.concat(batches))
  const isMerged: boolean[] = []
  let start = 0
  for (const { length } of batches) {
    isMerged.push(tryMerge(start, length, !isMerged.includes(true)) > 0)
    start += length
  }
  return isMerged.includes(true) ? { isMerged, merged: takeMerged(allocate) } : { isMerged }
}

// The SDK decodes synchronously once it has loaded its parser.
beforeAll(async () => {
  await new BatchDecoder().decode(encodeStored(ordinary(new FuzzRandom(1), 'kafka', 0)))
})

describe(`with seed ${testSeed}`, () => {
  it('a merged batch has the records of the batches that were accepted, and no trace of the others', () => {
    const random = new FuzzRandom(testSeed)
    const outcomes = new Set<string>()
    for (let round = 0; round < 400; round++) {
      const parts = Array.from({ length: 8 }, (_, i) => {
        // After an ordinary first batch, the others are not older than the merged one.
        const isAnchor = i === 0 && round % 4 > 0
        const kind = isAnchor ? 'ordinary' : random.oneIn(3) ? 'mutated' : random.pick(kinds)
        const batch = ordinary(random, random.pick(formats), someTime + i * random.below(2))
        const bytes = encodeStored({ ...batch, ...variations[kind][1](random, batch) })
        verifyStored(bytes)
        return { bytes, name: `${batch.format} ${kind}` }
      })
      const { isMerged, merged } = merge(parts.map(({ bytes }) => bytes))
      if (round % 4 > 0)
        for (const [i, { name }] of parts.entries()) outcomes.add(`${name} ${isMerged[i]}`)
      if (merged === undefined) continue
      const accepted = parts.filter((_, i) => isMerged[i]).map(({ bytes }) => bytes)
      const records = accepted.flatMap(bytes => decoded(bytes) ?? 'rejected by a decoder')
      expect(decoded(merged), `round ${round}`).toEqual(records)
      expect(Buffer.compare(merge(accepted).merged as Uint8Array, merged), `round ${round}`).toBe(0)
      const times = decodeStoredSync(merged).map(({ timestamp }) => timestamp)
      expect(verifyBatch(merged)).toMatchObject({
        span: records.length,
        maxTimestamp: Math.max(...times),
        producerId: 0,
      })
    }
    const frequency = (name: string): string =>
      !outcomes.has(`${name} true`)
        ? 'never'
        : outcomes.has(`${name} false`)
          ? 'sometimes'
          : 'always'
    const expected = Object.fromEntries(kinds.map(kind => [kind, variations[kind][0]]))
    const found = (format: BatchFormat): object =>
      Object.fromEntries(kinds.map(kind => [kind, frequency(`${format} ${kind}`)]))
    expect(found('kafka')).toEqual(expected)
    // A native name is copied as it is, so it need not be UTF-8.
    expect(found('native')).toEqual({ ...expected, invalidNames: 'always' })
  })

  it.each(formats)('a %s batch with a changed byte is merged only if it still decodes', format => {
    const random = new FuzzRandom(testSeed)
    const first = encodeStored(ordinary(random, format, someTime))
    const headers = [[Buffer.from('h'), Buffer.from('v')]] as const
    const records = [
      { key: null, value: Buffer.from('a'), headers, timestampDelta: 0 },
      { key: Buffer.from('k'), value: null, headers: [], timestampDelta: 200 },
    ]
    const batch = { format, baseTimestamp: someTime + 9, records }
    const bodyBytes = encodeStored(batch).length - (format === 'native' ? 64 : 69)
    const values = [0, 1, 2, 3, 4, 0x7f, 0x80, 0x90, 0x91, 0x93, 0x95, 0xa0, 0xc0, 0xc5, 0xcf, 0xff]
    const before = decoded(first) as string[]
    let rejected = 0
    for (let index = 0; index < bodyBytes; index++) {
      for (const value of values) {
        const bytes = encodeStored({ ...batch, mutate: body => body.fill(value, index, index + 1) })
        const { isMerged, merged } = merge([first, bytes])
        const added = isMerged[1] ? (decoded(bytes) ?? ['rejected by a decoder']) : []
        expect(decoded(merged as Uint8Array), `${value} at ${index}`).toEqual([...before, ...added])
        rejected += Number(!isMerged[1])
      }
    }
    expect(rejected).toBeGreaterThan(bodyBytes)
    expect(rejected).toBeLessThan(bodyBytes * (values.length - 1))
  })
})

describe.each(formats)('for %s batches', format => {
  const empty = { key: null, value: null, headers: [], timestampDelta: 0 }
  const batch = encodeStored({ format, baseTimestamp: someTime, records: [empty] })

  it('a merged batch of the smallest records is complete before it has 64 KiB', () => {
    stage(batch)
    let count = 0
    while (tryMerge(0, batch.length, count++ === 0) > 0 && !isMergedComplete(someTime));
    const merged = takeMerged(allocate)
    expect(merged.length).toBeGreaterThan(32 << 10)
    expect(merged.length).toBeLessThanOrEqual(64 << 10)
    expect(decodeStoredSync(merged)).toHaveLength(count)
  })

  it('a merged batch is complete once a record is later than the given time', () => {
    const records = [{ ...empty, timestampDelta: 500 }, empty]
    merge([batch, encodeStored({ format, baseTimestamp: someTime, records }), batch])
    expect([499, 500].map(ms => isMergedComplete(someTime + ms))).toEqual([true, false])
  })

  it('a wrong CRC is detected before the merged batch would replace it', () => {
    expect(stageIfIntact(batch)).toBe(true)
    for (const index of [4, 8, batch.length - 1])
      expect(stageIfIntact(batch.map((byte, i) => (i === index ? byte ^ 1 : byte)))).toBe(false)
  })
})
