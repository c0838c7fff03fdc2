// The clients of the jobs scenario, which add, cancel, work on, retry and discard jobs through the protocol.

import { encodeBatch } from '../../../wire/batches/batch.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { jobIdHeader } from '../../../wire/jobs.ts'
import { check } from '../service/checks.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import {
  failedTopic,
  group,
  type JobModel,
  keyOf,
  type ModelJob,
  type Position,
  resolutionOf,
  tick,
  topic,
} from './job-model.ts'

export interface HeldRecord extends Position {
  readonly value: string
  readonly id: string | undefined
  readonly timestamp: number
}

export interface NewJob {
  readonly id?: string
  readonly delayMs?: number
  readonly expires?: boolean
}

const distantMs = 365 * 86_400_000
const recordLockDurationMs = 400
const sharedIds = 12

export const textOf = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString()

/** Adds and cancels jobs, and enters the results into the model. */
export class JobProducer {
  private readonly client: ServiceClient
  private readonly cluster: ServiceCluster
  private readonly model: JobModel

  constructor(cluster: ServiceCluster, model: JobModel) {
    this.cluster = cluster
    this.model = model
    this.client = new ServiceClient(cluster)
  }

  /** Adds the jobs in one request. @returns each job, or undefined if its id exists */
  async add(...jobs: readonly NewJob[]): Promise<readonly (ModelJob | undefined)[]> {
    const { clock, rng } = this.cluster
    const drafts = jobs.map(({ id, delayMs, expires = false }) => ({
      value: rng.hex(8),
      id,
      at: delayMs === undefined ? 0 : Math.floor(clock.wall() + delayMs),
      isDistant: delayMs === distantMs,
      expires,
    }))
    const actions = drafts.map(({ value, id, at, expires }) => ({
      type: 'add',
      topic,
      value: Buffer.from(value),
      id,
      at,
      keepMs: expires ? rng.int(500) : undefined,
    }))
    const response = await this.client.command('commitJobs', { jobs: actions })
    return drafts.map((draft, i) => {
      if (response.jobs[i] !== true) return undefined
      const job = { ...draft, addedLsn: response.lsn }
      this.model.jobs.set(job.value, job)
      return job
    })
  }

  async cancel(job: ModelJob): Promise<boolean> {
    const jobs = [{ type: 'cancel', topic, id: job.id }]
    const response = await this.client.command('commitJobs', { jobs })
    if (response.jobs[0] === true) job.cancelledLsn = response.lsn
    return response.jobs[0] === true
  }

  /** Adds jobs without an id, with an id that other producers add too, and with a row that expires. */
  addMany(): Promise<void> {
    const { rng, count } = this.cluster
    return repeat(this.cluster, 200, async () => {
      const jobs = Array.from({ length: 1 + rng.int(4) }, () => ({
        ...this.randomDelay(),
        ...rng.pick<NewJob>([
          {},
          { id: `shared-${rng.int(sharedIds)}` },
          { id: rng.hex(8), expires: true },
        ]),
      }))
      for (const [i, job] of (await this.add(...jobs)).entries()) {
        const { id } = jobs[i] as NewJob
        if (job !== undefined) continue
        check(id?.startsWith('shared-') === true, `a job with the new id ${id} was not added`)
        count('duplicate id')
      }
    })
  }

  /** Adds a job, tries to cancel it, and uses its id again. */
  addAndCancel(): Promise<void> {
    const { clock, rng, count } = this.cluster
    let id = rng.hex(8)
    return repeat(this.cluster, 100, async () => {
      const [job] = await this.add({ id, ...this.randomDelay() })
      check(job !== undefined, `the new or cancelled id ${id} was not added`)
      await clock.latency(rng.pick([1, 200, 3000]))
      const isCancelled = await this.cancel(job)
      count(`cancelled ${isCancelled}`)
      if (isCancelled) return
      check(!job.isDistant, `the scheduled job ${id} was not cancelled`)
      // The model allows this only if the job has been discarded.
      await this.add({ id })
      id = rng.hex(8)
    })
  }

  private randomDelay(): NewJob {
    const { rng } = this.cluster
    if (rng.chance(0.4)) return {}
    return { delayMs: rng.chance(0.15) ? distantMs : rng.int(1500) }
  }
}

/** Completes, fails, releases and abandons jobs, and sometimes continues after its lock has expired. */
export class JobWorker {
  private readonly cluster: ServiceCluster
  private readonly model: JobModel
  private readonly client: ServiceClient
  private readonly memberId: string

  constructor(cluster: ServiceCluster, model: JobModel) {
    this.cluster = cluster
    this.model = model
    this.client = new ServiceClient(cluster)
    this.memberId = cluster.rng.hex(4)
  }

  async run(): Promise<void> {
    // Until then, retention must keep everything.
    await this.cluster.clock.latency(800)
    await this.client.write('openShareGroup', {
      group,
      topics: [topic],
      autoOffsetReset: 'earliest',
      keepsDead: true,
    })
    await repeat(this.cluster, 30, () => this.poll())
  }

  async poll(): Promise<void> {
    const { cluster, memberId } = this
    const maxRecords = 1 + cluster.rng.int(6)
    const options = { maxRecords, maxWaitMs: 50, recordLockDurationMs, format: 'records' }
    const finished = new Set(this.model.finished.keys())
    const response = await this.client.write('shareFetch', { group, memberId, ...options })
    const records = response.records.flatMap(({ partition, items, acquired }) =>
      (items as readonly Frame[])
        .map(item => parseRecord(partition, item))
        .filter(({ offset }) => acquired.some(([from, n]) => offset >= from && offset < from + n)),
    )
    for (const key of records.map(keyOf))
      check(!finished.has(key), `the finished ${key} was redelivered`)
    if (records.length > 0 && !cluster.isHealed && cluster.rng.chance(0.15))
      await cluster.clock.sleep(2 * recordLockDurationMs)
    for (const record of records) await this.handle(record)
  }

  private async handle(record: HeldRecord): Promise<void> {
    const { rng, count } = this.cluster
    const mayRun = record.id === undefined || (await this.start(record))
    if (!mayRun) count('start rejected')
    const mayFail = mayRun && record.value !== tick
    if (mayFail && rng.chance(0.25)) await this.finish(record, 'fail')
    else if (this.cluster.isHealed || rng.chance(0.85)) await this.finish(record, 'complete')
    else if (rng.chance(0.5))
      await this.client.command('shareAcknowledge', this.ackOf(record, 'release'))
  }

  private async start({ id, partition, offset, value }: HeldRecord): Promise<boolean> {
    const jobs = [{ type: 'start', topic, id, partition, offset }]
    const response = await this.client.command('commitJobs', { jobs })
    const mayRun = response.jobs[0] === true
    this.model.starts.push({ partition, offset, value, lsn: response.lsn, mayRun })
    return mayRun
  }

  private async finish(record: HeldRecord, type: 'complete' | 'fail'): Promise<void> {
    const { id, partition, offset, value } = record
    const result = JSON.stringify(this.cluster.rng.hex(4))
    const action = { type, topic, id, partition, offset }
    const outcome = type === 'fail' ? { error: result } : { result }
    const headers = id === undefined ? [] : [[jobIdHeader, id] as const]
    const batch = encodeBatch([{ value, headers }], { now: record.timestamp })
    const request = {
      jobs: id === undefined ? [] : [{ ...action, ...outcome }],
      batches: type === 'fail' ? [{ topic: failedTopic, partition: 0, batch }] : [],
      ack: this.ackOf(record, type === 'fail' ? 'deadLettered' : 'accept'),
    }
    const response = await this.client.tryCommand('commitJobs', request, ['INVALID_RECORD_STATE'])
    if (response === undefined) return
    const [letter] = response.offsets
    const failure = letter === undefined ? {} : { failedOffset: letter.offset }
    this.model.finish({ ...record, lsn: response.lsn, result, ...failure })
  }

  private ackOf({ partition, offset }: Position, type: string): Frame {
    return { group, memberId: this.memberId, records: [{ topic, partition, offset, type }] }
  }
}

/** Retries or discards the listed failures, each twice at the same time. */
export async function resolveFailures(cluster: ServiceCluster): Promise<void> {
  const clients = [new ServiceClient(cluster), new ServiceClient(cluster)] as const
  const { jobs } = await clients[0].read('listJobs', { topic, state: 'failed', limit: 500 })
  for (const { offset = 0 } of jobs) {
    const op = resolutionOf(offset)
    if (op === undefined) continue
    const fields = { topic, from: offset, to: offset + 1 }
    const responses = await Promise.all(clients.map(client => client.write(op, fields)))
    const total = responses.reduce((sum, { count }) => sum + count, 0)
    check(total <= 1, `the failure at ${offset} was resolved ${total} times`)
  }
}

export function parseRecord(partition: number, item: Frame): HeldRecord {
  const id = (item['headers'] as Readonly<Record<string, Uint8Array>>)[jobIdHeader]
  return {
    partition,
    offset: item['offset'] as number,
    timestamp: item['timestamp'] as number,
    value: textOf(item['value'] as Uint8Array),
    id: id && textOf(id),
  }
}
