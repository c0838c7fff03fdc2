// A row that has expired only because the clock has jumped is *held*: reads skip it, but it is not deleted until the
// wait ends, so it is back if the clock returns (docs/internals/adr/0017-doubted-clocks.md).

import type { ClockWait } from '../../core/state/time/clock-wait.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import type { RowHead } from './state/row-format.ts'
import { type Row, tableState } from './state/table-machine.ts'

/** Whether a row that is overdue at `now` must not be deleted yet. */
export function isHeld(
  broker: ApplicationBroker,
  topicId: number,
  row: Row | RowHead,
  { now, wait }: { readonly now: number; readonly wait: ClockWait },
): boolean {
  if (wait.kind !== 'ahead' || broker.machineOf(tableState).isOverdue(row, now - wait.ms))
    return false
  const entry = findEntry(broker, topicId, row.revision)
  if (entry === undefined) return true
  const writtenAt = broker.clockGuard.corrections.correct(entry.timestamp, entry.effectLsn)
  if (writtenAt <= wait.after) return true
  // A fixed time inside the gap may come from a client whose clock is right.
  return writtenAt === entry.timestamp && (row.expiresAt ?? 0) < wait.resumedAt
}

/** Returns the overdue rows that are not held. Append times are in order, so one lookup often decides for all. */
export function withoutHeld<R extends Row | RowHead>(
  broker: ApplicationBroker,
  topicId: number,
  rows: readonly R[],
  time: { readonly now: number; readonly wait: ClockWait },
): readonly R[] {
  const { now, wait } = time
  if (wait.kind !== 'ahead' || rows.length === 0) return rows
  const newest = findEntry(broker, topicId, Math.max(...rows.map(({ revision }) => revision)))
  const writtenAt =
    newest && broker.clockGuard.corrections.correct(newest.timestamp, newest.effectLsn)
  const machine = broker.machineOf(tableState)
  return (writtenAt ?? Infinity) <= wait.after
    ? rows.filter(row => machine.isOverdue(row, now - wait.ms))
    : rows.filter(row => !isHeld(broker, topicId, row, time))
}

/** Whether a client that has seen the table up to `offset` may have rows that are held, or lack rows that are back. */
export function hasMissedJump(broker: ApplicationBroker, topicId: number, offset: number): boolean {
  const { corrections, wait } = broker.clockGuard
  if (wait.kind === 'ahead') return true
  const back = corrections.all.findLast(each => each.moves?.some(({ ms }) => ms < 0))
  return back !== undefined && (findEntry(broker, topicId, offset - 1)?.effectLsn ?? 0) <= back.lsn
}

/** The position and the uncorrected log time of the batch that has this offset. */
export function findEntry(
  broker: ApplicationBroker,
  topicId: number,
  offset: number,
): { readonly effectLsn: number; readonly timestamp: number } | undefined {
  const partition = broker.topicById(topicId)?.partitions[0]
  if (partition === undefined || offset < partition.start) return undefined
  const [entry] = broker.entriesFrom(partition, offset)
  return entry !== undefined && entry.base <= offset ? entry : undefined
}
