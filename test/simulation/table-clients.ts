// Clients of two tables: produced batches, and commits that check what a lookup returned and also write to a topic.
// Some rows have a TTL or a lease, and a third table is repeatedly filled and deleted.
//
// Checks that lookups are linearizable and return no expired row, that a commit takes effect only if its reads still
// hold and its lease is live, that overdue rows are deleted, and that the rows equal the fold of the topic.

import { applications } from '../../broker/applications/index.ts'
import { leaseState } from '../../broker/applications/leases/state/lease-machine.ts'
import { resolveSettings } from '../../broker/applications/settings.ts'
import { tableBatch } from '../../broker/applications/tables/build-batch.ts'
import { lookup } from '../../broker/applications/tables/lookup.ts'
import type { Write } from '../../broker/applications/tables/requests.ts'
import type { Check, TableChecks } from '../../broker/applications/tables/state/conditions.ts'
import { tableState } from '../../broker/applications/tables/state/table-machine.ts'
import { tableConfig } from '../../broker/applications/tables/state/topic-rules.ts'
import type { Broker } from '../../broker/broker.ts'
import { commandOf, conditionsOf } from '../../broker/core/state/application.ts'
import type { Command, Decision } from '../../broker/core/state/commands.ts'
import { GatewayStats } from '../../broker/core/stats/stats.ts'
import type { Call, Caller } from '../../broker/service/caller.ts'
import type { ServiceContext } from '../../broker/service/context.ts'
import { encodeBatch, readBatchHeader } from '../../wire/index.ts'
import { rangeOfPrefix } from '../../wire/tables.ts'
import { paddingOf } from '../support/padding.ts'
import { brokerErrors } from './broker-errors.ts'
import { proposeErrors } from './expected-errors.ts'
import type { GroupClientsOptions } from './group-clients.ts'
import { InvariantError } from './log-model.ts'
import { RetryingClient } from './retrying-client.ts'
import { allRows, checkFold, textOf } from './table-fold.ts'
import { type ModelWrite, type RangeRead, TableModel } from './table-model.ts'

const config = { ...tableConfig, 'min.cleanable.dirty.ratio': '0', 'delete.retention.ms': '50' }
const prefixes = ['a/', 'b/']
/** Keys that only the first batch writes, so that their records get old enough to be relocated and trimmed. */
const coldKeys = ['cold/0', 'cold/1']
const committers = 3
/** Shorter than a client may request, to keep the runs short. */
const leaseTtlMs = 150
const taskIntervalMsMax = 100
const settings = resolveSettings({ flags: {} })
const caller = { output: { reserve: () => undefined, release: () => {} } } as unknown as Caller

interface Read extends RangeRead {
  readonly check: Check
}

export class TableClients {
  readonly tables: TableModel[] = []
  private readonly options: GroupClientsOptions
  private readonly contexts = new WeakMap<Broker, ServiceContext>()
  private readonly deletedTables: number[] = []
  /** By lease: the positions of its end, and of the last commit that used it. */
  private readonly leases = new Map<string, { endedAt: number; usedAt: number }>()
  private lease: string | undefined
  private outbox = -1
  private commits = 0
  /** The log time of the last commit. */
  private time = 0
  private serial = 0
  private stopping = false
  private hasStopped = false

  constructor(options: GroupClientsOptions) {
    this.options = options
  }

  /** Starts the applications' tasks, with the part of the gateway's context that they and `lookup` use. */
  serve(broker: Broker): void {
    const stats = new GatewayStats(settings.metricsTopicsMax)
    const context = { broker, settings, stats } as unknown as ServiceContext
    this.contexts.set(broker, context)
    for (const application of applications)
      for (const task of application.start(context).tasks ?? [])
        broker.startTask({ ...task, intervalMs: Math.min(task.intervalMs, taskIntervalMsMax) })
  }

  async run(): Promise<void> {
    const admin = this.as(0)
    for (const name of ['left', 'right'])
      this.tables.push(new TableModel(await admin.createTopic(name, 1, config), name))
    this.outbox = await admin.createTopic('outbox', 1)
    await Promise.all([
      this.producer(0),
      this.leaseHolder(1),
      this.tableDeleter(2),
      this.reader(3),
      ...Array.from({ length: committers }, (_, i) => this.committer(4 + i)),
    ])
    this.hasStopped = true
  }

  stopProducing(): void {
    this.stopping = true
  }

  /** True once no lease and no overdue row is left, and the topics have the records of all rows. */
  isDone(broker: Broker): boolean {
    const isSettled = ({ topicId }: TableModel): boolean => {
      const start = broker.topicById(topicId)?.partitions[0]?.start ?? 0
      return allRows(broker, topicId).every(
        ({ revision, lease, expiresAt = Infinity }) =>
          revision >= start && lease === undefined && expiresAt > this.time,
      )
    }
    return (
      this.hasStopped && broker.machineOf(leaseState).size === 0 && this.tables.every(isSettled)
    )
  }

  /** The clients have stopped by the time that {@link isDone} holds. */
  stop(): void {}

  /** Compares the rows with the topics, and returns whether that was possible for all. */
  async observe(broker: Broker): Promise<boolean> {
    for (const { topicId } of this.tables) if (!(await checkFold(broker, topicId))) return false
    this.options.reached('rows compared with the topic')
    return true
  }

  async readBack(broker: Broker): Promise<void> {
    const { driver, reached } = this.options
    while (!(await this.observe(broker))) await driver.sleep(10)
    let rows = 0
    for (const table of this.tables) {
      const all = allRows(broker, table.topicId)
      rows += all.length
      table.expect('the last read', table.ackedEnd, { prefix: '', values: valuesOf(all) })
      table.check()
      const partition = broker.topicById(table.topicId)?.partitions[0]
      if (partition?.start !== 0) reached('table trimmed')
      if (partition?.compaction.to !== 0) reached('table compacted')
    }
    const { total } = broker.machineOf(tableState)
    if (total.rows !== rows || this.deletedTables.some(id => allRows(broker, id).length > 0))
      throw new InvariantError(`a deleted table has rows: ${total.rows} counted, ${rows} expected`)
    const published = broker.topicById(this.outbox)?.partitions[0]?.next
    if (published !== this.commits)
      throw new InvariantError(`${this.commits} commits wrote ${published} records to the outbox`)
    for (const [id, { endedAt, usedAt }] of this.leases)
      if (usedAt > endedAt)
        throw new InvariantError(`lease ${id} ended at ${endedAt} and was used at ${usedAt}`)
  }

  /** Like the service, it proposes only on a broker that knows the tables and supports them. */
  private as(client: number, knows: readonly number[] = []): RetryingClient {
    const { use, strict, firstClient, driver } = this.options
    const submit = (command: Command): Promise<Decision | undefined> =>
      use(firstClient + client, broker =>
        knows.every(id => broker.topicById(id))
          ? strict.call('propose', proposeErrors, () => broker.propose(command))
          : undefined,
      )
    return new RetryingClient(submit, driver)
  }

  private writer(client: number): RetryingClient {
    return this.as(
      client,
      this.tables.map(({ topicId }) => topicId),
    )
  }

  private async producer(client: number): Promise<void> {
    const { driver, world, reached } = this.options
    const writer = this.writer(client)
    const producerId = await writer.newProducer()
    const table = world.rng.pick(this.tables)
    let writes: readonly ModelWrite[] = coldKeys.map(key => ({ key, value: key, canExpire: false }))
    for (let baseSequence = 0; !this.stopping; writes = this.randomWrites()) {
      const batch = encodeBatch(
        writes.map(({ key, value }) => ({ key, value, headers: paddingOf(this.serial) })),
        { now: 0, producer: { producerId, producerEpoch: 0, baseSequence } },
      )
      const { topicId } = table
      const header = readBatchHeader(batch)
      const command = { type: 'produce', topicId, partition: 0, batch, header } as const
      table.acked(offsetOf(await writer.decided(command), topicId), writes)
      baseSequence += writes.length
      reached('table batch produced')
      await driver.sleep(world.rng.next() * 60)
    }
  }

  private async committer(client: number): Promise<void> {
    const { driver, world, reached } = this.options
    const { rng } = world
    const writer = this.writer(client)
    const id = await writer.newProducer()
    for (let sequence = 0; !this.stopping; sequence++) {
      const tables = rng.chance(0.3) ? this.tables : [rng.pick(this.tables)]
      const reads = new Map<TableModel, Read>()
      for (const table of tables)
        if (rng.chance(0.8)) reads.set(table, await this.read(client, table))
      await driver.sleep(rng.next() * 20)
      const lease = rng.chance(0.2) ? this.lease : undefined
      const ttlMs = lease === undefined && rng.chance(0.2) ? rng.int(300) : undefined
      const canExpire = (lease ?? ttlMs) !== undefined
      const writes = tables.map(() => this.randomWrites(canExpire))
      const encode = ({ key, value }: ModelWrite): Write =>
        value === null
          ? { key: Buffer.from(key) }
          : { key: Buffer.from(key), value: Buffer.from(value), lease, ttlMs }
      const checked = [...reads].map(
        ([{ topicId }, { check }]): TableChecks => ({ topicId, checks: [check] }),
      )
      const decision = await writer.decided(
        {
          type: 'publish',
          producer: { id, epoch: 0, sequence },
          expect: [],
          batches: [
            ...tables.map(({ topicId }, i) =>
              tableBatch(topicId, writes[i]?.map(encode) ?? [], Math.floor(driver.wall())),
            ),
            tableBatch(this.outbox, [{ key: Buffer.from(`${id}/${sequence}`) }], 0),
          ],
          conditions: conditionsOf(tableState, { tables: checked, leases: lease ? [lease] : [] }),
        },
        ['CONFLICT', 'LEASE_EXPIRED'],
      )
      if (!decision.ok) {
        reached(`commit ${decision.code}`)
        continue
      }
      tables.forEach((table, i) => {
        const offset = offsetOf(decision, table.topicId)
        table.acked(offset, writes[i] ?? [])
        const read = reads.get(table)
        if (read !== undefined) table.expect('a commit', offset, read)
      })
      const { lsn, timestamp } = decision as Decision & { ok: true }
      const use = this.leases.get(lease ?? '')
      if (use !== undefined) use.usedAt = Math.max(use.usedAt, lsn)
      this.time = Math.max(this.time, timestamp)
      this.commits++
      reached(canExpire ? 'commit of expiring rows' : 'commit')
    }
  }

  private async reader(client: number): Promise<void> {
    const { driver, world } = this.options
    while (!this.stopping) {
      await this.read(client, world.rng.pick(this.tables))
      await driver.sleep(world.rng.next() * 30)
    }
  }

  /** Looks up one key or a prefix. */
  private async read(client: number, table: TableModel): Promise<Read> {
    const { use, strict, firstClient, driver, world, reached } = this.options
    const isRange = world.rng.chance(0.6)
    const prefix = isRange ? world.rng.pick(prefixes) : this.randomKey()
    const key = Buffer.from(prefix)
    const range = rangeOfPrefix(key)
    for (; ; await driver.sleep(5)) {
      const { ackedEnd, name } = table
      const page = await use(firstClient + client, async broker => {
        const request = { table: name, ...(isRange ? { range } : { key }) }
        const context = this.contexts.get(broker) as ServiceContext
        const { now } = broker
        const found = await strict.call('lookup', brokerErrors.lookup, () =>
          lookup(context, request, caller, { readBytes: 0 } as Call),
        )
        return found && { now, ...found }
      })
      if (page === undefined) continue
      const { rows, end, now } = page
      if (end < ackedEnd)
        throw new InvariantError(`${name}: a stale read at ${end}, after an ack up to ${ackedEnd}`)
      if (rows.some(({ expiresAt = Infinity }) => expiresAt <= now))
        throw new InvariantError(`${name}: a lookup at ${end} returned an expired row`)
      const read = { prefix, values: valuesOf(rows) }
      table.expect('a lookup', end, read)
      reached('lookup')
      const newest = rows.length === 0 ? null : Math.max(...rows.map(row => row.revision))
      const check = isRange ? { ...range, count: rows.length, newest } : { key, revision: newest }
      return { ...read, check }
    }
  }

  /** Ends half of its leases, and lets the others expire. */
  private async leaseHolder(client: number): Promise<void> {
    const { driver, world } = this.options
    const holder = this.as(client)
    while (!this.stopping) {
      const id = `lease-${this.serial++}`
      const grant = { type: 'grantLease', id, ttlMs: leaseTtlMs, owner: null, token: null }
      const producer = { id: await holder.newProducer(), epoch: 0, sequence: 0 }
      await holder.accepted(commandOf(leaseState, grant, { producer }))
      const use = { endedAt: Infinity, usedAt: -1 }
      this.leases.set(id, use)
      this.lease = id
      await driver.sleep(world.rng.next() * 200)
      if (world.rng.chance(0.5))
        use.endedAt = (await holder.accepted(commandOf(leaseState, { type: 'endLease', id }))).lsn
      await driver.sleep(world.rng.next() * 100)
    }
  }

  private async tableDeleter(client: number): Promise<void> {
    const { driver, world, reached } = this.options
    const admin = this.as(client)
    const id = await admin.newProducer()
    for (let sequence = 0; !this.stopping; sequence++) {
      const topicId = await admin.createTopic(`scratch-${sequence}`, 1, config)
      const writes = coldKeys.map(key => ({ key: Buffer.from(key), value: new Uint8Array(10) }))
      const batches = [tableBatch(topicId, writes, 0)]
      await this.as(client, [topicId]).accepted({ type: 'publish', batches, expect: [] })
      await driver.sleep(world.rng.next() * 200)
      await admin.accepted({ type: 'deleteTopic', topicId, producer: { id, epoch: 0, sequence } })
      this.deletedTables.push(topicId)
      reached('table deleted')
    }
  }

  private randomKey(): string {
    const { rng } = this.options.world
    return `${rng.pick(prefixes)}${rng.int(3)}`
  }

  /** Some values are large enough to be stored apart from their row. */
  private randomWrites(canExpire = false): readonly ModelWrite[] {
    const { rng } = this.options.world
    return Array.from({ length: rng.pick([1, 1, 1, 3]) }, () => ({
      key: this.randomKey(),
      value: rng.chance(0.4) ? null : `v${this.serial++}`.padEnd(rng.chance(0.05) ? 1100 : 0),
      canExpire,
    }))
  }
}

function valuesOf(rows: readonly { key: Uint8Array; value: Uint8Array }[]): Map<string, string> {
  return new Map(rows.map(({ key, value }) => [textOf(key), textOf(value)]))
}

/** @throws InvariantError for a rejection */
function offsetOf(decision: Decision, topicId: number): number {
  if (!decision.ok) throw new InvariantError(`a write to a table was rejected: ${decision.message}`)
  return decision.offsets?.find(each => each.topicId === topicId)?.offset as number
}
