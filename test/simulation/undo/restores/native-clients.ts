// A producer and a group member that follow the SDK's rules (protocol.md 2.1, 5 and 10.5), on any broker of a cluster.

import { BatchBuilder } from '../../../../wire/batches/batch-builder.ts'
import { hasCode, type LogloomError } from '../../../../wire/errors.ts'
import { recordsOf } from '../../service/record-model.ts'
import type { Assignment, Response } from '../../service/responses.ts'
import { readErrors, ServiceClient, writeErrors } from '../../service/service-client.ts'
import type { SimConnection } from '../../service/sim-connection.ts'
import { type Consumer, hasStaleBroker, keyCount, type Subject } from './subject.ts'
import { openOutcome, partitionOf, type Written } from './topic-model.ts'

const missingErrors = ['UNKNOWN_TOPIC', 'UNKNOWN_PARTITION', 'TOPIC_RESTORING'] as const
const resetErrors = ['OUT_OF_ORDER_SEQUENCE', 'UNKNOWN_PRODUCER'] as const

/** Sends one batch at a time, with the partition count that it assumes. */
export class NativeProducer {
  private readonly subject: Subject
  private readonly client: ServiceClient
  private identity: Response<'initProducer'> | undefined
  private readonly lanes = new Map<number, { next: number; readonly usedSince: number }>()
  private partitions: number

  constructor(subject: Subject, partitions: number) {
    this.subject = subject
    this.client = new ServiceClient(subject.cluster)
    this.partitions = partitions
  }

  async run(): Promise<void> {
    const { subject } = this
    const { cluster, model } = subject
    const { clock, rng } = cluster
    while (!subject.isDone) {
      const [key, outcome] = [`key ${rng.int(keyCount)}`, openOutcome(false)]
      const length = 1 + rng.int(3)
      const records = Array.from({ length }, () => model.create('native', key, outcome))
      while (!subject.isDone && outcome.state === 'open') {
        const state = await this.send(key, records)
        if (state !== undefined) model.end(outcome, state)
        await clock.latency(250)
      }
    }
  }

  /** @returns undefined if the batch must be sent again */
  private async send(
    key: string,
    records: readonly Written[],
  ): Promise<'committed' | 'unknown' | undefined> {
    const { client, partitions } = this
    const { cluster, model, autoCreate } = this.subject
    const { clock, rng, strict } = cluster
    const identity = (this.identity ??= await client.write('initProducer'))
    const partition = partitionOf(key, partitions)
    const lane = this.lanes.getOrInsert(partition, { next: 0, usedSince: clock.now() })
    const builder = new BatchBuilder({ bytesMax: 1000, now: Math.floor(clock.wall()) })
    for (const { value } of records) builder.tryAppend({ key, value })
    const batch = builder.build({ ...identity, baseSequence: lane.next })
    const fields = { topic: model.topic, partition, partitions, batch, autoCreate }
    const doubt = (): void => {
      for (const record of records) record.isInDoubt = true
    }
    const connection = await client.connect()
    const mayBeStale = hasStaleBroker(this.subject)
    try {
      const { offset } = await client.send(connection, 'produce', fields)
      // A lost response makes the retry likely to cross a step of a restore.
      if (rng.chance(0.15)) {
        doubt()
        return void (await clock.latency(1000))
      }
      model.acknowledge(records, { partition, offset })
      lane.next += records.length
      return 'committed'
    } catch (error) {
      const codes = [...writeErrors, ...missingErrors, ...resetErrors, 'STALE_PARTITIONS']
      strict.expect('produce', codes, error)
      const { details } = error as LogloomError
      if (hasCode(error, readErrors)) doubt()
      if (hasCode(error, ['STALE_PARTITIONS'])) this.partitions = Number(details['partitions'])
      if (hasCode(error, resetErrors) && !mayBeStale) model.checkLaneReset('native', lane.usedSince)
      if (details['decided'] !== true && !hasCode(error, [...resetErrors, 'STALE_PARTITIONS']))
        return undefined
      this.identity = undefined
      this.lanes.clear()
      return hasCode(error, resetErrors) && records[0]?.isInDoubt ? 'unknown' : undefined
    }
  }
}

export class NativeConsumer implements Consumer {
  readonly group: string
  readonly consumed = new Set<string>()
  private readonly subject: Subject
  private readonly client: ServiceClient
  private memberId = ''
  private sequence = 0
  private assigned: Assignment['assigned'] = []
  /** By partition and generation. */
  private readonly positions = new Map<string, number>()

  constructor(subject: Subject) {
    this.subject = subject
    this.group = `${subject.model.topic}-native`
    this.client = new ServiceClient(subject.cluster, { isSticky: true })
  }

  async run(): Promise<void> {
    const { client, group, subject } = this
    const { clock, rng } = subject.cluster
    while (!subject.isDone) {
      const memberId = (this.memberId ||= rng.hex(4))
      const topics = [subject.model.topic]
      const join = { group, memberId, topics, autoOffsetReset: 'latest', sessionTimeoutMs: 1000 }
      const connection = await client.connect()
      const assignment = await client.once(connection, 'joinGroup', join, writeErrors)
      if (assignment !== undefined) {
        await this.adopt(connection, assignment)
        while (connection.isOpen && !subject.isDone) await this.poll(connection)
      }
      await clock.latency(100)
    }
  }

  private async poll(connection: SimConnection): Promise<void> {
    const { clock, rng, strict } = this.subject.cluster
    // It sometimes lags, so that a mistake finds unread records.
    await clock.latency(rng.chance(0.05) ? 2000 : 300)
    for (const push of connection.pushes.splice(0)) {
      if (push['error'] === undefined) {
        await this.adopt(connection, push as Assignment)
        continue
      }
      strict.expect('a membership', ['UNKNOWN_MEMBER', 'MEMBER_FENCED'], push['error'])
      this.memberId = ''
      this.positions.clear()
      return connection.close()
    }
    const read = async (row: Assignment['assigned'][number]): Promise<void> => {
      while ((await this.read(connection, row)) && connection.pushes.length === 0);
    }
    await Promise.all(this.assigned.map(read))
  }

  private async adopt(connection: SimConnection, { assigned, revoking }: Assignment) {
    const { client, group, memberId } = this
    this.assigned = assigned
    if (revoking.length === 0) return
    const fields = { group, memberId, partitions: revoking }
    const errors = [...writeErrors, ...missingErrors, 'UNKNOWN_MEMBER'] as const
    if (!(await client.once(connection, 'releasePartitions', fields, errors))) connection.close()
  }

  /** @returns whether the partition has more */
  private async read(
    connection: SimConnection,
    { topic, partition, generation, offset }: Assignment['assigned'][number],
  ): Promise<boolean> {
    const { client, group, memberId, positions } = this
    const { cluster, model } = this.subject
    const key = `${partition}/${generation}`
    const from = positions.get(key) ?? offset ?? 'beginning'
    let page: Response<'fetch'>
    try {
      const fields = { topic, partition, from, format: 'records', maxWaitMs: 0 }
      page = await client.send(connection, 'fetch', fields)
    } catch (error) {
      const codes = [...readErrors, ...missingErrors, 'OFFSET_OUT_OF_RANGE', 'OFFSET_TRIMMED']
      cluster.strict.expect('fetch', codes, error)
      if (hasCode(error, ['OFFSET_TRIMMED'])) positions.set(key, Number(error.details['start']))
      return false
    }
    for (const record of recordsOf(page.items)) this.consumed.add(model.observe(record).value)
    positions.set(key, page.next)
    if (page.next === from) return false
    const offsets = [{ topic, partition, generation, offset: page.next }]
    await client.once(
      connection,
      'commitOffsets',
      { group, memberId, sequence: ++this.sequence, offsets },
      [...writeErrors, ...missingErrors, 'UNKNOWN_MEMBER', 'STALE_GENERATION'],
    )
    return page.next < page.end
  }
}
