// Compares the transcoder with the general conversion. TRANSCODE_SEEDS sets the number of random batches.

import { describe, expect, it } from 'vitest'
import { reencode, toKafka } from '../../../../broker/core/batches/convert.ts'
import {
  transcode,
  transcodeAll,
  transcodeLimits,
} from '../../../../broker/core/batches/transcode.ts'
import {
  batchHeaderBytes,
  compressBatch,
  encodeBatch,
  supportedCodecs,
  withBody,
} from '../../../../wire/batches/batch.ts'
import { BatchBuilder, type RecordInput } from '../../../../wire/batches/batch-builder.ts'
import { putU32 } from '../../../../wire/bytes/u64.ts'
import { at, kafkaCodecs } from '../../../../wire/kafka/kafka-batch.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

const seeds = Number(process.env.TRANSCODE_SEEDS ?? 200)
const now = 1_800_000_000_000
const noise = Uint8Array.from({ length: 70_000 }, (_, i) => Math.imul(i, 0x9e3779b1) >>> 24)
/** Around the sizes at which either format needs another byte. */
const edges = [0, 31, 32, 63, 64, 127, 128, 255, 256, 8191, 8192, 65_535, 65_536]
const names = ['', 'id', 'größe', '\ufeffbom', '🙂', 'n'.repeat(64), 'n'.repeat(300)]
const tags = [0, 0x7f, 0x90, 0x91, 0x92, 0x94, 0x95, 0xa0, 0xa1, 0xff]

/** Built as the SDK does, or sparse as after compaction. */
function randomBatch(random: FuzzRandom, recordsMax: number, hasLargeFields: boolean): Uint8Array {
  const field = (): Uint8Array => {
    const length = hasLargeFields && random.oneIn(40) ? random.pick(edges) : random.size(12)
    return noise.subarray(random.below(1000)).subarray(0, length)
  }
  const builder = new BatchBuilder({ bytesMax: transcodeLimits.bodyBytes, now })
  let offsetDelta = random.oneIn(3) ? -1 : undefined
  for (let left = 1 + random.size(recordsMax); left > 0; left--) {
    if (offsetDelta !== undefined) offsetDelta += 1 + random.size(1 << 20)
    const headers = random.size(hasLargeFields && random.oneIn(20) ? 100 : 2)
    const record = {
      key: random.oneIn(3) ? null : field(),
      value: random.oneIn(5) ? null : field(),
      headers: Array.from(
        { length: headers },
        () => [random.pick(hasLargeFields ? names : names.slice(0, 3)), field()] as const,
      ),
      ...(random.oneIn(2) ? { timestamp: now + 2 ** random.below(53) - random.below(2) } : {}),
    }
    builder.tryAppend(record, offsetDelta)
  }
  return builder.build()
}

/** The header stays valid, as in a batch that a broker accepts. */
function replaceBody(batch: Uint8Array, body: readonly number[]): Uint8Array {
  const header = batch.slice(0, batchHeaderBytes)
  putU32(header, 24, body.length)
  return withBody(header, Uint8Array.from(body), 'none')
}

function corruptBody(batch: Uint8Array, random: FuzzRandom): Uint8Array {
  const body = [...batch.subarray(batchHeaderBytes)]
  for (let left = 1 + random.size(2); left > 0; left--) {
    const byte = random.pick([random.pick(tags), 0xc0 + random.below(32), random.below(256)])
    const removed = random.pick([0, 1, 1, 1, 1, 2, body.length])
    body.splice(random.below(body.length + 1), removed, ...(random.oneIn(5) ? [] : [byte]))
  }
  return replaceBody(batch, body)
}

const text = (bytes: Uint8Array | undefined): string | undefined =>
  bytes && Buffer.from(bytes).toString('base64')
const transcoded = (batch: Uint8Array): string | undefined => text(transcode(batch))

describe('the transcoder', () => {
  it('converts what the SDK and compaction write without a fallback', async () => {
    for (let seed = 1; seed <= seeds; seed++) {
      const batch = randomBatch(new FuzzRandom(seed), 200, true)
      expect(transcoded(batch), `seed ${seed}`).toBe(text(await reencode(batch)))
    }
  })

  it('falls back or agrees for a corrupted body', async () => {
    const counts = { agreed: 0, malformed: 0, unusual: 0 }
    for (let seed = 1; seed <= 20 * seeds; seed++) {
      const random = new FuzzRandom(seed)
      const batch = corruptBody(randomBatch(random, 3, false), random)
      const expected = await reencode(batch).then(text, ({ code }) => code)
      const actual = transcoded(batch)
      if (actual === undefined) counts[expected === 'BATCH_CORRUPT' ? 'malformed' : 'unusual']++
      else {
        expect(actual, `seed ${seed}`).toBe(expected)
        counts.agreed++
      }
    }
    expect(Math.min(counts.agreed, counts.malformed)).toBeGreaterThan(seeds)
    expect(counts.unusual).toBeGreaterThan(0)
    expect(counts.unusual).toBeLessThan(counts.agreed / 2)
  })

  it('converts the batches of a range like single ones', () => {
    const random = new FuzzRandom(1)
    const batches = Array.from({ length: 300 }, () => {
      const batch = randomBatch(random, 5, false)
      return random.oneIn(3) ? corruptBody(batch, random) : batch
    })
    const expected = batches.map(batch => Buffer.from(transcode(batch) ?? []))
    const range = Buffer.concat(batches)
    const { lengths, output } = transcodeAll(
      range,
      batches.map(batch => range.indexOf(batch)),
    )
    expect(lengths).toEqual(expected.map(({ length }) => length))
    expect(text(output)).toBe(text(Buffer.concat(expected)))
  })

  it('reads the tags that only other msgpack encoders write', async () => {
    const headers = [0xdc, 0, 4, 0xa1, 97, 0xc4, 0, 0xdb, 0, 0, 0, 1, 98, 0xc4, 0]
    const body = [0x92, 0x94, 0xc0, 0xc0, ...headers, 0xcc, 200, 0x94, 0xc0, 0xc0, 0x90, 0]
    const batch = replaceBody(encodeBatch([{}, {}], { now }), body)
    expect(transcoded(batch)).toBe(text(await reencode(batch)))
  })

  it.each<[keyof typeof transcodeLimits, (size: number) => RecordInput[]]>([
    ['bodyBytes', size => [{ value: new Uint8Array(size - 10) }]],
    [
      'elements',
      size => [
        { headers: { a: '' } },
        ...Array.from({ length: size - 2 }, () => ({ value: 'x'.repeat(57) })),
      ],
    ],
  ])('falls back only beyond its limit of %s', async (limit, recordsFor) => {
    const largest = encodeBatch(recordsFor(transcodeLimits[limit]), { now })
    expect(transcoded(largest)).toBe(text(await reencode(largest)))
    expect(transcoded(encodeBatch(recordsFor(transcodeLimits[limit] + 1), { now }))).toBeUndefined()
  })
})

describe.each(supportedCodecs)('toKafka with the codec %s', codec => {
  it('agrees with the general conversion, and does not retain its input', async () => {
    const batches = Array.from({ length: 20 }, (_, seed) =>
      randomBatch(new FuzzRandom(seed), 200, true),
    )
    batches.push(encodeBatch([{ value: 'x'.repeat(transcodeLimits.bodyBytes) }], { now }))
    const stored = await Promise.all(batches.map(batch => compressBatch(batch, codec)))
    const expected = await Promise.all(stored.map(reencode))
    const converting = Promise.all(stored.map(toKafka))
    for (const batch of stored) batch.fill(0)
    const actual = await converting
    expect(actual.map(text)).toEqual(expected.map(text))
    const codecs = new Set(actual.map(batch => kafkaCodecs[batch[at.attributes + 1] as number]))
    expect(codecs).toEqual(new Set(codec === 'none' ? ['none'] : ['none', 'gzip']))
  })

  it('rejects a wrong CRC and a malformed body', async () => {
    const batch = await compressBatch(encodeBatch([{ value: 'x'.repeat(999) }], { now }), codec)
    const malformed = withBody(batch, batch.slice(batchHeaderBytes).fill(1), codec)
    for (const each of [malformed, batch.fill(0, 4, 8)])
      await expect(toKafka(each)).rejects.toMatchObject({ code: 'BATCH_CORRUPT' })
  })
})
