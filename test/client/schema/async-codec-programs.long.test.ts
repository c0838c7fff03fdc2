// Generated programs start writes through each API without awaiting them, and then read everything back through each
// API. A codec that settles at random times must give the same results as its synchronous twin.

import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { type Client, type TopicCodec, topic } from '../../../client/index.ts'
import { testSeed } from '../../support/seed.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { client: newClient } = useMemoryBroker()

/** Values that the codec cannot write, and cannot read. */
const isUnwritable = (value: number): boolean => value % 13 === 12
const isUnreadable = (value: number): boolean => value % 11 === 10

const syncCodec = {
  serialize(value: number): string {
    if (isUnwritable(value)) throw new Error(`cannot write ${value}`)
    return String(value)
  },
  deserialize(bytes: Buffer): number {
    const value = Number(bytes.toString())
    if (isUnreadable(value)) throw new Error(`cannot read ${value}`)
    return value
  },
}

/** Each call takes the next number of event loop iterations. With -1 it is synchronous, like a cache hit. */
function delayedCodec(delays: readonly number[]): TopicCodec<number> {
  let calls = 0
  const delayed = <R>(work: () => R): R | Promise<R> => {
    const delay = delays[calls++ % delays.length] as number
    if (delay < 0) return work()
    return (async () => {
      for (let i = 0; i < delay; i++) await setImmediate()
      return work()
    })()
  }
  return {
    serialize: value => delayed(() => syncCodec.serialize(value)),
    deserialize: bytes => delayed(() => syncCodec.deserialize(bytes)),
  }
}

/** Writes that have no order among each other go to different topics. */
function handlesOf(client: Client, prefix: string, codec: TopicCodec<number>) {
  const typed = (name: string) => topic(`${prefix}-${name}`, codec)
  return {
    client,
    producer: client.producer(),
    sent: typed('sent'),
    atomic: typed('atomic'),
    committed: typed('committed'),
    table: client.table(typed('table')),
    txTable: client.table(typed('tx-table')),
    counters: client.table(typed('counters')),
    jobs: client.jobs(typed('jobs')),
    txJobs: client.jobs(typed('tx-jobs')),
    stream: client.stream(`${prefix}-stream`, { as: typed('unused') }),
    piped: client.stream(`${prefix}-piped`, { as: typed('unused') }),
  }
}

type Handles = ReturnType<typeof handlesOf>

const keyOf = (value: number): string => `k${value % 3}`
const { signal } = new AbortController()

const writes = {
  send: (h, value) => h.producer.send(h.sent, { value, headers: { n: `${value}` } }),
  sendWithSignal: (h, value) => h.producer.send(h.sent, { value }, { signal }),
  sendOnce: (h, value) =>
    h.producer.send(h.sent, { value }, { idempotencyKey: `${h.sent.name}-${value}` }),
  tombstone: (h, value) => h.producer.send(h.sent, { key: keyOf(value), value: null }),
  untyped: (h, value) => h.producer.send(h.sent.name, { value }),
  enqueue: (h, value) => h.producer.enqueue(h.sent, { value }).acked,
  batch: (h, n) => h.producer.sendBatch([n, n + 1].map(value => ({ topic: h.sent, value }))),
  atomic: (h, n) =>
    h.producer.sendBatch(
      [n, n + 1].map(value => ({ topic: h.atomic, value })),
      { atomic: true },
    ),
  transaction: (h, value) =>
    h.client.transaction(tx => {
      tx.put(h.txTable, keyOf(value), value)
      tx.send(h.committed, { value: value + 1 })
      tx.send(h.committed, { key: 'k', value: null })
      tx.delete(h.txTable, keyOf(value >> 1))
    }),
  put: (h, value) => h.table.put(keyOf(value), value),
  delete: (h, value) => h.table.delete(keyOf(value)),
  add: (h, value) => h.jobs.add(value),
  schedule: (h, value) => h.jobs.add(value, { id: keyOf(value), delayMs: 3_600_000 }),
  repeat: (h, value) => h.jobs.repeat('repeating', value, { everyMs: 3_600_000 }),
  cancel: (h, value) => h.jobs.cancel(keyOf(value)),
  append: (h, value) => h.stream.append(value),
} satisfies Record<string, (handles: Handles, value: number) => Promise<unknown>>

/** These read, so the program awaits each. */
const updates = {
  update: (h, value) => h.counters.update(keyOf(value), (old = 0) => old + value),
  lock: (h, value) =>
    h.counters.lock('lock', () => h.counters.get('lock').then(row => row?.value), { value }),
  async readOwnWrites(h, value) {
    const seen: unknown[] = []
    await h.client.transaction(async tx => {
      tx.put(h.counters, keyOf(value), value)
      seen.push((await tx.get(h.counters, keyOf(value)))?.value)
      tx.put(h.counters, keyOf(value + 1), value + 1)
      for await (const row of tx.list(h.counters)) seen.push(row.value)
      tx.add(h.txJobs, value)
    })
    return seen
  },
} satisfies Record<string, (handles: Handles, value: number) => Promise<unknown>>

interface Program {
  readonly writes: readonly (readonly [keyof typeof writes, number])[]
  readonly updates: readonly (readonly [keyof typeof updates, number])[]
}

const stepsOf = <K extends string>(steps: Record<K, unknown>, maxLength: number) =>
  fc.array(fc.tuple(fc.constantFrom(...(Object.keys(steps) as K[])), fc.nat(200)), {
    maxLength,
    size: 'max',
  })

/** The result without the fields that differ between runs, or the codec's error. */
function outcomeOf(result: Promise<unknown>): Promise<unknown> {
  const fields = ['offset', 'revision', 'key', 'value', 'id']
  return result.then(
    value => JSON.stringify(value, fields),
    (error: Error) =>
      /cannot \w+ \d+/.exec(`${error.message} ${String(error.cause)}`)?.[0] ?? error.name,
  )
}

async function run(program: Program, prefix: string, codec: TopicCodec<number>): Promise<unknown> {
  const h = handlesOf(await newClient(), prefix, codec)
  const admin = h.client.admin()
  await admin.createTopics([h.sent, h.atomic, h.committed])
  for (const { name } of [h.table, h.txTable, h.counters]) await admin.createTable(name)
  await Promise.all([h.stream.create(), h.piped.create(), h.jobs.resume()])
  const results = []
  for (const [name, value] of program.updates)
    results.push(await outcomeOf(updates[name](h, value)))
  results.push(await outcomeOf(h.piped.pipeFrom(program.updates.map(([, value]) => value))))
  const started = program.writes.map(([name, value]) => outcomeOf(writes[name](h, value)))
  started.push(outcomeOf(h.stream.close()))
  // The close has to wait for all of them.
  await h.client.close()
  results.push(await Promise.all(started))
  return { results, read: await readBack(handlesOf(await newClient(), prefix, codec)) }
}

async function readBack(h: Handles): Promise<unknown> {
  const range = { from: 'beginning', until: 'end', onInvalid: 'skip' } as const
  const all = (items: AsyncIterable<unknown>) => outcomeOf(Array.fromAsync(items))
  const batches = await Array.fromAsync(h.client.read(h.sent, range).batches({ maxRecords: 3 }))
  const watch = h.table.watch()
  const read = await Promise.all([
    outcomeOf(Promise.resolve(batches.flatMap(({ records }) => records))),
    ...[h.atomic, h.committed].map(each => all(h.client.read(each, range))),
    all(h.client.read(h.sent, { ...range, onInvalid: 'error' })),
    ...[h.table, h.txTable, h.counters].map(table => all(table.list())),
    ...[h.stream, h.piped].map(stream => all(stream.read(range))),
    ...[h.jobs, h.txJobs].map(jobs => all(jobs.list('waiting'))),
    outcomeOf(h.jobs.get('k0')),
    outcomeOf(watch.next().then(({ value }) => value?.changes)),
    consume(h),
  ])
  await h.client.close()
  return read
}

/** What the handlers of a consumer and a queue get, and their dead letters. */
async function consume({ client, sent }: Handles): Promise<unknown> {
  const raw = (name: string) =>
    Array.fromAsync(client.read(name, { from: 'beginning', until: 'end' }))
  const values = (await raw(sent.name)).map(({ value }) => (value === null ? null : Number(value)))
  const unreadable = values.filter(value => value !== null && isUnreadable(value))
  const from = { topics: sent, autoOffsetReset: 'earliest' } as const
  const [groupId, group] = [`${sent.name}-consumer`, `${sent.name}-queue`]
  await client.admin().createTopics([groupId, group])
  const handled = { [groupId]: [] as unknown[], [group]: [] as unknown[] }
  const consumer = client.consumer({ groupId, ...from })
  const queue = client.queue({ group, ...from, deadLetter: group })
  const running = Promise.all([
    consumer.run(({ value }) => handled[groupId]?.push(value), { deadLetter: groupId }),
    queue.run(({ value }) => handled[group]?.push(value)),
  ])
  for (const [name, got] of Object.entries(handled)) {
    const dead = async () => (await raw(name)).map(({ value }) => Number(value))
    await expect.poll(dead, { interval: 5 }).toEqual(unreadable)
    await until(() => got.length >= values.length - unreadable.length)
    expect(got).toEqual(values.filter(value => !unreadable.includes(value)))
  }
  await Promise.all([consumer.close(), queue.close(), running])
  return Object.values(handled)
}

it('an asynchronous codec gives the same results as a synchronous one', async () => {
  collectWarnings()
  let runs = 0
  const programs = fc.record({ writes: stepsOf(writes, 40), updates: stepsOf(updates, 5) })
  const delays = fc.array(fc.integer({ min: -1, max: 6 }), { minLength: 3, maxLength: 11 })
  const property = fc.asyncProperty(programs, delays, async (program, each) => {
    const expected = await run(program, `t${runs++}`, syncCodec)
    expect(await run(program, `t${runs++}`, delayedCodec(each))).toEqual(expected)
  })
  await fc.assert(property, { numRuns: 40, endOnFailure: true, seed: testSeed })
})
