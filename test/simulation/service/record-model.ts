// Writes records, and keeps the acknowledged ones as the model of their topics.
//
// A reader can see a record before its writer has the response. Each write is resent until its result is known, so
// the model is complete in the end, and reads are compared with it then.

import { decodeBatchSync } from '../../../wire/batches/batch.ts'
import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import { joinBytes } from '../../../wire/bytes/join-bytes.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { check, checkEqual } from './checks.ts'
import type { Item, PlainRecord, TopicPartition } from './responses.ts'
import { repeat, ServiceClient, writeErrors } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

export interface TextRecord {
  readonly offset: number
  readonly key: string
  readonly value: string
}

export interface ModelRecord extends TextRecord {
  readonly lsn: number
  readonly timestamp: number
}

export interface TopicSpec {
  readonly topic: string
  readonly partitions: number
  readonly config?: Readonly<Record<string, string>>
}

export const nameOf = ({ topic, partition }: TopicPartition): string => `${topic}[${partition}]`

export class RecordModel {
  readonly partitions: readonly TopicPartition[]
  /** Whether the writers have ended. */
  isComplete = false
  private readonly cluster: ServiceCluster
  private readonly topics: readonly TopicSpec[]
  private readonly records = new Map<string, ModelRecord[]>()
  private readonly deferred: (() => void)[] = []
  private serial = 0

  constructor(cluster: ServiceCluster, topics: readonly TopicSpec[]) {
    this.cluster = cluster
    this.topics = topics
    this.partitions = topics.flatMap(({ topic, partitions }) =>
      Array.from({ length: partitions }, (_, partition) => ({ topic, partition })),
    )
  }

  async createTopics(): Promise<void> {
    const create = (spec: TopicSpec) =>
      new ServiceClient(this.cluster).write('createTopic', { ...spec, ifNotExists: true })
    await Promise.all(this.topics.map(create))
  }

  /** Runs the writers until the heal. */
  async write(pauseMsMax: number): Promise<void> {
    await Promise.all([
      this.produce(pauseMsMax),
      this.produceMany(pauseMsMax),
      this.publish(pauseMsMax),
    ])
    this.isComplete = true
  }

  /** By offset. Until the model is complete, there are holes for the writes in flight. */
  of(partition: TopicPartition): ModelRecord[] {
    const records = this.records.get(nameOf(partition)) ?? []
    this.records.set(nameOf(partition), records)
    return records
  }

  asOf(partition: TopicPartition, position: number): readonly ModelRecord[] {
    return this.of(partition).filter(({ lsn }) => lsn < position)
  }

  /** Runs a check once the model is complete. */
  defer(assertion: () => void): void {
    if (this.isComplete) assertion()
    else this.deferred.push(assertion)
  }

  /** The items must contain exactly the records of `[from, to)`, besides any outside of that range. */
  checkRead(
    op: string,
    partition: TopicPartition,
    from: number,
    to: number,
    items: readonly Item[],
  ): void {
    const name = `${op} of ${nameOf(partition)} from ${from} to ${to}`
    const found = recordsOf(items).filter(({ offset }) => offset >= from && offset < to)
    checkEqual(`the record count of ${name}`, found.length, to - from)
    this.defer(() =>
      checkEqual(name, found, this.of(partition).slice(from, to).map(withoutMetadata)),
    )
  }

  /** Runs the deferred checks, and checks that each offset belongs to one acknowledged write. */
  async verify(): Promise<void> {
    const client = new ServiceClient(this.cluster)
    for (const partition of this.partitions) {
      const offset = Object.keys(this.of(partition)).length
      const { offsets } = await client.read('listOffsets', { ...partition, at: 'end' })
      checkEqual(`the end of ${nameOf(partition)}`, offsets, [
        { partition: partition.partition, offset },
      ])
    }
    for (const assertion of this.deferred) assertion()
  }

  private async produce(pauseMsMax: number): Promise<void> {
    const { cluster } = this
    const client = new ServiceClient(cluster)
    const sequences = new Map<TopicPartition, number>()
    await repeat(cluster, pauseMsMax, async () => {
      const partition = cluster.rng.pick(this.partitions)
      const records = this.newRecords()
      const baseSequence = sequences.get(partition) ?? 0
      const batch = builderOf(records).build({ ...(await client.identity()), baseSequence })
      const { offset, lsn } = await client.write('produce', { ...partition, batch })
      sequences.set(partition, baseSequence + records.length)
      for (const [i, record] of records.entries()) {
        this.add(partition, { ...record, offset: offset + i, lsn })
      }
    })
  }

  /** Resends only the batches that failed. A lane may have several batches in one request. */
  private async produceMany(pauseMsMax: number): Promise<void> {
    const { cluster } = this
    const client = new ServiceClient(cluster)
    const sequences = new Map<TopicPartition, number>()
    await repeat(cluster, 3 * pauseMsMax, async () => {
      const identity = await client.identity()
      let unacked = Array.from({ length: 1 + cluster.rng.int(4) }, () => {
        const partition = cluster.rng.pick(this.partitions)
        const records = this.newRecords()
        const baseSequence = sequences.get(partition) ?? 0
        sequences.set(partition, baseSequence + records.length)
        return {
          partition,
          records,
          batch: builderOf(records).build({ ...identity, baseSequence }),
        }
      })
      for (;;) {
        const { offsets, results } = await client.write('produceMany', {
          topics: unacked.map(({ partition: { topic, partition } }) => ({
            topic,
            to: [partition],
          })),
          batches: joinBytes(unacked.map(({ batch }) => batch)),
        })
        const failed = new Set<TopicPartition>()
        unacked = unacked.filter(({ partition, records }, at) => {
          const { lsn = -1, error } = results.findLast(({ from }) => from <= at) ?? {}
          if (error === undefined) {
            for (const [i, record] of records.entries())
              this.add(partition, { ...record, offset: (offsets[at] ?? -1) + i, lsn })
            return false
          }
          const later = failed.has(partition) ? (['OUT_OF_ORDER_SEQUENCE'] as const) : []
          cluster.strict.expect(
            'produceMany',
            [...writeErrors, ...later],
            LogloomError.fromWire(error),
          )
          failed.add(partition)
          return true
        })
        if (unacked.length === 0) return
        await cluster.clock.sleep(100)
      }
    })
  }

  private async publish(pauseMsMax: number): Promise<void> {
    const { cluster } = this
    const { rng } = cluster
    const client = new ServiceClient(cluster)
    await repeat(cluster, pauseMsMax, async () => {
      const records = this.newRecords().map(record => ({ ...record, ...rng.pick(this.partitions) }))
      const batches = records.map(({ topic, partition, ...record }) => ({
        topic,
        partition,
        batch: builderOf([record]).build(),
      }))
      const { lsn, offsets } = await client.command(
        'publish',
        rng.chance(0.5) ? { records } : { batches },
      )
      checkEqual('the partitions of a publish', offsets.map(nameOf), records.map(nameOf))
      for (const [i, record] of records.entries()) {
        this.add(record, { ...record, offset: offsets[i]?.offset ?? -1, lsn })
      }
    })
  }

  private newRecords(): readonly NewRecord[] {
    const { clock, rng } = this.cluster
    return Array.from({ length: 1 + rng.int(4) }, () => ({
      key: `key-${rng.int(4)}`,
      value: `value-${this.serial++}`,
      timestamp: Math.floor(clock.wall()),
    }))
  }

  private add(partition: TopicPartition, record: ModelRecord): void {
    const records = this.of(partition)
    check(
      !(record.offset in records),
      `two writes got offset ${record.offset} of ${nameOf(partition)}`,
    )
    records[record.offset] = record
  }
}

type NewRecord = Omit<ModelRecord, 'offset' | 'lsn'>

function builderOf(records: readonly NewRecord[]): BatchBuilder {
  const builder = new BatchBuilder({ bytesMax: 1000, now: 0 })
  for (const record of records) builder.tryAppend(record)
  return builder
}

export const withoutMetadata = ({ offset, key, value }: TextRecord): TextRecord => ({
  offset,
  key,
  value,
})

/** The records of items in either format. Gaps have none. */
export function recordsOf(items: readonly Item[]): readonly TextRecord[] {
  return items.flatMap(item => {
    if ('gap' in item) return []
    if (!('batch' in item)) return toText(item)
    return decodeBatchSync(item.batch).map(record =>
      toText({ ...record, offset: item.offset + record.offsetDelta } as PlainRecord),
    )
  })
}

function toText({ offset, key, value }: PlainRecord): TextRecord {
  return { offset, key: Buffer.from(key ?? '').toString(), value: Buffer.from(value).toString() }
}
