// Records, rows, streams, jobs and queue locks with known lifetimes, checked against the true time. None may end early,
// whatever the clocks show, and each must end once the time is right.

import type { Frame } from '../../../wire/frames/frame.ts'
import { check } from '../service/checks.ts'
import type { Response } from '../service/responses.ts'
import type { Codes } from '../strict.ts'
import { temporaryErrors } from './sim-commands.ts'
import type { SimDeployment } from './sim-deployment.ts'

export const dayMs = 86_400_000
const kinds = ['record', 'row', 'stream', 'job', 'result'] as const

interface Item {
  readonly kind: (typeof kinds)[number]
  readonly name: string
  readonly lifetimeMs: number
  /** The true time before which it must exist. */
  keptUntil: number
  /** Its lifetime has begun by then: a correction may restart it. */
  startedBy?: number | undefined
  wrongStart?: number
}

/** What reboots take, and log time's lag. */
const toleranceMs = 120_000
const progressMsMax = 30_000
const value = new Uint8Array(100)

export class SimDeadlines {
  private readonly deployment: SimDeployment
  private readonly now: () => number
  private readonly items = new Set<Item>()
  private serial = 0

  constructor(deployment: SimDeployment, now: () => number) {
    this.deployment = deployment
    this.now = now
  }

  /** Adds one item of each kind, and locks a record of a queue. */
  async add(): Promise<void> {
    if (this.serial === 0) await this.setUp()
    for (const kind of kinds) {
      const lifetimeMs = this.deployment.rng.pick([0.005, 1, 1, 10]) * dayMs
      const name = `${kind}-${this.serial++}`
      const item = { kind, name, lifetimeMs, keptUntil: this.now() + lifetimeMs - toleranceMs }
      await this.create(item)
      this.items.add(item)
    }
    await this.acquire()
  }

  /** The brokers have accepted this time, although it may be wrong. */
  allowUntil(time: number): void {
    for (const item of this.items) if (item.keptUntil <= time) item.keptUntil = 0
  }

  /** The next fault may restart the lifetime of the items, or of those of one kind. */
  restart(kind?: Item['kind']): void {
    for (const item of this.items) if (item.kind === (kind ?? item.kind)) item.startedBy = undefined
  }

  /** The items, or those of one kind, may count their lifetime from this wrong time. */
  keepTimes(time: number, kind?: Item['kind']): void {
    for (const item of this.items) {
      if (item.kind === (kind ?? item.kind)) item.wrongStart = Math.max(item.wrongStart ?? 0, time)
    }
  }

  /** While the clocks are `errorMs` ahead, reads skip what has expired by them. */
  async checkKept(errorMs = 0): Promise<void> {
    for (const item of this.items) {
      const isHidden = item.kind !== 'record' && item.kind !== 'job'
      if (isHidden && item.keptUntil <= this.now() + errorMs) {
        // The next check shows whether this read has deleted it.
        if (!(await this.exists(item))) this.deployment.count(`a read skipped a ${item.kind}`)
        continue
      }
      const leftMs = item.keptUntil - this.now()
      check(leftMs <= 0 || (await this.exists(item)), `${item.name} ended ${leftMs} ms early`)
    }
  }

  /** The time MUST be right. */
  async checkExpired(kind?: Item['kind']): Promise<void> {
    for (const item of this.items) {
      if (item.kind !== (kind ?? item.kind)) continue
      item.startedBy ??= this.now()
      const startedBy = Math.max(item.startedBy, item.wrongStart ?? 0)
      if (this.now() < startedBy + item.lifetimeMs + toleranceMs) continue
      await this.until(`the end of ${item.name}`, async () => !(await this.exists(item)))
      this.items.delete(item)
      this.deployment.count(`a ${item.kind} ended on time`)
    }
  }

  /** New timestamps, schedules and TTLs follow clocks that are `errorMs` ahead. */
  async checkTime(errorMs: number): Promise<void> {
    const { timestamp } = await this.send('publish', { records: [{ topic: 'sized', value }] })
    const offMs = timestamp - this.now() - errorMs
    check(Math.abs(offMs) < toleranceMs, `log time differs from the clocks by ${offMs} ms`)
    const short = { name: `short-${this.serial++}`, lifetimeMs: 1000, keptUntil: 0 }
    const at = Math.floor(this.now() + errorMs + 1000)
    await this.send('commitJobs', {
      jobs: [{ type: 'add', topic: 'jobs', id: short.name, value, at }],
    })
    for (const kind of ['row', 'stream'] as const) await this.create({ ...short, kind })
    for (const kind of ['job', 'row', 'stream'] as const) {
      await this.until(
        `the end of a new ${kind}`,
        async () => !(await this.exists({ ...short, kind })),
      )
    }
  }

  /** A repeating job runs, and locks expire. */
  async checkProgress(): Promise<void> {
    const { end } = await this.offsets('ticks')
    await this.until('a repeating job', async () => (await this.offsets('ticks')).end > end)
    await this.until('the end of a lock', () => this.acquire())
  }

  async checkSizeLimit(): Promise<void> {
    const { end } = await this.offsets('sized')
    for (let i = 0; i < 2; i++) await this.send('publish', { records: [{ topic: 'sized', value }] })
    await this.until('retention.bytes', async () => (await this.offsets('sized')).start > end)
  }

  /** Retries through random nodes. */
  async send<Op extends string>(
    op: Op,
    fields: Frame,
    retried: Codes = [],
    via?: string,
  ): Promise<Response<Op>> {
    const { clock, operator, request, rng, strict } = this.deployment
    for (; ; await clock.sleep(200)) {
      const response = await strict.call(op, [...temporaryErrors, ...retried], () =>
        request(via ?? rng.pick(operator.nodes), op, fields),
      )
      if (response !== undefined) return response
    }
  }

  private async setUp(): Promise<void> {
    await this.createTopic('sized', { 'retention.bytes': '1' })
    for (const topic of ['jobs', 'ticks', 'queue']) {
      await this.createTopic(topic, { 'retention.ms': '-1' })
    }
    await this.send('createTable', { table: 'rows', ifNotExists: true })
    const tick = { type: 'repeat', topic: 'ticks', id: 'tick', value, everyMs: 3000 }
    await this.send('commitJobs', { jobs: [tick] })
    await this.send('publish', { records: [{ topic: 'queue', value }] })
    const rules = { autoOffsetReset: 'earliest', deliveryCountLimit: 100 }
    await this.send('openShareGroup', { group: 'queue', topics: ['queue'], ...rules })
  }

  private async create({ kind, name, lifetimeMs: ttlMs }: Item): Promise<unknown> {
    if (kind === 'stream')
      return this.send('createStream', { stream: name, ttlMs, ifNotExists: true })
    if (kind === 'job') {
      const jobs = [{ type: 'add', topic: 'jobs', id: name, value, delayMs: ttlMs }]
      return this.send('commitJobs', { jobs })
    }
    if (kind === 'result') {
      const job = { topic: 'jobs', id: name }
      const added = { type: 'add', ...job, value, delayMs: dayMs, keepMs: ttlMs }
      return this.send('commitJobs', { jobs: [added, { type: 'cancel', ...job }] })
    }
    if (kind === 'row') {
      const writes = [{ key: Buffer.from(name), value, ttlMs }]
      return this.send('commit', { tables: [{ table: 'rows', writes }] })
    }
    await this.createTopic(name, { 'retention.ms': `${ttlMs}ms` })
    return this.send('publish', { records: [{ topic: name, value }] })
  }

  private async exists({ kind, name }: Item): Promise<boolean> {
    if (kind === 'record') return (await this.offsets(name)).start === 0
    if (kind === 'row') {
      return (await this.send('lookup', { table: 'rows', key: Buffer.from(name) })).rows.length > 0
    }
    if (kind !== 'stream') {
      const { jobs } = await this.send('getJobs', { topic: 'jobs', ids: [name] })
      return jobs[0]?.state === (kind === 'job' ? 'scheduled' : 'cancelled')
    }
    const { streams } = await this.send('listStreams', { prefix: name })
    return streams.some(({ stream }) => stream === name)
  }

  private async acquire(): Promise<boolean> {
    const member = { group: 'queue', memberId: `member-${this.serial++}` }
    const { records } = await this.send('shareFetch', {
      ...member,
      maxWaitMs: 0,
      recordLockDurationMs: 8000,
    })
    return records.length > 0
  }

  private createTopic(topic: string, config: Frame): Promise<unknown> {
    return this.send('createTopic', { topic, partitions: 1, config, ifNotExists: true })
  }

  private async offsets(topic: string): Promise<{ readonly start: number; readonly end: number }> {
    const [first] = (await this.send('describeTopic', { topic })).partitions
    return { start: Number(first?.startOffset), end: Number(first?.endOffset) }
  }

  private async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const { clock } = this.deployment
    for (const deadline = clock.now() + progressMsMax; !(await holds()); await clock.sleep(500)) {
      check(clock.now() < deadline, `still waiting for ${what} after ${progressMsMax} ms`)
    }
  }
}
