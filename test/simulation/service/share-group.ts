// Workers of a queue, which accept, release, renew and abandon records. Each record must be accepted exactly once, and
// never be delivered afterwards.

import { isolations } from '../../../broker/core/state/share/commands.ts'
import { check, checkFields } from './checks.ts'
import { formats } from './readers.ts'
import { nameOf, type RecordModel } from './record-model.ts'
import type { Location } from './responses.ts'
import { ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

const group = 'workers'
const recordLockDurationMs = 400

const keyOf = (record: Location): string => `${nameOf(record)}@${record.offset}`
const expand = ({ topic, partition, offset, count }: Location & { count: number }): Location[] =>
  Array.from({ length: count }, (_, i) => ({ topic, partition, offset: offset + i }))

export class ShareGroup {
  private readonly cluster: ServiceCluster
  private readonly model: RecordModel
  private readonly topic: string
  private readonly accepted = new Set<string>()
  /** Those of the accepted records that were acknowledged as dead letters. */
  private readonly deadLetters: Location[] = []

  /** `topic` is the model's only one. */
  constructor(cluster: ServiceCluster, model: RecordModel, topic: string) {
    this.cluster = cluster
    this.model = model
    this.topic = topic
  }

  /** Runs a worker until all records are accepted. */
  async work(): Promise<void> {
    const { cluster, model } = this
    const client = new ServiceClient(cluster)
    const memberId = cluster.rng.hex(4)
    await client.write('openShareGroup', {
      group,
      topics: [this.topic],
      autoOffsetReset: 'earliest',
      keepsDead: true,
    })
    while (!model.isComplete || this.accepted.size < this.total) {
      await cluster.clock.latency(100)
      const records = await this.acquire(client, memberId)
      if (records.length > 0) await this.handle(client, memberId, records)
    }
  }

  async verify(): Promise<void> {
    const { cluster, model } = this
    const client = new ServiceClient(cluster)
    const partitions = model.partitions.map(each => {
      const end = model.of(each).length
      const deadLettered = this.deadLetters.filter(record => nameOf(record) === nameOf(each)).length
      const counters = { acknowledged: end - deadLettered, deadLettered, archived: 0, expired: 0 }
      return { ...each, startOffset: end, held: 0, lag: 0, ...counters }
    })
    checkFields('describeGroup', await client.read('describeGroup', { group }), {
      members: [],
      partitions,
    })
    await client.write('resetOffsets', { group, to: 'beginning' })
    const { groups } = await client.read('listGroups')
    checkFields(
      'listGroups',
      groups.find(each => each.group === group),
      { type: 'share', lag: this.total },
    )
    // A worker that has not left counts for some seconds after its last fetch.
    const request = { group, topics: [this.topic] }
    while ((await client.tryWrite('deleteOffsets', request, ['GROUP_NOT_EMPTY'])) === undefined)
      await this.cluster.clock.sleep(1000)
    checkFields('describeGroup', await client.read('describeGroup', { group }), { partitions: [] })
    await client.write('deleteGroup', { group })
    await client.expectRejection('describeGroup', { group }, 'UNKNOWN_GROUP')
  }

  private get total(): number {
    return this.model.partitions.reduce((sum, each) => sum + this.model.of(each).length, 0)
  }

  private async acquire(client: ServiceClient, memberId: string): Promise<readonly Location[]> {
    const { rng } = this.cluster
    const finished = new Set(this.accepted)
    const maxRecords = 1 + rng.int(30)
    const options = { maxRecords, maxWaitMs: 100, recordLockDurationMs, format: rng.pick(formats) }
    const isolation = isolations[maxRecords % (isolations.length + 1)]
    const response = await client.write('shareFetch', { group, memberId, ...options, isolation })
    const records = response.records.flatMap(({ acquired, items, ...partition }) =>
      acquired.flatMap(([offset, count]) => {
        this.model.checkRead('shareFetch', partition, offset, offset + count, items)
        return expand({ ...partition, offset, count })
      }),
    )
    check(
      records.length <= maxRecords,
      `got ${records.length} records with maxRecords ${maxRecords}`,
    )
    if ('suspect' in response) {
      check(isolation === 'takeSuspect' && records.length <= 1, 'a suspect was not delivered alone')
    }
    for (const key of records.map(keyOf))
      check(!finished.has(key), `the accepted ${key} was redelivered`)
    return records
  }

  private async handle(
    client: ServiceClient,
    memberId: string,
    records: readonly Location[],
  ): Promise<void> {
    const { rng, isHealed } = this.cluster
    const ack = (type: string) => ({
      group,
      memberId,
      records: records.map(record => ({
        ...record,
        type,
        delayMs: rng.pick([0, 50]),
        recordLockDurationMs,
      })),
    })
    const action = rng.pick(
      isHealed || rng.chance(0.6)
        ? ['accept', 'publish']
        : ['release', 'renew', 'leave', 'abandon'],
    )
    if (action === 'leave') await client.write('leaveShareGroup', { group, memberId })
    else if (action === 'publish') {
      const isDeadLetter = records.length % 3 === 0
      const fields = { batches: [], ack: ack(isDeadLetter ? 'deadLettered' : 'accept') }
      if (!(await client.tryCommand('publish', fields, ['INVALID_RECORD_STATE']))) return
      this.accept(records)
      if (isDeadLetter) this.deadLetters.push(...records)
    } else if (action === 'abandon') {
      await client.command('shareAcknowledge', ack(records.length === 1 ? 'startAlone' : 'start'))
    } else {
      const { refused } = await client.command('shareAcknowledge', ack(action))
      const expired = new Set(refused.flatMap(expand).map(keyOf))
      if (action === 'accept') this.accept(records.filter(record => !expired.has(keyOf(record))))
    }
  }

  private accept(records: readonly Location[]): void {
    for (const key of records.map(keyOf)) {
      check(!this.accepted.has(key), `${key} was accepted twice`)
      this.accepted.add(key)
    }
  }
}
