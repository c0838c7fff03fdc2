// Generates shuffled and late records, and compares what `aggregate` has written with a model. The model has all
// records at once, and shares no arithmetic with the SDK.

import { expect } from 'vitest'
import type { Client, WindowDefinition, WindowResult } from '../../../client/index.ts'
import { encodeUtf8, partitionForKey } from '../../../wire/index.ts'
import type { FuzzRandom } from '../../support/fuzz/random.ts'
import { until } from '../../support/until.ts'
import type { Event, Plan } from './aggregation.ts'

export interface PlacedEvent extends Event {
  readonly topic: string
  readonly partition: number
}

type Result = WindowResult<readonly number[]>

export const windowTypes = ['tumbling', 'hopping', 'session'] as const
const startTime = 1_000_000
/** The records that close all other windows have this time, and keys with this prefix. */
const endTime = 1_000_000_000
const endKey = 'end-'

export function generatePlan(
  random: FuzzRandom,
  type: WindowDefinition['type'],
  isShared: boolean,
): Plan {
  const sizeMs = 20 + random.below(500)
  const offsetMs = random.below(2000) - 1000
  const advanceMs = Math.ceil(sizeMs / (1 + random.below(20)))
  const windows = {
    tumbling: { type: 'tumbling', sizeMs, offsetMs },
    hopping: { type: 'hopping', sizeMs, advanceMs, offsetMs },
    session: { type: 'session', gapMs: 5 + random.below(100) },
  } as const
  return {
    topics: isShared && random.oneIn(2) ? ['a', 'b'] : ['a'],
    partitions: 2 + random.below(3),
    window: windows[type],
    // A long grace period makes the state large enough for many pages.
    graceMs: random.pick([0, 40, 300, 5000]),
    emit: random.oneIn(3) ? 'update' : 'close',
    isShared,
    cacheBytes: random.pick([0, 20_000, undefined]),
  }
}

/** Most records are a little out of order, and some by far. The last ones close all windows of the others. */
export function generateEvents(random: FuzzRandom, plan: Plan, count: number): PlacedEvent[] {
  const { topics, partitions, isShared } = plan
  const keys = random.pick([7, 60, 3000])
  const partitionOf = (key: string): number => partitionForKey(encodeUtf8(key), partitions)
  const events = Array.from({ length: count }, (_, id): PlacedEvent => {
    const key = `ké "${random.below(keys)}`
    const delayMs = random.below(random.oneIn(20) ? 8000 : 60)
    const topic = random.pick(topics)
    const partition = isShared ? random.below(partitions) : partitionOf(key)
    return { id, key, time: startTime + id - delayMs, topic, partition }
  })
  for (const topic of topics)
    for (let partition = 0, n = 0; partition < partitions; n++) {
      const key = `${endKey}${n}`
      if (partitionOf(key) === partition)
        events.push({ id: events.length, key, time: endTime, topic, partition: partition++ })
    }
  return events
}

export async function createTopics(client: Client, { topics, partitions }: Plan): Promise<void> {
  for (const topic of [...topics, 'results', 'late'])
    await client.admin().createTopic(topic, { partitions })
}

export async function send(
  client: Client,
  { isShared }: Plan,
  events: readonly PlacedEvent[],
): Promise<void> {
  const producer = client.producer()
  for (const { topic, partition, ...value } of events) {
    const record = isShared ? { value } : { key: value.key, value, timestamp: value.time }
    producer.enqueue(topic, record, { partition })
  }
  await producer.close()
}

/** The number of records that the group has committed. */
export async function committed(client: Client, name = 'g'): Promise<number> {
  if (!(await client.admin().listGroups()).some(({ group }) => group === name)) return 0
  const { offsets } = await client.admin().fetchOffsets(name)
  return offsets.reduce((sum, { offset }) => sum + offset, 0)
}

/** Waits until the workers are done, and checks their results and their late records. */
export async function expectModel(
  client: Client,
  plan: Plan,
  events: readonly PlacedEvent[],
): Promise<void> {
  await until(async () => (await committed(client)) === events.length)
  // The last windows can close in transactions after that of the last record.
  await until(async () => {
    for await (const { value } of client.table('g-windows').list({ prefix: 'state/' })) {
      const { watermark, pages } = JSON.parse(value) as { watermark: number; pages?: number[][] }
      if (pages?.some(([, due]) => (due ?? Infinity) <= watermark)) return false
    }
    return true
  })
  const { windows, late } = model(plan, events)
  const lateIds = await readAll<number>(client, 'late')
  expect(lateIds.sort((a, b) => a - b)).toEqual(late)
  const results = (await readAll<Result>(client, 'results')).filter(isMeasured)
  const lineOf = ({ key, start, end, value }: Result): string => {
    // The order of records is defined only within a partition, and merges change it.
    const isOrdered = !plan.isShared && plan.window.type !== 'session'
    return `${key} ${start} ${end}: ${(isOrdered ? value : value.toSorted((a, b) => a - b)).join()}`
  }
  const final = plan.emit === 'close' ? results : applyUpdates(results)
  expect(final.map(lineOf).sort()).toEqual(windows.map(lineOf).sort())
  if (plan.emit === 'update')
    expect(results.length).toBe(windows.reduce((sum, { value }) => sum + value.length, 0))
  else
    for (const each of Map.groupBy(results, ({ key }) => key).values())
      expect(each.filter(({ start }, i) => start < (each[i - 1]?.start ?? 0))).toEqual([])
}

export async function readAll<T>(client: Client, topic: string): Promise<T[]> {
  const values: T[] = []
  const options = { from: 'beginning', until: 'end', as: 'json' } as const
  for await (const { records } of client.read(topic, options).batches())
    for (const { value } of records) values.push(value as T)
  return values
}

const isMeasured = ({ key }: { readonly key: string }): boolean => !key.startsWith(endKey)

/** The windows that a reader of the updates has at the end. Each update must add exactly one record. */
function applyUpdates(updates: readonly Result[]): Result[] {
  const windows = new Map<string, Result>()
  for (const update of updates) {
    let before = 0
    for (const { start, end } of [...(update.replaces ?? []), update]) {
      before += windows.get(`${update.key} ${start} ${end}`)?.value.length ?? 0
      windows.delete(`${update.key} ${start} ${end}`)
    }
    if (update.value.length !== before + 1) expect.fail(`wrong update: ${JSON.stringify(update)}`)
    windows.set(`${update.key} ${update.start} ${update.end}`, update)
  }
  return [...windows.values()]
}

function model(
  { window, graceMs }: Plan,
  events: readonly PlacedEvent[],
): { readonly windows: readonly Result[]; readonly late: readonly number[] } {
  const latest = new Map<string, number>()
  const late: number[] = []
  const windows = new Map<string, Result & { value: number[]; end: number }>()
  const inSessions: Event[] = []
  for (const event of events.filter(isMeasured)) {
    const { id, key, time, topic, partition } = event
    const now = Math.max(time, latest.get(topic + partition) ?? 0)
    latest.set(topic + partition, now)
    if (window.type === 'session') {
      if (now - time > graceMs) late.push(id)
      else inSessions.push(event)
      continue
    }
    const step = window.type === 'hopping' ? window.advanceMs : window.sizeMs
    let start = time - ((time - (window.offsetMs ?? 0)) % step)
    if (start + window.sizeMs + graceMs <= now) late.push(id)
    for (; start + window.sizeMs > time && start + window.sizeMs + graceMs > now; start -= step) {
      const end = start + window.sizeMs
      const found = windows.get(`${key} ${start}`) ?? { key, start, end, value: [] }
      found.value.push(id)
      windows.set(`${key} ${start}`, found)
    }
  }
  const all = [...windows.values()]
  const lastOfKey = new Map<string, (typeof all)[number]>()
  for (const { id, key, time } of inSessions.sort((a, b) => a.time - b.time)) {
    let session = lastOfKey.get(key)
    if (session === undefined || time - session.end > (window as { gapMs: number }).gapMs) {
      session = { key, start: time, end: time, value: [] }
      all.push(session)
      lastOfKey.set(key, session)
    }
    session.end = time
    session.value.push(id)
  }
  return { windows: all, late }
}
