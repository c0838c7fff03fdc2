// Incremental assignment, checked against naive assignors while members and topics change, and how much work it takes.

import {
  array,
  assert,
  boolean,
  constant,
  constantFrom,
  integer,
  oneof,
  property,
  record,
} from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { claimKey } from '../../../../broker/core/state/groups/claim.ts'
import { membersOf } from '../../../../broker/core/state/groups/group.ts'
import { readablePartitions } from '../../../../broker/core/state/groups/reading-epoch.ts'
import { topicsOf } from '../../../../broker/core/state/groups/subscription.ts'
import { GroupWorld } from './group-world.ts'
import { assign } from './naive-assignors.ts'

const subscriptions = [
  { topics: ['t1', 't2', 't3'] },
  { topics: [], pattern: 't.*' },
  { topics: ['t1'] },
  { topics: ['t3'], pattern: 't[4-6]' },
] as const
const memberIds = Array.from({ length: 12 }, (_, i) => `m${(i * 7) % 12}`)
const member = constantFrom(...memberIds)

const step = oneof(
  {
    weight: 8,
    arbitrary: record({
      kind: constant('join' as const),
      member,
      // Mostly the same subscription, which exercises the incremental path.
      subscription: constantFrom(0, 0, 0, 0, 0, 0, 0, 1, 2, 3),
      assignor: constantFrom(
        ...(['sticky', 'sticky', 'sticky', 'sticky', 'sticky', 'range', 'roundrobin'] as const),
      ),
    }),
  },
  { weight: 3, arbitrary: record({ kind: constant('leave' as const), member }) },
  { weight: 5, arbitrary: record({ kind: constant('release' as const), member }) },
  {
    weight: 3,
    arbitrary: record({
      kind: constant('create' as const),
      topic: constantFrom('t1', 't2', 't3', 't4', 't5'),
      partitions: integer({ min: 1, max: 9 }),
    }),
  },
  {
    weight: 1,
    arbitrary: record({ kind: constant('delete' as const), topic: constantFrom('t1', 't4') }),
  },
)
type Step = typeof step extends { generate: (...args: never) => { value: infer T } } ? T : never

function commandOf(world: GroupWorld, step: Step): Command | undefined {
  const { topics } = world.machine
  if (step.kind === 'join') {
    const subscription = subscriptions[step.subscription] ?? subscriptions[0]
    return world.joining(step.member, { ...subscription, assignor: step.assignor })
  }
  if (step.kind === 'leave') return { type: 'leaveGroup', group: 'g', memberId: step.member }
  if (step.kind === 'release') return world.releasing(step.member)
  if (step.kind === 'create') {
    const { topic, partitions } = step
    return { type: 'createTopic', topic, partitions, config: {}, ifNotExists: true }
  }
  const topic = topics.byName.get(step.topic)
  return topic && { type: 'deleteTopic', topicId: topic.id }
}

/** The naive assignment for the current owners, members and topics. */
function expected(
  { machine, group }: GroupWorld,
  currents: ReadonlyMap<string, string | undefined>,
  keepsLowest: boolean,
): ReadonlyMap<string, string> {
  if (group === undefined) return new Map()
  const { topics, groups } = machine
  const subscribers = membersOf(group).map(each => ({
    id: each.id,
    topics: topicsOf(each, topics, groups.registry.patterns),
  }))
  const wanted = [...topics.byId.values()].filter(({ id }) =>
    subscribers.some(subscriber => subscriber.topics.has(id)),
  )
  const partitions = wanted.flatMap(topic =>
    Array.from({ length: readablePartitions(group, topic) }, (_, partition) => {
      const key = claimKey(topic.id, partition)
      return { topicId: topic.id, partition, key, current: currents.get(key) }
    }),
  )
  return assign(group.assignor, subscribers, partitions, keepsLowest)
}

/** Each partition's current target or owner. */
function currentsOf({ group }: GroupWorld): ReadonlyMap<string, string | undefined> {
  const claims = [...(group?.claims ?? [])]
  return new Map(claims.map(([key, { target, owner }]) => [key, target ?? owner]))
}

function targetsOf({ group }: GroupWorld): ReadonlyMap<string, string> {
  return new Map(
    [...(group?.claims ?? [])].flatMap(([key, { target }]) =>
      target === undefined ? [] : [[key, target] as const],
    ),
  )
}

/** Everything that brokers must agree on. */
function observable({ group }: GroupWorld): unknown {
  return group && [group.generation, group.members, group.claims]
}

/** @returns a function that counts the claims visited since its last call */
function countVisits({ group }: GroupWorld): () => number {
  const claims = group?.claims
  if (claims === undefined) throw new Error('the group does not exist')
  const single = [vi.spyOn(claims, 'get'), vi.spyOn(claims, 'set'), vi.spyOn(claims, 'delete')]
  const whole = [vi.spyOn(claims, 'values'), vi.spyOn(claims, 'entries'), vi.spyOn(claims, 'keys')]
  return () => {
    const callsOf = (sum: number, { mock }: (typeof single | typeof whole)[number]): number =>
      sum + mock.calls.length
    const visits = single.reduce(callsOf, 0) + whole.reduce(callsOf, 0) * claims.size
    for (const spy of [...single, ...whole]) spy.mockClear()
    return visits
  }
}

describe('assignment', () => {
  it('matches a full scan of all members and partitions', async () => {
    await assert(
      property(array(step, { minLength: 10, maxLength: 80 }), boolean(), (steps, isUpgraded) => {
        const world = new GroupWorld()
        if (isUpgraded)
          world.run({ type: 'finalizeLevel', level: applyFlagLevels.keepsLowestPartitions })
        for (const topic of ['t1', 't2'])
          world.run({ type: 'createTopic', topic, partitions: 7, config: {}, ifNotExists: true })
        for (const each of steps) {
          const command = commandOf(world, each)
          if (command === undefined) continue
          const before = currentsOf(world)
          world.run(command)
          expect(targetsOf(world)).toEqual(expected(world, before, isUpgraded))
        }
      }),
      { numRuns: 300 },
    )
  })

  it('rebalances once for all members that join or leave in one entry', () => {
    const world = new GroupWorld()
    world.run({ type: 'createTopic', topic: 't', partitions: 1000, config: {}, ifNotExists: false })
    const ids = Array.from({ length: 1000 }, (_, i) => `m${i}`)
    world.together(ids.map(id => world.joining(id)))
    expect(world.group?.generation).toBe(1)
    expect(ids.every(id => world.group?.holdings.of(id).size === 1)).toBe(true)
    const leaving = ids
      .slice(500)
      .map(memberId => ({ type: 'leaveGroup', group: 'g', memberId }) as const)
    world.together(leaving)
    expect(world.group?.generation).toBe(2)
    expect(ids.slice(0, 500).every(id => world.group?.holdings.of(id).size === 2)).toBe(true)
  })

  it('does not notify members whose partitions are unchanged', () => {
    const world = new GroupWorld()
    world.run({
      type: 'createTopic',
      topic: 't1',
      partitions: 1000,
      config: {},
      ifNotExists: false,
    })
    const ids = Array.from({ length: 100 }, (_, i) => `m${i}`)
    world.together(ids.map(id => world.joining(id, { topics: [], pattern: 't.*' })))
    const { touched } = world.machine.groups
    touched.clear()
    world.together([world.joining('one', { topics: [], pattern: 't.*' })])
    // The new member gets nine partitions, from at most nine others.
    expect(touched.get('g')?.size).toBeLessThanOrEqual(10)
    touched.clear()
    world.together([
      { type: 'createTopic', topic: 't2', partitions: 1, config: {}, ifNotExists: false },
    ])
    expect(touched.get('g')?.size).toBe(1)
  })

  it.each([10, 100, 1000])('visits only the partitions that move, with %i members', members => {
    const world = new GroupWorld()
    const all = { topics: [], pattern: 't.*' }
    const create = (topic: string, partitions: number): Command => ({
      type: 'createTopic',
      topic,
      partitions,
      config: {},
      ifNotExists: false,
    })
    // Each member has ten partitions, so each change below moves at most ten.
    world.together([create('t1', 10 * members)])
    world.together(Array.from({ length: members }, (_, i) => world.joining(`m${i}`, all)))
    const visits = countVisits(world)
    world.together([world.joining('one', all)])
    expect(visits()).toBeLessThan(100)
    world.together([create('t2', 5)])
    expect(visits()).toBeLessThan(100)
    world.together([{ type: 'leaveGroup', group: 'g', memberId: 'one' }])
    expect(visits()).toBeLessThan(100)
  })

  it('is the same after batched commands on long-running and restarted brokers', async () => {
    const entry = record({ steps: array(step, { minLength: 1, maxLength: 8 }), isOld: boolean() })
    await assert(
      property(array(entry, { minLength: 4, maxLength: 25 }), async entries => {
        const [world, restarted] = [new GroupWorld(), new GroupWorld()]
        // The rebalance follows the entry's commands, so a partition that one of them released has no current owner.
        let before = currentsOf(world)
        const { groups } = world.machine
        const rebalance = groups.runDeferredRebalances.bind(groups)
        groups.runDeferredRebalances = time => {
          before = currentsOf(world)
          rebalance(time)
        }
        for (const { steps, isOld } of entries) {
          const commands = steps.flatMap(each => commandOf(world, each) ?? [])
          await restarted.restart()
          // Some entries come from a broker that still rebalances after each command.
          for (const each of [world, restarted])
            if (isOld) each.run(...commands)
            else each.together(commands)
          expect(restarted.machine.digest()).toBe(world.machine.digest())
          expect(observable(restarted)).toEqual(observable(world))
          const isMoved = steps.some(({ kind }) => kind !== 'release')
          if (!isOld && isMoved) expect(targetsOf(world)).toEqual(expected(world, before, false))
        }
      }),
      { numRuns: 300 },
    )
  })
})
