// Tests the actions of a command against `jobsBytesMax`. Only growth counts, so a duplicate id, an unchanged repeating
// job and a replacement that is no larger succeed at the limit.

import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import type { JobAction } from './commands.ts'
import type { JobStore } from './job-store.ts'
import type { JobView } from './job-view.ts'
import { recordBytes } from './rows.ts'

interface JobRows {
  readonly store: JobStore
  readonly view: JobView
}

/** Covers the keys, field names and overhead of a job's rows. */
const jobOverheadBytes = 200
/** Replacing a waiting job leaves a small row until a worker passes its record. A queue has this many for free. */
const freeCancellationsMax = 1000

/** Returns the rejection for actions that do not fit. Far from the limit, it reads no rows. */
export function checkByteLimit(
  rows: JobRows,
  actions: readonly JobAction[],
  limit: number,
): Rejection | undefined {
  const freeBytes = Math.max(0, limit - rows.store.bytes)
  const upperBound = actions.reduce((sum, action) => sum + addedBytes(action), 0)
  if (upperBound <= freeBytes || estimateGrowth(rows, actions) <= freeBytes) return undefined
  return rejected(
    'LIMIT_EXCEEDED',
    `scheduled jobs and jobs with an id may take ${limit} bytes in total (jobsBytesMax)`,
    { limit, setting: 'jobsBytesMax' },
  )
}

/** The bytes by which the actions would grow the rows. It can be negative. */
export function estimateGrowth(rows: JobRows, actions: readonly JobAction[]): number {
  const ids = new Map<string, ReturnType<typeof storedJob>>()
  let growth = 0
  for (const action of actions) {
    if ('position' in action || action.type === 'runNow') continue
    const { type, topicId } = action
    const id = idOf(action)
    if (id === undefined) {
      growth += addedBytes(action)
      continue
    }
    const key = `${topicId}/${id}`
    const old = ids.get(key) ?? storedJob(rows, topicId, id)
    if (type === 'cancel') ids.set(key, { ...old, exists: false, repeats: false })
    else if (type === 'repeat' || (type === 'replace' ? !old.repeats : !old.exists)) {
      const isAppended = type === 'replace' && action.isDue && !action.burst && !old.isRunning
      const bytes = isAppended ? rowBytes(id) : addedBytes(action)
      // A repeat may be refused, and then frees nothing.
      growth += Math.max(bytes - old.bytes, type === 'repeat' ? 0 : -Infinity)
      ids.set(key, { ...old, bytes, exists: true })
    }
  }
  return growth
}

function storedJob({ store, view }: JobRows, topicId: number, id: string) {
  const row = view.row(topicId, id)
  const schedule = view.scheduleOf(topicId, row)
  const leavesRow =
    (row?.position !== undefined || row?.state === 'cancelled') &&
    store.counters(topicId).cancelled >= freeCancellationsMax
  const valueBytes = schedule === undefined ? (row?.result?.length ?? 0) : recordBytes(schedule)
  return {
    /** What replacing the job frees. */
    bytes: row === undefined || leavesRow ? 0 : rowBytes(id) + valueBytes,
    exists: view.exists(topicId, id),
    repeats: row?.repeats === true,
    isRunning: view.runningRecord(topicId, row) !== undefined,
  }
}

function addedBytes(action: JobAction): number {
  if ('schedule' in action) return rowBytes(action.schedule.id) + recordBytes(action.schedule)
  return action.type === 'append' && action.id !== undefined ? rowBytes(action.id) : 0
}

const idOf = (action: JobAction): string | undefined =>
  'schedule' in action ? action.schedule.id : action.id
const rowBytes = (id = ''): number => jobOverheadBytes + 2 * id.length
