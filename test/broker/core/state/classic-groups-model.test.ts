// Classic Kafka groups against a model, with changing coordinators, stale proposals and generations, commits from
// non-members, and native members. One broker runs throughout, and another keeps restarting.

import { describe, expect, it } from 'vitest'
import { heapUsageOf } from '../../../../broker/core/engine/space/heap-usage.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { coordinatorOf } from '../../../../broker/core/state/coordinator.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import type { ClassicMemberRow } from '../../../../broker/core/state/groups/classic.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { Rng } from '../../../simulation/world.ts'

const nodes = ['n1', 'n2', 'n3'] as const
const groupNames = ['g1', 'g2', 'g3', 'g4'] as const
const memberIds = ['a', 'b', 'c', 'd'] as const
const steps = 400

/** The expected state of a group. */
interface Expected {
  generation: number
  classic: Set<string>
  own: Set<string>
  offsets: Map<string, number>
}

class World {
  readonly lasting = new StateMachine(new MemoryStore())
  private readonly store = new MemoryStore()
  private restarting = new StateMachine(this.store)
  private readonly sessions = new Map<string, { readonly id: number; next: number }>()
  private time = 1000

  open(node: string): void {
    const id = this.lasting.applied
    this.apply(-1, 0, { type: 'open', node, incarnation: String(id) })
    this.sessions.set(node, { id, next: 0 })
  }

  /** Returns undefined if the node's session has ended. */
  propose(node: string, command: Command): Decision | undefined {
    const session = this.sessions.get(node)
    if (session === undefined) return undefined
    return this.apply(session.id, session.next++, command)
  }

  expire(by: string, node: string): void {
    const session = this.sessions.get(node)
    if (session === undefined || by === node) return
    this.propose(by, { type: 'expire', session: session.id, next: session.next })
    this.sessions.delete(node)
  }

  isOpen(node: string): boolean {
    return this.sessions.has(node)
  }

  pass(ms: number): void {
    this.time += ms
  }

  async restart(): Promise<void> {
    const changes = this.restarting.takeChanges()
    await this.store.commit(changes.ops)
    changes.done()
    this.restarting = new StateMachine(this.store)
    expect(observable(this.restarting)).toEqual(observable(this.lasting))
    expect(heapUsageOf(this.restarting)).toEqual(heapUsageOf(this.lasting))
  }

  private apply(session: number, sequence: number, command: Command): Decision | undefined {
    const { buffers } = encodeEntry({ session, sequence, stamp: this.time }, [command])
    const bytes = new Uint8Array(Buffer.concat(buffers))
    const lsn = this.lasting.applied
    const [first, second] = [this.lasting, this.restarting].map(machine => {
      const decision = machine.apply(lsn, parseEntry(bytes.slice())).applied[0]?.decisions[0]
      return { decision, hash: machine.digest() }
    })
    expect(second).toEqual(first)
    return first?.decision
  }
}

/** The group state that operators, members and coordinators can see. */
function observable(machine: StateMachine): unknown {
  return [...machine.groups.registry.byName.values()]
    .sort((a, b) => a.id - b.id)
    .map(({ balance: _balance, holdings: _holdings, ...group }) => group)
}

class Model {
  readonly world = new World()
  private readonly groups = new Map<string, Expected>()
  private readonly rng: Rng
  private term = 0

  constructor(seed: number) {
    this.rng = new Rng(seed)
    for (const node of nodes) this.world.open(node)
    this.world.propose('n1', {
      type: 'createTopic',
      topic: 't',
      partitions: 3,
      config: {},
      ifNotExists: true,
    })
  }

  async run(): Promise<ReadonlyMap<string, number>> {
    const outcomes = new Map<string, number>()
    for (let step = 0; step < steps; step++) {
      const outcome = this.step()
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1)
      this.check()
      if (this.rng.chance(0.1)) await this.world.restart()
    }
    return outcomes
  }

  private step(): string {
    const { rng, world } = this
    const step = rng.int(20)
    const node = rng.pick(nodes)
    if (step === 0) {
      world.open(node)
      return 'opened'
    }
    if (step === 1 && nodes.filter(each => world.isOpen(each)).length > 1) {
      world.expire(nodes.find(each => each !== node && world.isOpen(each)) ?? node, node)
      return 'expired'
    }
    if (step === 2) world.pass(rng.pick([10, 1000, 100_000]))
    const name = rng.pick(groupNames)
    const { sessions } = world.lasting
    const now = coordinatorOf(sessions, name)
    const isRight = rng.chance(0.9)
    const sender = isRight ? (now?.session.node ?? node) : node
    // Occasionally use an old term, as a broker that was disconnected would.
    const term = rng.chance(0.95) ? sessions.term : this.term
    this.term = sessions.term
    const coordinates = now?.session.node === sender && term === sessions.term
    if (step < 9) return this.arrange(name, sender, term, coordinates)
    if (step < 16) return this.commit(name, sender, term, coordinates)
    if (step === 16) return this.deleteOffsets(name, sender, term, coordinates)
    return this.administer(name, node, step)
  }

  private arrange(group: string, sender: string, term: number, coordinates: boolean): string {
    const { rng, world } = this
    const known = this.groups.get(group)
    const generation = Math.max(0, (known?.generation ?? 0) + rng.pick([1, 1, 1, 0, -1]))
    const ids = memberIds.filter(() => rng.chance(0.4))
    const members = ids.map(id => rowOf(id, rng.int(100)))
    const named = { group, term, generation, protocolType: 'consumer', protocol: 'range' }
    const command = {
      type: 'arrangeClassicGroup',
      ...named,
      leader: ids[0] ?? '',
      members,
    } as const
    const code = codeOf(world.propose(sender, command))
    if (!coordinates) return expectCode(code, 'NOT_COORDINATOR')
    if ((known?.own.size ?? 0) > 0) return expectCode(code, 'INCONSISTENT_GROUP_PROTOCOL')
    if (generation < (known?.generation ?? 0)) return expectCode(code, 'STALE_GENERATION')
    const { offsets = new Map() } = known ?? {}
    this.groups.set(group, { generation, classic: new Set(ids), own: new Set(), offsets })
    return expectCode(code, 'ok')
  }

  private commit(group: string, sender: string, term: number, coordinates: boolean): string {
    const { rng, world } = this
    const known = this.groups.get(group)
    const isAlone = rng.chance(0.3)
    const memberId = isAlone ? '' : rng.pick(memberIds)
    const generation = isAlone ? -1 : (known?.generation ?? 0) - Number(rng.chance(0.2))
    const topicId = rng.chance(0.9) ? 1 : 9
    const [partition, offset] = [rng.int(3), rng.int(1000)]
    const offsets = [[topicId, partition, offset, `m${offset}`]] as const
    const command = { group, term, memberId, generation, offsets }
    const code = codeOf(world.propose(sender, { type: 'commitClassicOffsets', ...command }))
    const members = (known?.classic.size ?? 0) + (known?.own.size ?? 0)
    if (!coordinates) return expectCode(code, 'NOT_COORDINATOR')
    if (isAlone && members > 0) return expectCode(code, 'GROUP_NOT_EMPTY')
    if (!isAlone && known?.classic.has(memberId) !== true) return expectCode(code, 'UNKNOWN_MEMBER')
    if (!isAlone && generation !== known?.generation) return expectCode(code, 'STALE_GENERATION')
    const none = { generation: 0, classic: new Set<string>(), own: new Set<string>() }
    const after: Expected = known ?? { ...none, offsets: new Map() }
    if (topicId === 1) after.offsets.set(`1/${partition}`, offset)
    this.groups.set(group, after)
    return expectCode(code, 'ok')
  }

  private deleteOffsets(group: string, sender: string, term: number, coordinates: boolean): string {
    const known = this.groups.get(group)
    const partition = this.rng.int(3)
    const partitions = [[1, partition]] as const
    const command = { type: 'deleteOffsets', group, term, partitions } as const
    const code = codeOf(this.world.propose(sender, command))
    if (!coordinates) return expectCode(code, 'NOT_COORDINATOR')
    if (known === undefined) return expectCode(code, 'UNKNOWN_GROUP')
    if (known.own.size > 0) return expectCode(code, 'INCONSISTENT_GROUP_PROTOCOL')
    known.offsets.delete(`1/${partition}`)
    return expectCode(code, 'ok')
  }

  /** Sends a native protocol command from any broker. */
  private administer(group: string, node: string, step: number): string {
    const { rng, world } = this
    if (!world.isOpen(node)) return 'away'
    const known = this.groups.get(group)
    const members = (known?.classic.size ?? 0) + (known?.own.size ?? 0)
    if (step === 17) {
      const code = codeOf(world.propose(node, { type: 'deleteGroup', group }))
      if (known === undefined) return expectCode(code, 'UNKNOWN_GROUP')
      if (members > 0) return expectCode(code, 'GROUP_NOT_EMPTY')
      this.groups.delete(group)
      return expectCode(code, 'ok')
    }
    if (step === 18) {
      const offsets = [[1, 0, 0]] as const
      const code = codeOf(world.propose(node, { type: 'resetOffsets', group, offsets }))
      if (members > 0) return expectCode(code, 'GROUP_NOT_EMPTY')
      known?.offsets.set('1/0', 0)
      if (known === undefined) this.groups.set(group, this.empty(new Map([['1/0', 0]])))
      return expectCode(code, 'ok')
    }
    const memberId = rng.pick(memberIds)
    if (known?.own.has(memberId) === true) {
      const code = codeOf(world.propose(node, { type: 'leaveGroup', group, memberId }))
      known.own.delete(memberId)
      if (known.own.size === 0 && known.offsets.size === 0) this.groups.delete(group)
      return expectCode(code, 'ok')
    }
    const times = { sessionTimeoutMs: 1000, rebalanceTimeoutMs: 1000 }
    const join = { group, memberId, topics: ['t'], assignor: 'sticky', ...times } as const
    const code = codeOf(world.propose(node, { type: 'joinGroup', ...join }))
    if ((known?.classic.size ?? 0) > 0) return expectCode(code, 'INCONSISTENT_GROUP_PROTOCOL')
    const after = known ?? this.empty(new Map())
    after.own.add(memberId)
    this.groups.set(group, after)
    return expectCode(code, 'ok')
  }

  private empty(offsets: Map<string, number>): Expected {
    return { generation: 0, classic: new Set(), own: new Set(), offsets }
  }

  private check(): void {
    const { byName, classic } = this.world.lasting.groups.registry
    expect([...byName.keys()].sort()).toEqual([...this.groups.keys()].sort())
    for (const [name, expected] of this.groups) {
      const group = byName.get(name)
      if (group === undefined) throw new Error(name)
      expect(group.generation).toBeGreaterThanOrEqual(expected.generation)
      // Native members increase it as they join and leave.
      expected.generation = group.generation
      expect(new Set(group.classic?.members.keys() ?? [])).toEqual(expected.classic)
      expect(new Set(group.members.keys())).toEqual(expected.own)
      expect(classic.has(group)).toBe(expected.classic.size > 0)
      const offsets = [...group.offsets].flatMap(([topicId, ofTopic]) =>
        [...ofTopic].map(([partition, { offset }]) => [`${topicId}/${partition}`, offset] as const),
      )
      expect(new Map(offsets)).toEqual(expected.offsets)
    }
  }
}

function rowOf(id: string, bytes: number): ClassicMemberRow {
  const instanceId = bytes % 2 === 0 ? null : `i-${id}`
  return [id, instanceId, 'client', '/h', 10_000, 60_000, new Uint8Array(bytes), new Uint8Array(3)]
}

const codeOf = (decision: Decision | undefined): string => {
  if (decision === undefined) return 'NOT_COORDINATOR'
  return decision.ok ? 'ok' : decision.code
}

function expectCode(code: string, expected: string): string {
  expect(code).toBe(expected)
  return code
}

describe('classic Kafka groups', () => {
  it('accept commands only from the coordinator of the term, and agree on all brokers', async () => {
    const seen = new Map<string, number>()
    for (let seed = 1; seed <= 5; seed++)
      for (const [outcome, count] of await new Model(seed).run())
        seen.set(outcome, (seen.get(outcome) ?? 0) + count)
    const rejections = ['NOT_COORDINATOR', 'STALE_GENERATION', 'UNKNOWN_MEMBER', 'GROUP_NOT_EMPTY']
    for (const outcome of ['ok', 'INCONSISTENT_GROUP_PROTOCOL', ...rejections])
      expect(seen.get(outcome), outcome).toBeGreaterThan(10)
  })

  it('change coordinator only when theirs leaves or a new broker joins', () => {
    const world = new World()
    const names = Array.from({ length: 300 }, (_, i) => `group-${i}`)
    const owners = (): (string | undefined)[] =>
      names.map(name => coordinatorOf(world.lasting.sessions, name)?.session.node)
    for (const node of nodes) world.open(node)
    const before = owners()
    for (const node of nodes)
      expect(before.filter(owner => owner === node).length).toBeGreaterThan(60)
    world.expire('n1', 'n3')
    expect(owners().every((owner, i) => before[i] === 'n3' || owner === before[i])).toBe(true)
    world.open('n3')
    expect(owners()).toEqual(before)
  })
})
