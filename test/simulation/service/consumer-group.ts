// Members of a consumer group that follow protocol.md 10.5. They leave, disconnect and crash at random. Each record
// must be committed exactly once, and the partitions of a crashed member must move.

import { check, checkEqual, checkFields } from './checks.ts'
import { nameOf, type RecordModel } from './record-model.ts'
import type { Assignment, Claim, TopicPartition } from './responses.ts'
import { ServiceClient, writeErrors } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'
import type { SimConnection } from './sim-connection.ts'

const group = 'consumers'

interface Member {
  readonly memberId: string
  /** For everything but the membership. */
  readonly client: ServiceClient
  /** By partition. */
  readonly assigned: Map<number, Assignment['assigned'][number]>
  /** By partition and generation. */
  readonly positions: Map<string, number>
  revision: number
  sequence: number
  /** An unanswered join may be applied after a later one, and then fences it. */
  hasFailedJoin?: true
}

export class ConsumerGroup {
  private readonly cluster: ServiceCluster
  private readonly model: RecordModel
  private readonly topic: string
  private readonly commits: { partition: number; from: number; to: number; lsn: number }[] = []

  /** `topic` is the model's only one. */
  constructor(cluster: ServiceCluster, model: RecordModel, topic: string) {
    this.cluster = cluster
    this.model = model
    this.topic = topic
  }

  /** Runs one member after another, until all records are committed. */
  async consume(): Promise<void> {
    const client = new ServiceClient(this.cluster)
    while (!this.isDone) {
      const memberId = this.cluster.rng.hex(4)
      await this.runMember({
        memberId,
        client,
        assigned: new Map(),
        positions: new Map(),
        revision: 0,
        sequence: 0,
      })
    }
  }

  async verify(): Promise<void> {
    const { cluster, model, topic } = this
    const committed = new Map<number, number>()
    for (const { partition, from, to } of this.commits.sort((a, b) => a.lsn - b.lsn)) {
      checkEqual(
        `the start of a commit to ${nameOf({ topic, partition })}`,
        from,
        committed.get(partition) ?? 0,
      )
      committed.set(partition, to)
    }
    const client = new ServiceClient(cluster)
    while ((await client.read('describeGroup', { group })).members.length > 0)
      await cluster.clock.sleep(100)
    const ends = model.partitions.map(each => ({ ...each, offset: model.of(each).length }))
    const { offsets } = await client.read('fetchOffsets', { group })
    checkFields('fetchOffsets', offsets.toSorted(byPartition), ends)
    await client.write('commitOffsets', { group, offsets: ends })
    await client.write('resetOffsets', { group, to: { shift: -2 } })
    const partitions = ends.map(({ offset }) => ({ endOffset: offset, lag: Math.min(offset, 2) }))
    checkFields('describeGroup', await client.read('describeGroup', { group }), {
      state: 'empty',
      partitions,
    })
    const { groups } = await client.read('listGroups', { topic })
    const lag = partitions.reduce((sum, each) => sum + each.lag, 0)
    checkFields(
      'listGroups',
      groups.find(each => each.group === group),
      { type: 'consumer', members: 0, lag },
    )
    await client.write('deleteOffsets', { group, topics: [topic] })
    checkEqual(
      'the deleted offsets',
      (await client.read('fetchOffsets', { group })).offsets.length,
      0,
    )
    await client.write('deleteGroup', { group })
    await client.expectRejection('describeGroup', { group }, 'UNKNOWN_GROUP')
  }

  private get isDone(): boolean {
    const { commits, model } = this
    const isCommitted = (each: TopicPartition): boolean => {
      const end = model.of(each).length
      return (
        end === 0 || commits.some(({ partition, to }) => partition === each.partition && to === end)
      )
    }
    return model.isComplete && model.partitions.every(isCommitted)
  }

  private async runMember(member: Member): Promise<void> {
    const { cluster, topic } = this
    const { clock, rng } = cluster
    const { memberId } = member
    const session = new ServiceClient(cluster, { isSticky: true })
    const join = {
      group,
      memberId,
      ...(rng.chance(0.5) ? { topics: [topic] } : { pattern: `${topic}.*` }),
      assignor: rng.pick(['sticky', 'range', 'roundrobin']),
      steps: rng.chance(0.5),
      autoOffsetReset: 'earliest',
      sessionTimeoutMs: 400,
    }
    for (;;) {
      await clock.latency(100)
      const connection = await session.connect()
      const assignment = await session.once(connection, 'joinGroup', join, writeErrors)
      if (assignment === undefined) {
        member.hasFailedJoin = true
        continue
      }
      await this.adopt(member, assignment)
      while (connection.isOpen) {
        const isMember = await this.poll(member, connection)
        if (isMember && !this.isDone && (cluster.isHealed || rng.chance(0.93))) continue
        if (rng.chance(0.5)) {
          await session.once(connection, 'leaveGroup', { group, memberId, stay: rng.chance(0.3) }, [
            ...writeErrors,
            'UNKNOWN_MEMBER',
          ])
        }
        connection.close()
        return
      }
    }
  }

  /** Handles the pushes and one partition. @returns false if the member was removed */
  private async poll(member: Member, connection: SimConnection): Promise<boolean> {
    const { clock, rng, strict } = this.cluster
    await clock.latency(60)
    for (const push of connection.pushes.splice(0)) {
      if (push['error'] !== undefined) {
        strict.expect(
          'a membership',
          ['UNKNOWN_MEMBER', ...(member.hasFailedJoin ? ['MEMBER_FENCED'] : [])],
          push['error'],
        )
        return false
      }
      await this.adopt(member, push as Assignment)
    }
    if (member.assigned.size > 0) {
      const { offset, ...claim } = rng.pick([...member.assigned.values()])
      await this.process(member, claim, offset ?? 0)
    }
    return true
  }

  private async adopt(member: Member, assignment: Assignment): Promise<void> {
    const { assigned, revoking, gone = [], after, revision } = assignment
    const { client, memberId } = member
    check(assigned !== undefined, `an incomplete assignment: ${JSON.stringify(assignment)}`)
    if (after === undefined) member.assigned.clear()
    else checkEqual('the base of a delta', after, member.revision)
    member.revision = revision
    for (const { partition } of [...gone, ...revoking]) member.assigned.delete(partition)
    for (const row of assigned) member.assigned.set(row.partition, row)
    if (revoking.length === 0) return
    await client.tryWrite('releasePartitions', { group, memberId, partitions: revoking }, [
      'UNKNOWN_MEMBER',
    ])
  }

  private async process(member: Member, claim: Claim, committed: number): Promise<void> {
    const { client, memberId, positions } = member
    const { topic, partition, generation } = claim
    const key = `${partition}/${generation}`
    const from = positions.get(key) ?? committed
    const { items, next } = await client.read('fetch', { topic, partition, from, maxWaitMs: 0 })
    if (next === from) return
    this.model.checkRead('fetch', claim, from, next, items)
    const offsets = [{ topic, partition, generation, offset: next }]
    const commit = { group, memberId, sequence: ++member.sequence, offsets }
    const response = await client.tryCommand('publish', { batches: [], commit }, [
      'UNKNOWN_MEMBER',
      'STALE_GENERATION',
    ])
    if (response === undefined) return
    positions.set(key, next)
    this.commits.push({ partition, from, to: next, lsn: response.lsn })
  }
}

const byPartition = (a: TopicPartition, b: TopicPartition): number => a.partition - b.partition
