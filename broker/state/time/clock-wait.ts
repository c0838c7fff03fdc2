// What waits after a jump of the clock (docs/adr/0017-doubted-clocks.md).
//
// A broker cannot tell a week of downtime from a clock that is a week ahead. Log time follows the clock in both cases,
// and the state remembers the *gap*: the part of log time that no broker has seen pass. A gap does not count toward
// the age of older data until log time has run for a day since.
//
//   a jump         ── old data ──┤      gap      ├── new data ──►
//   it returns     ── old data ──┼── new data ──►                     the gap shrinks, and later times move with it
//
// Each gap has its own day, so a machine that is off each night still deletes. A jump back shrinks the newest gaps, and
// the rest of it is a negative gap. That jump can be the wrong one too, so a jump forward can undo it.

import { assert } from '../../../wire/assert.ts'
import type { Jump } from './commands.ts'
import type { TimeMove } from './corrections.ts'

/** Long enough for NTP to correct the clock. */
export const scheduleWaitMs = 3 * 60_000
/** Long enough for an operator to see the alert. */
export const deletionWaitMs = 86_400_000
/** A machine without a working hardware clock boots in the past, and NTP corrects it within this time. */
const bootMs = 3_600_000
const gapsMax = 64

/** All times are log times, in ms. */
export interface Gap {
  /** The last position before the gap. */
  readonly lsn: number
  /** The latest time of the data before the gap. */
  readonly after: number
  /** Its size, which is negative if the clock went back. */
  readonly ms: number
  /** How much of it jumps back have taken away. */
  readonly undoneMs: number
  /** When its size last changed, or 0 after a confirmation. Jumps move this time, so that they do not end the wait. */
  readonly changedAt: number
}

export interface ClockHistory {
  /** The oldest gap is first. */
  readonly gaps: readonly Gap[]
  /** The time of the last reboot, which moves like `changedAt`. */
  readonly bootedAt?: number
}

export type ClockEvent =
  | { readonly type: 'boot'; readonly lsn: number; readonly time: number }
  | JumpEvent
  | { readonly type: 'confirm' }

interface JumpEvent extends Jump {
  readonly type: 'jump'
  readonly lsn: number
  readonly from: number
  readonly to: number
  readonly after: number
}

export interface Transition {
  readonly history: ClockHistory
  /** The stored times that the event has shown to be wrong. */
  readonly moves: readonly TimeMove[]
}

export type ClockWait =
  | { readonly kind: 'none' }
  /** Data from until `after` may be `ms` younger than log time says, so it is not deleted yet. */
  | (Waiting & { readonly kind: 'ahead'; readonly after: number; readonly resumedAt: number })
  /** The clock is `ms` behind a time that was accepted, so the deadlines of older data are not shortened yet. */
  | (Waiting & { readonly kind: 'behind' })

interface Waiting {
  readonly ms: number
  /** The time of the last jump. */
  readonly since: number
}

export const noHistory: ClockHistory = { gaps: [] }
const noWait: ClockWait = { kind: 'none' }

/** The state at `time` of a wait that lasts for `waitMs`. */
export function findWait({ gaps }: ClockHistory, time: number, waitMs = deletionWaitMs): ClockWait {
  if (gaps.length === 0) return noWait
  const recent = gaps.filter(gap => isRecent(gap, time, waitMs))
  const sign = recent.some(({ ms }) => ms > 0) ? 1 : -1
  const open = recent.filter(({ ms }) => Math.sign(ms) === sign)
  const last = open.at(-1)
  if (last === undefined) return noWait
  const ms = open.reduce((sum, gap) => sum + gap.ms, 0)
  const since = Math.max(...open.map(({ changedAt }) => changedAt))
  if (ms < 0) return { kind: 'behind', ms: -ms, since }
  return { kind: 'ahead', ms, since, after: last.after, resumedAt: last.after + last.ms }
}

/** The part of log time that may not have passed. */
export function unverifiedMs(wait: ClockWait): number {
  return wait.kind === 'ahead' ? wait.ms : 0
}

/** Whether a jump may follow that moves the times which are taken at `time`. */
export function isProvisional(history: ClockHistory, time: number): boolean {
  const hasJumped = (gap: Gap): boolean => !isEmpty(gap) && isRecent(gap, time)
  return isBooting(history, time) || history.gaps.some(hasJumped)
}

/** The transition function. */
export function applyClockEvent(history: ClockHistory, event: ClockEvent): Transition {
  if (event.type === 'confirm') {
    return { history: { gaps: history.gaps.map(gap => ({ ...gap, changedAt: 0 })) }, moves: [] }
  }
  if (event.type === 'boot') {
    const { lsn, time } = event
    const isBehind = findWait(history, time).kind === 'behind'
    const gaps = isBehind ? history.gaps : addGap(history.gaps, lsn, time, time)
    return { history: { gaps, bootedAt: time }, moves: [] }
  }
  const { after, from, lsn, to } = event
  const stepMs = to - from
  if (stepMs < 0) {
    const gaps = addGap(history.gaps, lsn, from, from)
    return resize({ ...history, gaps }, event, gap => (isRecent(gap, from) ? gap.ms : 0))
  }
  if (undoesJumps(history, event)) return resize(history, event, gap => gap.undoneMs)
  const wasSlow =
    findWait(history, from).kind === 'behind' || (isBooting(history, from) && !event.isDowntime)
  if (wasSlow) return resize(history, event, gap => (isRecent(gap, from) ? gap.undoneMs : 0))
  return resize({ ...history, gaps: addGap(history.gaps, lsn, after, from) }, event, () => 0)
}

/** Whether a jump forward is about as long as the last jumps back. */
function undoesJumps(history: ClockHistory, { from, to, toleranceMs }: JumpEvent): boolean {
  let undoneMs = 0
  return dropAccepted(history.gaps, from)
    .toReversed()
    .some(gap => {
      undoneMs += gap.undoneMs
      return undoneMs > 0 && Math.abs(to - from - undoneMs) <= Math.max(toleranceMs, undoneMs / 10)
    })
}

/** Divides a jump among the gaps, newest first, up to `shareMax` for each. The newest one also takes the rest. */
function resize(
  { bootedAt, gaps }: ClockHistory,
  { from, lsn, to, toleranceMs }: JumpEvent,
  shareMax: (gap: Gap) => number,
): Transition {
  const stepMs = to - from
  let restMs = Math.abs(stepMs)
  const shares = new Map<Gap, number>()
  for (const gap of gaps.toReversed()) {
    const share = Math.min(restMs, Math.max(0, shareMax(gap)))
    shares.set(gap, share)
    restMs -= share
  }
  const moves: TimeMove[] = []
  let movedMs = 0
  const resized = gaps.map((gap): Gap => {
    const share = (shares.get(gap) ?? 0) + (gap === gaps.at(-1) ? restMs : 0)
    const after = gap.after + movedMs
    if (share === 0)
      return { ...gap, after, changedAt: isRecent(gap, from) ? gap.changedAt + stepMs : 0 }
    const ms = Math.sign(stepMs) * share
    movedMs += ms
    if (gap.lsn < lsn) moves.push({ lsn: gap.lsn, time: gap.after + gap.ms, ms })
    const round = (size: number): number => (Math.abs(size) > toleranceMs ? size : 0)
    const undoneMs = round(Math.max(0, gap.undoneMs - ms))
    return { lsn: gap.lsn, after, ms: round(gap.ms + ms), undoneMs, changedAt: to }
  })
  assert(movedMs === stepMs, 'the gaps account for the whole jump of the clock', lsn)
  const boot = bootedAt !== undefined && { bootedAt: bootedAt + stepMs }
  return { history: { gaps: resized, ...boot }, moves }
}

/** Appends an empty gap. At the limit, the oldest gap is added to the next one, which waits longer. */
function addGap(all: readonly Gap[], lsn: number, after: number, time: number): readonly Gap[] {
  const gaps = [...dropAccepted(all, time), { lsn, after, ms: 0, undoneMs: 0, changedAt: time }]
  assert((all.at(-1)?.lsn ?? 0) <= lsn, 'the gaps are in the order of the log', lsn)
  const [oldest, next, ...rest] = gaps
  if (gaps.length <= gapsMax || oldest === undefined || next === undefined) return gaps
  if (!isRecent(oldest, time)) return gaps.slice(1)
  const changedAt = Math.max(oldest.changedAt, next.changedAt)
  return [{ ...next, ms: oldest.ms + next.ms, changedAt }, ...rest]
}

/** An accepted jump back is kept: if the clock returned later, all data would otherwise age by that jump. */
function dropAccepted(gaps: readonly Gap[], time: number): readonly Gap[] {
  const lastNegative = gaps.findLastIndex(({ ms }) => ms < 0)
  return gaps.filter((gap, index) =>
    isRecent(gap, time) ? !isEmpty(gap) : gap.undoneMs > 0 && index <= lastNegative,
  )
}

function isRecent({ changedAt }: Gap, time: number, waitMs = deletionWaitMs): boolean {
  return changedAt !== 0 && time < changedAt + waitMs
}

function isEmpty({ ms, undoneMs }: Gap): boolean {
  return ms === 0 && undoneMs === 0
}

function isBooting({ bootedAt }: ClockHistory, time: number): boolean {
  return bootedAt !== undefined && time < bootedAt + bootMs
}
