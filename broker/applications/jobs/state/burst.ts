// The longest delay of a job that is replaced again and again (`maxDelayMs`).
//
//   add ── replace ── replace ── replace ──┤ first add + maxDelayMs: due ── replace starts the next burst ──
//
// Two things could still postpone such a job forever. Each replacement invalidates the scheduler's delivery in flight,
// so one after the deadline appends the job itself. Each also moves a waiting job to the end of the queue, so a job
// that waits after its deadline is kept, and the new one becomes its successor.

import type { JobAction } from './commands.ts'
import type { JobView } from './job-view.ts'
import type { JobRow, Position, Schedule } from './rows.ts'

type Replace = Extract<JobAction, { readonly type: 'replace' }>

export interface Replacement {
  readonly schedule: Schedule
  readonly dueAt: number
  readonly isDue: boolean
  /** A waiting record of the id that must not be cancelled. */
  readonly kept?: Position | undefined
}

/** When the new job of an action is due. `row` is that of the old job. Has no side effects. */
export function planReplacement(
  view: JobView,
  action: Replace,
  row: JobRow | undefined,
): Replacement {
  const { topicId, burst, schedule } = action
  if (burst === undefined) return action
  const { now, maxDelayMs } = burst
  const record = row?.position ?? row?.previous
  const waiting = record && view.awaitsFirstAttempt(topicId, record) ? record : undefined
  const old = view.scheduleOf(topicId, row) ?? (waiting && row)
  // After a correction of log time, the start can be in the future.
  const startedAt = Math.min(old?.burstStartedAt ?? now, now)
  const isQueued = row?.position !== undefined
  const hasEnded = isQueued && old?.burstStartedAt !== undefined && startedAt + maxDelayMs <= now
  const burstStartedAt = hasEnded ? now : startedAt
  const dueAt = Math.max(now, Math.min(action.dueAt, burstStartedAt + maxDelayMs))
  const delay = schedule.delay && {
    ...schedule.delay,
    ms: Math.max(0, schedule.delay.ms - (action.dueAt - dueAt)),
  }
  return {
    schedule: { ...schedule, burstStartedAt, ...(delay && { delay }) },
    dueAt,
    isDue: dueAt === now,
    kept: hasEnded || !isQueued ? waiting : undefined,
  }
}
