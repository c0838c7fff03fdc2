// What waits after a jump of the clock (docs/internals/adr/0017-doubted-clocks.md).
//
// A broker cannot tell a week of downtime from a clock that is a week ahead. Log time follows the clock in both cases,
// and the state remembers the *gap*: the part of log time that no broker has seen pass. A gap does not count toward
// the age of older data until brokers have run for a day since.
//
//   a jump         ── old data ──┤      gap      ├── new data ──►
//   it returns     ── old data ──┼── new data ──►                     the gap shrinks, and later times move with it
//
// Each gap has its own day, so a machine that is off each night still deletes. A jump back shrinks the newest gaps, and
// the rest of it is a negative gap. That jump can be the wrong one too, so a jump forward can undo it.

import { assert } from '../../../../wire/assert.ts'
import type { Jump } from './commands.ts'
import type { TimeMove } from './corrections.ts'

/** Long enough for NTP to correct the clock. */
export const scheduleWaitMs = 3 * 60_000
/** Long enough for an operator to see the alert. */
export const deletionWaitMs = 86_400_000
/** A machine without a working hardware clock boots in the past, and NTP corrects it within this time. */
const bootMs = 3_600_000
/** A shorter downtime could be as long as an accepted jump back by chance. */
const rareDowntimeMs = 30 * 86_400_000
const gapsMax = 64

/** All times are log times, in ms. */
export interface Gap {
  /** The last position before the gap. */
  readonly lsn: number
  /** The latest time of the data before the gap. */
  readonly after: number
  /** The time at which the log continued. */
  readonly end: number
  /** Its size, which is negative if the clock went back. */
  readonly ms: number
  /** How much of it jumps back have taken away. */
  readonly undoneMs: number
  /** When its size last changed, or 0 after a confirmation. Jumps and stops move it, so they do not end the wait. */
  readonly changedAt: number
}

export interface ClockHistory {
  /** The oldest gap is first. */
  readonly gaps: readonly Gap[]
  /** The gap of the last reboot, and the time of that, which moves like `changedAt`. */
  readonly boot?: { readonly lsn: number; readonly time: number }
}

export type ClockEvent =
  | { readonly type: 'boot'; readonly lsn: number; readonly time: number }
  /** No broker was running between these times, although the machine was. */
  | { readonly type: 'stop'; readonly from: number; readonly to: number }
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

/** How much of a jump each gap takes, in ms. */
type Shares = ReadonlyMap<Gap | undefined, number>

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
  return { kind: 'ahead', ms, since, after: last.after, resumedAt: last.end }
}

/** The part of log time that may not have passed. */
export function unverifiedMs(wait: ClockWait): number {
  return wait.kind === 'ahead' ? wait.ms : 0
}

/** Whether a jump may follow that moves the times which are taken at `time`. */
export function isProvisional(history: ClockHistory, time: number): boolean {
  return dropAccepted(history, time).length > 0
}

/** The transition function. */
export function applyClockEvent(history: ClockHistory, event: ClockEvent): Transition {
  if (event.type === 'confirm') {
    return { history: { gaps: history.gaps.map(gap => ({ ...gap, changedAt: 0 })) }, moves: [] }
  }
  if (event.type === 'stop') {
    const { from, to } = event
    const extend = (gap: Gap): Gap =>
      isRecent(gap, from) ? { ...gap, changedAt: Math.min(to, gap.changedAt + to - from) } : gap
    return { history: { ...history, gaps: history.gaps.map(extend) }, moves: [] }
  }
  if (event.type === 'boot') {
    const { lsn, time } = event
    // The clock may have been slow since the previous reboot.
    const earlier = findBootGap(history, time)
    const gaps = earlier === undefined ? addGap(history, lsn, time, time) : history.gaps
    return { history: { gaps, boot: { lsn: earlier?.lsn ?? lsn, time } }, moves: [] }
  }
  return event.to < event.from ? jumpBack(history, event) : jumpForward(history, event)
}

/** The newest gaps shrink first, which makes the least data older. */
function jumpBack(history: ClockHistory, event: JumpEvent): Transition {
  const { from, lsn, to } = event
  const gaps = addGap(history, lsn, from, from)
  const open = gaps.filter(gap => gap.ms > 0 && isRecent(gap, from)).reverse()
  return resize({ ...history, gaps }, event, divide(from - to, open, 'ms', gaps.at(-1)))
}

/**
 * The jump is a new gap, unless it shows that the clock was slow. It then undoes jumps back. A downtime shows that only
 * if its size fits an earlier jump back. On a running machine, any recent jump back or reboot is enough.
 */
function jumpForward(history: ClockHistory, event: JumpEvent): Transition {
  const { after, from, isDowntime, lsn, to } = event
  const undoneFrom = findUndoneJump(history, event)
  const open = history.gaps.filter(
    gap => isRecent(gap, from) || gap.lsn >= (undoneFrom?.lsn ?? lsn),
  )
  const negative = open.filter(({ ms }) => ms < 0)
  const slowSince = isDowntime
    ? findOlder(history, undoneFrom, findReturnedGap(negative, to - from))
    : findOlder(history, findShrunkGap(open), findBootGap(history, from))
  if (slowSince === undefined) {
    const gaps = addGap(history, lsn, after, from)
    const undone = gaps.filter(gap => negative.includes(gap))
    return resize({ ...history, gaps }, event, divide(to - from, undone, 'undoneMs', gaps.at(-1)))
  }
  // No gap is really negative. After those, the oldest gaps grow first, which makes the most data younger.
  const order = [...negative.toReversed(), ...open.filter(({ ms }) => ms >= 0)]
  return resize(history, event, divide(to - from, order, 'undoneMs', slowSince))
}

/** Returns the oldest negative gap, unless a downtime of `ms` is much longer than the clock is behind. */
function findReturnedGap(negative: readonly Gap[], ms: number): Gap | undefined {
  const behindMs = negative.reduce((sum, gap) => sum - gap.ms, 0)
  return ms <= 2 * behindMs ? negative[0] : undefined
}

/** Returns the oldest gap that a jump back has shrunk. */
function findShrunkGap(gaps: readonly Gap[]): Gap | undefined {
  return gaps.find(({ undoneMs }) => undoneMs > 0)
}

function findOlder(
  { gaps }: ClockHistory,
  a: Gap | undefined,
  b: Gap | undefined,
): Gap | undefined {
  return gaps.find(gap => gap === a || gap === b)
}

/** Returns the gap since which the clock has gone back about as far as it now jumps forward. */
function findUndoneJump(
  history: ClockHistory,
  { from, isDowntime, to, toleranceMs }: JumpEvent,
): Gap | undefined {
  let undoneMs = 0
  return dropAccepted(history, from).findLast(gap => {
    undoneMs += gap.undoneMs
    if (isDowntime && !isRecent(gap, from) && undoneMs < rareDowntimeMs) return false
    return undoneMs > 0 && Math.abs(to - from - undoneMs) <= Math.max(toleranceMs, undoneMs / 10)
  })
}

/** Each gap takes as much of `ms` as its field `limit` allows, and `last` takes the rest. */
function divide(ms: number, gaps: readonly Gap[], limit: 'ms' | 'undoneMs', last?: Gap): Shares {
  const shares = new Map<Gap | undefined, number>()
  let restMs = ms
  for (const gap of gaps) {
    const share = Math.min(restMs, gap[limit])
    shares.set(gap, share)
    restMs -= share
  }
  return shares.set(last, (shares.get(last) ?? 0) + restMs)
}

/** Changes each gap by its share of the jump, and moves the times after it. */
function resize({ boot, gaps }: ClockHistory, event: JumpEvent, shares: Shares): Transition {
  const { from, lsn, to, toleranceMs } = event
  const stepMs = to - from
  const round = (ms: number): number => (Math.abs(ms) > toleranceMs ? ms : 0)
  const moves: TimeMove[] = []
  let movedMs = 0
  const resized = gaps.map((gap): Gap => {
    const ms = Math.sign(stepMs) * (shares.get(gap) ?? 0)
    const moved = { ...gap, after: gap.after + movedMs, end: gap.end + movedMs + ms }
    if (ms === 0) return { ...moved, changedAt: isRecent(gap, from) ? gap.changedAt + stepMs : 0 }
    movedMs += ms
    if (gap.lsn < lsn) moves.push({ lsn: gap.lsn, time: gap.end, ms })
    const undoneMs = round(Math.max(0, gap.undoneMs - ms))
    return { ...moved, ms: round(gap.ms + ms), undoneMs, changedAt: to }
  })
  assert(Math.abs(movedMs - stepMs) < 1, 'the gaps account for the whole jump of the clock', lsn)
  const movedBoot = boot && { boot: { ...boot, time: boot.time + stepMs } }
  return { history: { gaps: resized, ...movedBoot }, moves }
}

/** Appends an empty gap. At the limit, it merges the two gaps whose waits end closest to each other. */
function addGap(history: ClockHistory, lsn: number, after: number, time: number): readonly Gap[] {
  assert((history.gaps.at(-1)?.lsn ?? 0) <= lsn, 'the gaps are in the order of the log', lsn)
  const gaps = [
    ...dropAccepted(history, time),
    { lsn, after, end: time, ms: 0, undoneMs: 0, changedAt: time },
  ]
  if (gaps.length <= gapsMax) return gaps
  // A merged gap waits as long as its later half, so the distance counts from the gap before the pair.
  const spans = gaps
    .slice(2, -1)
    .map((gap, i) => Math.abs(gap.changedAt - (gaps[i] as Gap).changedAt))
  const at = spans.indexOf(Math.min(...spans)) + 1
  const [first, second] = gaps.slice(at) as [Gap, Gap]
  const [ms, undoneMs] = [first.ms + second.ms, first.undoneMs + second.undoneMs]
  return gaps.toSpliced(at, 2, { ...second, ms, undoneMs })
}

/** An accepted jump back is kept: if the clock returned later, all data would otherwise age by that jump. */
function dropAccepted(history: ClockHistory, time: number): readonly Gap[] {
  const boot = findBootGap(history, time)
  const lastNegative = history.gaps.findLastIndex(({ ms }) => ms < 0)
  return history.gaps.filter((gap, index) => {
    if (!isRecent(gap, time)) return gap.undoneMs > 0 && index <= lastNegative
    return gap.ms !== 0 || gap.undoneMs > 0 || gap === boot
  })
}

function findBootGap({ boot, gaps }: ClockHistory, time: number): Gap | undefined {
  if (boot === undefined || time >= boot.time + bootMs) return undefined
  return gaps.find(gap => gap.lsn === boot.lsn && isRecent(gap, time))
}

function isRecent({ changedAt }: Gap, time: number, waitMs = deletionWaitMs): boolean {
  return changedAt !== 0 && time < changedAt + waitMs
}
