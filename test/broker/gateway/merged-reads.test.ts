// Merging changes no record, offset, timestamp or gap, in any protocol and from any storage. The model is a `fetch`
// with `stored: true`, which merges nothing.

import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { connect, type ReadGap } from '../../../client/index.ts'
import { at, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { fetch as kafkaFetch, produce } from '../../../wire/kafka/messages/records.ts'
import { openEventStream } from '../../support/broker/gateway/event-stream.ts'
import { type Frame, RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { RawSubscriber } from '../../support/broker/gateway/raw-subscriber.ts'
import {
  type Entry,
  entriesOf,
  gapEntries,
  type Item,
  linesOf,
  spanOf,
} from '../../support/broker/gateway/read-items.ts'
import { withSide } from '../../support/broker/kafka/side-of.ts'
import {
  type MixedHistory,
  mixedPartitions,
  mixedTopic as topic,
  writeMixedTopic,
} from '../../support/broker/mixed-topic.ts'
import { overwriteReleasedBuffers } from '../../support/broker/pooled-buffers.ts'
import { sortSoon, untilStoredIn } from '../../support/broker/storage-kind.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { testSeed } from '../../support/seed.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

/** The offsets `[from, to)` of a partition. */
interface Range {
  readonly partition: number
  readonly from: number
  readonly to: number
}

/** The stored items of each partition, at present or as of a position. */
interface Model {
  readonly fields: { readonly asOf?: number }
  readonly items: readonly (readonly Item[])[]
  readonly entries: readonly (readonly Entry[])[]
  readonly ranges: readonly Range[]
}

type JsonBytes = string | { readonly base64: string } | null

/** A record or a gap of the HTTP API. */
interface JsonItem extends Pick<Item, 'gap' | 'next' | 'offset'> {
  readonly partition: number
  readonly timestamp: number
  readonly key: JsonBytes
  readonly value: JsonBytes
  readonly headers: Readonly<Record<string, JsonBytes>>
  readonly headerList?: readonly (readonly [string, JsonBytes])[]
}

const kafkaCodecs = ['none', 'gzip', 'zstd']

describe.each(['the tail cache', 'unsorted storage', 'sorted files'] as const)(
  `from %s (seed ${testSeed})`,
  storage => {
    const data = suiteDirectory()
    let running: RunningBroker
    let raw: RawClient
    let history: MixedHistory
    let present: Model
    let past: Model
    let random: FuzzRandom

    beforeAll(async () => {
      const isSorted = storage === 'sorted files'
      using _ = sortSoon()
      running = await startBroker({
        port: 0,
        logCleanerBackoffMs: 5,
        ...(isSorted
          ? { data, loglet: 'file,sync=60000ms,segment.bytes=100000' }
          : { loglet: 'memory' }),
        ...(storage !== 'the tail cache' && { tailCacheBytes: 0 }),
      })
      raw = await RawClient.connect(running.url)
      const seeded = new FuzzRandom(testSeed + storage.length)
      history = await withSide(running.url, side => writeMixedTopic(running, raw, side, seeded))
      present = await modelOf({})
      past = await modelOf({ asOf: history.asOf })
      await untilStoredIn(running, topic, storage)
    })

    beforeEach(() => {
      random = new FuzzRandom(testSeed)
      overwriteReleasedBuffers()
    })

    afterAll(async () => {
      raw.ws.terminate()
      await running.close()
    })

    async function fetchRange(
      { from, partition, to }: Range,
      fields: () => Frame,
    ): Promise<Item[]> {
      const items: Item[] = []
      for (let next = from; next < to; ) {
        const page = await raw.call('fetch', {
          topic,
          partition,
          from: next || 'beginning',
          ...fields(),
        })
        items.push(...(page['items'] as Item[]))
        next = page['next'] as number
      }
      return items
    }

    async function modelOf(fields: Model['fields']): Promise<Model> {
      const offsetsAt = async (edge: string): Promise<readonly { offset: number }[]> =>
        (await raw.call('listOffsets', { topic, at: edge, ...fields }))['offsets'] as []
      const [starts, ends] = [await offsetsAt('beginning'), await offsetsAt('end')]
      const ranges = mixedPartitions.map(partition => {
        const [from, to] = [starts[partition]?.offset ?? 0, ends[partition]?.offset ?? 0]
        return { partition, from, to }
      })
      const items = await Promise.all(
        ranges.map(range => fetchRange(range, () => ({ stored: true, ...fields }))),
      )
      return { fields, items, ranges, entries: await Promise.all(items.map(entriesOf)) }
    }

    /** Whole partitions in both models, and then parts, which usually start and end inside batches. */
    function* scenarios(): Generator<readonly [Model, readonly Range[]]> {
      for (const model of [present, past]) yield [model, model.ranges]
      for (const model of [present, present, past]) {
        const parts = model.ranges.map(({ partition, to }) => {
          const start = present.ranges[partition]?.from ?? 0
          const from = start + random.below(to - start)
          return { partition, from, to: from + 1 + random.below(to - from) }
        })
        yield [model, parts]
      }
    }

    /** Batches may extend beyond the range. */
    function expectEntries(
      model: Model,
      { from, partition, to }: Range,
      entries: readonly Entry[],
      view = (all: readonly Entry[]) => all,
    ): void {
      const lines = (all: readonly Entry[]): string[] =>
        linesOf(view(all.filter(([offset]) => offset >= from && offset < to)))
      const name = JSON.stringify({ partition, from, to, ...model.fields })
      expect(lines(entries), name).toEqual(lines(model.entries[partition] ?? []))
    }

    /** @returns how many of the items were merged from several batches */
    async function expectItems(
      model: Model,
      range: Range,
      items: readonly Item[],
      format: string,
    ): Promise<number> {
      const view =
        format === 'records' ? (all: readonly Entry[]) => asRecords(all, model) : undefined
      expectEntries(model, range, await entriesOf(items), view)
      let merged = 0
      for (const { batch, lsn, offset, timestamp } of items) {
        if (batch === undefined) continue
        const parts = (model.items[range.partition] ?? []).filter(
          part => part.offset >= offset && part.offset < offset + spanOf(batch),
        )
        expect([lsn, timestamp]).toEqual([parts.at(-1)?.lsn, parts.at(-1)?.timestamp])
        if (parts.length === 1) continue
        merged++
        expect(parts.slice(0, -1).filter(part => isAhead(part, model, range))).toEqual([])
      }
      return merged
    }

    const credit = (): number => random.pick([1, 300, 5000, 40_000, 4 << 20])

    it('the history has all kinds of gaps, and hides the transaction that was open', () => {
      const gapsOf = ({ entries }: Model): string[] =>
        entries.flat().flatMap(([, got]) => (typeof got === 'string' ? got : []))
      expect(new Set(gapsOf(present))).toEqual(new Set(['compacted', 'aborted', 'invalid']))
      expect(new Set(gapsOf(past))).toEqual(new Set(['compacted', 'aborted', 'invalid', 'trimmed']))
      const committed = new Map(present.entries[0])
      const hidden = past.entries[0]?.filter(
        ([offset, got]) => got === 'aborted' && committed.get(offset) !== 'aborted',
      )
      expect(hidden?.length).toBeGreaterThan(2)
    })

    describe.each(['batches', 'records'])('in the format %s', format => {
      const expectMerging = (merged: number): void => expect(merged > 20).toBe(format === 'batches')

      it('fetch returns the stored records', async () => {
        let merged = 0
        for (const [model, ranges] of scenarios()) {
          const fields = (): Frame => ({
            format,
            maxBytes: Math.max(credit(), credit()),
            ...model.fields,
          })
          for (const range of ranges)
            merged += await expectItems(model, range, await fetchRange(range, fields), format)
        }
        expectMerging(merged)
      })

      it.each(['subscribe', 'subscribeMany'] as const)(
        '%s delivers the stored records',
        async op => {
          const subscribers = [
            await RawSubscriber.connect(running.url),
            await RawSubscriber.connect(running.url, { kafkaCodecs }),
          ]
          let merged = 0
          for (const [model, ranges] of scenarios()) {
            const subscriber = random.pick(subscribers)
            const partitions = ranges.map(({ from, partition, to }) => {
              const isWhole = ranges === model.ranges
              return {
                topic,
                partition,
                ...(isWhole ? { from: 'beginning' } : { from, until: to }),
              }
            })
            const groups =
              op === 'subscribe'
                ? partitions
                : [{ partitions: partitions.map((each, slot) => ({ slot, ...each })) }]
            const subscriptions = await Promise.all(
              groups.map(group =>
                subscriber.subscribe(
                  op,
                  { ...group, ...model.fields, format, credit: credit() },
                  credit,
                ),
              ),
            )
            for (const [i, range] of ranges.entries()) {
              const [index, slot] = op === 'subscribe' ? [i, 0] : [0, i]
              const items = await subscriber.readTo(
                subscriptions[index] ?? expect.fail(),
                slot,
                range.to,
              )
              merged += await expectItems(model, range, items, format)
            }
          }
          expectMerging(merged)
        },
      )
    })

    it('a subscription with `stored` gets the batches byte for byte', async () => {
      const subscriber = await RawSubscriber.connect(running.url)
      const partitions = present.ranges.map(({ from, partition }) => ({
        slot: partition,
        topic,
        partition,
        from,
        stored: true,
      }))
      const set = await subscriber.subscribe(
        'subscribeMany',
        { partitions, credit: credit() },
        credit,
      )
      const batchesOf = (items: readonly Item[] = []): string[] =>
        items.flatMap(({ batch, lsn, offset }) =>
          batch ? `${offset} ${lsn} ${batch.toString('hex')}` : [],
        )
      for (const { partition, to } of present.ranges)
        expect(batchesOf(await subscriber.readTo(set, partition, to))).toEqual(
          batchesOf(present.items[partition]),
        )
    })

    it('the SDK reads the stored records', async () => {
      await using sdk = await connect(running.url)
      for (const [model, ranges] of scenarios()) {
        const range = ranges === model.ranges ? undefined : random.pick(ranges)
        const entries = mixedPartitions.map((): Entry[] => [])
        const onGap = ({ next, offset, partition, type }: ReadGap): void =>
          void entries[partition]?.push(...gapEntries(type, offset, next))
        const reader = sdk.read(topic, {
          ...(range
            ? { partition: range.partition, from: range.from, until: range.to }
            : { until: 'end' }),
          ...model.fields,
          as: 'bytes',
          keyAs: 'bytes',
          onCorrupt: 'skip',
          onGap,
        })
        for await (const record of reader) entries[record.partition]?.push([record.offset, record])
        for (const each of range ? [range] : ranges)
          expectEntries(model, each, entries[each.partition]?.sort(byOffset) ?? [], all =>
            withoutHoles(all, model),
          )
      }
    })

    it('HTTP pages have the stored records', async () => {
      for (const range of present.ranges) {
        const items: JsonItem[] = []
        for (let next = range.from; next < range.to; ) {
          const query = `partition=${range.partition}&from=${next}&max=${1 + random.below(100)}`
          const response = await fetch(httpUrl(running, `/topics/${topic}/records?${query}`))
          const page = (await response.json()) as { next: number; records: []; gaps?: [] }
          items.push(...page.records, ...(page.gaps ?? []))
          next = page.next
        }
        expectEntries(present, range, items.flatMap(jsonEntries).sort(byOffset))
      }
    })

    it('server-sent events have the stored records', async () => {
      for (const [model, ranges] of scenarios()) {
        if (model === past) continue
        const url = httpUrl(running, `/topics/${topic}/records`)
        const id = ranges.map(({ from, partition }) => `${partition}:${from}`).join()
        const stream = await openEventStream(url, { 'last-event-id': id })
        const last = model.ranges.map(({ partition, to }) => `${partition}:${to},`).join('')
        await until(() => stream.id.startsWith(last))
        for (const range of ranges) {
          const items = (stream.data as JsonItem[]).filter(
            ({ partition }) => partition === range.partition,
          )
          expect(items[0]?.offset).toBeGreaterThanOrEqual(range.from)
          expectEntries(model, range, items.flatMap(jsonEntries))
        }
      }
    })

    it('a Kafka client gets the batches of Kafka producers as they were sent', async () => {
      const [{ from, partition: index, to }, items] = [
        present.ranges[2] as Range,
        present.items[2] ?? [],
      ]
      const entries = new Map(present.entries[index])
      const fetched = new Map<number, string>()
      await withSide(running.url, async side => {
        for (let next = from; next < to; ) {
          const partitions = [{ index, fetchOffset: next, maxBytes: 20_000 }]
          const request = {
            maxWaitMs: 500,
            minBytes: 1,
            maxBytes: 1 << 20,
            isolationLevel: 0,
            sessionEpoch: -1,
          }
          const { topics } = await side.prepare(
            kafkaFetch,
            { ...request, topics: [{ name: topic, partitions }] },
            12,
          )
          // An invalid native batch cannot be converted.
          if (topics[0]?.partitions[0]?.errorCode !== 0) expect(entries.get(next++)).toBe('invalid')
          let rest = Buffer.from(topics[0]?.partitions[0]?.records as unknown as Uint8Array)
          for (; rest.length > 0; rest = rest.subarray(12 + rest.readInt32BE(at.length))) {
            const offset = Number(rest.readBigInt64BE())
            fetched.set(offset, rest.toString('hex', at.magic, 12 + rest.readInt32BE(at.length)))
            next = offset + rest.readInt32BE(at.lastOffsetDelta) + 1
          }
        }
      })
      const sent = new Set(history.produced.map(batch => batch.toString('hex', at.magic)))
      const unchanged = items
        .map(
          ({ batch, offset }) =>
            [offset, batch?.toString('hex', wrapperBytes + at.magic) ?? ''] as const,
        )
        .filter(([, bytes]) => sent.has(bytes))
      expect(unchanged.length).toBeGreaterThan(20)
      expect(unchanged.map(([offset]) => [offset, fetched.get(offset)])).toEqual(unchanged)
    })

    it('a batch with a record more than a minute after its append time ends a merged batch', async () => {
      const aheadMs = [0, 0, 30_000, 0, 600_000, 0, 0, 0, 0, 0]
      await raw.call('createTopic', { topic: 'ahead', partitions: 1 })
      const baseTimestamp = Date.now()
      for (const timestampDelta of aheadMs) {
        const batch = rawBatch([{ value: 'v', timestampDelta }], { baseTimestamp })
        await raw.call('publish', { batches: [{ topic: 'ahead', partition: 0, batch }] })
      }
      const request = { topic: 'ahead', partition: 0, from: 0 }
      const subscriber = await RawSubscriber.connect(running.url)
      const subscription = await subscriber.subscribe('subscribe', { ...request, credit: 1 << 20 })
      const fetched = (await raw.call('fetch', request))['items'] as Item[]
      for (const items of [fetched, await subscriber.readTo(subscription, 0, aheadMs.length)])
        expect(items.map(({ offset }) => offset)).toEqual([0, 5])
    })

    it('a reader whose `codecs` lack `none` gets no merged batch', async () => {
      await raw.call('createTopic', { topic: 'codecs', partitions: 1 })
      const batches = history.produced.slice(0, 10)
      await withSide(running.url, async side => {
        for (const records of batches) {
          const topics = [{ name: 'codecs', partitions: [{ index: 0, records }] }]
          await side.prepare(
            produce,
            { transactionalId: null, acks: -1, timeoutMs: 10_000, topics },
            9,
          )
        }
      })
      const subscriber = await RawSubscriber.connect(running.url, { kafkaCodecs })
      for (const codecs of [['gzip'], ['none']]) {
        const request = { topic: 'codecs', partition: 0, from: 0, codecs }
        const { end, items } = await subscriber.client.call('fetch', request)
        const subscription = await subscriber.subscribe('subscribe', {
          ...request,
          credit: 1 << 20,
        })
        const count = codecs.includes('none') ? 1 : batches.length
        expect(items).toHaveLength(count)
        expect(await subscriber.readTo(subscription, 0, end as number)).toHaveLength(count)
      }
    })
  },
)

const byOffset = ([a]: Entry, [b]: Entry): number => a - b

/** Whether a stored batch has a record more than a minute after its append time. */
function isAhead(
  { batch, offset, timestamp = 0 }: Item,
  model: Model,
  { partition }: Range,
): boolean {
  const next = offset + spanOf(batch as Buffer)
  const own = model.entries[partition]?.filter(([each]) => each >= offset && each < next) ?? []
  return own.some(([, got]) => typeof got !== 'string' && got.timestamp > timestamp + 60_000)
}

/** With `asOf`, readers that decode also report the holes inside a batch, which the model lacks. */
function withoutHoles(entries: readonly Entry[], { fields }: Model): Entry[] {
  return entries.filter(([, got]) => fields.asOf === undefined || got !== 'compacted')
}

/** The `records` format has only the last value of a header. */
function asRecords(entries: readonly Entry[], model: Model): Entry[] {
  return withoutHoles(entries, model).map(([offset, got]) => [
    offset,
    typeof got === 'string' ? got : { ...got, headers: [...new Map(got.headers)] },
  ])
}

function jsonEntries({
  gap,
  headerList,
  headers,
  key,
  next = 0,
  offset,
  timestamp,
  value,
}: JsonItem): Entry[] {
  if (gap !== undefined) return gapEntries(gap, offset, next)
  const bytes = (json: JsonBytes): Buffer | null =>
    typeof json === 'string' ? Buffer.from(json) : json && Buffer.from(json.base64, 'base64')
  const pairs = (headerList ?? Object.entries(headers)).map(
    ([name, json]) => [name, bytes(json) as Buffer] as const,
  )
  return [[offset, { timestamp, key: bytes(key), value: bytes(value), headers: pairs }]]
}
