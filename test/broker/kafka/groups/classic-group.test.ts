// The classic group state machine, driven by scripted members in virtual time.

import { describe, expect, it } from 'vitest'
import type { ClassicArrangement } from '../../../../broker/core/state/groups/classic.ts'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { ClassicGroup } from '../../../../broker/kafka/groups/classic-group.ts'
import type {
  JoinRequest,
  JoinResponse,
  SyncResponse,
} from '../../../../broker/kafka/groups/messages.ts'
import { settled, VirtualTime } from './virtual-time.ts'

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text))
const initialDelayMs = 300
const sessionTimeoutMs = 10_000
const rebalanceTimeoutMs = 60_000

let ids = 0

class Fixture {
  readonly time = new VirtualTime()
  readonly stored: { arrangement: ClassicArrangement; generation: number }[] = []
  over = 0
  storeCode = 0
  /** Delays the result of storing an empty group. */
  emptyResult: Promise<void> | undefined
  readonly group: ClassicGroup

  constructor(known?: { arrangement: ClassicArrangement; generation: number }) {
    this.group = new ClassicGroup(
      {
        now: this.time.now,
        after: this.time.after,
        randomId: () => String(++ids),
        initialDelayMs,
        membersMax: 3,
        hasCapacity: bytes => bytes <= 1000,
        store: async (arrangement, generation) => {
          await settled()
          if (this.storeCode === 0) this.stored.push({ arrangement, generation })
          if (arrangement.members.size === 0) await this.emptyResult
          return this.storeCode
        },
        onIdle: () => this.over++,
      },
      known?.generation ?? 0,
    )
    if (known !== undefined) this.group.load(known.arrangement)
  }

  join(overrides: Partial<JoinRequest> = {}): Promise<JoinResponse> {
    return Promise.resolve(
      this.group.join({
        memberId: '',
        instanceId: null,
        clientId: 'c',
        clientHost: '/h',
        sessionTimeoutMs,
        rebalanceTimeoutMs,
        protocolType: 'consumer',
        protocols: [{ name: 'range', metadata: bytes('t') }],
        requiresMemberId: false,
        supportsSkipAssignment: false,
        onDisconnect: () => () => {},
        ...overrides,
      }),
    )
  }

  /** The leader uses each member's id as its assignment. */
  sync({ generationId = 0, leader, memberId, members = [] }: JoinResponse): Promise<SyncResponse> {
    const assignments =
      leader === memberId
        ? members.map(each => ({ memberId: each.memberId, assignment: bytes(each.memberId) }))
        : []
    const named = { protocolType: null, protocolName: null, instanceId: null }
    const onGone = () => () => {}
    return Promise.resolve(
      this.group.sync({ ...named, generationId, memberId, assignments, onDisconnect: onGone }),
    )
  }

  /** Creates `count` members that have joined and synced. */
  async stable(
    count: number,
    overrides: Partial<JoinRequest> = {},
  ): Promise<readonly JoinResponse[]> {
    const joins = Array.from({ length: count }, () => this.join(overrides))
    await this.time.advance(initialDelayMs * 2)
    const joined = await Promise.all(joins)
    await Promise.all(joined.map(response => this.sync(response)))
    expect(this.group.state).toBe('Stable')
    return joined
  }

  beat({ generationId = 0, memberId }: JoinResponse, instanceId: string | null = null): number {
    return this.group.heartbeat({ generationId, memberId, instanceId })
  }
}

/** @returns whether the promise has settled */
async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  let settledFlag = false
  void promise.then(() => {
    settledFlag = true
  })
  await settled()
  return settledFlag
}

describe('a classic group', () => {
  it('extends the initial delay while members keep joining, and forms one generation', async () => {
    const world = new Fixture()
    const first = world.join()
    await world.time.advance(initialDelayMs - 1)
    const second = world.join()
    await world.time.advance(initialDelayMs - 1)
    const third = world.join()
    expect(await isSettled(first)).toBe(false)
    await world.time.advance(initialDelayMs * 2)
    const responses = await Promise.all([first, second, third])
    expect(responses.map(({ generationId }) => generationId)).toEqual([1, 1, 1])
    expect(new Set(responses.map(({ leader }) => leader)).size).toBe(1)
    expect(responses.map(({ members }) => members?.length)).toEqual([3, 0, 0])
  })

  it('stays stable if the expiry of the loaded members completes a rebalance as it starts', async () => {
    const before = new Fixture()
    await before.stable(1)
    const world = new Fixture(before.stored[0])
    await world.time.advance(sessionTimeoutMs / 2)
    const member = await world.join()
    await world.sync(member)
    for (let ms = 0; ms < 2 * rebalanceTimeoutMs; ms += sessionTimeoutMs / 2) {
      await world.time.advance(sessionTimeoutMs / 2)
      expect(world.beat(member)).toBe(0)
    }
  })

  it('is stored as empty again if the result of an earlier empty write came late', async () => {
    const world = new Fixture()
    let deliver = (): void => {}
    world.emptyResult = new Promise(resolve => {
      deliver = resolve
    })
    await world.stable(1)
    await world.time.advance(2 * sessionTimeoutMs)
    await world.stable(1)
    deliver()
    await settled()
    await world.time.advance(2 * sessionTimeoutMs)
    await settled()
    expect(world.stored.map(({ arrangement }) => arrangement.members.size)).toEqual([1, 0, 1, 0])
  })

  it('distributes an assignment only once it is in the log', async () => {
    const world = new Fixture()
    const joins = [world.join(), world.join()]
    await world.time.advance(initialDelayMs * 2)
    const [leader, other] = (await Promise.all(joins)) as [JoinResponse, JoinResponse]
    const waiting = world.sync(other)
    expect(await isSettled(waiting)).toBe(false)
    const leading = world.sync(leader)
    expect(world.stored).toEqual([])
    expect(Buffer.from((await waiting).assignment ?? []).toString()).toBe(other.memberId)
    expect(Buffer.from((await leading).assignment ?? []).toString()).toBe(leader.memberId)
    expect(world.stored).toHaveLength(1)
    expect(world.stored[0]).toMatchObject({ generation: 1, arrangement: { protocol: 'range' } })
  })

  it('rebalances again if the log rejects the assignment', async () => {
    const world = new Fixture()
    world.storeCode = kafkaError.coordinatorNotAvailable
    const join = world.join()
    await world.time.advance(initialDelayMs * 2)
    const response = await world.sync(await join)
    expect(response).toEqual({ errorCode: kafkaError.coordinatorNotAvailable })
    expect(world.beat(await join)).toBe(kafkaError.rebalanceInProgress)
  })

  it('returns MEMBER_ID_REQUIRED to a new member, and waits for it to rejoin', async () => {
    const world = new Fixture()
    const [one] = (await world.stable(1)) as [JoinResponse]
    const { errorCode, memberId } = await world.join({ requiresMemberId: true })
    expect(errorCode).toBe(kafkaError.memberIdRequired)
    expect(world.beat(one)).toBe(0)
    const joined = world.join({ requiresMemberId: true, memberId })
    expect(world.beat(one)).toBe(kafkaError.rebalanceInProgress)
    const again = world.join({ memberId: one.memberId })
    expect((await joined).generationId).toBe(2)
    expect((await again).generationId).toBe(2)
  })

  it('removes a member whose session times out', async () => {
    const world = new Fixture()
    const [one, two] = (await world.stable(2)) as [JoinResponse, JoinResponse]
    for (let i = 0; i < 3; i++) {
      await world.time.advance(sessionTimeoutMs / 2)
      world.beat(one)
    }
    expect(world.beat(two)).toBe(kafkaError.unknownMemberId)
    const again = await world.join({ memberId: one.memberId })
    expect(again).toMatchObject({ generationId: 2, leader: one.memberId })
    expect(again.members).toHaveLength(1)
  })

  it('removes members that do not rejoin within the rebalance timeout', async () => {
    const world = new Fixture()
    const [one, two] = (await world.stable(2)) as [JoinResponse, JoinResponse]
    const again = world.join({ memberId: one.memberId })
    for (let ms = 0; ms < rebalanceTimeoutMs; ms += 1000) {
      world.beat(two)
      await world.time.advance(1000)
    }
    expect((await again).members).toHaveLength(1)
    expect(world.beat(two)).toBe(kafkaError.unknownMemberId)
  })

  it('immediately removes a new member that disconnects while joining', async () => {
    const world = new Fixture()
    let hangUp = (): void => {}
    const join = world.join({
      onDisconnect: fn => {
        hangUp = fn
        return () => {}
      },
    })
    hangUp()
    expect((await join).errorCode).toBe(kafkaError.notCoordinator)
    await world.time.advance(initialDelayMs * 2)
    expect(world.over).toBe(1)
    expect(world.stored).toEqual([])
  })

  it('lets a static member restart without a rebalance', async () => {
    const world = new Fixture()
    const [before] = (await world.stable(1, { instanceId: 'i' })) as [JoinResponse]
    const after = await world.join({ instanceId: 'i' })
    expect(after).toMatchObject({ errorCode: 0, generationId: 1, leader: before.memberId })
    expect(after.memberId).not.toBe(before.memberId)
    expect(world.beat(before, 'i')).toBe(kafkaError.fencedInstanceId)
    expect(world.beat(after, 'i')).toBe(0)
    const { memberId } = after
    const { assignment } = await world.sync({ generationId: 1, memberId, errorCode: 0 })
    expect(Buffer.from(assignment ?? []).toString()).toBe(before.memberId)
    expect([...(world.stored.at(-1)?.arrangement.members.keys() ?? [])]).toEqual([memberId])
  })

  it('keeps an absent static member until its session times out', async () => {
    const world = new Fixture()
    const [one] = (await world.stable(1)) as [JoinResponse]
    const named = world.join({ instanceId: 'i', sessionTimeoutMs: 30_000 })
    const joined = await Promise.all([world.join({ memberId: one.memberId }), named])
    await Promise.all(joined.map(response => world.sync(response)))
    expect(world.group.leave({ instanceId: null, memberId: one.memberId })).toBe(0)
    await world.time.advance(20_000)
    expect(world.group.size).toBe(1)
    await world.time.advance(20_000)
    expect(world.group.size).toBe(0)
  })

  it('becomes idle when the last member leaves, and stores that it is empty', async () => {
    const world = new Fixture()
    const [one] = (await world.stable(1)) as [JoinResponse]
    expect(world.group.leave({ instanceId: null, memberId: one.memberId })).toBe(0)
    await settled()
    await settled()
    expect(world.over).toBe(1)
    expect(world.stored.at(-1)?.arrangement.members.size).toBe(0)
    expect(world.stored.at(-1)?.generation).toBe(2)
  })

  it('is empty as soon as the last member leaves, although a member id is pending', async () => {
    const world = new Fixture()
    const [one] = (await world.stable(1)) as [JoinResponse]
    const { memberId } = await world.join({ requiresMemberId: true })
    expect(world.group.leave({ instanceId: null, memberId: one.memberId })).toBe(0)
    expect(world.group.state).toBe('Empty')
    const joined = world.join({ requiresMemberId: true, memberId })
    await world.time.advance(initialDelayMs * 2)
    expect(await joined).toMatchObject({ errorCode: 0, memberId, generationId: 3 })
  })

  it('rejects new members beyond its limit, but accepts existing ones', async () => {
    const world = new Fixture()
    const all = await world.stable(3)
    expect((await world.join()).errorCode).toBe(kafkaError.groupMaxSizeReached)
    const large = [{ name: 'range', metadata: new Uint8Array(1001) }]
    const { memberId } = all[0] as JoinResponse
    expect((await world.join({ memberId, protocols: large })).errorCode).toBe(
      kafkaError.groupMaxSizeReached,
    )
    expect(await isSettled(world.join({ memberId }))).toBe(false)
  })

  it('selects a commonly supported assignor by vote', async () => {
    const world = new Fixture()
    const offer = (...names: string[]): Partial<JoinRequest> => ({
      protocols: names.map(name => ({ name, metadata: bytes(name) })),
    })
    const joins = [
      world.join(offer('own', 'sticky', 'range')),
      world.join(offer('range', 'sticky')),
      world.join(offer('sticky', 'range')),
    ]
    expect((await world.join(offer('own'))).errorCode).toBe(kafkaError.inconsistentGroupProtocol)
    const other = { ...offer('range'), protocolType: 'connect' }
    expect((await world.join(other)).errorCode).toBe(kafkaError.inconsistentGroupProtocol)
    await world.time.advance(initialDelayMs * 2)
    expect((await joins[0])?.protocolName).toBe('sticky')
  })

  it('loads all members from the log with a full session timeout', async () => {
    const former = new Fixture()
    const joined = await former.stable(2)
    const next = new Fixture(former.stored.at(-1))
    expect(next.group.state).toBe('Stable')
    await next.time.advance(sessionTimeoutMs - 1)
    for (const response of joined) expect(next.beat(response)).toBe(0)
    for (const response of joined) {
      const { assignment } = await next.sync(response)
      expect(Buffer.from(assignment ?? []).toString()).toBe(response.memberId)
    }
    expect(next.stored).toEqual([])
  })

  it('shortens the timeout to a third during a rebalance, only for members not seen since failover', async () => {
    const former = new Fixture()
    const [one] = (await former.stable(2)) as [JoinResponse, JoinResponse]
    const next = new Fixture(former.stored.at(-1))
    next.beat(one)
    await next.time.advance(100)
    const joins = [next.join(), next.join({ memberId: one.memberId })]
    await next.time.advance(sessionTimeoutMs / 3 - 200)
    expect(await isSettled(Promise.race(joins))).toBe(false)
    await next.time.advance(200)
    const responses = await Promise.all(joins)
    expect(responses.map(({ errorCode }) => errorCode)).toEqual([0, 0])
    expect(responses.flatMap(({ members = [] }) => members)).toHaveLength(2)
  })

  it('accepts commits during PreparingRebalance, but not during CompletingRebalance', async () => {
    const world = new Fixture()
    const [one] = (await world.stable(1)) as [JoinResponse]
    const { memberId } = one
    const sender = { generationId: 1, instanceId: null, memberId }
    expect(world.group.validateCommit(sender)).toBe(0)
    const second = world.join()
    expect(world.group.validateCommit(sender)).toBe(0)
    const again = await world.join({ memberId })
    await second
    expect(world.group.validateCommit({ ...sender, generationId: again.generationId ?? 0 })).toBe(
      kafkaError.rebalanceInProgress,
    )
    expect(world.group.validateCommit(sender)).toBe(kafkaError.illegalGeneration)
    expect(world.group.validateCommit({ generationId: -1, instanceId: null, memberId: '' })).toBe(
      kafkaError.unknownMemberId,
    )
  })
})
