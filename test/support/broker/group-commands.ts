// Random commands in which the members of one group join, leave, stall, commit and are replaced, while topics are
// created, grown and deleted.

import type { Command, EntryHeader } from '../../../broker/core/state/commands.ts'
import {
  featureLevel,
  groupStatusLevel,
  safeDefaultsLevel,
} from '../../../broker/core/state/feature-level.ts'
import type { StartRule } from '../../../broker/core/state/groups/commands.ts'
import type { Member } from '../../../broker/core/state/groups/group.ts'
import type { StateMachine } from '../../../broker/core/state/state-machine.ts'
import type { TopicState } from '../../../broker/core/state/topics/topics.ts'
import { encodeBatch, readBatchHeader } from '../../../wire/batches/batch.ts'
import type { Rng } from '../../simulation/world.ts'

const group = 'g'
const memberIds = Array.from({ length: 12 }, (_, i) => `m${(i * 7) % 12}`)
const topicNames = ['t1', 't2', 't3', 't4']

/** A command that is usually valid in this state. */
export function commandOf(machine: StateMachine, rng: Rng): Command {
  const known = machine.groups.registry.byName.get(group)
  const members = [...(known?.members.values() ?? [])]
  const topics = [...machine.topics.byId.values()]
  const member = members.length === 0 ? undefined : rng.pick(members)
  const topic = topics.length === 0 ? undefined : rng.pick(topics)
  if (topic !== undefined && machine.level >= groupStatusLevel && rng.chance(0.15))
    return ofStatus(topic, known?.generation ?? 0, rng)
  const roll = rng.int(20)
  if (roll < 5 || member === undefined) return joining(rng, machine.level)
  if (roll < 12) return ofMember(machine, member, roll, rng)
  if (roll === 12) return { type: 'sweepGroups', groups: [group], retentionMs: 60_000 }
  return ofTopic(topic, roll, rng)
}

function joining(rng: Rng, level: number): Command {
  // Most members have the same subscription, as instances of one application do.
  const usual = { topics: [], pattern: 't.*' }
  const unusual = [{ topics: ['t1', 't2'] }, { topics: ['t3'], pattern: 't[14]' }]
  return {
    type: 'joinGroup',
    group,
    memberId: rng.pick(memberIds),
    ...(rng.chance(0.1) ? { instanceId: rng.pick(['i1', 'i2']) } : {}),
    ...(rng.chance(0.1) ? rng.pick(unusual) : usual),
    assignor: rng.chance(0.1) ? rng.pick(['range', 'roundrobin'] as const) : 'sticky',
    sessionTimeoutMs: 1000,
    rebalanceTimeoutMs: 5000,
    ...(level >= safeDefaultsLevel && rng.chance(0.8) && { start: startRule(rng) }),
  }
}

const startRule = (rng: Rng): StartRule => ({
  reset: rng.pick(['earliest', 'latest', 'error'] as const),
  excluded: rng.chance(0.2) ? ['t4'] : [],
})

function ofMember(machine: StateMachine, member: Member, roll: number, rng: Rng): Command {
  const { id: memberId, attachment, commitSequence } = member
  if (roll === 5) return { type: 'leaveGroup', group, memberId }
  if (roll === 6) return { type: 'detachMember', group, memberId, attachment }
  const claims = machine.groups.registry.byName.get(group)?.claims.values() ?? []
  const held = [...claims].filter(({ owner }) => owner === memberId)
  if (roll < 10) {
    const revoked = held.filter(({ target }) => target !== memberId)
    const partitions = revoked.map(
      ({ topicId, partition, generation }) => [topicId, partition, generation] as const,
    )
    return { type: 'releasePartitions', group, memberId, partitions }
  }
  const offsets = held.map(({ topicId, partition, generation }) => {
    const end = machine.topics.partition(topicId, partition)?.next ?? 0
    return [topicId, partition, rng.chance(0.8) ? end : 0, generation, ''] as const
  })
  return { type: 'commitOffsets', group, memberId, sequence: commitSequence + 1, offsets }
}

function ofStatus({ id: topicId }: TopicState, generation: number, rng: Rng): Command {
  const error = { kind: 'stopped', topicId, partition: 0, offset: 0, message: 'no' } as const
  return rng.pick<Command>([
    { type: 'markLeftTopics', group, topics: [topicId] },
    { type: 'sweepGroupStatus', group, retentionMs: 1000 },
    { type: 'deleteGroupTopics', group, topics: [topicId] },
    { type: 'recordGroupStarts', group, generation, starts: [[topicId, 0, 0]] },
    { type: 'recordGroupError', group, error },
  ])
}

function ofTopic(topic: TopicState | undefined, roll: number, rng: Rng): Command {
  if (topic !== undefined && roll === 13) return { type: 'deleteTopic', topicId: topic.id }
  if (topic !== undefined && roll === 14) {
    const partitions = topic.partitions.length + 1 + rng.int(3)
    return { type: 'addPartitions', topicId: topic.id, partitions, config: {} }
  }
  const partitions = 1 + rng.int(9)
  return {
    type: 'createTopic',
    topic: rng.pick(topicNames),
    partitions,
    config: {},
    ifNotExists: true,
  }
}

/** Consecutive entries, the first of which opens a session. Apply each to `machine` before requesting the next. */
export function* groupEntries(
  machine: StateMachine,
  rng: Rng,
  entries: number,
  isFinalized = false,
): Generator<{ readonly header: EntryHeader; readonly commands: readonly Command[] }> {
  const batch = encodeBatch([{ value: 'v' }, { value: 'v' }], { now: 1 })
  const header = readBatchHeader(batch)
  let stamp = 1000
  yield {
    header: { session: -1, sequence: 0, stamp },
    commands: [
      { type: 'open', node: 'n', incarnation: 'i' },
      ...(isFinalized ? [{ type: 'finalizeLevel', level: featureLevel } as const] : []),
    ],
  }
  for (let sequence = 0; sequence < entries; sequence++) {
    const commands = Array.from({ length: 1 + rng.int(6) }, () => commandOf(machine, rng))
    const topic = machine.topics.byId.get(1 + rng.int(machine.topics.nextTopicId))
    if (topic !== undefined && rng.chance(0.3)) {
      const partition = rng.int(topic.partitions.length)
      commands.push({ type: 'produce', topicId: topic.id, partition, batch, header })
    }
    // Some come from brokers that rebalance after each command.
    yield { header: { session: 0, sequence, stamp, together: rng.chance(0.7) }, commands }
    if (rng.chance(0.2)) stamp += rng.pick([100, 600, 1500, 6000])
  }
}
