import { createElement } from 'react'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { topic } from '../../../client/index.ts'
import { LogloomProvider, type RecordsResult, useRecords } from '../../../client/react/index.ts'
import { encodeBatch, readBatchHeader } from '../../../wire/batches/batch.ts'
import { send as sendTo } from '../../support/broker/cluster/storage-brokers.ts'
import { cutPower, storedBroker } from '../../support/broker/data-copies.ts'
import { until } from '../../support/until.ts'
import { mount, newName, options, probe, range, World } from './setup.ts'

const world = new World()
const { provide } = world

const values = <V>({ records }: RecordsResult<V>) => records.map(({ value }) => value)
const isLoaded = ({ isLoading }: RecordsResult<unknown>) => !isLoading
const endsWith = (value: unknown) => (result: RecordsResult<unknown>) =>
  result.records.at(-1)?.value === value

async function loadOlder<V>(hook: ReturnType<typeof probe<RecordsResult<V>>>) {
  const before = await hook.until(isLoaded)
  before.loadOlder()
  // A double click loads one page.
  before.loadOlder()
  return hook.until(({ records, isLoadingOlder }) => records !== before.records && !isLoadingOlder)
}

describe('useRecords', () => {
  it('shows the last records at once, and then follows the topic', async () => {
    const name = await world.topicWith(...range(0, 10))
    const hook = probe(() => useRecords<number>(name, { as: 'json', last: 3 }))
    mount(provide(hook.element()))
    expect(hook.results[0]).toMatchObject({ records: [], isLoading: true })
    expect(values(await hook.until(isLoaded))).toEqual([7, 8, 9])
    await world.send(name, 10)
    const result = await hook.until(endsWith(10))
    expect(values(result)).toEqual([8, 9, 10])
    expect(result).toMatchObject({ hasOlder: true, isFull: false, gaps: [], error: undefined })
  })

  it('shows, pages and follows the records of one key, and nothing without one', async () => {
    const name = newName()
    await world.client.admin().createTopic(name, { partitions: 3 })
    const producer = world.client.producer()
    const send = (values: readonly number[]) =>
      producer.sendBatch(values.map(value => ({ topic: name, key: `user-${value % 100}`, value })))
    await send(range(0, 500))
    const [ann, few, nobody] = [
      probe(() => useRecords<number>(name, { as: 'json', key: 'user-7', last: 2 })),
      probe(() => useRecords<number>(name, { as: 'json', keyPrefix: 'user-99', last: 6 })),
      probe(() => useRecords<number>(name, { as: 'json', key: undefined })),
    ]
    mount(provide(ann.element(), few.element(), nobody.element()))
    expect(await few.until(isLoaded)).toMatchObject({ records: { length: 5 }, hasOlder: false })
    expect(values(await ann.until(isLoaded))).toEqual([307, 407])
    expect(await loadOlder(ann)).toMatchObject({ records: { length: 4 }, hasOlder: true })
    expect(await loadOlder(ann)).toMatchObject({ records: { length: 5 }, hasOlder: false })
    await send(range(500, 600))
    expect(values(await ann.until(endsWith(507)))).toEqual([7, 107, 207, 307, 407, 507])
    expect(nobody.results.flatMap(({ records }) => records)).toEqual([])
  })

  it('shows the last records, and pages, across offset jumps', async () => {
    let broker = await storedBroker()
    for (const pair of ['ab', 'cd']) {
      for (const value of pair) await sendTo(broker, value)
      broker = await storedBroker({ data: await cutPower(broker) })
    }
    const hook = probe(() => useRecords('t', { last: 2 }))
    mount(createElement(LogloomProvider, { url: broker.url }, hook.element()))
    expect(values(await hook.until(isLoaded))).toEqual(['c', 'd'])
    const result = await loadOlder(hook)
    expect(values(result)).toEqual(['a', 'b', 'c', 'd'])
    expect(result).toMatchObject({ hasOlder: false, gaps: { length: 2 } })
  })

  it('pages past a stored batch that spans a billion offsets, which producers can no longer write', async () => {
    const name = await world.topicWith(...range(0, 30))
    const { broker } = world.broker
    const headers = { 'logloom.job.id': 'a' }
    const batch = encodeBatch([{ value: '30', headers }], {
      now: Number.MAX_SAFE_INTEGER,
      span: 1e9,
    })
    const topicId = broker.topicByName(name)?.id as number
    await broker.propose({
      type: 'produce',
      topicId,
      partition: 0,
      batch,
      header: readBatchHeader(batch),
    })
    await world.send(name, 31)
    const hook = probe(() => useRecords<number>(name, { as: 'json', last: 3, maxRecords: 10 }))
    mount(provide(hook.element()))
    let result = await loadOlder(hook)
    while (!result.isFull) result = await loadOlder(hook)
    expect(values(result)).toEqual(range(22, 32))
  })

  it.each(['empty', 'missing'])('finishes loading a topic that is %s', async kind => {
    const name = kind === 'empty' ? await world.topicWith() : newName()
    const hook = probe(() => useRecords(name))
    mount(provide(hook.element()))
    const empty = { records: [], hasOlder: false, error: undefined }
    expect(await hook.until(isLoaded)).toMatchObject(empty)
    await world.send(name, 'a', 'b')
    expect(values(await hook.until(endsWith('b')))).toEqual(['a', 'b'])
  })

  it('shares one subscription, until the last component unmounts', async () => {
    const name = await world.topicWith('a')
    const [one, two] = [probe(() => useRecords(name)), probe(() => useRecords(name, { last: 100 }))]
    const root = mount(provide(one.element()))
    const { records } = await one.until(isLoaded)
    root.render(provide(one.element(), two.element()))
    expect(two.results[0]?.records).toBe(records)
    await world.send(name, 'b')
    await two.until(endsWith('b'))
    await world.expectSubscriptions([1])

    root.render(provide(null, two.element()))
    await world.send(name, 'c')
    await two.until(endsWith('c'))
    expect(two.results.every(isLoaded)).toBe(true)
    root.render(provide())
    await world.expectSubscriptions([0])
  })

  it('does not share values between codecs, and accepts an inline topic', async () => {
    const name = await world.topicWith(1)
    const plain = probe(() => useRecords(topic<number>(name)))
    const scaled = z.number().transform(n => n * 10)
    const transformed = probe(() => useRecords(topic(name, scaled)))
    mount(provide(plain.element(), transformed.element()))
    await Promise.all([plain.until(endsWith(1)), transformed.until(endsWith(10))])
    await world.send(name, 2)
    await plain.until(endsWith(2))
    expect(plain.results.slice(plain.results.findIndex(isLoaded)).every(isLoaded)).toBe(true)
    await world.expectSubscriptions([2])
  })

  it("never shows the previous topic's records, and reads nothing without a topic", async () => {
    const [first, second] = [await world.topicWith('a'), await world.topicWith('b')]
    const hook = probe((name: string | null) => useRecords(name))
    const root = mount(provide(hook.element(first)))
    await hook.until(endsWith('a'))
    hook.results.length = 0
    root.render(provide(hook.element(second)))
    expect(hook.results[0]?.isLoading).toBe(true)
    await hook.until(endsWith('b'))
    expect(hook.results.flatMap(values)).not.toContain('a')
    await world.expectSubscriptions([1])

    hook.results.length = 0
    root.render(provide(hook.element(null)))
    expect(hook.results[0]).toMatchObject({ records: [], isLoading: false })
    await world.expectSubscriptions([0])
  })

  it('renders a burst of 10,000 records at most once in 32 ms', async () => {
    const name = await world.topicWith()
    const hook = probe(() => useRecords<number>(name, { as: 'json' }))
    mount(createElement(LogloomProvider, { url: world.broker.url, options }, hook.element()))
    await world.expectSubscriptions([1])
    await hook.until(isLoaded)
    hook.results.length = 0
    const startMs = performance.now()
    for (const at of range(0, 200)) await world.send(name, ...range(at * 50, at * 50 + 50))
    expect(values(await hook.until(endsWith(9999)))).toEqual(range(9900, 10_000))
    // A timer can fire up to a millisecond early.
    expect(hook.results.length).toBeLessThanOrEqual((performance.now() - startMs) / 30 + 2)
  })

  it('reports a value that it cannot decode as a gap, until it leaves the window', async () => {
    const name = await world.topicWith(0, 'not JSON')
    const hook = probe(() => useRecords(name, { as: 'json', last: 2 }))
    mount(provide(hook.element()))
    await hook.until(isLoaded)
    await world.send(name, 2)
    const result = await hook.until(endsWith(2))
    expect(values(result)).toEqual([0, 2])
    const error = { code: 'INVALID_REQUEST' }
    expect(result.gaps).toMatchObject([{ type: 'invalid', offset: 1, next: 2, error }])
    await world.send(name, 3, 4, 5)
    expect((await hook.until(endsWith(5))).gaps).toEqual([])
  })

  it('keeps its records after an error, and loads again on retry', async () => {
    const name = await world.topicWith('old')
    const hook = probe(() => useRecords(name))
    mount(provide(hook.element()))
    await hook.until(isLoaded)
    await world.client.admin().deleteTopic(name)
    const failed = await hook.until(({ error }) => error)
    expect([failed.error?.code, values(failed)]).toEqual(['UNKNOWN_TOPIC', ['old']])
    await world.client.admin().createTopic(name)
    await world.send(name, 'new')
    failed.retry()
    const result = await hook.until(endsWith('new'))
    expect([result.error, values(result)]).toEqual([undefined, ['new']])
  })
})

describe('loadOlder', () => {
  it('pages back to the first record, and keeps those when new ones arrive', async () => {
    const name = await world.topicWith(...range(0, 8))
    const hook = probe(() => useRecords(name, { as: 'json', last: 3 }))
    mount(provide(hook.element()))
    expect(values(await loadOlder(hook))).toEqual(range(2, 8))
    await world.send(name, 8)
    expect(values(await hook.until(endsWith(8)))).toEqual(range(2, 9))
    const result = await loadOlder(hook)
    expect([values(result), result.hasOlder]).toEqual([range(0, 9), false])
    await world.expectSubscriptions([1])
  })

  it('stops at maxRecords, and says so', async () => {
    const name = await world.topicWith(...range(0, 10))
    const hook = probe(() => useRecords(name, { as: 'json', last: 3, maxRecords: 5 }))
    mount(provide(hook.element()))
    const full = await loadOlder(hook)
    expect([values(full), full.isFull, full.hasOlder]).toEqual([range(5, 10), true, true])
    full.loadOlder()
    await world.send(name, 10)
    expect(values(await hook.until(endsWith(10)))).toEqual(range(6, 11))
  })

  it('stops where retention has removed records', async () => {
    const name = await world.topicWith(...range(0, 10))
    await world.client.admin().deleteRecords(name, 0, 6)
    const hook = probe(() => useRecords(name, { as: 'json', last: 3 }))
    mount(provide(hook.element()))
    const result = await loadOlder(hook)
    expect([values(result), result.hasOlder, result.gaps]).toEqual([range(6, 10), false, []])
  })

  it('looks past a page without records', async () => {
    const name = await world.topicWith(0, 'x', 'x', 'x', 4, 5)
    const hook = probe(() => useRecords(name, { as: 'json', last: 2 }))
    mount(provide(hook.element()))
    const result = await loadOlder(hook)
    expect([values(result), result.gaps.length]).toEqual([[0, 4, 5], 3])
  })

  it.each([
    ['in the future', Date.now() + 3_600_000, [0, 1, 2]],
    ['of 1970', 0, [5]],
  ])('lets no timestamp %s hide newer records', async (_, wrong, wrongValues) => {
    const name = newName()
    await world.client.admin().createTopic(name, { partitions: 2 })
    const live = probe(() => useRecords(name, { as: 'json', last: 3 }))
    mount(provide(live.element()))
    await live.until(isLoaded)
    const producer = world.client.producer()
    for (const [value, partition] of [0, 0, 0, 1, 1, 1].entries()) {
      const timestamp = wrongValues.includes(value) ? wrong : Date.now()
      const ack = await producer.send(name, { value, timestamp }, { partition })
      await until(() => Date.now() > ack.timestamp)
    }
    const reloaded = probe(() => useRecords(name, { as: 'json', last: 3, maxRecords: 4 }))
    mount(provide(reloaded.element()))
    expect(values(await reloaded.until(isLoaded))).toEqual([3, 4, 5])
    await live.until(result => values(result).join() === '3,4,5')
  })

  it('merges partitions by timestamp, without leaving out a record', async () => {
    const name = newName()
    await world.client.admin().createTopic(name, { partitions: 3 })
    const producer = world.client.producer()
    const now = Date.now()
    for (const [value, partition] of [0, 1, 2, 2, 0, 0, 0, 0, 1, 2].entries()) {
      await producer.send(name, { value, timestamp: now + value }, { partition })
    }
    const hook = probe(() => useRecords(name, { as: 'json', last: 3 }))
    mount(provide(hook.element()))
    expect(values(await hook.until(isLoaded))).toEqual(range(7, 10))
    for (const from of [4, 1, 0]) expect(values(await loadOlder(hook))).toEqual(range(from, 10))
    expect(hook.results.at(-1)?.hasOlder).toBe(false)
  })
})
