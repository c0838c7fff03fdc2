// Group membership over time: the grace period after an outage, connections that outlive their broker's session,
// disconnects that cannot be logged immediately, and replaced static members.

import { describe, expect, it } from 'vitest'
import {
  sweepGroupsOnce,
  sweepShareGroupsOnce,
} from '../../../../broker/core/maintenance/sweeps.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { startBroker } from '../../../../broker/index.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type Frame, RawClient } from '../../../support/broker/gateway/raw-client.ts'

/** A state machine driven by one restartable broker. */
class TestMachine {
  readonly store = new MemoryStore()
  machine = new StateMachine(this.store)
  time = 1_000_000
  /** When the broker started serving. */
  startedAt = 0
  session = 0
  private sequence = 0

  constructor() {
    this.open()
    this.run({ type: 'createTopic', topic: 't', partitions: 2, config: {}, ifNotExists: false })
  }

  open(): void {
    this.session = this.machine.applied
    this.sequence = 0
    this.machine.apply(this.session, {
      header: { session: -1, sequence: 0, stamp: this.time },
      bytes: 0,
      head: [],
      commands: [{ command: { type: 'open', node: 'n', incarnation: 'i' }, batchStarts: [] }],
    })
  }

  run(command: Command): Decision {
    const { applied } = this.machine.apply(this.machine.applied, {
      header: { session: this.session, sequence: this.sequence++, stamp: this.time },
      bytes: 0,
      head: [],
      commands: [{ command, batchStarts: [] }],
    })
    return applied[0]?.decisions[0] as Decision
  }

  join(memberId: string, instanceId?: string): Decision {
    return this.run({
      type: 'joinGroup',
      group: 'g',
      memberId,
      ...(instanceId === undefined ? {} : { instanceId }),
      topics: ['t'],
      assignor: 'sticky',
      sessionTimeoutMs: 45_000,
      rebalanceTimeoutMs: 300_000,
    })
  }

  async sweep(): Promise<number> {
    const options = {
      machine: this.machine,
      clock: nodeClock,
      now: () => this.time,
      intervalMs: 1,
      retentionMs: 1_000_000,
      sparesUnread: true,
      startedAt: this.startedAt,
      isLeader: () => this.machine.sessions.isOldest(this.session),
      propose: async (command: Command) => this.run(command),
    }
    return (await sweepGroupsOnce(options)) + (await sweepShareGroupsOnce(options))
  }

  async rebuild(): Promise<void> {
    const changes = this.machine.takeChanges()
    await this.store.commit(changes.ops)
    changes.done()
    this.machine = new StateMachine(this.store)
  }

  members(): readonly string[] {
    return [...(this.machine.groups.registry.byName.get('g')?.members.keys() ?? [])]
  }

  commit(memberId: string): Decision {
    const offsets = [[1, 0, 0, 1, '']] as const
    return this.run({ type: 'commitOffsets', group: 'g', memberId, offsets })
  }
}

describe('an outage of all brokers', () => {
  it('restarts the session timeout of all members, even those that were already disconnected', async () => {
    const played = new TestMachine()
    played.join('a')
    played.join('b')
    played.run({ type: 'detachMember', group: 'g', memberId: 'a', attachment: 1 })
    played.time += 3_600_000
    played.open()
    expect(await played.sweep()).toBe(0)
    played.time += 44_999
    expect(await played.sweep()).toBe(0)
    expect(played.members()).toEqual(['a', 'b'])
    played.time += 1
    expect(await played.sweep()).toBe(1)
    expect(played.members()).toEqual([])
  })

  it('does not count toward group retention if clients return soon', async () => {
    const played = new TestMachine()
    played.run({ type: 'resetOffsets', group: 'g', offsets: [[1, 0, 0]] })
    played.run({
      type: 'openShareGroup',
      group: 'q',
      topics: [1],
      reset: 'earliest',
      deliveryCountLimit: 5,
      keepsDead: false,
    })
    const known = (): readonly string[] => [
      ...played.machine.groups.registry.byName.keys(),
      ...played.machine.shares.registry.byName.keys(),
    ]
    played.time += 30 * 86_400_000
    played.startedAt = played.time
    played.open()
    await played.sweep()
    played.time += 299_999
    await played.sweep()
    expect(known()).toEqual(['g', 'q'])
    played.time += 1
    await played.sweep()
    expect(known()).toEqual([])
  })
})

describe('a share group', () => {
  it('is kept while a member waits for records, even without writes', async () => {
    // This runs in real time, so it must be longer than any stall of the machine.
    const offsetsRetentionMs = 3000
    const running = await startBroker({
      loglet: 'memory',
      port: 0,
      groupSweepIntervalMs: 10,
      offsetsRetentionMs,
    })
    const { broker } = running
    const client = await RawClient.connect(running.url)
    await client.call('createTopic', { topic: 't' })
    await client.call('openShareGroup', { group: 'q', topics: ['t'] })
    const begun = broker.shareGroup('q')?.usedAt ?? 0
    const waiting = client.call('shareFetch', { group: 'q', memberId: 'm', maxWaitMs: 60_000 })
    const isKept = (): boolean =>
      (broker.shareGroup('q')?.usedAt ?? begun) > begun + offsetsRetentionMs
    await expect.poll(isKept, { interval: 10, timeout: 30_000 }).toBe(true)
    await client.call('leaveShareGroup', { group: 'q', memberId: 'm' })
    expect(await waiting).toMatchObject({ records: [] })
    // No member is waiting now.
    await expect.poll(() => broker.shareGroup('q'), { interval: 10 }).toBeUndefined()
    await client.close()
    await running.close()
  })
})

describe('a replaced static member', () => {
  it('cannot rejoin, and gets MEMBER_FENCED for its requests', async () => {
    const played = new TestMachine()
    played.join('old', 'i')
    expect(played.join('new', 'i')).toMatchObject({ ok: true })
    await played.rebuild()
    const { session } = played.machine.groups.registry.byName.get('g')?.members.get('new') ?? {}
    expect(session).toBe(played.session)
    const fenced = { ok: false, code: 'MEMBER_FENCED' }
    expect(played.join('old', 'i')).toMatchObject(fenced)
    expect(played.commit('old')).toMatchObject(fenced)
    expect(played.run({ type: 'leaveGroup', group: 'g', memberId: 'old' })).toMatchObject(fenced)
    expect(played.members()).toEqual(['new'])
    expect(played.commit('new')).toMatchObject({ ok: true })
  })
})

describe('a connected member', () => {
  const connected = async (): Promise<{
    readonly client: RawClient
    readonly running: Awaited<ReturnType<typeof startBroker>>
    readonly session: () => number | undefined
  }> => {
    const running = await startBroker({ loglet: 'memory', port: 0, groupSweepIntervalMs: 10 })
    const client = await RawClient.connect(running.url)
    await client.call('createTopic', { topic: 't' })
    await client.call('joinGroup', {
      group: 'g',
      memberId: 'm',
      topics: ['t'],
      sessionTimeoutMs: 20,
    })
    const session = (): number | undefined => running.broker.group('g')?.members.get('m')?.session
    return { client, running, session }
  }

  it("stays a member when another broker expires its broker's session", async () => {
    const { client, running, session } = await connected()
    const before = session() as number
    // The expiry takes effect when the session reaches the sequence that it names.
    while (session() === before)
      await running.broker.propose({ type: 'expire', session: before, next: 30 })
    await expect.poll(session, { interval: 5 }).toBeGreaterThan(before)
    expect(client.pushes.filter((p: Frame) => p['error'] !== undefined)).toEqual([])
    await client.close()
    await running.close()
  })

  it('is removed after disconnecting, even if the broker was rejecting writes at the time', async () => {
    const { client, running } = await connected()
    const { broker } = running
    const propose = broker.propose.bind(broker)
    let refused = 0
    broker.propose = command => {
      if (command.type !== 'detachMember' || refused++ > 2) return propose(command)
      return Promise.reject(new LogloomError('THROTTLED', 'not now'))
    }
    await client.close()
    await expect.poll(() => broker.group('g'), { interval: 10, timeout: 20_000 }).toBeUndefined()
    expect(refused).toBeGreaterThan(2)
    await running.close()
  }, 30_000)
})
