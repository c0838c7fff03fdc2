// Keeps overdue rows from requests. A request deletes those that it meets and waits for that, so a row that one client
// has found missing is gone for all readers and watchers, whatever the clocks of their brokers say. The deletion needs
// none of the caller's permissions or quota. A request only skips the rows that must stay: on a read-only broker, and
// those that are held after a jump of the clock (held-rows.ts).

import { withTimeout } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type KeyRange, keyAfter, rangeOfKey, tableLimits } from '../../../wire/tables.ts'
import type { Rejection } from '../../core/state/decisions.ts'
import type { ClockWait } from '../../core/state/time/clock-wait.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { deleteOverdue } from './expiry.ts'
import { withoutHeld } from './held-rows.ts'
import {
  type Check,
  type Conditions,
  checkedRows,
  holds,
  rowsOfCheck,
  type TableChecks,
} from './state/conditions.ts'
import type { RowHead } from './state/row-format.ts'
import { type Page, type Row, type TableMachine, tableState } from './state/table-machine.ts'

/** How long one request waits for deletions. Its retry continues where it stopped. */
const expiryWaitMsMax = 10_000
const { commitCheckedRowsMax, pageRowsMax } = tableLimits
const noRevision = -1

/** One request's view of the tables. Its time is fixed, so rows that keep expiring cannot hold it up. */
export class UnexpiredRows {
  private readonly broker: ApplicationBroker
  private readonly machine: TableMachine
  private readonly now: number
  private readonly wait: ClockWait
  private readonly deadline: number

  constructor(broker: ApplicationBroker) {
    this.broker = broker
    this.machine = broker.machineOf(tableState)
    this.now = broker.clockGuard.ttlTime
    this.wait = broker.clockGuard.wait
    this.deadline = broker.clock.now() + expiryWaitMsMax
  }

  /** The page as the client may see it, or undefined if it must be read again after {@link advance}. */
  filter(topicId: number, page: Page): Page | undefined {
    if (!page.rows.some(this.isOverdue)) return page
    if (this.deletable(topicId, page.rows).length > 0) return undefined
    const rows = page.rows.filter(row => !this.isOverdue(row))
    const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    return rows.length === 0 && page.more ? undefined : { rows, bytes, more: page.more }
  }

  /** Gets past the overdue rows at the start of a scan. @returns the range to read again @throws THROTTLED */
  async advance(topicId: number, range: KeyRange, reverse: boolean): Promise<KeyRange> {
    const rows = this.machine.heads(topicId, range, pageRowsMax, reverse)
    const deletable = this.deletable(topicId, rows)
    if (deletable.length > 0) {
      await this.delete(topicId, deletable)
      return range
    }
    await this.broker.clock.sleep(0)
    const live = rows.findIndex(row => !this.isOverdue(row))
    const { key } = rows.at(live < 0 ? -1 : live - 1) as RowHead
    return reverse ? { from: range.from, to: key } : { from: keyAfter(key), to: range.to }
  }

  /** Like {@link advance}, for the page that `keys` have selected. @returns the keys to read again */
  async advanceKeys(
    topicId: number,
    keys: readonly Uint8Array[],
    { rows }: Page,
  ): Promise<readonly Uint8Array[]> {
    const deletable = this.deletable(topicId, rows)
    if (deletable.length === 0) return keys.slice(keys.indexOf((rows.at(-1) as Row).key) + 1)
    await this.delete(
      topicId,
      deletable.map(({ key }) => this.machine.head(topicId, key) as RowHead),
    )
    return keys
  }

  /** Returns the equivalent conditions for apply, which sees the held rows. @throws THROTTLED */
  async prepare(conditions: Conditions): Promise<Conditions> {
    await this.deleteCovered(conditions.tables)
    if (this.wait.kind !== 'ahead') return conditions
    let hasHeld = false
    let spareRows = commitCheckedRowsMax - checkedRows(conditions)
    const tables: TableChecks[] = []
    for (const { topicId, checks } of conditions.tables) {
      const stored = [...checks]
      for (const [i, check] of checks.entries()) {
        if (!this.machine.covered(topicId, check).some(this.isOverdue)) continue
        hasHeld = true
        const translated = await this.checkStored(topicId, check, spareRows)
        spareRows -= rowsOfCheck(translated) - rowsOfCheck(check)
        stored[i] = translated
      }
      tables.push({ topicId, checks: stored })
    }
    return hasHeld ? { ...conditions, tables, ignoresExpiry: true } : conditions
  }

  /** Translates a check of the visible rows to one of the stored rows, which covers up to `spareRows` more. */
  private async checkStored(topicId: number, check: Check, spareRows: number): Promise<Check> {
    const range = 'key' in check ? rangeOfKey(check.key) : check
    const rowsMax = rowsOfCheck(check) + spareRows
    const rows = this.machine.heads(topicId, range, rowsMax + 1)
    if (rows.length > rowsMax && !('key' in check)) {
      const end = this.broker.topicById(topicId)?.partitions[0]?.next ?? noRevision
      const live = await this.firstLive(topicId, check, check.count + 1)
      return { ...check, tableEnd: holds(check, live) ? end : noRevision }
    }
    const isTrue = holds(
      check,
      rows.filter(row => !this.isOverdue(row)),
    )
    const newest = isTrue ? Math.max(...rows.map(({ revision }) => revision)) : noRevision
    return 'key' in check
      ? { ...check, revision: newest }
      : { ...check, count: rows.length, newest }
  }

  /** Deletes the overdue rows that checks cover, which would fail them. */
  private async deleteCovered(tables: readonly TableChecks[]): Promise<void> {
    const { broker, machine } = this
    const expiring = tables.filter(({ topicId }) => machine.stats(topicId).expiring > 0)
    // A lease may have ended on another broker. Only a commit that would otherwise fail pays for catching up.
    const wouldFail = ({ topicId, checks }: TableChecks): boolean =>
      checks.some(check => !holds(check, machine.covered(topicId, check)))
    if (expiring.some(wouldFail)) await broker.fresh()
    for (const { topicId, checks } of expiring) {
      const rows = this.deletable(
        topicId,
        checks.flatMap(check => machine.covered(topicId, check)),
      )
      if (rows.length > 0) await this.delete(topicId, rows)
    }
  }

  /** Like {@link TableMachine.test}, as if the overdue rows had been deleted. */
  async test(conditions: Conditions): Promise<Rejection | undefined> {
    const { broker, machine, now } = this
    if (!broker.isReadOnly) {
      await this.deleteCovered(conditions.tables)
      if (this.wait.kind !== 'ahead') return machine.test(conditions, now)
    }
    const live = new Map<Check, readonly RowHead[]>()
    for (const { topicId, checks } of conditions.tables)
      for (const check of checks) {
        const [range, count] = 'key' in check ? [rangeOfKey(check.key), 0] : [check, check.count]
        live.set(check, await this.firstLive(topicId, range, count + 1))
      }
    return machine.test(conditions, now, live)
  }

  private async firstLive(topicId: number, range: KeyRange, limit: number): Promise<RowHead[]> {
    const live: RowHead[] = []
    for (let { from } = range; ; await this.broker.clock.sleep(0)) {
      const rows = this.machine.heads(topicId, { from, to: range.to }, pageRowsMax)
      live.push(...rows.filter(row => !this.isOverdue(row)))
      if (rows.length < pageRowsMax || live.length >= limit) return live
      from = keyAfter((rows.at(-1) as RowHead).key)
    }
  }

  private readonly isOverdue = (row: Row | RowHead): boolean =>
    this.machine.isOverdue(row, this.now)

  private deletable<R extends Row | RowHead>(topicId: number, rows: readonly R[]): readonly R[] {
    const { broker, now, wait } = this
    if (broker.isReadOnly) return []
    return withoutHeld(broker, topicId, rows.filter(this.isOverdue), { now, wait })
  }

  private async delete(topicId: number, rows: readonly RowHead[]): Promise<void> {
    const { clock } = this.broker
    const leftMs = this.deadline - clock.now()
    const throttle = (): never => {
      const message = `expired rows are still being deleted after ${expiryWaitMsMax} ms (expiryWaitMsMax)`
      throw new LogloomError('THROTTLED', message, { retryAfterMs: 100 })
    }
    if (leftMs <= 0) throttle()
    await withTimeout(clock, leftMs, deleteOverdue(this.broker, topicId, rows), throttle)
  }
}
