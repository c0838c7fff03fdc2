// Sweeps of random histories return what reads of single partitions do: for Kafka's Fetch, subscriptions and fetchMany.

import { afterAll, afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { ResponseRecords } from '../../../broker/kafka/fetch/response-records.ts'
import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import { fetch } from '../../../wire/kafka/messages/records.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import {
  corruptReads,
  type HistoryTarget,
  writeHistory,
} from '../../support/broker/random-history.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { describeBatches } from '../../support/kafka/batches.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

const seeds = Array.from({ length: Number(process.env.SWEEP_SEEDS ?? 16) }, (_, i) => i + 1)
/** What the histories have covered. */
const seen = new Set<string>()

afterEach(() => void vi.restoreAllMocks())

afterAll(() => {
  const kinds = ['aborted', 'compacted', 'gathered', 'lost', 'not gathered', 'trimmed']
  expect([...seen].sort()).toEqual(kinds)
})

/** One line for each batch, and for each offset of a gap. */
function describe(items: readonly Frame[], from: number): string[] {
  return items.flatMap(({ batch, gap, lsn, next, offset, timestamp }) => {
    const first = Math.max(from, Number(offset))
    if (typeof gap !== 'string')
      return [offset, lsn, timestamp, Buffer.from(batch as Uint8Array).toString('base64')].join()
    seen.add(gap)
    return Array.from({ length: Number(next) - first }, (_, i) => `${first + i} ${gap}`)
  })
}

/** The path for sparse reads: a `fetch` of one partition. */
async function readAlone(
  { raw, running, topic }: HistoryTarget,
  { partition, from, to }: Range,
  asOf?: number,
): Promise<Frame[]> {
  const { start = 0 } = running.broker.topicByName(topic.name)?.partitions[partition] ?? {}
  const items: Frame[] = from < start ? [{ gap: 'trimmed', offset: from, next: start }] : []
  for (let at = Math.max(from, start); at < to; ) {
    const fields = {
      topic: topic.name,
      partition,
      from: at,
      asOf: asOf ?? null,
      stored: true,
      maxWaitMs: 0,
    }
    const response = await raw.call('fetch', fields)
    items.push(...(response['items'] as Frame[]))
    at = response['next'] as number
  }
  return items
}

interface Range {
  readonly partition: number
  readonly from: number
  readonly to: number
}

async function rangesAt(
  { raw, topic }: HistoryTarget,
  random: FuzzRandom,
  asOf?: number,
): Promise<Range[]> {
  const [starts = [], ends = []] = await Promise.all(
    ['beginning', 'end'].map(async at => {
      const { offsets } = await raw.call('listOffsets', {
        topic: topic.name,
        at,
        asOf: asOf ?? null,
      })
      return (offsets as { offset: number }[]).map(({ offset }) => offset)
    }),
  )
  return ends
    .map((to, partition) => {
      const start = starts[partition] as number
      return { partition, from: start + (random.oneIn(4) ? random.below(to - start) : 0), to }
    })
    .filter(({ from, to }) => from < to)
}

async function checkFetchMany(target: HistoryTarget, random: FuzzRandom, asOf: number) {
  const ranges = (await rangesAt(target, random, asOf)).map(({ partition, from, to }) => ({
    partition,
    from,
    to: random.oneIn(3) ? to - random.below(to - from) : to,
  }))
  const found = new Map(ranges.map(range => [range.partition, { ...range, items: [] as Frame[] }]))
  for (let left = [...found.values()]; left.length > 0; left = left.filter(r => r.from < r.to)) {
    const partitions = left.map(({ partition, from, to }) => ({ partition, from, to }))
    const fields = { topic: target.topic.name, asOf, partitions, maxBytes: random.size(200_000) }
    const results = (await target.raw.call('fetchMany', fields))['results'] as Frame[]
    expect(results.length).toBeGreaterThan(0)
    for (const { partition, next, page } of results) {
      const range = found.get(partition as number) as (typeof left)[number]
      range.items.push(...(unpackFrame(page as Uint8Array)['items'] as Frame[]))
      range.from = next as number
    }
  }
  for (const range of ranges) {
    const lines = describe(await readAlone(target, range, asOf), range.from)
    const { items = [], from: next = 0 } = found.get(range.partition) ?? {}
    const expected = lines.filter(line => Number.parseInt(line, 10) < next)
    expect(describe(items, range.from)).toEqual(expected)
    expect(items.filter(({ offset }) => Number(offset) >= range.to)).toEqual([])
  }
}

async function checkSubscriptions(target: HistoryTarget, random: FuzzRandom): Promise<void> {
  const { running, topic } = target
  const ranges = await rangesAt(target, random)
  const client = await RawClient.connect(running.url)
  onTestFinished(() => client.close())
  const partitions = ranges.map(({ partition, from }, slot) => ({
    slot,
    topic: topic.name,
    partition,
    from,
  }))
  await client.call('subscribeMany', { partitions, credit: 64 << 20, stored: true })
  const deliveries = (pushes: readonly Frame[], slot: number): Frame[] =>
    pushes.flatMap(push => push['deliveries'] as Frame[]).filter(each => each['slot'] === slot)
  const pushes = await client.untilPushed(all =>
    ranges.every(({ to }, slot) => deliveries(all, slot).at(-1)?.['next'] === to),
  )
  for (const [slot, range] of ranges.entries()) {
    const items = deliveries(pushes, slot).flatMap(each => (each['items'] ?? []) as Frame[])
    expect(describe(items, range.from)).toEqual(
      describe(await readAlone(target, range), range.from),
    )
  }
}

async function checkKafka(target: HistoryTarget, random: FuzzRandom): Promise<void> {
  const ranges = await rangesAt(target, random)
  const found = new Map(ranges.map(range => [range.partition, { ...range, bases: [] as number[] }]))
  // Limits that stay the same let a read-ahead be used whole, and others cut it.
  const limits = { maxBytes: random.size(200_000), partitionBytes: 1 << 20 }
  for (let left = [...found.values()]; left.length > 0; left = left.filter(r => r.from < r.to)) {
    if (random.oneIn(4))
      Object.assign(limits, { maxBytes: random.size(200_000), partitionBytes: random.size(1e5) })
    const partitions = left.map(({ partition: index, from: fetchOffset }) => ({
      index,
      fetchOffset,
      maxBytes: limits.partitionBytes,
    }))
    const fields = { maxWaitMs: 60_000, minBytes: 1, maxBytes: limits.maxBytes, isolationLevel: 1 }
    const request = { ...fields, sessionEpoch: -1, topics: [{ ...target.topic, partitions }] }
    const { topics } = await target.side.request(fetch, request, 12)
    const batches = (topics[0]?.partitions ?? []).flatMap(({ index, records }) =>
      describeBatches(records as unknown as Uint8Array).map(batch => [index, batch] as const),
    )
    expect(batches.length).toBeGreaterThan(0)
    for (const [index, { baseOffset, isCrcRight, lastOffsetDelta, markerType }] of batches) {
      const range = found.get(index) as (typeof left)[number]
      expect(isCrcRight).toBe(true)
      if (markerType === undefined) range.bases.push(Number(baseOffset))
      range.from = Number(baseOffset) + Number(lastOffsetDelta) + 1
    }
  }
  for (const range of ranges) {
    const batches = (await readAlone(target, range)).filter(({ gap }) => gap === undefined)
    expect(found.get(range.partition)?.bases).toEqual(batches.map(({ offset }) => offset))
  }
}

it.each(seeds)('sweeps agree with single partitions, seed %i', async seed => {
  const random = new FuzzRandom(seed)
  const server = await startKafkaBroker({ tailCacheBytes: random.pick([0, 0, 32 << 10]) })
  const side = sideOf(server)
  const raw = await RawClient.connect(server.broker.url)
  onTestFinished(async () => {
    side.close()
    await raw.close()
    await server.close()
  })
  const partitions = random.pick([2, 9, 40])
  const topic = await makeTopic(side, 'history', partitions)
  const target = { running: server.broker, raw, side, topic, partitions }
  const position = await writeHistory(target, random)
  if (random.oneIn(2)) corruptReads(lsn => lsn % 11 === 0, random.oneIn(2))
  const addGathered = vi.spyOn(ResponseRecords.prototype, 'addGathered')

  await checkKafka(target, random)
  await checkSubscriptions(target, random)
  await checkFetchMany(target, random, position)
  await checkFetchMany(target, random, (await raw.call('snapshot'))['position'] as number)
  for (const { value } of addGathered.mock.results) seen.add(value ? 'gathered' : 'not gathered')
})
