// The rules of `aggregate` that the generated tests do not reach: its options, unusable records and states, restarts,
// idle partitions and joins.

import { describe, expect, expectTypeOf, it } from 'vitest'
import {
  type AggregateOptions,
  aggregate,
  type Client,
  JsonNumber,
  type OutgoingRecord,
  topic,
  type WindowResult,
} from '../../../client/index.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'
import { committed, readAll } from './model.ts'

const { client: connect } = useMemoryBroker()

const counting = {
  groupId: 'g',
  topics: 'in',
  window: { type: 'tumbling', sizeMs: 10 },
  graceMs: 0,
  initial: () => 0,
  reduce: (count: number) => count + 1,
  output: 'out',
} as const

type Changes = Partial<Record<keyof AggregateOptions<unknown> | 'topics', unknown>>
type Input = OutgoingRecord<string> & { readonly partition?: number }

const at = (timestamp: number, key = 'a', value = 'v'): Input => ({ key, value, timestamp })

async function setUp(records: readonly Input[], partitions = 1) {
  const client = await connect()
  await client.admin().createTopic('in', { partitions })
  await client.admin().createTopic('out')
  await send(client, records)
  const run = (changes: Changes = {}) => aggregate(client, { ...counting, ...changes } as never)
  /** Runs a worker until the output has `count` results, and returns those. */
  const results = async (count: number, changes: Changes = {}) => {
    const stop = new AbortController()
    const running = run({ ...changes, signal: stop.signal })
    const hasAll = async () => (await readAll(client, 'out')).length >= count
    await Promise.race([running, until(async () => stop.signal.aborted || hasAll())]).finally(() =>
      stop.abort(),
    )
    await running
    return readAll<WindowResult<unknown>>(client, 'out')
  }
  return { client, run, results }
}

async function send(client: Client, records: readonly Input[]): Promise<void> {
  if (records.length > 0)
    await client.producer().sendBatch(records.map(record => ({ topic: 'in', ...record })))
}

const invalid = (message: RegExp) => ({
  code: 'INVALID_REQUEST',
  message: expect.stringMatching(message),
})

describe('a window', () => {
  it('closes when its grace period has passed, and then leaves no row', async () => {
    const warnings = collectWarnings()
    const { client, results } = await setUp([at(0), at(14, 'b'), at(9), at(15, 'b'), at(9)])
    const changes = { graceMs: 5, groupId: 'grace' }
    expect(await results(1, changes)).toEqual([{ key: 'a', start: 0, end: 10, value: 2 }])
    expect(warnings).toEqual([expect.stringMatching(/too late.*offset 4 of in\[0]/)])
    const [record] = await Array.fromAsync(client.read('out', { from: 'beginning', until: 'end' }))
    expect(record).toMatchObject({ key: 'a', timestamp: 9 })

    await results(2, { ...changes, idleTimeoutMs: 1 })
    const rows = await Array.fromAsync(client.table('grace-windows').list())
    expect(rows.map(({ key }) => key)).toEqual(['definition', 'state/0'])
  })

  it('names the sessions that an update replaces', async () => {
    const { results } = await setUp([at(0), at(20), at(10), at(5)])
    const window = { type: 'session', gapMs: 10 }
    const merge = (earlier: number, later: number) => earlier + later
    const updates = await results(4, { window, merge, graceMs: 15, emit: 'update' })
    const replaces = [0, 20].map(time => ({ start: time, end: time }))
    expect(updates.slice(2)).toEqual([
      { key: 'a', start: 0, end: 20, value: 3, replaces },
      { key: 'a', start: 0, end: 20, value: 4, replaces: [] },
    ])
  })

  it('waits for the slowest partition of a shared state, unless that is idle', async () => {
    const records = [at(1), at(50), at(2)].map((each, i) => ({ ...each, partition: i >> 1 }))
    const { results } = await setUp(records, 3)
    const found = await results(2, { key: () => 'all', idleTimeoutMs: 20 })
    expect(found.map(({ start, value }) => [start, value])).toEqual([
      [0, 2],
      [50, 1],
    ])
  })
})

it('joins a table, and infers the types', async () => {
  const { client } = await setUp([])
  const sales = topic<{ shop: string; cents: number }>('in')
  await client.admin().createTable('shops')
  const shops = client.table<{ city: string }>('shops', { as: 'json' })
  await Promise.all([shops.put('s1', { city: 'Oslo' }), shops.put('s2', { city: 'Oslo' })])
  for (const [i, shop] of ['s1', 's2', 's3', 's1'].entries())
    await client.producer().send(sales, { value: { shop, cents: 5 }, timestamp: 4 * i })
  const stop = new AbortController()
  const totals = new Map<string, number>()
  await aggregate(client, {
    groupId: 'g',
    topics: sales,
    window: { type: 'tumbling', sizeMs: 10 },
    graceMs: 0,
    lookup: { table: shops, key: ({ value }) => value.shop },
    key: (_, shop) => shop?.city ?? 'unknown',
    initial: () => ({ cents: 0 }),
    reduce: (sum, { key, value }, shop) => {
      expectTypeOf(key).toEqualTypeOf<string | null>()
      expectTypeOf(shop).toEqualTypeOf<{ city: string } | undefined>()
      return { cents: sum.cents + value.cents }
    },
    output: ({ key, value }) => {
      expectTypeOf(value).toEqualTypeOf<{ cents: number }>()
      if (totals.set(key, value.cents).size === 2) stop.abort()
    },
    signal: stop.signal,
  })
  expect(Object.fromEntries(totals)).toEqual({ Oslo: 10, unknown: 5 })

  const neverCalled = () => [
    aggregate(client, { ...counting, reduce: (n, { value }) => n + value.length }),
    aggregate(client, { ...counting, as: 'bytes', key: ({ key }) => key?.toHex() }),
    aggregate(client, { ...counting, output: topic<WindowResult<number>>('out') }),
    // @ts-expect-error: the results do not fit the topic
    aggregate(client, { ...counting, output: topic<WindowResult<string>>('out') }),
    // @ts-expect-error: the state is a number
    aggregate(client, { ...counting, reduce: () => 'text' }),
  ]
  expectTypeOf(neverCalled).returns.items.toEqualTypeOf<Promise<void>>()
})

describe('a record', () => {
  const hourMs = 3_600_000
  const time = ({ value }: { value: string }) => Number(value)
  it.each<[string, Input, Changes]>([
    ['no string as its key, but null', { value: 'v', timestamp: 2 }, {}],
    ['a key of 1025 characters', at(2, 'k'.repeat(1025)), {}],
    ['is a tombstone', { key: 'a', value: null, timestamp: 2 }, {}],
    ['the event time NaN', at(2, 'a', 'soon'), { time }],
    ['ahead of the clock', at(Date.now() + 2 * hourMs), {}],
    ['ahead of its timestamp', at(2, 'a', String(hourMs + 3)), { time }],
  ])('stops the worker, unless onRejected takes it: %s', async (problem, record, changes) => {
    const { client, run, results } = await setUp([at(1, 'a', '1'), record, at(10, 'a', '10')])
    await expect(run(changes)).rejects.toMatchObject(
      invalid(new RegExp(`offset 1 of in\\[0] .*${problem}`)),
    )
    const onRejected: AggregateOptions<number>['onRejected'] = (_, { message }, tx) =>
      tx.send('rejected', { value: { message } })
    expect(await results(1, { ...changes, onRejected })).toMatchObject([{ value: 1 }])
    expect(await readAll(client, 'rejected')).toHaveLength(1)
  })

  it('stops the worker if its key belongs in another partition', async () => {
    const records = [0, 1].map(partition => ({ ...at(1), partition }))
    const { run } = await setUp(records, 2)
    await expect(run()).rejects.toMatchObject(
      invalid(/key "a", which belongs in partition \d of 2/),
    )
  })
})

describe('a failed function loses nothing and counts nothing twice', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  const fail = () => {
    throw new Error('on purpose')
  }
  it.each<[RegExp, Changes]>([
    [/on purpose/, { reduce: fail }],
    [/on purpose/, { output: async () => fail() }],
    [/state is undefined/, { reduce: () => undefined }],
    [/state is an instance of Promise/, { reduce: async () => 1 }],
    [/state.at is an instance of Date/, { reduce: () => ({ at: new Date() }) }],
    [/state\[0] is NaN/, { reduce: () => [Number.NaN] }],
    [/state.n is a bigint/, { reduce: () => ({ n: 1n }) }],
    [/has a cycle/, { reduce: () => cycle }],
    [/state of "b" has \d+ bytes, the limit is 262144/, { reduce: growB }],
  ])('%s', async (message, changes) => {
    const { client, run, results } = await setUp([at(0), at(10)])
    await results(1)
    await send(client, [at(11, 'b'), at(12), at(20)])
    await expect(run(changes)).rejects.toThrow(message)
    const counts = (await results(3)).map(({ key, start, value }) => [key, start, value].join())
    expect(counts.sort()).toEqual(['a,0,1', 'a,10,2', 'b,10,1'])
  })

  function growB(count: number, { key }: { key: string }): unknown {
    return key === 'b' ? 'x'.repeat(2_500_000) : count + 1
  }
})

describe('a restart', () => {
  it('keeps the digits of a large number', async () => {
    const { client, results } = await setUp([at(0), at(10)])
    const id = JsonNumber.from('12345678901234567891')
    await results(1, { reduce: () => ({ id }) })
    await send(client, [at(20)])
    expect((await results(2))[1]?.value).toEqual({ id })
  })

  it('rejects another definition once there is state', async () => {
    const { run, results } = await setUp([at(0), at(10)])
    await expect(run({ graceMs: 7, reduce: () => undefined })).rejects.toThrow('undefined')
    await results(1)
    await expect(run({ window: { type: 'tumbling', sizeMs: 20 } })).rejects.toMatchObject(
      invalid(/window was .*"sizeMs":10.*, and is now .*"sizeMs":20/),
    )
    await expect(run({ groupId: 'h', table: 'g-windows' })).rejects.toThrow('groupId was "g"')
  })

  it('rejects a group without its table, and a table without its offsets', async () => {
    const { client, run, results } = await setUp([at(0), at(10)])
    await results(1)
    await expect(run({ table: 'other' })).rejects.toThrow('has already consumed records')
    await client.admin().resetOffsets('g', { to: 'beginning' })
    await expect(run()).rejects.toThrow('the group was reset')
  })
})

describe('a rebalance', () => {
  it('makes a worker reload a partition that comes back', async () => {
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    const inAll = (time: number) => keys.map(key => at(time, key))
    const { client, run, results } = await setUp(inAll(1), 2)
    const found = results(keys.length)
    await until(async () => (await committed(client)) === keys.length)
    const stop = new AbortController()
    const second = run({ signal: stop.signal })
    await until(async () => {
      const { members, state } = await client.admin().describeGroup('g')
      return state === 'stable' && members.length === 2
    })
    await send(client, inAll(2))
    await until(async () => (await committed(client)) === 2 * keys.length)
    stop.abort()
    await second
    await send(client, [...inAll(3), ...inAll(10)])
    expect((await found).map(({ value }) => value)).toEqual(keys.map(() => 3))
  })

  it('fences a worker that is in the middle of a transaction', async () => {
    const { client, run, results } = await setUp([at(0), at(10)])
    const [entered, resume] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const output: AggregateOptions<number>['output'] = async (value, tx) => {
      entered.resolve()
      await resume.promise
      tx.send('out', { value })
    }
    const zombie = run({ groupInstanceId: 'one', output })
    await entered.promise
    await results(1, { groupInstanceId: 'one' })
    resume.resolve()
    await expect(zombie).rejects.toMatchObject({ code: 'MEMBER_FENCED' })
    expect(await readAll(client, 'out')).toHaveLength(1)
  })
})

it('a shared state survives added partitions and a lost lock', async () => {
  const inEach = (time: number, count: number) =>
    Array.from({ length: count }, (_, partition) => ({ ...at(time), partition }))
  const { client, results } = await setUp(inEach(1, 2), 2)
  const found = results(1, { key: () => 'all' })
  await until(async () => (await committed(client)) === 2)
  await client.admin().createPartitions('in', 3)
  await send(client, inEach(2, 3))
  await until(async () => (await committed(client)) === 5)
  await client.table('g-windows').delete('worker')
  await send(client, [...inEach(3, 3), ...inEach(10, 3)])
  expect(await found).toMatchObject([{ start: 0, value: 8 }])
})

it('ends with the client, also as a standby', async () => {
  const { client, run } = await setUp([], 2)
  const other = await connect()
  const key = () => 'all'
  const active = run({ key })
  await until(async () => (await client.admin().listGroups()).length > 0)
  const standby = aggregate(other, { ...counting, key })
  // The standby has subscribed once it watches the lock's row.
  await until(async () => {
    const { connections } = await client.admin().listConnections()
    return connections.filter(({ subscriptions }) => subscriptions > 0).length === 2
  })
  await Promise.all([standby, other.close()])
  await Promise.all([active, client.close()])
})

it.each<[Changes, RegExp]>([
  [{ window: undefined }, /window.type must be/],
  [{ window: { type: 'tumbling' } }, /needs sizeMs/],
  [{ window: { type: 'tumbling', sizeMs: '1h' } }, /sizeMs must be a number/],
  [{ window: { type: 'tumbling', sizeMs: 10, advanceMs: 5 } }, /has no option advanceMs/],
  [{ window: { type: 'hopping', sizeMs: 10, advanceMs: 11 } }, /advanceMs must be from 1 to 10/],
  [{ window: { type: 'hopping', sizeMs: 2001, advanceMs: 1 } }, /advanceMs must be from 2 to/],
  [{ window: { type: 'session', gapMs: 10 } }, /merge must be a function/],
  [{ merge: () => 0 }, /only sessions use merge/],
  [{ graceMs: undefined }, /needs graceMs/],
  [{ initial: 0 }, /initial must be a function, not number/],
  [{ output: undefined }, /output must be a topic or a function/],
  [{ output: 'in' }, /different names/],
  [{ lookup: { table: 'shops', key: () => '' } }, /lookup.table must be/],
  [{ groupId: undefined }, /needs a groupId/],
])('rejects %j', async (changes, message) => {
  const running = aggregate(await connect(), { ...counting, ...changes } as never)
  await expect(running).rejects.toMatchObject(invalid(message))
})
