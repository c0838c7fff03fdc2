// Deletes overdue rows. Apply cannot write records, so brokers propose the tombstones, each with a check of its row's
// revision: the maintenance leader in the background, and any broker for the rows that a request meets
// (unexpired-rows.ts).

import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { scanLimits, TimeSlicer } from '../../../wire/async/time-slice.ts'
import { keyAfter } from '../../../wire/bytes/key-range.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'
import { isExpiryPaused } from '../../core/engine/time/paused-expiry.ts'
import { idleIf, type Task } from '../../core/host/background-tasks.ts'
import { unverifiedMs } from '../../core/state/time/clock-wait.ts'
import { clockLeadMsMax } from '../../core/state/time/corrections.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { rejectionError } from '../../service/propose.ts'
import { appendRecords } from '../../service/write/append.ts'
import { replaceRows, tableBatch } from './build-batch.ts'
import { postponeExpiry } from './corrected-expiry.ts'
import { withoutHeld } from './held-rows.ts'
import type { RowHead } from './state/row-format.ts'
import { type ExpiryCursor, tableState } from './state/table-machine.ts'

/** Per command. Even the longest keys then fit into one batch. */
const expiryRowsMax = 500
const concurrentTablesMax = 8
/** The cost of checking a table, for {@link scanLimits}. */
const tableCost = 50

/** For each broker, the deletions in flight by topic id and revision. */
const deletions = new WeakMap<ApplicationBroker, Map<string, Promise<void>>>()
/** For each broker, the number of rows that it has deleted. */
export const expiredRows = new WeakMap<ApplicationBroker, number>()

export function rowExpiryTask(broker: BrokerCore): Task {
  const cursors = new Map<string, ExpiryCursor>()
  return {
    name: 'row-expiry',
    consequence: 'expired rows are deleted only when they are read',
    intervalMs: 250,
    run: async signal => {
      let hasMore = true
      try {
        while (hasMore && broker.isLeader && !signal.aborted) hasMore = await sweep(broker, cursors)
      } catch (error) {
        // Backpressure is not a failure: the next run continues.
        if ((error as LogloomError).code !== 'THROTTLED') throw error
      }
      const [expiring] = broker.machineOf(tableState).expiringTables()
      return idleIf(expiring === undefined)
    },
  }
}

/**
 * Deletes one batch from each table, so that none waits for another's backlog. After a jump of the clock, `cursors`
 * get it past the rows that are held.
 * @returns whether there may be more
 */
async function sweep(broker: BrokerCore, cursors: Map<string, ExpiryCursor>): Promise<boolean> {
  const machine = broker.machineOf(tableState)
  const slicer = new TimeSlicer(broker.clock, scanLimits)
  let hasMore = false
  await forEachConcurrentDrained([...machine.expiringTables()], concurrentTablesMax, async id => {
    if (slicer.step(tableCost)) await slicer.next()
    // A table that is being restored cannot be written yet.
    if (broker.topicById(id) === undefined) return
    const { expiryTime: now, wait } = broker.clockGuard
    // A pause affects only TTLs, because leases do not depend on the clock.
    const expiredAt = isExpiryPaused(broker) ? -1 : now - unverifiedMs(wait)
    const rows = machine.overdue(id, expiredAt, expiryRowsMax)
    hasMore ||= rows.length === expiryRowsMax
    if (wait.kind !== 'ahead') {
      cursors.clear()
      return deleteOverdue(broker, id, rows)
    }
    const name = `${id}/${wait.since}`
    const start = cursors.get(name) ?? { expiresAt: wait.resumedAt }
    const recent = machine.expired(id, start, now, expiryRowsMax)
    await deleteOverdue(broker, id, [...rows, ...withoutHeld(broker, id, recent, { now, wait })])
    const last = recent[expiryRowsMax - 1]
    if (last !== undefined) {
      cursors.set(name, { expiresAt: last.expiresAt ?? now, key: keyAfter(last.key) })
      hasMore = true
      await slicer.next()
    } else if (start.expiresAt < now - clockLeadMsMax) {
      // A write that is in flight can still add a row that has just expired.
      cursors.set(name, { expiresAt: now - clockLeadMsMax })
    }
  })
  return hasMore
}

/**
 * Resolves once each of these overdue rows has been deleted or overwritten. Concurrent calls share the work.
 * @throws like {@link ApplicationBroker.propose}
 */
export async function deleteOverdue(
  broker: ApplicationBroker,
  topicId: number,
  rows: readonly RowHead[],
): Promise<void> {
  const inFlight = deletions.get(broker) ?? new Map<string, Promise<void>>()
  deletions.set(broker, inFlight)
  const idOf = ({ revision }: RowHead): string => `${topicId}/${revision}`
  const own = [...new Map(rows.map(row => [idOf(row), row]))].filter(([id]) => !inFlight.has(id))
  while (own.length > 0) {
    const batch = new Map(own.splice(0, expiryRowsMax))
    const deleted = proposeTombstones(broker, topicId, [...batch.values()]).finally(() => {
      for (const id of batch.keys()) inFlight.delete(id)
    })
    for (const id of batch.keys()) inFlight.set(id, deleted)
  }
  await Promise.all(new Set(rows.map(row => inFlight.get(idOf(row)) as Promise<void>)))
}

async function proposeTombstones(
  broker: ApplicationBroker,
  topicId: number,
  overdue: readonly RowHead[],
): Promise<void> {
  const rows = await postponeExpiry(broker, topicId, overdue)
  if (rows.length === 0) return
  const tombstones = rows.map(({ key }) => ({ key }))
  const batch = tableBatch(topicId, tombstones, broker.now)
  const decision = await appendRecords({ broker }, replaceRows(rows, batch))
  if (decision.ok) expiredRows.set(broker, (expiredRows.get(broker) ?? 0) + rows.length)
  if (decision.ok || decision.code === 'UNKNOWN_TOPIC') return
  if (decision.code !== 'CONFLICT') throw rejectionError(decision)
  // One changed row fails the whole command. Halving it ends the retries even if rows keep changing.
  const machine = broker.machineOf(tableState)
  const rest = rows.filter(({ key, revision }) => machine.head(topicId, key)?.revision === revision)
  const halves = [rest.splice(0, rest.length >> 1), rest]
  await Promise.all(halves.map(half => proposeTombstones(broker, topicId, half)))
}
