// Each kind of reader gets the same from sorted files as from the files that they replace, and reads them by runs.
//
// Areas: loglets/file, broker/core/engine/read, broker/core/maintenance/sorting, broker/kafka, broker/service

import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { LogView } from '../../../../../broker/applications/sql/session/read/log-view.ts'
import { createSnapshot } from '../../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../../broker/cli/snapshot/snapshot-restore.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import { VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import { connected, dump } from '../../../../support/broker/core/snapshot/dump.ts'
import { writeInterleaved } from '../../../../support/broker/interleaved-topic.ts'
import { sideOf } from '../../../../support/broker/kafka/side-of.ts'
import { untilSorted } from '../../../../support/broker/until-sorted.ts'
import type { Side, Topic } from '../../../../support/kafka/side.ts'
import { begin, end, makeTopic, transactional, write } from '../../../../support/kafka/steps.ts'
import { lowerKnobs } from '../../../../support/lower-knobs.ts'
import { httpUrl, scrape, sumOf } from '../../../../support/metrics-page.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { requesterOf, scanned } from '../../../applications/sql/read/views.ts'
import { fetchFrom, fromStart } from '../../../kafka/raw-fetch.ts'
import { startKafkaBroker } from '../../../kafka/start-kafka-broker.ts'

const partitions = 6
const records = 3000

afterEach(() => void vi.restoreAllMocks())

/** Kafka batches of several sizes, with committed and aborted transactions between them. */
async function writeMixed(side: Side, topic: Topic): Promise<void> {
  const producer = await transactional(side)
  const { producerId, producerEpoch, transactionalId } = producer
  for (let round = 0; round < 30; round++) {
    const partition = { ...topic, index: 0 }
    await begin(side, producer, partition)
    const options = { attributes: 16, producerId, producerEpoch, baseSequence: round }
    expect(await write(side, partition, options, transactionalId)).toBe(0)
    await Promise.all(
      Array.from({ length: 3 * partitions }, (_, i) =>
        write(side, { ...topic, index: i % partitions }, { count: i === round ? 300 : 1 }),
      ),
    )
    await end(side, producer, round % 3 > 0)
  }
}

async function fetchAll(side: Side, topic: Topic, isolationLevel: number): Promise<number[][]> {
  const offsets = fromStart(partitions)
  const seen = Array.from({ length: partitions }, (): number[] => [])
  for (let isDone = false; !isDone; ) {
    const options = { isolationLevel, maxBytes: 40_000, partitionBytes: 15_000, maxWaitMs: 60_000 }
    const fetched = Object.entries((await fetchFrom(side, topic, offsets, options)).partitions)
    for (const [index, { errorCode, next, offsets: found }] of fetched) {
      expect(errorCode).toBe(0)
      seen[Number(index)]?.push(...found)
      if (next !== undefined) offsets[Number(index)] = next
    }
    isDone = fetched.every(([index, { end }]) => offsets[Number(index)] === end)
  }
  return seen
}

const byPartition = (values: readonly string[]): string[] =>
  values.toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))

function readersOf(broker: RunningBroker, side: Side, mixed: Topic, asOf: number) {
  const { url } = broker
  const getJson = async (path: string): Promise<unknown> =>
    (await fetch(httpUrl(broker, path))).json()
  return {
    'Kafka, committed': () => fetchAll(side, mixed, 1),
    'Kafka, uncommitted': () => fetchAll(side, mixed, 0),
    'Kafka, from the SDK': () => fetchAll(side, { ...mixed, name: 'keyed' }, 1),
    fetch: () => connected(url, dump),
    'fetch as of a position': () => connected(url, connection => dump(connection, asOf)),
    HTTP: () => getJson('/topics/keyed/records?partition=2&from=0&max=1000'),
    SQL: async () =>
      byPartition(await scanned(await LogView.open(await requesterOf(url)), 'keyed')),
    async SDK() {
      await using client = await connect(url)
      const values: string[] = []
      const options = { from: 'beginning', until: 'end', as: 'text' } as const
      for await (const { value } of client.read('keyed', options)) values.push(String(value))
      return byPartition(values)
    },
    async snapshot() {
      const path = `${temporaryDirectory()}/all.snapshot`
      await connected(url, connection => createSnapshot(connection, path))
      await using copy = await startBroker({ loglet: 'memory', port: 0 })
      await connected(copy.url, connection => restoreSnapshot(connection, path))
      return await connected(copy.url, dump)
    },
  }
}

it.each(['file', 'striped:3:file'])('on %s', async kind => {
  lowerKnobs({ 'sort.pollMs': 20, 'sort.idleMs': 200 })
  const options = { data: temporaryDirectory(), tailCacheBytes: 0, canaryIntervalMs: 0 }
  const loglet = `${kind},segment.bytes=50000`
  const first = await startKafkaBroker({ ...options, loglet, sortFiles: false })
  const writer = sideOf(first)
  const mixed = await makeTopic(writer, 'mixed', partitions)
  const values = await writeInterleaved(first.broker.url, 'keyed', partitions, records)
  const asOf = first.broker.broker.applied - 1
  await writeMixed(writer, mixed)
  const expected: Record<string, unknown> = {}
  for (const [name, read] of Object.entries(readersOf(first.broker, writer, mixed, asOf)))
    expected[name] = await read()
  expect([expected['SDK'], expected['SQL']]).toEqual([byPartition(values), byPartition(values)])
  expect(expected['Kafka, committed']).not.toEqual(expected['Kafka, uncommitted'])
  expect(sumOf(await scrape(first.broker), 'logloom_sort_written_bytes_total')).toBe(0)
  writer.close()
  await first.close()

  const second = await startKafkaBroker({ ...options, loglet })
  const side = sideOf(second)
  onTestFinished(() => (side.close(), second.close()))
  await untilSorted(second.broker, 6)
  const { mock } = vi.spyOn(VirtualLog.prototype, 'readSlices')
  // The snapshot is restored into a log in memory.
  const isOnDisk = (i: number): boolean =>
    (mock.contexts[i] as VirtualLog).chain.segments[0]?.spec !== 'memory'
  const slices = (): number =>
    mock.calls.reduce((sum, [{ length }], i) => sum + (isOnDisk(i) ? length : 0), 0)
  for (const [name, read] of Object.entries(readersOf(second.broker, side, mixed, asOf))) {
    const before = slices()
    expect(await read(), name).toEqual(expected[name])
    // The newest files are too small to sort.
    expect(slices() - before, name).toBeLessThan(name === 'HTTP' ? 30 : 150)
  }
  await using client = await connect(second.broker.url)
  expect(await client.admin().verifyLog()).toMatchObject({ ok: true })
})
