// Fetches of records that have left the tail cache: in log order, fair, and within the wait time on slow storage.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ReadAheadBudget } from '../../../broker/core/load/read-ahead-budget.ts'
import { kafkaCodeOf, kafkaError } from '../../../broker/kafka/errors.ts'
import { FetchReader } from '../../../broker/kafka/fetch/fetch-reader.ts'
import { ResponseRecords } from '../../../broker/kafka/fetch/response-records.ts'
import { FetchSession } from '../../../broker/kafka/fetch/session.ts'
import { LogletUnavailableError } from '../../../loglets/contract.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { fetch as fetchApi, listOffsets } from '../../../wire/kafka/messages/records.ts'
import { deleteRecords } from '../../../wire/kafka/messages/topics.ts'
import { requestOnce, sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { begin, end, makeTopic, transactional, write } from '../../support/kafka/steps.ts'
import { expireSlices, holdBackgroundWork, trackPerIteration } from '../../support/time-slice.ts'
import { fetchFrom, fromStart, SessionClient } from './raw-fetch.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

const one = { count: 1 }
const batchBytes = batchOf(one).length
const longWait = { maxWaitMs: 60_000 }
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

/** A broker with a topic. `log` records the positions of each read from the log, which waits for `gate`. */
async function setUp(partitions: number, tailCacheBytes = 0) {
  const server = await startKafkaBroker({ tailCacheBytes })
  const client = sideOf(server)
  const log = { reads: [] as number[][], gate: Promise.resolve() }
  // oxlint-disable-next-line typescript/unbound-method
  const { readSlices } = VirtualLog.prototype
  vi.spyOn(VirtualLog.prototype, 'readSlices').mockImplementation(async function (
    this: VirtualLog,
    slices,
  ) {
    log.reads.push(slices.map(({ lsn }) => lsn))
    await log.gate
    return readSlices.call(this, slices)
  })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    client.close()
    await server.close()
  })
  const topic = await makeTopic(client, 'old', partitions)
  const append = async (indexes: readonly number[]): Promise<void> => {
    for (const index of indexes) await write(client, { ...topic, index }, one)
  }
  /** Blocks reads from the log until the result is called. */
  const block = (): (() => void) => {
    let open = (): void => {}
    log.gate = new Promise(resolve => {
      open = resolve
    })
    return open
  }
  return { append, block, client, log, topic }
}

describe('a replay', () => {
  it('reads each batch once, in one sorted call for each fetch', async () => {
    const { append, client, log, topic } = await setUp(30)
    await append(range(240).map(i => (i * 7) % 30))
    const offsets = fromStart(30)
    const seen = range(30).map((): number[] => [])
    for (let i = 0; i < 4; i++) {
      const limits = { ...longWait, maxBytes: 60 * batchBytes }
      const { partitions } = await fetchFrom(client, topic, offsets, limits)
      for (const [index, fetched] of Object.entries(partitions)) {
        seen[Number(index)]?.push(...fetched.offsets)
        offsets[Number(index)] = fetched.next ?? 0
      }
    }
    expect(seen).toEqual(range(30).map(() => range(8)))
    const first = log.reads[0]?.[0] ?? 0
    expect(log.reads).toEqual(range(4).map(i => range(60).map(j => first + 60 * i + j)))
  })

  it('builds a response for many partitions over several event loop iterations', async () => {
    const count = 300
    const { append, client, topic } = await setUp(count)
    await append(range(count))
    const passes = [
      vi.spyOn(ResponseRecords.prototype, 'addGathered'),
      vi.spyOn(FetchSession.prototype, 'rotate'),
    ]
    const largestSteps = passes.map(({ mock }) => trackPerIteration(() => mock.calls.length))
    expireSlices()
    const { partitions } = await fetchFrom(client, topic, fromStart(count), longWait)
    expect(Object.values(partitions).map(({ offsets }) => offsets)).toEqual(
      range(count).map(() => [0]),
    )
    for (const largestStep of largestSteps) expect(largestStep()).toBeLessThan(count)
  })

  it('waits for other background work, unlike writes and reads at the tail', async () => {
    const { append, client, topic } = await setUp(1)
    await append([0])
    // This broker has a tail cache, and shares the event loop.
    const server = await startKafkaBroker()
    const [producer, consumer] = [sideOf(server), sideOf(server)]
    onTestFinished(async () => {
      producer.close()
      consumer.close()
      await server.close()
    })
    const live = await makeTopic(producer, 'live', 1)
    const resume = holdBackgroundWork()
    const onReplayed = vi.fn()
    const replay = fetchFrom(client, topic, fromStart(1), longWait).finally(onReplayed)
    for (const offset of range(5)) {
      const tail = fetchFrom(consumer, live, { 0: offset }, longWait)
      await write(producer, { ...live, index: 0 }, one)
      expect((await tail).partitions[0]?.offsets).toEqual([offset])
    }
    expect(onReplayed).not.toHaveBeenCalled()
    resume()
    expect((await replay).partitions[0]?.offsets).toEqual([0])
  })

  it('respects the limit of each partition', async () => {
    const { append, client, topic } = await setUp(2)
    await append([0, 0, 0, 0, 1, 1, 1])
    const limits = { ...longWait, partitionBytes: 2 * batchBytes }
    expect((await fetchFrom(client, topic, fromStart(2), limits)).partitions).toMatchObject({
      0: { offsets: [0, 1] },
      1: { offsets: [0, 1] },
    })
  })

  it('serves newer partitions while one lags far behind', async () => {
    const { append, client, topic } = await setUp(40)
    await append([...range(150).map(() => 0), ...range(40).slice(1)])
    const session = new SessionClient(client, topic, { ...longWait, maxBytes: 20 * batchBytes })
    const served = new Set<string>()
    let advanced = fromStart(40)
    for (let i = 0; i < 4; i++) {
      const { partitions } = await session.fetch(advanced)
      advanced = {}
      for (const [index, { next }] of Object.entries(partitions)) {
        if (next === undefined) continue
        served.add(index)
        advanced[Number(index)] = next
      }
    }
    expect(served.size).toBe(40)
  })

  it('skips aborted batches, also at the end', async () => {
    const { append, client, topic } = await setUp(1)
    const producer = await transactional(client)
    await begin(client, producer, { ...topic, index: 0 })
    for (const baseSequence of [0, 1]) {
      await append([0])
      const batch = { ...one, ...producer, baseSequence, attributes: 16 }
      await write(client, { ...topic, index: 0 }, batch, producer.transactionalId)
    }
    await end(client, producer, false)
    const { partitions } = await fetchFrom(
      client,
      topic,
      { 0: 0 },
      { ...longWait, isolationLevel: 1 },
    )
    expect(partitions[0]).toMatchObject({ offsets: [0, 2], next: partitions[0]?.end })
  })
})

describe('a fetch from slow storage', () => {
  it.each([0, 5])(
    'ends after a wait of %i ms, and its read serves the next one',
    async maxWaitMs => {
      const { append, block, client, log, topic } = await setUp(1)
      await append([0, 0, 0])
      const open = block()
      const empty = await fetchFrom(client, topic, { 0: 0 }, { maxWaitMs })
      expect(empty.partitions[0]).toMatchObject({ errorCode: 0, end: 3, offsets: [] })
      open()
      const { partitions } = await fetchFrom(client, topic, { 0: 0 }, { maxWaitMs })
      expect(partitions[0]?.offsets).toEqual([0, 1, 2])
      expect(log.reads).toHaveLength(1)
    },
  )

  it('drops that read if the partition has changed since, as by a compaction', async () => {
    const { append, block, client, log, topic } = await setUp(1)
    await append([0, 0, 0])
    const open = block()
    await fetchFrom(client, topic, { 0: 1 }, { maxWaitMs: 1 })
    const partitions = [{ index: 0, offset: 1 }]
    await client.request(
      deleteRecords,
      {
        topics: [{ name: topic.name, partitions }],
        timeoutMs: 1000,
      },
      2,
    )
    open()
    const response = await fetchFrom(client, topic, { 0: 1 }, longWait)
    expect(response.partitions[0]?.offsets).toEqual([1, 2])
    expect(log.reads).toHaveLength(2)
  })

  it('waits for the storage if the previous read could not be kept', async () => {
    const { append, block, client, log, topic } = await setUp(1)
    vi.spyOn(ReadAheadBudget.prototype, 'reserve').mockReturnValue(undefined)
    await append([0])
    const openFirst = block()
    await fetchFrom(client, topic, { 0: 0 }, { maxWaitMs: 1 })
    openFirst()
    const open = block()
    const waiting = fetchFrom(client, topic, { 0: 0 }, { maxWaitMs: 1 })
    await expect.poll(() => log.reads).toHaveLength(2)
    // This one starts later and has a longer wait.
    await fetchFrom(client.other(), topic, { 0: 1 }, { maxWaitMs: 60 })
    open()
    expect((await waiting).partitions[0]?.offsets).toEqual([0])
  })

  it('returns the cached partitions', async () => {
    const { append, block, client, topic } = await setUp(2, 4096)
    await append([0, ...range(60).map(() => 1)])
    const open = block()
    const { partitions } = await fetchFrom(client, topic, { 0: 0, 1: 59 }, longWait)
    open()
    expect(partitions).toMatchObject({ 0: { offsets: [] }, 1: { offsets: [59] } })
  })

  it('reads batches from the log that left the tail cache while it waited', async () => {
    const { append, block, client, topic } = await setUp(2, 4096)
    const fillCache = range(60).map(() => 1)
    await append([0, ...fillCache, 0])
    const open = block()
    const fetch = async (from: number) =>
      (await fetchFrom(client, topic, { 0: from }, { maxWaitMs: 1 })).partitions[0]
    await fetch(0)
    await append(fillCache)
    open()
    const seen: number[] = []
    const fetchMore = async (): Promise<readonly number[]> => {
      seen.push(...((await fetch(seen.length))?.offsets ?? []))
      return seen
    }
    await expect.poll(fetchMore).toEqual([0, 1])
  })

  it('returns a record that is appended while it plans', async () => {
    const { append, block, client, topic } = await setUp(3, 4096)
    await append([0, ...range(60).map(() => 2)])
    onTestFinished(block())
    // oxlint-disable-next-line typescript/unbound-method
    const { read } = FetchReader.prototype
    vi.spyOn(FetchReader.prototype, 'read').mockImplementationOnce(async function (
      this: FetchReader,
      ...args
    ) {
      await append([1])
      // Let the hold-back time pass, because the fetch would plan again at its end.
      await sleep(110)
      return read.apply(this, args)
    })
    const { partitions } = await fetchFrom(client.other(), topic, { 0: 0, 1: 0 }, longWait)
    expect(partitions).toMatchObject({ 0: { offsets: [] }, 1: { offsets: [0] } })
  })

  it('still returns the cached partitions after a slow read has failed', async () => {
    const { append, block, client, log, topic } = await setUp(2, 4096)
    await append([0, ...range(60).map(() => 1)])
    const fetch = async (from: number) =>
      (await fetchFrom(client, topic, { 0: 0, 1: from }, { maxWaitMs: 1 })).partitions
    const failure = new LogloomError('INTERNAL', 'the storage has timed out')
    const open = block()
    log.gate = log.gate.then(() => Promise.reject(failure))
    expect(await fetch(59)).toMatchObject({
      0: { errorCode: 0, offsets: [] },
      1: { offsets: [59] },
    })
    open()
    expect(await fetch(60)).toMatchObject({ 0: { errorCode: kafkaCodeOf(failure) } })
    onTestFinished(block())
    await append([1])
    expect(await fetch(60)).toMatchObject({
      0: { errorCode: 0, offsets: [] },
      1: { offsets: [60] },
    })
  })

  it('reports an unavailable log with a retriable code, also in a search by time', async () => {
    const { append, client, topic } = await setUp(1)
    await append([0])
    const failure = new LogletUnavailableError('no quorum')
    vi.spyOn(VirtualLog.prototype, 'readSlices').mockRejectedValue(failure)
    const expected = { errorCode: kafkaError.notLeaderOrFollower }
    const partition = { index: 0, fetchOffset: 0, maxBytes: 1 << 20, timestamp: 1 }
    const topics = [{ name: topic.name, partitions: [partition] }]
    const limits = { ...longWait, minBytes: 1, maxBytes: 1 << 20, sessionEpoch: -1 }
    const fetched = await requestOnce(client, fetchApi, { ...limits, topics }, 12)
    expect(fetched.topics[0]?.partitions[0]).toMatchObject(expected)
    const found = await requestOnce(client, listOffsets, { replicaId: -1, topics }, 7)
    expect(found.topics[0]?.partitions[0]).toMatchObject(expected)
  })

  it('reports a failed read, and then reads again', async () => {
    const { append, client, topic } = await setUp(1)
    await append([0])
    const failure = new LogloomError('INTERNAL', 'the storage has failed')
    vi.spyOn(VirtualLog.prototype, 'readSlices').mockRejectedValueOnce(failure)
    const fetch = async () => (await fetchFrom(client, topic, { 0: 0 }, longWait)).partitions[0]
    expect(await fetch()).toMatchObject({ errorCode: kafkaCodeOf(failure), offsets: [] })
    expect(await fetch()).toMatchObject({ errorCode: 0, offsets: [0] })
  })
})
