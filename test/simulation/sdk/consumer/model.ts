// A seeded model test of `consumer.run`. It draws topics, handlers, options, calls and faults. member.ts checks each
// handler call and the progress; this file checks commits, dead letters, event loop delay and traffic.

import type { Settings } from '../../../../broker/core/config/settings.ts'
import { type Client, LogloomError } from '../../../../client/index.ts'
import { check } from '../../service/checks.ts'
import { Rng } from '../../world.ts'
import type { ClientProcess } from '../client-process.ts'
import { type Simulation, simulate } from '../simulation.ts'
import { batchBytes, type Group, Member, partitionName } from './member.ts'
import {
  createTopics,
  type Partition,
  type PlannedRecord,
  planRecords,
  synchronousMs,
} from './workload.ts'

const steps = 25
const timeouts = { requestTimeoutMs: 3000, deliveryTimeoutMs: 5000 }
/** Longer than each timeout, including the session's. */
const longOutageMs = 15_000
const recoveryMs = 6000
/** A slice, and the records between two clock readings. */
const blockedMsMax = 10 + 20 * synchronousMs

const limits = {
  requests: { requestsInFlightMax: 2, bytesInFlightMax: 64 << 10 },
  output: { outputBytesHigh: 4 << 10, outputBytesMax: 256 << 10, fetchBytesMax: 16 << 10 },
  memory: { memoryBudgetBytes: 1 << 20 },
  // At a lower rate, handlers would rightly be idle for longer than the model allows.
  quotas: { quotaProducerByteRate: 4 << 20, quotaConsumerByteRate: 8 << 20, quotaRequestRate: 100 },
  // The value depends on the topics.
  subscriptions: {},
  none: {},
} satisfies Record<string, Partial<Settings>>
export type Limit = keyof typeof limits

/** `limit` replaces the broker limit that the seed draws in addition to `creditBytesMax`. */
export function runConsumerModel(seed: number, limit?: Limit): Promise<void> {
  const rng = new Rng(-seed)
  const credit = rng.chance(0.3) ? { creditBytesMax: 64 << 10 } : {}
  const name = limit ?? rng.pick(Object.keys(limits) as Limit[])
  return simulate(seed, { ...credit, ...limits[name] }, async simulation => {
    const client = await simulation.spawn().connect()
    const model = new Model(simulation, client, await createTopics(simulation.rng, client))
    if (name === 'subscriptions') {
      Object.assign(simulation.broker.settings, { subscriptionsMax: model.subscriptionsNeeded })
    }
    await model.run()
  })
}

class Model {
  readonly #simulation: Simulation
  readonly #rng: Rng
  readonly #client: Client
  readonly #partitions: readonly Partition[]
  readonly #groups: readonly Group[]
  readonly #members: Member[] = []
  readonly #clients = new Map<ClientProcess, Client>()
  #healthyAt = 0
  /** The number of calls and faults after which records may be fetched again. */
  #refetches = 0

  constructor(simulation: Simulation, client: Client, partitions: readonly Partition[]) {
    this.#simulation = simulation
    this.#rng = simulation.rng
    this.#client = client
    this.#partitions = partitions
    this.#groups = this.#rng.pick([['a'], ['a', 'b']]).map(id => {
      return {
        id,
        partitions,
        maxRetries: this.#rng.int(3),
        succeeded: new Set(),
        exhausted: new Set(),
      }
    })
  }

  async run(): Promise<void> {
    const [simulation, rng] = [this.#simulation, this.#rng]
    for (let i = 0; i < 4; i++) await this.#write(150)
    for (const group of this.#groups) {
      await this.#client.admin().createTopic(`${group.id}.dlq`)
      await this.#join(group)
    }
    void this.#monitor()
    const actions = [() => this.#write(rng.pick([1, 5, 100]))]
    if (rng.chance(0.8))
      actions.push(
        () => this.#call(rng.pick(this.#members)),
        () => this.#call(rng.pick(this.#live)),
      )
    const hasFaults = rng.chance(0.6)
    for (let step = 0; step < steps; step++) {
      await simulation.sleep(rng.pick([0, 20, 300, 2000]))
      if (hasFaults && rng.chance(0.25)) await (rng.chance(0.5) ? this.#rebalance() : this.#fault())
      else await rng.pick(actions)()
      await this.#checkCommits(rng.pick(this.#groups))
    }
    await this.#drain()
    this.#checkTraffic()
  }

  /** One per partition and group. */
  get subscriptionsNeeded(): number {
    return this.#partitions.length * this.#groups.length
  }

  get #live(): Member[] {
    return this.#members.filter(({ isClosed, process }) => !isClosed && process.alive)
  }

  async #monitor(): Promise<void> {
    for (;;) {
      await this.#simulation.sleep(100)
      for (const member of this.#live) {
        const ms = Math.round(member.process.blockedMsMax)
        check(ms <= blockedMsMax, `timers stopped for ${ms} ms`)
        member.checkProgress(
          this.#simulation.now > this.#healthyAt && member.process.blockedMs === 0,
        )
      }
    }
  }

  async #write(count: number): Promise<void> {
    const producer = this.#client.producer({ batchSize: batchBytes })
    await producer.sendBatch(
      planRecords(this.#rng, this.#rng.pick(this.#partitions), count, this.#simulation.now),
    )
    await producer.close()
  }

  /** Adds a member, on a new connection or on that of another. */
  async #join(group: Group): Promise<void> {
    const shares = this.#live.length > 0 && this.#rng.chance(0.5)
    const process = shares ? this.#rng.pick(this.#live).process : this.#simulation.spawn()
    const client = this.#clients.get(process) ?? (await process.connect(timeouts))
    this.#clients.set(process, client)
    await process.sleep(0)
    this.#members.push(new Member(this.#simulation, process, client, group))
  }

  /** Makes a call in whatever state the member is, for a partition that it may not own. */
  async #call(member: Member): Promise<void> {
    const { consumer, process, readings } = member
    if (!process.alive) return
    await process.sleep(0)
    const source = this.#rng.pick(this.#partitions.filter(({ records }) => records.length > 0))
    const reading = readings.get(source.name)
    const call = this.#rng.pick(['pause', 'resume', 'resume', 'seek', 'commit', 'join'] as const)
    if (call === 'commit' || call === 'join') consumer[call]().catch(expectInterruption)
    else if (call !== 'seek') {
      consumer[call](source.topic, source.partition)
      if (reading !== undefined) reading.isPaused = call === 'pause'
    } else {
      try {
        // Seeking past a record whose dead letter is in flight would skip it on purpose.
        const failed = source.records.find(({ failures }) => failures > member.group.maxRetries)
        const offset = Math.min(
          failed?.offset ?? Infinity,
          (reading?.first ?? 0) - this.#rng.int(30),
        )
        consumer.seek(source.topic, source.partition, Math.max(0, offset))
        if (reading !== undefined) member.restart(source)
      } catch (error) {
        check(reading === undefined || member.isClosed, `seek failed: ${String(error)}`)
      }
    }
    if (call === 'pause' || call === 'seek') this.#refetches++
  }

  async #rebalance(): Promise<void> {
    const member = this.#rng.pick(this.#live)
    const change = this.#rng.pick(['join', 'join', 'close', 'kill'])
    this.#refetches++
    if (change === 'join') await this.#join(member.group)
    else if (change === 'kill') member.process.kill()
    else await this.#close(member, this.#rng.pick([100, 30_000]))
    for (const group of this.#groups) {
      if (!this.#live.some(each => each.group === group)) await this.#join(group)
    }
  }

  async #close(member: Member, timeoutMs: number): Promise<void> {
    await member.process.sleep(0)
    member.isClosed = true
    void member.consumer.close({ timeoutMs })
  }

  /** Interrupts the broker or a connection, if possible while a dead letter or a commit is in flight. */
  async #fault(): Promise<void> {
    const [simulation, rng] = [this.#simulation, this.#rng]
    const member = rng.pick(this.#live)
    await new Promise<void>(resolve => {
      member.onExhausted = resolve
      member.process.schedule(3000, resolve)
    })
    await member.process.sleep(rng.next() * 5)
    member.consumer.commit().catch(expectInterruption)
    const ms = rng.pick([500, longOutageMs, longOutageMs])
    this.#healthyAt = simulation.now + ms + recoveryMs
    this.#refetches++
    const fault = rng.pick(['outage', 'outage', 'stall', 'reset'])
    if (fault === 'stall') member.process.stall(ms)
    if (fault === 'reset') member.process.resetConnections()
    const ended = fault === 'outage' ? simulation.outage(ms) : simulation.sleep(ms)
    await simulation.sleep(rng.int(ms))
    await (rng.chance(0.3) ? this.#rebalance() : this.#call(member))
    await ended
  }

  /** Each committed record was handled or dead-lettered. @returns true if all records are committed */
  async #checkCommits({ id, succeeded, exhausted }: Group): Promise<boolean> {
    const { offsets } = await this.#client.admin().fetchOffsets(id)
    const committed = new Map(offsets.map(row => [partitionName(row), row.offset]))
    const dead = new Set<PlannedRecord>()
    for await (const letter of this.#client.read(`${id}.dlq`, {
      from: 'beginning',
      until: 'end',
      as: 'bytes',
    })) {
      const [topic, partition, offset] = ['topic', 'partition', 'offset'].map(name =>
        letter.header(`__dlq.errors.${name}`),
      )
      const record = this.#partitions.find(({ name }) => name === `${topic}[${partition}]`)
        ?.records[Number(offset)]
      check(
        record !== undefined && exhausted.has(record),
        `attempts: ${topic}[${partition}] ${offset} had too few calls`,
      )
      dead.add(record)
    }
    for (const { name, records } of this.#partitions) {
      const lost = records
        .slice(0, committed.get(name) ?? 0)
        .find(record => !succeeded.has(record) && !dead.has(record))
      check(lost === undefined, `commit ahead of ${name} ${lost?.offset}`)
    }
    return this.#partitions.every(
      ({ name, records }) => (committed.get(name) ?? 0) === records.length,
    )
  }

  async #drain(): Promise<void> {
    const simulation = this.#simulation
    for (const { consumer, process, readings } of this.#live) {
      await process.sleep(0)
      for (const reading of readings.values()) reading.isPaused = false
      for (const { topic } of this.#partitions) consumer.resume(topic)
    }
    const deadline = simulation.now + 600_000
    for (const group of this.#groups) {
      while (!(await this.#checkCommits(group))) {
        check(simulation.now < deadline, `group ${group.id} never commits all records`)
        await simulation.sleep(5000)
      }
    }
    for (const member of this.#live) await this.#close(member, 30_000)
    await simulation.until('run resolves after close', 31_000, () =>
      this.#members.every(({ hasEnded, process }) => hasEnded || !process.alive),
    )
  }

  #checkTraffic(): void {
    let stored = 100_000
    for (const { records, valueBytes } of this.#partitions) {
      stored += records.length * (valueBytes + 100)
    }
    const sent = [...this.#clients.keys()].reduce(
      (sum, { network }) => sum + network.bytesToClient,
      0,
    )
    const ratio = sent / stored / this.#groups.length
    check(ratio <= 2 + this.#refetches, `traffic: each record was sent ${ratio.toFixed(1)} times`)
  }
}

function expectInterruption(error: unknown): void {
  const codes = ['STALE_GENERATION', 'UNKNOWN_MEMBER', 'TIMEOUT', 'CONNECTION_CLOSED']
  if (!(error instanceof LogloomError && codes.includes(error.code))) throw error
}
