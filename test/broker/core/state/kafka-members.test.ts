// Members with `group.protocol=consumer`, with `tracksMemberEpochs`, and without it as in release 0.2.0.

import { describe, expect, it } from 'vitest'
import { applyFlagLevels, baseLevel } from '../../../../broker/core/state/apply-flags.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import type { ClassicOffset } from '../../../../broker/core/state/groups/commands.ts'
import { GroupWorld } from './group-world.ts'

const outcomeOf = ([decision]: readonly Decision[]) =>
  decision?.ok === true ? 'ok' : decision?.code

/** A topic with two partitions, and the Kafka client `a` as the only member of the group. */
function setUp(level: number) {
  const world = new GroupWorld()
  if (level > baseLevel) world.run({ type: 'finalizeLevel', level })
  world.run({ type: 'createTopic', topic: 't', partitions: 2, config: {}, ifNotExists: false })
  const join = (id: string) => world.run({ ...world.joining(id), readsAtOnce: true } as Command)
  join('a')
  const committing = (generation: number, ...offsets: ClassicOffset[]) =>
    ({
      type: 'commitClassicOffsets',
      group: 'g',
      term: 0,
      memberId: 'a',
      generation,
      offsets,
    }) as const
  const sweepAfter = (ms: number) => {
    world.stamp += ms
    world.run({ type: 'sweepGroups', groups: ['g'], retentionMs: 7 * 86_400_000 })
  }
  /** Opens a transaction with the offsets of the commit. */
  const inTransaction = (commit: ReturnType<typeof committing>) => {
    const transactionalId = 'tx'
    world.run({ type: 'initTransactions', transactionalId, timeoutMs: 60_000 })
    const { epoch = -1, id = -1 } = world.machine.producers.named(transactionalId) ?? {}
    const producer = { transactionalId, producerId: id, producerEpoch: epoch }
    return {
      outcome: outcomeOf(
        world.run({ ...commit, ...producer, type: 'addOffsetsToTransaction', joins: true }),
      ),
      commit: () =>
        world.run({
          type: 'endTransaction',
          ...producer,
          commits: true,
          transaction: 0,
          bumps: true,
        }),
    }
  }
  return { world, join, committing, sweepAfter, inTransaction }
}

describe.each([baseLevel, applyFlagLevels.tracksMemberEpochs])('at feature level %i', level => {
  const isNew = level === applyFlagLevels.tracksMemberEpochs

  it('decides on commits and offset deletions', () => {
    const { committing, inTransaction, world } = setUp(level)
    const commit = committing(2, [1, 0, 5, ''])
    const anonymous = { ...commit, memberId: '' as 'a', generation: -1 }
    expect([
      outcomeOf(world.run(commit)),
      inTransaction(commit).outcome,
      inTransaction(anonymous).outcome,
      outcomeOf(world.run({ type: 'deleteOffsets', group: 'g', term: 0, partitions: [] })),
    ]).toEqual(
      isNew
        ? ['ok', 'ok', 'ok', 'ok']
        : ['UNKNOWN_MEMBER', 'UNKNOWN_MEMBER', 'GROUP_NOT_EMPTY', 'INCONSISTENT_GROUP_PROTOCOL'],
    )
  })

  it(`${isNew ? 'removes' : 'keeps'} a member that does not release a partition in time`, () => {
    const { join, sweepAfter, world } = setUp(level)
    join('b')
    sweepAfter(5000)
    expect(world.group?.members.has('a')).toBe(!isNew)
    expect(world.group?.holdings.of('b').size).toBe(isNew ? 2 : 1)
  })

  it(`keeps an empty group without offsets ${isNew ? 'for ten minutes' : 'not at all'}`, async () => {
    const { sweepAfter, world } = setUp(level)
    await world.restart()
    world.run({ type: 'leaveGroup', group: 'g', memberId: 'a' })
    sweepAfter(599_999)
    expect(world.group !== undefined).toBe(isNew)
    sweepAfter(1)
    expect(world.group).toBeUndefined()
  })
})

it('keeps the current epochs of a member and committed leader epochs over restarts', async () => {
  const { committing, inTransaction, join, world } = setUp(applyFlagLevels.tracksMemberEpochs)
  join('b')
  world.run(world.releasing('a'))
  join('c')
  world.run({ type: 'createTopic', topic: 'u', partitions: 1, config: {}, ifNotExists: false })
  world.run(world.joining('d', { topics: ['u'] }))
  expect(world.group?.generation).toBeGreaterThan(2)
  await world.restart()
  const both: ClassicOffset[] = [
    [1, 0, 5, '', 7],
    [1, 1, 5, ''],
  ]
  expect(inTransaction(committing(2, ...both)).outcome).toBe('STALE_GENERATION')
  const transaction = inTransaction(committing(3, ...both))
  expect(transaction.outcome).toBe('ok')
  await world.restart()
  transaction.commit()
  await world.restart()
  const offsets = [...(world.group?.offsets.get(1)?.values() ?? [])]
  expect(offsets.map(({ leaderEpoch }) => leaderEpoch)).toEqual([7, undefined])
})
