// One queue of the job-controls scenario: its workers, which send no `start`, and the history of their attempts.
//
// An accepted ack proves that the record was locked from the fetch's response until the ack was sent.

import { encodeBatch } from '../../../wire/batches/batch.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { failedTopicName, jobsConfigKey, workersGroupName } from '../../../wire/jobs.ts'
import { check } from '../service/checks.ts'
import { ServiceClient, writeErrors } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { type HeldRecord, parseRecord } from './job-clients.ts'

export interface Attempt extends HeldRecord {
  readonly memberId: string
  readonly deliveryCount: number
  readonly requestedAt: number
  readonly receivedAt: number
  lockedUntil?: number
}

/** `accept` is the ack of a plain queue, which changes no row. */
export type Ending = 'complete' | 'fail' | 'accept' | 'release' | 'defer' | 'crash'

export class ControlledQueue {
  readonly topic: string
  readonly attempts: Attempt[] = []
  /** The values that were completed, failed or accepted. */
  readonly finished = new Set<string>()
  private readonly cluster: ServiceCluster
  private readonly endings: readonly Ending[]
  private readonly group: string
  private readonly fetchFields: Frame

  constructor(
    cluster: ServiceCluster,
    topic: string,
    endings: readonly Ending[],
    fetchFields: Frame = {},
  ) {
    this.fetchFields = fetchFields
    this.cluster = cluster
    this.topic = topic
    this.group = workersGroupName(topic)
    this.endings = endings
  }

  async create(settings: Frame = {}): Promise<void> {
    const { topic, group } = this
    const client = new ServiceClient(this.cluster)
    const config = { [jobsConfigKey]: 'true', 'retention.bytes': '1', ...settings }
    // The feature level may not be finalized yet.
    await client.write('createTopic', { topic, partitions: 2, config, ifNotExists: true }, [
      'UNSUPPORTED_VERSION',
    ])
    await client.write('openJobs', { topic, worker: true })
    await client.write('openShareGroup', {
      group,
      topics: [topic],
      keepsDead: true,
      deliveryCountLimit: 100,
    })
  }

  async commit(client: ServiceClient, type: string, fields: Frame, value = ''): Promise<boolean> {
    const jobs = [{ type, topic: this.topic, value: Buffer.from(value), ...fields }]
    return (await client.command('commitJobs', { jobs })).jobs[0] === true
  }

  /** Each request has its own member, so that a late one cannot lock a record again for the same member. */
  async fetch(client: ServiceClient): Promise<readonly Attempt[]> {
    const { clock, rng } = this.cluster
    const connection = await client.connect()
    const [memberId, requestedAt] = [rng.hex(8), clock.now()]
    const options = {
      maxRecords: 1 + rng.int(3),
      maxWaitMs: 50,
      recordLockDurationMs: 600,
      format: 'records',
    }
    const response = await client.once(
      connection,
      'shareFetch',
      { group: this.group, memberId, ...options, ...this.fetchFields },
      writeErrors,
    )
    const attempts = (response?.records ?? []).flatMap(({ partition, items, acquired }) =>
      (items as readonly Frame[]).flatMap(item => {
        // The queue was cleared after the record had been acquired.
        if (item['gap'] === 'trimmed') return []
        const record = parseRecord(partition, item)
        const [, , deliveryCount] =
          acquired.find(([from, n]) => record.offset >= from && record.offset < from + n) ?? []
        if (deliveryCount === undefined) return []
        return { ...record, memberId, deliveryCount, requestedAt, receivedAt: clock.now() }
      }),
    )
    this.attempts.push(...attempts)
    return attempts
  }

  async poll(client: ServiceClient): Promise<void> {
    const { clock, rng } = this.cluster
    for (const attempt of await this.fetch(client)) {
      await clock.sleep(rng.int(150))
      await this.end(client, attempt, rng.pick(this.endings), rng.int(300))
    }
  }

  /** Fails the seed if the job is lost. */
  async workUntilFinished(client: ServiceClient, value: string): Promise<void> {
    for (let polls = 0; !this.finished.has(value); polls += Number(this.cluster.isHealed)) {
      check(polls < 1000, `${value} of ${this.topic} never ran`)
      await this.cluster.clock.sleep(30)
      await this.poll(client)
    }
  }

  /** @returns whether the member still held the record */
  async end(
    client: ServiceClient,
    attempt: Attempt,
    ending: Ending,
    delayMs: number,
  ): Promise<boolean> {
    if (ending === 'crash') return false
    const { topic, group } = this
    const { id, partition, offset, value, memberId, timestamp } = attempt
    const record = { topic, partition, offset }
    const hasAction = ending === 'complete' || ending === 'fail'
    const isFinal = hasAction || ending === 'accept'
    const batch = encodeBatch([{ value }], { now: timestamp })
    const request = {
      jobs: hasAction && id !== undefined ? [{ ...record, type: ending, id, error: value }] : [],
      batches: ending === 'fail' ? [{ topic: failedTopicName(topic), partition: 0, batch }] : [],
      ack: {
        group,
        memberId,
        records: [{ ...record, ...(isFinal ? { type: 'accept' } : { type: ending, delayMs }) }],
      },
    }
    const sentAt = this.cluster.clock.now()
    if ((await client.tryCommand('commitJobs', request, ['INVALID_RECORD_STATE'])) === undefined)
      return false
    attempt.lockedUntil = sentAt
    if (isFinal) this.finished.add(value)
    return true
  }

  /** The attempts that certainly held their lock at this time. */
  lockedAt(time: number): readonly Attempt[] {
    return this.attempts.filter(
      ({ receivedAt, lockedUntil = 0 }) => receivedAt <= time && time < lockedUntil,
    )
  }
}

/** Follows the cursor of a removal. @returns its count */
export async function remove(
  client: ServiceClient,
  op: 'clearJobs' | 'removeFinishedJobs',
  fields: Frame,
): Promise<number> {
  let response = await client.write(op, fields)
  while (response.cursor) response = await client.write(op, { ...fields, cursor: response.cursor })
  return response.count
}
