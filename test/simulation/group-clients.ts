// A consumer group on a topic that gains partitions. Members fail over between brokers, vanish, return under the same
// instance id, and pause past their grace period before continuing. Checks: one owner per partition and generation;
// offsets only move forward; every record is handled, and exactly once through `transaction`; each key's records are in
// order; the topic as of a position is what it was then.

import type { Broker } from '../../broker/broker.ts'
import type { Command, Decision } from '../../broker/core/state/commands.ts'
import { assignors } from '../../broker/core/state/groups/group.ts'
import type { MemberView } from '../../broker/core/state/groups/member-view.ts'
import { decodeBatchSync, encodeBatch, readBatchHeader } from '../../wire/index.ts'
import { paddingOf } from '../support/padding.ts'
import { brokerErrors } from './broker-errors.ts'
import { proposeErrors } from './expected-errors.ts'
import { InvariantError } from './log-model.ts'
import { RetryingClient } from './retrying-client.ts'
import type { Strict } from './strict.ts'
import type { Process, World } from './world.ts'

export interface GroupClientsOptions {
  readonly world: World
  readonly driver: Process
  readonly reached: (state: string) => void
  readonly strict: Strict
  /** The number of the first client; each client has its own. */
  readonly firstClient: number
  /** The decision, or undefined if the outcome is unknown. */
  readonly submit: (client: number, command: Command) => Promise<Decision | undefined>
  /** The result, or undefined if the client's broker is gone or does not respond. An error fails the seed. */
  readonly use: <T>(
    client: number,
    work: (broker: Broker) => T | Promise<T>,
  ) => Promise<T | undefined>
  /** Increases whenever the client fails over or its broker restarts. */
  readonly home: (client: number) => number
}

const group = 'workers'
const keys = 5
const members = 3
const partitionsAtFirst = 2
const sessionTimeoutMs = 200
const rebalanceTimeoutMs = 400
const readBytes = 500
const notMember = ['UNKNOWN_MEMBER', 'MEMBER_FENCED']
const notOwner = [...notMember, 'STALE_GENERATION']

/** How records are handled: commits after the fact, or outputs and offsets in one append. */
type Mode = 'commit' | 'transaction'

interface Read {
  readonly offset: number
  readonly value: string
}

/** One process of a member. */
interface MemberProcess {
  readonly client: number
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly producerId: number
  /** Sequence number of its publishes. */
  sequence: number
  /** Sequence number of its commits. */
  commits: number
  attachment: number
  /** The broker instance on which it joined. */
  home: number
  /** Where it resumes, by partition and generation. */
  readonly positions: Map<string, number>
}

export class GroupClients {
  private readonly options: GroupClientsOptions
  private readonly mode: Mode
  private topicId = -1
  private outputId = -1
  /** Values by `partition/offset`. */
  private readonly acked = new Map<string, string>()
  /** Values in the order in which they were first handled. */
  private readonly handled = new Set<string>()
  /** The member that any broker saw holding a partition in a generation. */
  private readonly owners = new Map<string, string>()
  private readonly committed = new WeakMap<Broker, Map<string, number>>()
  /** The ends of all partitions of the topic, by the position at which a broker had them. */
  private readonly past = new Map<number, readonly number[]>()
  /** The highest partition count that was acknowledged. */
  private ackedPartitions = partitionsAtFirst
  private producing = true
  /** No more records will be produced. */
  private complete = false
  private consuming = true

  constructor(options: GroupClientsOptions) {
    this.options = options
    this.mode = options.world.rng.pick(['commit', 'transaction', 'transaction'])
  }

  /** Resolves when all have ended: see `stopProducing` and `stop`. */
  async run(): Promise<void> {
    const first = this.as(this.options.firstClient)
    this.topicId = await first.createTopic('jobs', partitionsAtFirst)
    this.outputId = await first.createTopic('done', 1)
    const instances = this.options.world.rng.chance(0.5)
    const input = Promise.all([this.produce(), this.grow()]).then(() => {
      this.complete = true
    })
    const each = Array.from({ length: members }, (_, n) => this.member(n, instances))
    await Promise.all([input, ...each])
  }

  stopProducing(): void {
    this.producing = false
  }

  stop(): void {
    this.consuming = false
  }

  /** Whether nothing is left to be handled, as far as the broker knows. */
  isDone(broker: Broker): boolean {
    const topic = broker.topicById(this.topicId)
    const offsets = broker.group(group)?.offsets.get(this.topicId)
    if (topic === undefined || !this.complete) return false
    return topic.partitions.every(
      ({ partition, start, next }) =>
        next === start || (offsets?.get(partition)?.offset ?? 0) === next,
    )
  }

  /** Checks the invariants that a broker's state must always satisfy. */
  observe(broker: Broker): void {
    const topic = broker.topicById(this.topicId)
    if (topic === undefined) return
    this.observeGroup(broker)
    const ends = topic.partitions.map(({ next }) => next)
    const { applied } = broker
    const known = this.past.get(applied)
    if (known !== undefined && known.join() !== ends.join())
      throw new InvariantError(
        `jobs ended at ${ends.join()} and at ${known.join()} at position ${applied}`,
      )
    this.past.set(applied, ends)
    this.checkPastState(broker)
  }

  private observeGroup(broker: Broker): void {
    const found = broker.group(group)
    if (found === undefined) return
    for (const { partition, generation, owner } of found.claims.values()) {
      if (owner === undefined) continue
      const at = `${found.id}/${partition}@${generation}`
      const former = this.owners.get(at)
      // A restart under the same instance id replaces the previous process.
      const isRestart =
        found.members.get(owner)?.instanceId !== undefined && sameMember(former, owner)
      if (former !== undefined && former !== owner && !isRestart)
        throw new InvariantError(
          `jobs[${partition}] is held by ${former} and ${owner} in generation ${generation}`,
        )
      this.owners.set(at, owner)
    }
    const seen = this.committed.get(broker) ?? new Map<string, number>()
    this.committed.set(broker, seen)
    for (const [partition, { offset }] of found.offsets.get(this.topicId) ?? []) {
      const before = seen.get(`${found.id}/${partition}`) ?? 0
      if (offset < before)
        throw new InvariantError(`jobs[${partition}] was committed at ${before}, then at ${offset}`)
      seen.set(`${found.id}/${partition}`, offset)
    }
  }

  /** Checks the topic as of a position that this or another broker has been at. */
  private checkPastState(broker: Broker): void {
    const { reached, world } = this.options
    const positions = [...this.past.keys()].filter(position => position <= broker.applied)
    const position = world.rng.pick(positions)
    const ends = this.past.get(position) ?? []
    for (const { partition, start } of broker.topicById(this.topicId)?.partitions ?? []) {
      let end: number | string | undefined
      try {
        end = broker.past(this.topicId, partition, position).end
      } catch (error) {
        this.options.strict.expect('past', ['UNKNOWN_PARTITION'], error)
        end = (error as { code?: string }).code
      }
      const expected = ends[partition] ?? 'UNKNOWN_PARTITION'
      // For a range that was trimmed since, it is only known that it ended below the start.
      if (typeof expected === 'number' && expected <= start) continue
      if (end !== expected)
        throw new InvariantError(
          `jobs[${partition}] ended at ${expected} at position ${position}, now it ended at ${end} then`,
        )
      reached('looked back')
    }
  }

  /** Checks that everything was handled, and that the output is correct. */
  async readBack(broker: Broker): Promise<void> {
    const { reached } = this.options
    this.observe(broker)
    const written = new Map<string, string>()
    const topic = broker.topicById(this.topicId)
    for (const { partition } of topic?.partitions ?? [])
      for (const { offset, value } of await readAll(broker, this.topicId, partition))
        written.set(`${partition}/${offset}`, value)
    for (const [location, value] of this.acked) {
      const [partition = 0, offset = 0] = location.split('/').map(Number)
      if (offset < (topic?.partitions[partition]?.start ?? 0)) continue
      if (written.get(location) !== value)
        throw new InvariantError(
          `${value} was acked at jobs ${location}, which has ${written.get(location)}`,
        )
    }
    const output = broker.topicById(this.outputId)?.partitions[0]
    if (output === undefined) return
    const out = (await readAll(broker, this.outputId, 0)).map(({ value }) => value)
    const came = this.mode === 'transaction' ? out : [...this.handled]
    if (new Set(came).size !== came.length)
      throw new InvariantError(
        `handled twice: ${came.filter((v, i) => came.indexOf(v) !== i).join()}`,
      )
    // Trimmed records need not be finished (reading-epoch.ts): a member that has read one may handle it while others
    // handle later records in an added partition. Without transactions, so may an expelled member.
    const isTrimmed = topic?.partitions.some(({ start }) => start > 0) === true
    const isGrown = (topic?.epochs.length ?? 0) > 1
    if (!isTrimmed || (this.mode === 'transaction' && !isGrown)) checkOrder(came)
    else reached('order not judged')
    const set = new Set(came)
    if (output.start === 0)
      for (const [location, value] of written)
        if (!set.has(value))
          throw new InvariantError(`${value}, jobs ${location}, was never handled`)
    reached(`group done: ${this.mode}`)
    if (isGrown) reached('group done: partitions were added')
  }

  /** Produces records sequentially, each to its key's partition among the current ones. */
  private async produce(): Promise<void> {
    const { driver, firstClient, reached, use, world } = this.options
    const { rng } = world
    let partitions = partitionsAtFirst
    let producerId = await this.as(firstClient).newProducer()
    let sequences: number[] = []
    for (let serial = 0; this.producing; serial++) {
      const key = rng.int(keys)
      const value = `k${key}:${serial}`
      for (;;) {
        const partition = key % partitions
        const baseSequence = sequences[partition] ?? 0
        const batch = encodeBatch([{ key: `k${key}`, value, headers: paddingOf(serial) }], {
          now: 0,
          producer: { producerId, producerEpoch: 0, baseSequence },
        })
        const header = readBatchHeader(batch)
        const { topicId } = this
        const command = { type: 'produce', topicId, partition, batch, header, partitions } as const
        const isStale = partitions < this.ackedPartitions
        const decision = await this.as(firstClient).decided(command, ['STALE_PARTITIONS'])
        if (decision.ok) {
          if (isStale) throw new InvariantError(`${value} was acked with a stale partition count`)
          sequences[partition] = baseSequence + 1
          this.acked.set(`${partition}/${decision.offsets?.[0]?.offset}`, value)
          break
        }
        reached('stale partitions')
        const count = await use(firstClient, b => b.topicById(this.topicId)?.partitions.length)
        partitions = Math.max(partitions, count ?? 0)
        producerId = await this.as(firstClient).newProducer()
        sequences = []
      }
      await driver.sleep(rng.next() * 15)
    }
  }

  /** Occasionally adds partitions, up to five. */
  private async grow(): Promise<void> {
    const { driver, firstClient, reached, world } = this.options
    const { rng } = world
    for (let partitions = partitionsAtFirst + 1 + rng.int(2); partitions <= 5; partitions += 2) {
      await driver.sleep(rng.next() * 600)
      if (!this.producing) return
      const { topicId } = this
      const command = { type: 'addPartitions', topicId, partitions, config: {} } as const
      // An attempt with an unknown outcome may have succeeded.
      await this.as(firstClient + 1).decided(command, ['INVALID_PARTITIONS'])
      this.ackedPartitions = partitions
      reached('partitions added')
    }
  }

  private async member(n: number, instances: boolean): Promise<void> {
    const { driver, firstClient, reached, world } = this.options
    const { rng } = world
    const client = firstClient + 2 + n
    const lives: Promise<void>[] = []
    for (let member = 0; this.consuming; member++) {
      const producerId = this.mode === 'transaction' ? await this.as(client).newProducer() : 0
      const live = this.process({
        client,
        memberId: `m${n}.${member}`,
        instanceId: instances ? `i${n}` : undefined,
        producerId,
        sequence: 0,
        commits: 0,
        attachment: 0,
        home: -1,
        positions: new Map(),
      })
      live.catch(error => world.fail(error))
      lives.push(live)
      // Start a second process of the same instance while the first one is running.
      if (instances && rng.chance(0.2)) {
        reached('second process')
        await driver.sleep(rng.next() * 200)
      } else await live
      await driver.sleep(rng.next() * rng.pick([20, 200, 600]))
    }
    await Promise.all(lives)
  }

  private async process(member: MemberProcess): Promise<void> {
    const { client, memberId, instanceId } = member
    const end = await this.live(member)
    this.options.reached(`member ${end}`)
    // It may have timed out, or an attempt with an unknown outcome may have succeeded.
    if (end === 'left' && instanceId === undefined)
      await this.as(client).decided({ type: 'leaveGroup', group, memberId }, ['UNKNOWN_MEMBER'])
    // Its broker notices that the socket is gone.
    else if (end === 'vanished') this.detach(member).catch(error => this.options.world.fail(error))
  }

  private async detach({ client, memberId, attachment }: MemberProcess): Promise<void> {
    await this.as(client).decided({ type: 'detachMember', group, memberId, attachment })
  }

  private async live(member: MemberProcess): Promise<'vanished' | 'left' | 'fenced' | 'expelled'> {
    const { driver, home, use, world } = this.options
    const { rng } = world
    const { client, memberId } = member
    for (;;) {
      if (member.home !== home(client)) {
        const end = await this.join(member)
        if (end !== undefined) return end
      }
      if (!this.consuming) return 'left'
      if (rng.chance(0.03)) return rng.pick(['vanished', 'vanished', 'left'])
      const seen = await use(client, broker => ({
        broker,
        view: broker.memberView(group, memberId),
        session: broker.group(group)?.members.get(memberId)?.session,
      }))
      // A lagging broker does not know whether the member has joined.
      if (seen === undefined || member.home !== home(client)) continue
      if (seen.view === undefined) return 'expelled'
      if (seen.session === undefined) await this.attach(member)
      const end = await this.work(member, seen.view)
      if (end !== undefined) return end
      await driver.sleep(rng.next() * 20)
    }
  }

  /** Returns the reason if it cannot join. */
  private async join(member: MemberProcess): Promise<'fenced' | undefined> {
    const { driver, home, use, world } = this.options
    const { client, memberId, instanceId } = member
    for (;;) {
      const joinedAt = home(client)
      let isGone = false
      const command = {
        type: 'joinGroup',
        group,
        memberId,
        ...(instanceId === undefined ? {} : { instanceId }),
        topics: ['jobs'],
        assignor: world.rng.pick([...assignors, 'sticky', 'sticky', 'sticky'] as const),
        sessionTimeoutMs,
        rebalanceTimeoutMs,
      } as const
      const decision = await use(client, broker =>
        this.joinAt(broker, command, () => isGone || joinedAt !== home(client)),
      )
      if (decision?.ok === false) {
        if (decision.code === 'MEMBER_FENCED') return 'fenced'
        throw new InvariantError(`${memberId} may not join: ${decision.code} ${decision.message}`)
      }
      if (decision === undefined || joinedAt !== home(client)) {
        isGone = true
        await driver.sleep(5)
        continue
      }
      member.attachment = decision.result?.attachment as number
      member.home = joinedAt
      return undefined
    }
  }

  /** As in a gateway, a join that takes effect after its connection is gone is followed by a disconnect. */
  private async joinAt(
    broker: Broker,
    command: Command & { readonly type: 'joinGroup' },
    isGone: () => boolean,
  ): Promise<Decision | undefined> {
    const { reached, strict, world } = this.options
    const decision = await strict.call('propose', proposeErrors, () => broker.propose(command))
    if (decision?.ok !== true || !isGone()) return decision
    reached('joined when gone')
    const attachment = decision.result?.attachment as number
    this.detachAt(broker, command.memberId, attachment).catch(error => world.fail(error))
    return decision
  }

  private async detachAt(broker: Broker, memberId: string, attachment: number): Promise<void> {
    for (let isSaid = false; !isSaid; )
      try {
        await broker.propose({ type: 'detachMember', group, memberId, attachment })
        isSaid = true
      } catch (error) {
        this.options.strict.expect('propose', proposeErrors, error)
        // The broker's session ends with it, and so does everything that depends on the session.
        if ((error as { code?: string }).code === 'SHUTTING_DOWN') return
        await this.options.driver.sleep(5)
      }
  }

  private async attach({ client, memberId, attachment }: MemberProcess): Promise<void> {
    this.options.reached('member attached anew')
    await this.as(client).once({ type: 'attachMember', group, memberId, attachment }, notMember)
  }

  /** Handles some records of one partition, and releases revoked partitions. Returns why it is no longer a member. */
  private async work(
    member: MemberProcess,
    view: MemberView,
  ): Promise<'expelled' | 'fenced' | undefined> {
    const { driver, reached, world } = this.options
    const { rng } = world
    if (view.revoking.length > 0 && rng.chance(0.8)) {
      const partitions = view.revoking.map(
        ({ topicId, partition, generation }) => [topicId, partition, generation] as const,
      )
      const { client, memberId } = member
      await this.as(client).once(
        { type: 'releasePartitions', group, memberId, partitions },
        notMember,
      )
      reached('partitions given back')
    }
    if (view.assigned.length === 0) return undefined
    const location = rng.pick(view.assigned)
    const { partition, generation } = location
    const at = `${partition}@${generation}`
    const from = member.positions.get(at) ?? location.offset ?? 0
    const read = await this.read(member, location, from)
    if (read === undefined) return undefined
    // Occasionally longer than the grace period, so another member may own the partition by then.
    await driver.sleep(rng.chance(0.1) ? 1500 * rng.next() : rng.next() * 10)
    const decision = await this.finish(member, partition, generation, read)
    if (decision.ok) {
      member.positions.set(at, read.next)
      return undefined
    }
    reached(`group ${this.mode} refused: ${decision.code}`)
    if (decision.code === 'MEMBER_FENCED') return 'fenced'
    return decision.code === 'UNKNOWN_MEMBER' ? 'expelled' : undefined
  }

  private async read(
    { client }: MemberProcess,
    location: MemberView['assigned'][number],
    from: number,
  ) {
    const { topicId } = this
    const { partition, until } = location
    const found = await this.options.use(client, async broker => {
      const start = broker.topicById(topicId)?.partitions[partition]?.start ?? 0
      const at = Math.max(from, start)
      const read = await this.options.strict.call('read', brokerErrors.staleRead, () =>
        broker.read(topicId, partition, at, readBytes, until),
      )
      if (read === undefined) return undefined
      const { items, next } = read
      const partitions = broker.topicById(topicId)?.partitions.length ?? 0
      return { at, next, partitions, records: items.flatMap(item => recordsOf(item, at)) }
    })
    // This may not be the broker that set the read limit. With more partitions, the limit must be requested again
    // (protocol.md 2.1).
    if (found !== undefined && found.partitions > location.partitions) {
      this.options.reached('more partitions than were told')
      return undefined
    }
    if (found === undefined || found.next <= found.at) return undefined
    // This broker may lag behind the one that the group read from before.
    const { next, records } = found
    return { next, records: records.filter(({ offset }) => offset < next) }
  }

  private finish(
    member: MemberProcess,
    partition: number,
    generation: number,
    { next, records }: { readonly next: number; readonly records: readonly Read[] },
  ): Promise<Decision> {
    const { client, memberId } = member
    const offsets = [[this.topicId, partition, next, generation, ''] as const]
    const commit = { group, memberId, sequence: ++member.commits, offsets }
    // A record counts as handled whether or not the commit succeeds.
    if (this.mode === 'commit') for (const { value } of records) this.handled.add(value)
    if (this.mode === 'commit' || records.length === 0)
      return this.as(client).decided({ type: 'commitOffsets', ...commit }, notOwner)
    const batch = encodeBatch(records, { now: 0 })
    const header = readBatchHeader(batch)
    return this.as(client).decided(
      {
        type: 'publish',
        producer: { id: member.producerId, epoch: 0, sequence: member.sequence++ },
        batches: [{ topicId: this.outputId, partition: 0, batch, header }],
        expect: [],
        commit,
      },
      notOwner,
    )
  }

  private as(client: number): RetryingClient {
    const { submit, driver } = this.options
    return new RetryingClient(command => submit(client, command), driver)
  }
}

/** `m2.7` and `m2.8` are processes of one member. */
function sameMember(one: string | undefined, other: string): boolean {
  return one?.split('.')[0] === other.split('.')[0]
}

function checkOrder(values: readonly string[]): void {
  const last = new Map<string, number>()
  for (const value of values) {
    const [key = '', serial = 0] = value.split(':')
    if (Number(serial) <= (last.get(key) ?? -1))
      throw new InvariantError(`${value} was handled after ${key}:${last.get(key)}`)
    last.set(key, Number(serial))
  }
}

type Items = Awaited<ReturnType<Broker['read']>>['items']

function recordsOf(item: Items[number], from: number): readonly Read[] {
  if (item.kind !== 'batch') {
    if (item.gap === 'trimmed') return []
    throw new InvariantError(`gap ${item.gap} at ${item.offset} of jobs or done`)
  }
  return decodeBatchSync(item.batch)
    .map(({ offsetDelta, value }) => ({
      offset: item.offset + offsetDelta,
      value: new TextDecoder().decode(value ?? undefined),
    }))
    .filter(({ offset }) => offset >= from)
}

/** Reads the records that exist when the call begins. */
export async function readAll(
  broker: Broker,
  topicId: number,
  partition: number,
): Promise<readonly Read[]> {
  const found: Read[] = []
  const state = broker.topicById(topicId)?.partitions[partition]
  for (let at = state?.start ?? 0; ; ) {
    at = Math.max(at, state?.start ?? 0)
    const { items, next, end } = await broker.read(topicId, partition, at, 10_000)
    for (const item of items) found.push(...recordsOf(item, at))
    at = next
    if (at >= end) return found
  }
}
