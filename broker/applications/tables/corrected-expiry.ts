// Corrects the TTLs that began at a wrong time (docs/internals/adr/0017-doubted-clocks.md). A row's expiry time is part
// of its record, so the row is put again. The record's timestamp is the start of the TTL, by the clock that computed
// it.

import { keyAfter } from '../../../wire/bytes/key-range.ts'
import { readStoredHeader } from '../../core/batches/stored-batch.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { afterCorrection } from '../../core/engine/time/after-correction.ts'
import type { Task } from '../../core/host/background-tasks.ts'
import { clockLeadMsMax, isStep } from '../../core/state/time/corrections.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { replaceRows, tableBatch } from './build-batch.ts'
import { findEntry } from './held-rows.ts'
import { tryPropose } from './repair.ts'
import type { RowHead } from './state/row-format.ts'
import { tableState } from './state/table-machine.ts'

const pageRows = 100
const isBehind = ({ wait }: ApplicationBroker['clockGuard']): boolean => wait.kind === 'behind'

/** With `isRelative`, the expiry time is known to come from a TTL. */
type CorrectedRow = RowHead & { readonly isRelative?: boolean }

/** Puts the overdue rows again whose corrected expiry time has not come yet. @returns the others */
export async function postponeExpiry(
  broker: ApplicationBroker,
  topicId: number,
  rows: readonly RowHead[],
): Promise<readonly RowHead[]> {
  const { clockGuard } = broker
  const { past } = broker.topicById(topicId)?.restore ?? {}
  const hasSteps = clockGuard.corrections.all.some(isStep)
  if (!hasSteps && past === undefined) return rows
  const machine = broker.machineOf(tableState)
  const overdue: RowHead[] = []
  // A row that was restored from a past moment has the time left that it had then.
  const corrected = (hasSteps ? await correctRows(broker, topicId, rows) : rows).map(row =>
    past !== undefined && row.revision < past.end && row.expiresAt !== undefined
      ? { ...row, expiresAt: row.expiresAt + past.ageMs }
      : row,
  )
  await Promise.all(
    corrected.map(async row => {
      if (machine.isOverdue(row, clockGuard.expiryTime)) overdue.push(row)
      else await putAgain(broker, topicId, row)
    }),
  )
  return overdue
}

/** Finds the rows that would expire late, because log time was ahead when they were written. */
export function expiryCorrectionTask(broker: ApplicationBroker): Task {
  const machine = broker.machineOf(tableState)
  return {
    name: 'row-expiry-correction',
    consequence: 'rows that were written while log time was ahead expire late',
    intervalMs: 1000,
    run: afterCorrection(broker, isBehind, async signal => {
      for (const topicId of machine.expiringTables()) {
        for (let from: Uint8Array = new Uint8Array(); broker.topicById(topicId) !== undefined; ) {
          const rows = machine.heads(topicId, { from }, pageRows)
          const corrected = await correctRows(broker, topicId, rows)
          await Promise.all(corrected.map(row => putAgain(broker, topicId, row, signal)))
          if (rows.length < pageRows) break
          from = keyAfter((rows.at(-1) as RowHead).key)
          await broker.clock.sleep(0, signal)
        }
      }
    }),
  }
}

/** The rows with their corrected expiry times. */
async function correctRows(
  broker: ApplicationBroker,
  topicId: number,
  rows: readonly RowHead[],
): Promise<readonly CorrectedRow[]> {
  const corrected: CorrectedRow[] = []
  for (const row of rows) {
    const { expiresAt, revision } = row
    if (expiresAt === undefined) corrected.push(row)
    else
      corrected.push({
        ...row,
        ...(await correctExpiry(broker, topicId, revision, expiresAt)),
      })
  }
  return corrected
}

/** `expiresAt` is that of the record at `offset`. @returns undefined if it is right */
async function correctExpiry(
  broker: ApplicationBroker,
  topicId: number,
  offset: number,
  expiresAt: number,
): Promise<{ readonly expiresAt: number; readonly isRelative: boolean } | undefined> {
  const { corrections, toleranceMs } = broker.clockGuard
  const entry = findEntry(broker, topicId, offset)
  if (entry === undefined) return undefined
  const { effectLsn, timestamp } = entry
  // The write may have been in flight during the previous correction.
  const previous = corrections.all.findLast(each => each.lsn < effectLsn && isStep(each))
  const isRecent = previous !== undefined && timestamp <= previous.to + clockLeadMsMax
  const wasRight = corrections.correct(timestamp, effectLsn) === timestamp
  if (wasRight && !isRecent) return undefined
  const [item] = (await readPage(broker, { topicId, partition: 0, from: offset, bytesMax: 1 }))
    .items
  if (item?.kind !== 'batch') return undefined
  const { baseTimestamp } = readStoredHeader(item.batch)
  const isNear = (time: number, ms: number): boolean => Math.abs(baseTimestamp - time) <= ms
  const isStale =
    isRecent && !isNear(timestamp, clockLeadMsMax) && isNear(previous.from, clockLeadMsMax)
  // A client whose clock differed from log time has not shared its error.
  if (!isStale && (wasRight || !isNear(timestamp, toleranceMs))) return undefined
  const ttlMs = expiresAt - baseTimestamp
  const corrected = corrections.correct(baseTimestamp, isStale ? previous.lsn : effectLsn) + ttlMs
  // Any other distance may be that of a fixed time in a record which the broker has stamped.
  const isRelative = ttlMs > 0 && ttlMs % 1000 === 0
  return { expiresAt: isRelative ? corrected : Math.max(corrected, expiresAt), isRelative }
}

/** Does nothing if the row has changed, or already has this expiry time. */
async function putAgain(
  broker: ApplicationBroker,
  topicId: number,
  { key, revision, expiresAt, isRelative }: CorrectedRow,
  signal?: AbortSignal,
): Promise<void> {
  if (expiresAt === undefined) return
  const row = broker.machineOf(tableState).get(topicId, key)
  if (row?.revision !== revision || row.expiresAt === expiresAt) return
  // The TTL stays one of whole seconds, so that a later correction can shorten it.
  const { now } = broker
  const timestamp = isRelative ? expiresAt - Math.ceil((expiresAt - now) / 1000) * 1000 : now
  const batch = tableBatch(topicId, [{ ...row, expiresAt: Math.max(0, expiresAt) }], timestamp)
  await tryPropose(broker, replaceRows([row], batch), signal)
}
