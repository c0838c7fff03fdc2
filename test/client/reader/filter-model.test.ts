// Filtered reads against a model: random batches, filters and start positions, with disconnects and added partitions.

import { expect, it, onTestFinished } from 'vitest'
import type { Client, ReadFilter, ReadOptions } from '../../../client/index.ts'
import { connect } from '../../../client/index.ts'
import { compressBatch, encodeBatch } from '../../../wire/batches/batch.ts'
import { eventsOf, openEventStream } from '../../support/broker/gateway/event-stream.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

interface ModelRecord {
  readonly key: string | null
  /** Starts with `partition@offset`. */
  readonly value: string
  readonly headers: readonly (readonly [string, string])[]
  /** The number of times that partitions had been added when it was written. */
  readonly epoch: number
}

interface TextFilter extends ReadFilter {
  readonly key?: string
  readonly keyPrefix?: string
  readonly headers?: Readonly<Record<string, string>>
}

/** A reader that follows the topic. */
interface Follower {
  readonly label: string
  readonly filter: TextFilter
  /** For each partition that existed at its start, the first offset that it should get. */
  readonly starts: readonly number[]
  readonly seen: readonly unknown[]
}

const keys = [null, '', 'a', 'a/1', 'a/2', 'ab', 'b', 'é &+%', 'k'.repeat(300)]
const rareKey = 'rare'
const idOf = (value: unknown): string => String(value).split(' ')[0] as string

function matches({ key, keyPrefix, headers = {} }: TextFilter, record: ModelRecord): boolean {
  return (
    (key === undefined || record.key === key) &&
    (keyPrefix === undefined || record.key?.startsWith(keyPrefix) === true) &&
    Object.entries(headers).every(([name, value]) => new Map(record.headers).get(name) === value)
  )
}

class Scenario {
  readonly partitions: ModelRecord[][] = [[]]
  readonly followers: Follower[] = []
  readonly failures: unknown[] = []
  private readonly random: FuzzRandom
  private readonly writer: RawClient
  private readonly reader: Client
  private readonly snapshots: { readonly asOf: number; readonly ends: readonly number[] }[] = []
  private epoch = 0

  constructor(seed: number, writer: RawClient, reader: Client) {
    this.random = new FuzzRandom(seed)
    this.writer = writer
    this.reader = reader
  }

  async write(): Promise<void> {
    const { random } = this
    const partition = random.below(this.partitions.length)
    const log = this.partitions[partition] as ModelRecord[]
    const valueBytes = random.oneIn(8) ? 3000 : 0
    const records = Array.from({ length: 1 + random.size(valueBytes ? 100 : 1500) }, (_, i) => ({
      key: random.oneIn(400) ? rareKey : random.pick(keys),
      value: `${partition}@${log.length + i} `.padEnd(valueBytes),
      headers: Array.from(
        { length: random.below(3) },
        () => [random.pick(['h', 'i']), random.pick(['', 'x'])] as const,
      ),
      epoch: this.epoch,
    }))
    const batch = await compressBatch(
      encodeBatch(records, { now: 1 }),
      random.pick(['none', 'gzip']),
    )
    await this.writer.call('produce', { topic: 't', partition, batch })
    log.push(...records)
  }

  async addPartition(): Promise<void> {
    await this.writer.call('alterTopic', { topic: 't', partitions: this.partitions.length + 1 })
    this.partitions.push([])
    this.epoch++
  }

  async snapshot(): Promise<void> {
    const ends = this.partitions.map(({ length }) => length)
    this.snapshots.push({ asOf: await this.reader.snapshot(), ends })
  }

  async follow(): Promise<void> {
    const filter = this.pickFilter()
    const last = this.random.pick([0, 1, 7, 100_000])
    const starts = this.partitions.map(log => this.lastStart(log, filter, last))
    const isHttp = this.random.oneIn(3)
    const label = JSON.stringify({ filter, last, isHttp })
    if (isHttp) {
      const { events } = await openEventStream(this.urlOf(filter, { from: `-${last}` }))
      this.followers.push({ label, filter, starts, seen: events })
      return
    }
    const from = last === 0 ? 'end' : { last }
    const reader = this.reader.read('t', { ...filter, from, ...this.pickWindow() })
    await reader.opened()
    const seen: unknown[] = []
    this.followers.push({ label, filter, starts, seen })
    const run = async (): Promise<void> => {
      for await (const { value } of reader) seen.push(value)
    }
    run().catch((error: unknown) => this.failures.push(error))
  }

  async readRange(): Promise<void> {
    const { random } = this
    const filter = this.pickFilter()
    const past = random.oneIn(3) ? random.pick(this.snapshots) : undefined
    const partition = random.below(past?.ends.length ?? this.partitions.length)
    const whole = (this.partitions[partition] as ModelRecord[]).slice(0, past?.ends[partition])
    const log = random.oneIn(2) ? whole : whole.slice(0, random.below(whole.length + 1))
    const from = random.oneIn(2) ? { last: random.size(500) } : random.below(log.length + 1)
    const start = typeof from === 'number' ? from : this.lastStart(log, filter, from.last)
    const limit = random.oneIn(3) ? 1 + random.size(50) : whole.length
    const options: ReadOptions = {
      ...filter,
      ...this.pickWindow(),
      ...(past && { asOf: past.asOf }),
      partition,
      from,
      limit,
      until: log === whole ? 'end' : log.length,
      onGap: gap => this.failures.push(gap),
    }
    const seen: string[] = []
    for await (const { offset, value } of this.reader.read('t', { ...options, as: 'text' })) {
      expect(idOf(value)).toBe(`${partition}@${offset}`)
      seen.push(idOf(value))
    }
    expect(seen, JSON.stringify(options)).toEqual(this.expected(log, filter, start).slice(0, limit))
  }

  async readPages(): Promise<void> {
    const filter = this.pickFilter()
    const partition = this.random.below(this.partitions.length)
    const log = this.partitions[partition] as ModelRecord[]
    const seen: string[] = []
    let url = new URL(this.urlOf(filter, { partition: String(partition), from: '-300', max: '70' }))
    for (let next = -1; next < log.length; ) {
      const response = await fetch(url)
      const page = (await response.json()) as { next: number; records: { value: string }[] }
      expect(page.next).toBeGreaterThan(next)
      seen.push(...page.records.map(({ value }) => idOf(value)))
      url = new URL(/<(.*)>/.exec(response.headers.get('link') ?? '')?.[1] ?? '', url)
      next = page.next
    }
    expect(seen, url.href).toEqual(this.expected(log, filter, this.lastStart(log, filter, 300)))
  }

  async check({ label, filter, starts, seen }: Follower): Promise<void> {
    const expected = this.partitions.map((log, i) => this.expected(log, filter, starts[i] ?? 0))
    await until(() => seen.length >= expected.flat().length || this.failures.length > 0)
    const ids = seen.map(idOf)
    const byPartition = expected.map((_, i) => ids.filter(id => id.startsWith(`${i}@`)))
    expect(byPartition, label).toEqual(expected)
    const epochs = ids.map(id => {
      const [partition = 0, offset = 0] = id.split('@').map(Number)
      return this.partitions[partition]?.[offset]?.epoch ?? -1
    })
    expect(epochs, `key order of ${label}`).toEqual(epochs.toSorted((a, b) => a - b))
  }

  private expected(log: readonly ModelRecord[], filter: TextFilter, start: number): string[] {
    return log.slice(start).flatMap(record => (matches(filter, record) ? [idOf(record.value)] : []))
  }

  private lastStart(log: readonly ModelRecord[], filter: TextFilter, last: number): number {
    const offsets = log.flatMap((record, offset) => (matches(filter, record) ? [offset] : []))
    return last === 0 ? log.length : (offsets.at(-last) ?? 0)
  }

  private pickFilter(): TextFilter {
    const { random } = this
    const key = random.pick<TextFilter>([
      { key: random.pick(keys) ?? 'nobody' },
      { key: rareKey },
      { keyPrefix: random.pick(['', 'a', 'a/', 'é', 'r', 'z']) },
      {},
    ])
    const isKeyOnly = Object.keys(key).length > 0 && !random.oneIn(3)
    return isKeyOnly ? key : { ...key, headers: random.pick([{ h: 'x' }, { h: '', i: 'x' }]) }
  }

  private pickWindow(): Pick<ReadOptions, 'maxBytes'> {
    return this.random.oneIn(3) ? { maxBytes: 4096 } : {}
  }

  private urlOf({ headers = {}, ...key }: TextFilter, query: Record<string, string>): string {
    const named = Object.entries(headers).map(([name, value]) => [`header.${name}`, value])
    const parameters = new URLSearchParams({ ...query, ...key, ...Object.fromEntries(named) })
    return `http://127.0.0.1:${broker().port}/topics/t/records?${parameters.toString()}`
  }
}

it.each([0, 1, 2, 3])('each reader gets exactly the matching records: run %i', async run => {
  const seed = 1000 * testSeed + run
  const random = new FuzzRandom(-seed)
  await (await client()).admin().createTopic('t')
  const [writer, proxy] = [
    await RawClient.connect(broker().url),
    await TcpProxy.start(broker().port),
  ]
  const reader = await connect(proxy.url)
  onTestFinished(async () => {
    await reader.close()
    await proxy.close()
  })
  const scenario = new Scenario(seed, writer, reader)
  await scenario.snapshot()
  for (let step = 0; step < 100; step++) {
    const choice = random.below(100)
    if (choice < 45) await scenario.write()
    else if (choice < 62) await scenario.follow()
    else if (choice < 82) await scenario.readRange()
    else if (choice < 88) await scenario.readPages()
    else if (choice < 93) await scenario.snapshot()
    else if (choice < 97) await scenario.addPartition()
    else {
      proxy.cut()
      await scenario.write()
      proxy.restore()
    }
  }
  for (const follower of scenario.followers) await scenario.check(follower)
  expect(scenario.failures).toEqual([])
  await writer.close()
})

it('an event stream resumes after the offsets that its filter has skipped', async () => {
  const producer = (await client()).producer()
  for (const key of ['ann', 'bob', 'bob']) await producer.send('t', { key, value: key })
  const url = `http://127.0.0.1:${broker().port}/topics/t/records?key=ann&from=beginning`
  const first = await openEventStream(url)
  await until(() => first.id.startsWith('0:3,'))
  await producer.send('t', { key: 'ann', value: 'later' })
  const second = await openEventStream(url, { 'last-event-id': '0:3' })
  expect(await eventsOf(second, 1)).toEqual(['later'])
  expect(await eventsOf(first, 2)).toEqual(['ann', 'later'])
})
