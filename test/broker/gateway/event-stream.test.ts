// Event streams skip nothing while their topic changes.

import { expect, it } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { cutPower, storedBroker } from '../../support/broker/data-copies.ts'
import {
  type EventStream,
  eventsOf,
  openEventStream,
} from '../../support/broker/gateway/event-stream.ts'
import { until } from '../../support/until.ts'

const { broker, client } = useMemoryBroker()

const urlOf = ({ port }: RunningBroker): string => `http://127.0.0.1:${port}/topics/t/records`

async function post(records: readonly object[], to = broker()): Promise<void> {
  const { status } = await fetch(urlOf(to), { method: 'POST', body: JSON.stringify(records) })
  expect(status).toBe(200)
}

const values = (...all: string[]): object[] => all.map(value => ({ value }))

const open = (query: string, id?: string, from = broker()): Promise<EventStream> =>
  openEventStream(`${urlOf(from)}?${query}`, id ? { 'last-event-id': id } : {})

it('reports records trimmed while the client was disconnected, even if the URL has an offset', async () => {
  await post(values('a', 'b', 'c', 'd'))
  await (await client()).admin().deleteRecords('t', 0, 3)
  const gap = { partition: 0, gap: 'trimmed', offset: 1, next: 3 }
  for (const query of ['', 'from=0'])
    expect(await eventsOf(await open(query, '0:1'), 2)).toEqual([gap, 'd'])
})

it('follows added partitions, with the records of each key in order', async () => {
  const admin = (await client()).admin()
  await admin.createTopic('t')
  const live = await open('')
  const keyed = (from: number, count: number): object[] =>
    Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value: `${from + i}`.padEnd(9000) }))
  // The old partition needs more than one fetch.
  for (const from of [0, 40, 80]) await post(keyed(from, 40))
  await admin.createPartitions('t', 4)
  await post(keyed(120, 40))
  for (const stream of [live, await open('from=beginning'), await open('', '0:0')]) {
    const numbers = (await eventsOf(stream, 160)).map(Number)
    expect(numbers.slice(0, 120)).toEqual(Array.from({ length: 120 }, (_, i) => i))
    expect(new Set(numbers).size).toBe(160)
  }
})

it('ends when its topic is deleted, and reads a recreated topic from the beginning', async () => {
  await post(values('a', 'b'))
  const first = await open('from=beginning')
  await eventsOf(first, 2)
  await (await client()).admin().deleteTopic('t')
  await until(() => first.isEnded)
  await post(values('x', 'y', 'z'))
  const gap = { partition: 0, gap: 'deleted', offset: 2, next: 0 }
  expect(await eventsOf(await open('', first.id), 4)).toEqual([gap, 'x', 'y', 'z'])
  // An id from the last release has no creation time, but this one is past the end of the topic.
  expect(await eventsOf(await open('', '0:9'), 4)).toEqual([{ ...gap, offset: 9 }, 'x', 'y', 'z'])
})

it('resumes after a power failure, and ends cleanly on shutdown', async () => {
  const first = await storedBroker()
  await post(values('before'), first)
  const before = await open('from=beginning', undefined, first)
  await eventsOf(before, 1)
  const second = await storedBroker({ data: await cutPower(first) })
  await until(() => before.isEnded)
  await post(values('after'), second)
  const gap = { partition: 0, gap: 'lost', offset: 1, next: 2 ** 32 + 1, cause: 'power-cut' }
  expect(await eventsOf(await open('', before.id, second), 2)).toEqual([gap, 'after'])
})

it('reports records compacted while the client was disconnected', async () => {
  const compacting = await storedBroker({
    loglet: 'file',
    settings: { logCleanerBackoffMs: 20, logCleanerTailBytes: 0, retentionCheckIntervalMs: 20 },
  })
  const config = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
  const topic = urlOf(compacting).replace('/records', '')
  await fetch(topic, { method: 'PUT', body: JSON.stringify({ config }) })
  for (const value of ['a', 'b', 'c']) await post([{ key: 'k', value }], compacting)
  // The newest batch is never compacted.
  await post([{ key: 'other', value: 'd' }], compacting)
  await until(async () => !/"[ab]"/.test(await (await fetch(urlOf(compacting))).text()))
  const gap = { partition: 0, gap: 'compacted', offset: 1, next: 2 }
  expect(await eventsOf(await open('', '0:1', compacting), 3)).toEqual([gap, 'c', 'd'])
})
