// A seeded simulation of a classic group: members follow Kafka's protocol while others join, leave, hang and restart,
// and the coordinator moves. Time and randomness are simulated, so a failing seed reproduces.

import { expect, it } from 'vitest'
import type { ClassicArrangement } from '../../../../broker/core/state/groups/classic.ts'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { ClassicGroup } from '../../../../broker/kafka/groups/classic-group.ts'
import type { JoinResponse } from '../../../../broker/kafka/groups/messages.ts'
import { Rng } from '../../../simulation/world.ts'
import { VirtualTime } from './virtual-time.ts'

const slots = 8
const sessionTimeoutMs = 6000
const rebalanceTimeoutMs = 20_000
const faultSteps = 60

class Simulation {
  readonly time = new VirtualTime()
  readonly rng: Rng
  group: ClassicGroup
  /** The log's state: the latest group metadata, and the slot assignment of each generation. */
  stored: { arrangement: ClassicArrangement; generation: number } | undefined
  private readonly history = new Map<number, string>()
  private ids = 0
  private busyUntil = 0

  constructor(seed: number) {
    this.rng = new Rng(seed)
    this.group = this.coordinator()
  }

  /** Fails over to a coordinator that loads the group from the log. Pending requests get an error. */
  move(): void {
    this.group.unload(kafkaError.notCoordinator)
    this.group = this.coordinator()
  }

  private coordinator(): ClassicGroup {
    const group: ClassicGroup = new ClassicGroup(
      {
        now: this.time.now,
        after: this.time.after,
        randomId: () => String(++this.ids),
        initialDelayMs: 300,
        membersMax: 100,
        hasCapacity: bytes => bytes <= 10_000,
        store: (arrangement, generation) =>
          new Promise(resolve => {
            // Like the log, apply commands one at a time.
            this.busyUntil = Math.max(
              this.busyUntil,
              this.time.time + this.rng.pick([0, 5, 50, 1500]),
            )
            this.time.after(this.busyUntil - this.time.time, () => {
              if (group !== this.group) return resolve(kafkaError.notCoordinator)
              this.store(arrangement, generation)
              resolve(0)
            })
          }),
        onIdle: () => {},
      },
      this.stored?.generation ?? 0,
    )
    if (this.stored !== undefined) group.load(this.stored.arrangement)
    return group
  }

  /** Checks that an assignment never changes within a generation. */
  private store(arrangement: ClassicArrangement, generation: number): void {
    expect(generation).toBeGreaterThanOrEqual(this.stored?.generation ?? 0)
    const shared = [...arrangement.members.values()].map(({ assignment }) => String(assignment))
    const text = shared.sort().join(' ')
    expect(this.history.get(generation) ?? text).toBe(text)
    this.history.set(generation, text)
    this.stored = { arrangement, generation }
  }
}

/** Behaves like a Kafka client: joins, syncs, sends heartbeats, and rejoins on a rebalance. */
class Client {
  memberId = ''
  generation = -1
  held: readonly number[] = []
  isGone = false
  private readonly world: Simulation
  private readonly instanceId: string | null
  private goneListeners = new Set<() => void>()

  constructor(world: Simulation, instanceId: string | null) {
    this.world = world
    this.instanceId = instanceId
    void this.run()
  }

  /** Simulates a crash: the client sends nothing more. */
  kill(): void {
    this.isGone = true
    for (const fn of this.goneListeners) fn()
  }

  leave(): void {
    this.world.group.leave({ memberId: this.memberId, instanceId: null })
    this.kill()
  }

  private async run(): Promise<void> {
    while (!this.isGone) {
      const joined = await this.join()
      if (joined === undefined || this.isGone) continue
      if (await this.sync(joined)) while (!this.isGone && this.beat()) await this.sleep(1000)
      this.held = []
      await this.sleep(100)
    }
  }

  private async join(): Promise<JoinResponse | undefined> {
    const { instanceId, memberId, world } = this
    const metadata = new Uint8Array(1)
    const response = await world.group.join({
      memberId,
      instanceId,
      clientId: 'c',
      clientHost: '/h',
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata }],
      requiresMemberId: instanceId === null,
      supportsSkipAssignment: true,
      onDisconnect: this.onGone,
    })
    if (response.errorCode === kafkaError.unknownMemberId) this.memberId = ''
    if (response.errorCode === kafkaError.memberIdRequired) this.memberId = response.memberId
    if (response.errorCode === kafkaError.fencedInstanceId) this.kill()
    if (response.errorCode !== 0) {
      await this.sleep(50)
      return undefined
    }
    this.memberId = response.memberId
    this.generation = response.generationId ?? -1
    return response
  }

  private async sync({ leader, members = [], skipAssignment }: JoinResponse): Promise<boolean> {
    const { generation: generationId, instanceId, memberId, onGone } = this
    const isLeading = leader === memberId && skipAssignment !== true
    const assignments = members.map((each, i) => ({
      memberId: each.memberId,
      assignment: Uint8Array.from({ length: slots }, (_, slot) => slot).filter(
        slot => slot % members.length === i,
      ),
    }))
    const request = {
      generationId,
      instanceId,
      memberId,
      protocolName: 'range',
      onDisconnect: onGone,
    }
    const { assignment, errorCode } = await this.world.group.sync({
      ...request,
      protocolType: 'consumer',
      assignments: isLeading ? assignments : [],
    })
    if (errorCode === kafkaError.unknownMemberId) this.memberId = ''
    this.held = errorCode === 0 ? [...(assignment ?? [])] : []
    return errorCode === 0
  }

  private beat(): boolean {
    const { generation: generationId, instanceId, memberId } = this
    const code = this.world.group.heartbeat({ generationId, instanceId, memberId })
    if (code === kafkaError.unknownMemberId) this.memberId = ''
    if (code === kafkaError.fencedInstanceId) this.kill()
    return code === 0
  }

  private readonly onGone = (fn: () => void): (() => void) => {
    this.goneListeners.add(fn)
    return () => void this.goneListeners.delete(fn)
  }

  private sleep(ms: number): Promise<void> {
    return new Promise(resolve => void this.world.time.after(ms, resolve))
  }
}

it.each(Array.from({ length: 40 }, (_, i) => i + 1))(
  'members converge on one assignment once the faults stop (seed %i)',
  async seed => {
    const world = new Simulation(seed)
    const { rng, time } = world
    const clients: Client[] = []
    const alive = (): Client[] => clients.filter(({ isGone }) => !isGone)
    for (let step = 0; step < faultSteps; step++) {
      const some = alive()
      const attempt = rng.int(10)
      if (attempt < 4 || some.length === 0)
        clients.push(new Client(world, rng.chance(0.3) ? `i${rng.int(3)}` : null))
      else if (attempt === 4) rng.pick(some).kill()
      else if (attempt === 5) rng.pick(some).leave()
      else if (attempt === 6) world.move()
      await time.advance(rng.pick([1, 20, 400, 3000]))
    }
    await time.advance(2 * (rebalanceTimeoutMs + sessionTimeoutMs))
    const left = alive()
    expect(world.group.state).toBe(left.length === 0 ? 'Empty' : 'Stable')
    expect(world.group.size).toBe(left.length)
    expect(new Set(left.map(({ generation }) => generation)).size).toBe(Math.min(1, left.length))
    const held = left.flatMap(client => client.held).sort((a, b) => a - b)
    expect(held).toEqual(left.length === 0 ? [] : Array.from({ length: slots }, (_, i) => i))
    expect(world.stored?.arrangement.members.size).toBe(left.length)
  },
)
