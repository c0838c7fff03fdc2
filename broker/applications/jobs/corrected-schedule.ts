// The due times of jobs after a correction of log time (docs/internals/adr/0017-doubted-clocks.md). A job for a fixed
// time keeps it.

import { clockLeadMsMax } from '../../core/state/time/corrections.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { nextRun } from './repeat.ts'
import type { Schedule } from './state/rows.ts'

/** Adds what {@link delayedUntil} needs, if the time may be wrong. */
export function withDelay(broker: ApplicationBroker, schedule: Schedule, ms: number): Schedule {
  if (!broker.clockGuard.isProvisional) return schedule
  return { ...schedule, delay: { ms, lsn: broker.applied, time: broker.now } }
}

/** When the delay of a job that is stored for `dueAt` ends. */
export function delayedUntil(
  { clockGuard }: ApplicationBroker,
  { delay }: Schedule,
  dueAt: number,
): number {
  const { corrections } = clockGuard
  if (delay === undefined || delay.lsn > corrections.epoch) return dueAt
  const startedAt = corrections.correct(delay.time, delay.lsn)
  const endsAt = startedAt + delay.ms
  if (Math.abs(endsAt - dueAt) <= clockLeadMsMax) return dueAt
  // Before a confirmation set log time back, delays were counted on the system clock, which may have been right.
  const mayBeRight = startedAt < delay.time && corrections.all.at(-1)?.moves === undefined
  return mayBeRight ? Math.min(dueAt, endsAt) : endsAt
}

/** Like {@link delayedUntil}, but also finds a repeating job whose next run was computed by a fast clock. */
export function correctedDueAt(
  broker: ApplicationBroker,
  schedule: Schedule,
  dueAt: number,
): number {
  const { repeat, startAt } = schedule
  if (schedule.isBlocked) return Math.min(dueAt, broker.now)
  if (repeat === undefined) return delayedUntil(broker, schedule, dueAt)
  const nextAt = nextRun(repeat, broker.now, startAt) ?? dueAt
  // Another broker's clock may be slightly ahead, and have delivered the run that is next here.
  const latest = nextRun(repeat, broker.now + clockLeadMsMax, startAt) ?? dueAt
  return dueAt > latest ? nextAt : dueAt
}
