// The rows of all tables. They are the fold of each table's topic: a record with a value is a put, a tombstone is a
// delete, and the record's offset is the row's revision. Nothing else changes a row, not even its expiry.
//
// A row whose expiry time has passed or whose lease has ended is *overdue* until a tombstone deletes it. The machine
// indexes such rows and fails checks that cover them. row-format.ts defines the layout in the store.

import { type KeyRange, rangeOfPrefix } from '../../../../wire/tables.ts'
import type {
  ApplicationHost,
  ApplicationMachine,
  Rows,
  StateApplication,
  TopicHooks,
  TopicView,
} from '../../../core/state/application.ts'
import {
  done,
  type Outcome,
  type Rejection,
  rejected,
  unknownTopic,
} from '../../../core/state/decisions.ts'
import { type LeaseMachine, leaseExpired, leaseState } from '../../leases/state/lease-machine.ts'
import {
  type Check,
  type Conditions,
  checkConditionLimits,
  conflict,
  holds,
  isConditions,
} from './conditions.ts'
import {
  decodeHead,
  decodeLease,
  decodeStats,
  encodeHead,
  encodeStats,
  endedLeaseKey,
  expiryKey,
  inlineValueBytesMax,
  leaseKey,
  leaseUsePrefix,
  type RowHead,
  sectionKey,
  sectionKeyBytes,
  sections,
  statsKey,
  statsPrefix,
  type TableStats,
  tablePrefix,
  topicIdOf,
  topicKey,
} from './row-format.ts'
import { openTableBatch, type TableRecord } from './table-batch.ts'
import { checkTableChange, isTable } from './topic-rules.ts'

export interface Row {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** The offset of the record that wrote the row. */
  readonly revision: number
  /** Unix milliseconds. */
  readonly expiresAt?: number
  readonly lease?: string
}

export interface Page {
  readonly rows: readonly Row[]
  /** The size of their keys and values. */
  readonly bytes: number
  /** True if the page has ended at a limit. */
  readonly more: boolean
}

export interface PageOptions {
  readonly reverse?: boolean
  readonly limit: number
  /** Keys and values. A page has at least one row, however large. */
  readonly bytesMax?: number
}

export interface ExpiryCursor {
  readonly expiresAt: number
  readonly key?: Uint8Array
}

/** Records that no row of the table has a revision below `before` any longer. */
export type RowsRewritten = {
  readonly type: 'rowsRewritten'
  readonly topicId: number
  readonly before: number
}

export const tableState: StateApplication<TableMachine> = {
  name: 'tables',
  contents: 'tables, rows',
  prefix: 33,
  commands: { rowsRewritten: { code: 136 } },
  open: host => new TableMachine(host),
}

const noValue = new Uint8Array(0)
const noRows: Readonly<TableStats> = { rows: 0, bytes: 0, expiring: 0, oldestRevision: 0 }
const unlimited = Number.POSITIVE_INFINITY

export class TableMachine implements ApplicationMachine {
  /** The sum over all tables. */
  readonly total = { rows: 0, bytes: 0 }
  /** Called inside apply, after a batch has changed the rows. It must not change the state. */
  onAppended:
    | ((topicId: number, baseOffset: number, records: readonly TableRecord[]) => void)
    | undefined
  /** Called inside apply, like `onAppended`. */
  timeCorrected?: () => void
  readonly topics: TopicHooks<readonly TableRecord[]> = {
    owns: isTable,
    checkChange: checkTableChange,
    checkConditions: (conditions, { time }) =>
      isConditions(conditions)
        ? (checkConditionLimits(conditions) ?? this.test(conditions, time))
        : rejected('INVALID_REQUEST', 'the conditions of the commit are malformed', {}),
    open: (_topic, batch) => openTableBatch(batch),
    appended: ({ id }, baseOffset, records) => this.append(id, baseOffset, records),
    deleted: ({ id }) => this.drop(id),
  }
  private readonly rows: Rows
  private readonly view: TopicView
  private readonly leases: LeaseMachine
  /** A cache of the counters in the store, by topic id. */
  private readonly counters = new Map<number, TableStats>()

  constructor(host: ApplicationHost) {
    this.rows = host.rows
    this.view = host.topics
    this.leases = host.machine(leaseState)
    this.leases.onEnd(lease => this.leaseEnded(lease))
    for (const [key, value] of this.scan(statsPrefix, unlimited)) {
      const stats = decodeStats(value)
      this.counters.set(topicIdOf(key), stats)
      this.total.rows += stats.rows
      this.total.bytes += stats.bytes
    }
  }

  apply({ topicId, before }: RowsRewritten): Outcome {
    const stats = this.counters.get(topicId)
    if (stats === undefined || !Number.isSafeInteger(before) || before <= stats.oldestRevision)
      return done
    stats.oldestRevision = before
    this.rows.put(statsKey(topicId), encodeStats(stats))
    return done
  }

  /** The ids of the tables that have rows. */
  *tableIds(): Iterable<number> {
    for (const [topicId, { rows }] of this.counters) if (rows > 0) yield topicId
  }

  stats(topicId: number): Readonly<TableStats> {
    return this.counters.get(topicId) ?? noRows
  }

  /** Like all reads here, it includes an overdue row. */
  get(topicId: number, key: Uint8Array): Row | undefined {
    const head = this.head(topicId, key)
    return head && this.withValue(topicId, head)
  }

  range(
    topicId: number,
    range: KeyRange,
    { reverse = false, limit, bytesMax = unlimited }: PageOptions,
  ): Page {
    return this.pageOf(topicId, this.heads(topicId, range, limit + 1, reverse), limit, bytesMax)
  }

  /** The rows of those keys that have one, in the order of the keys. `bytesMax` is as for {@link range}. */
  rowsOf(topicId: number, keys: readonly Uint8Array[], bytesMax: number): Page {
    const heads = keys.map(key => this.head(topicId, key)).filter(head => head !== undefined)
    return this.pageOf(topicId, heads, unlimited, bytesMax)
  }

  /** Like {@link get}, but does not read a large value. */
  head(topicId: number, key: Uint8Array): RowHead | undefined {
    const bytes = this.rows.get(sectionKey(topicId, sections.heads, key))
    return bytes && decodeHead(key, bytes)
  }

  /** Like {@link range}, but does not read large values. */
  heads(
    topicId: number,
    { from, to }: KeyRange,
    limit: number,
    reverse = false,
  ): readonly RowHead[] {
    const pairs = this.rows.range({
      from: sectionKey(topicId, sections.heads, from),
      to:
        to === undefined
          ? sectionKey(topicId, sections.values)
          : sectionKey(topicId, sections.heads, to),
      reverse,
      limit,
    })
    return pairs.map(([key, bytes]) => decodeHead(key.subarray(sectionKeyBytes), bytes))
  }

  /** The rows that a check covers, but at most one more than it expects. */
  covered(topicId: number, check: Check): readonly RowHead[] {
    if (!('key' in check)) return this.heads(topicId, check, check.count + 1)
    const head = this.head(topicId, check.key)
    return head === undefined ? [] : [head]
  }

  /**
   * The first condition that does not hold at the time `now`. The conditions must be within their limits.
   * @param covered the rows to test instead of the stored ones
   */
  test(
    { tables, leases, ignoresExpiry }: Conditions,
    now: number,
    covered?: ReadonlyMap<Check, readonly RowHead[]>,
  ): Rejection | undefined {
    for (const lease of leases) if (!this.leases.isLive(lease)) return leaseExpired(lease)
    for (const { topicId, checks } of tables) {
      const topic = this.view.byId.get(topicId)
      if (topic === undefined) return unknownTopic(topicId)
      const failed = checks.findIndex(check => {
        if ('tableEnd' in check) return check.tableEnd !== topic.partitions[0]?.next
        const rows = covered?.get(check) ?? this.covered(topicId, check)
        return (
          !holds(check, rows) ||
          (ignoresExpiry !== true && rows.some(row => this.isOverdue(row, now)))
        )
      })
      if (failed >= 0) return conflict(topic.name, failed)
    }
    return undefined
  }

  isOverdue({ expiresAt, lease }: Row | RowHead, now: number): boolean {
    return (
      (expiresAt !== undefined && expiresAt <= now) ||
      (lease !== undefined && !this.leases.isLive(lease))
    )
  }

  /** The ids of the tables that have rows with an expiry time or a lease. */
  *expiringTables(): Iterable<number> {
    for (const [topicId, { expiring }] of this.counters) if (expiring > 0) yield topicId
  }

  /** Up to `limit` overdue rows, those of ended leases first. The cost depends only on the size of the result. */
  overdue(topicId: number, now: number, limit: number): readonly RowHead[] {
    const found: RowHead[] = []
    for (const [marker] of this.scan(sectionKey(topicId, sections.endedLeases), limit)) {
      const prefix = leaseKey(topicId, decodeLease(marker, sectionKeyBytes))
      for (const [key] of this.scan(prefix, limit - found.length))
        found.push(this.head(topicId, key.subarray(prefix.length)) as RowHead)
    }
    // A row may be in both indexes.
    const revisions = new Set(found.map(({ revision }) => revision))
    const expired = this.expired(topicId, { expiresAt: 0 }, now, limit - found.length)
    return [...found, ...expired.filter(({ revision }) => !revisions.has(revision))]
  }

  /** Up to `limit` rows that have expired by `now`, in the order of their expiry times and keys from `start` on. */
  expired(topicId: number, start: ExpiryCursor, now: number, limit: number): readonly RowHead[] {
    if (start.expiresAt > now) return []
    const from = expiryKey(topicId, start.expiresAt, start.key)
    const to = expiryKey(topicId, Math.floor(now) + 1)
    return this.rows
      .range({ from, to, limit })
      .map(([key]) => this.head(topicId, key.subarray(to.length)) as RowHead)
  }

  private pageOf(
    topicId: number,
    heads: readonly RowHead[],
    limit: number,
    bytesMax: number,
  ): Page {
    const rows: Row[] = []
    let bytes = 0
    for (const head of heads) {
      const size = head.key.length + head.valueBytes
      if (rows.length === limit || (bytes + size > bytesMax && rows.length > 0)) break
      bytes += size
      rows.push(this.withValue(topicId, head))
    }
    return { rows, bytes, more: rows.length < heads.length }
  }

  private withValue(topicId: number, head: RowHead): Row {
    const { key, revision, expiresAt, lease } = head
    const value = (head.value ??
      this.rows.get(sectionKey(topicId, sections.values, key))) as Uint8Array
    if (!canExpire(head)) return { key, value, revision }
    return {
      key,
      value,
      revision,
      ...(expiresAt === undefined ? {} : { expiresAt }),
      ...(lease === undefined ? {} : { lease }),
    }
  }

  private append(topicId: number, baseOffset: number, records: readonly TableRecord[]): void {
    const stats = this.counters.get(topicId) ?? { ...noRows }
    if (stats.rows === 0) stats.oldestRevision = baseOffset
    let leases: Set<string> | undefined
    for (const record of records) {
      const { key, value, offsetDelta } = record
      const headKey = sectionKey(topicId, sections.heads, key)
      const stored = this.rows.get(headKey)
      const old = stored && decodeHead(key, stored)
      const isLarge = value !== null && value.length > inlineValueBytesMax
      if (old !== undefined) {
        this.count(stats, -1, key.length + old.valueBytes, canExpire(old))
        for (const indexKey of indexKeys(topicId, old)) this.rows.delete(indexKey)
        if (old.value === undefined && !isLarge)
          this.rows.delete(sectionKey(topicId, sections.values, key))
        if (old.lease !== undefined) leases = (leases ?? new Set()).add(old.lease)
        if (value === null) this.rows.delete(headKey)
      }
      if (value === null) continue
      this.count(stats, 1, key.length + value.length, canExpire(record))
      for (const indexKey of indexKeys(topicId, record)) this.rows.put(indexKey, noValue)
      if (isLarge) this.rows.put(sectionKey(topicId, sections.values, key), value)
      if (record.lease !== undefined) leases = (leases ?? new Set()).add(record.lease)
      this.rows.put(headKey, encodeHead(baseOffset + offsetDelta, value, record))
    }
    for (const lease of leases ?? []) this.trackLease(topicId, lease)
    this.counters.set(topicId, stats)
    this.rows.put(statsKey(topicId), encodeStats(stats))
    this.onAppended?.(topicId, baseOffset, records)
  }

  private count(stats: TableStats, sign: 1 | -1, bytes: number, isExpiring: boolean): void {
    stats.rows += sign
    stats.bytes += sign * bytes
    if (isExpiring) stats.expiring += sign
    this.total.rows += sign
    this.total.bytes += sign * bytes
  }

  /** Records that a live lease is used in the table, or whether an ended one still has rows there. */
  private trackLease(topicId: number, lease: string): void {
    if (this.leases.isLive(lease)) this.rows.put(topicKey(leaseUsePrefix(lease), topicId), noValue)
    else if (this.hasRows(topicId, lease)) this.rows.put(endedLeaseKey(topicId, lease), noValue)
    else this.rows.delete(endedLeaseKey(topicId, lease))
  }

  /** Marks the lease as ended in each table that uses it, which takes no time per row. */
  private leaseEnded(lease: string): void {
    for (const [key] of this.scan(leaseUsePrefix(lease), unlimited)) {
      this.rows.delete(key)
      const topicId = topicIdOf(key)
      if (this.hasRows(topicId, lease)) this.rows.put(endedLeaseKey(topicId, lease), noValue)
    }
  }

  private hasRows(topicId: number, lease: string): boolean {
    return this.scan(leaseKey(topicId, lease), 1).length > 0
  }

  private drop(topicId: number): void {
    const { rows, bytes } = this.stats(topicId)
    this.total.rows -= rows
    this.total.bytes -= bytes
    this.counters.delete(topicId)
    this.rows.delete(statsKey(topicId))
    this.rows.deleteRange(rangeOfPrefix(tablePrefix(topicId)))
  }

  private scan(prefix: Uint8Array, limit: number): ReturnType<Rows['range']> {
    const { from, to } = rangeOfPrefix(prefix)
    return this.rows.range({ from, to, limit })
  }
}

function canExpire({ expiresAt, lease }: RowHead | TableRecord): boolean {
  return expiresAt !== undefined || lease !== undefined
}

function indexKeys(
  topicId: number,
  { key, expiresAt, lease }: RowHead | TableRecord,
): readonly Uint8Array[] {
  const keys: Uint8Array[] = []
  if (expiresAt !== undefined) keys.push(expiryKey(topicId, expiresAt, key))
  if (lease !== undefined) keys.push(leaseKey(topicId, lease, key))
  return keys
}
