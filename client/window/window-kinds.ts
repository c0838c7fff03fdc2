// The arithmetic of tumbling, hopping and session windows. It is pure, and knows nothing about storage.
//
// The unit of state is a *slot*, which a key has in each *period*. A tumbling or hopping window is one period, and its
// slots are the keys' states. Sessions have only period 0, in which a slot lists the key's open sessions. A window is
// *due* from the event time at which it closes.

import type { AggregateSettings, WindowBounds, WindowResult } from './aggregate-options.ts'

/** A record that is being added to its windows. */
export interface Addition {
  readonly key: string
  readonly time: number
  /** Adds the record to a window's state. */
  reduce(state: unknown): unknown
  /** Collects the changed windows, if they are emitted. */
  readonly updates: WindowResult<unknown>[] | undefined
}

export interface WindowKind {
  /** True if all slots of a period are due at the same time. */
  readonly isAligned: boolean
  /** This many consecutive slots of a key share a page, so that a record changes few pages. */
  readonly periodsPerPage: number
  /** The first period that accepts a record. It is after {@link lastPeriod} if the record is late. */
  firstPeriod(time: number, streamTime: number): number
  lastPeriod(time: number): number
  /** @returns the new slot, which may be the old one */
  add(period: number, slot: unknown, addition: Addition): unknown
  /** When the slot's first window is due. */
  dueOf(period: number, slot: unknown): number
  /** Removes the slot's first window. `rest` is undefined if there is no other. */
  shift(
    period: number,
    key: string,
    slot: unknown,
  ): { readonly result: WindowResult<unknown>; readonly rest: unknown }
  statesOf(slot: unknown): readonly unknown[]
  /** The last time that the window contains. */
  lastTimeOf(bounds: WindowBounds): number
}

type Settings = Pick<AggregateSettings, 'window' | 'graceMs' | 'initial' | 'merge'>
type Session = readonly [start: number, end: number, state: unknown]

/** A record's hopping windows are in this many pages, or one more. */
const pagesPerRecord = 8

export function windowKindOf(settings: Settings): WindowKind {
  const { window } = settings
  if (window.type === 'session') return sessions(window.gapMs, settings)
  const advanceMs = window.type === 'hopping' ? window.advanceMs : window.sizeMs
  return alignedWindows(window.sizeMs, advanceMs, window.offsetMs ?? 0, settings)
}

function alignedWindows(
  sizeMs: number,
  advanceMs: number,
  offsetMs: number,
  { graceMs, initial }: Settings,
): WindowKind {
  const lastPeriod = (time: number): number => Math.floor((time - offsetMs) / advanceMs)
  const resultOf = (period: number, key: string, value: unknown): WindowResult<unknown> => {
    const start = offsetMs + period * advanceMs
    return { key, start, end: start + sizeMs, value }
  }
  return {
    isAligned: true,
    periodsPerPage: Math.ceil(sizeMs / advanceMs / pagesPerRecord),
    firstPeriod: (time, streamTime) =>
      lastPeriod(Math.max(time, streamTime - graceMs) - sizeMs) + 1,
    lastPeriod,
    add: (period, slot, addition) => {
      const state = addition.reduce(slot === undefined ? initial() : slot)
      addition.updates?.push(resultOf(period, addition.key, state))
      return state
    },
    dueOf: period => offsetMs + period * advanceMs + sizeMs + graceMs,
    shift: (period, key, slot) => ({ result: resultOf(period, key, slot), rest: undefined }),
    statesOf: slot => [slot],
    lastTimeOf: ({ end }) => end - 1,
  }
}

/**
 * A record that is not late is at most `graceMs` behind, so each session within `gapMs` of it is still open. The
 * sessions therefore do not depend on when the due ones are removed.
 */
function sessions(gapMs: number, { graceMs, initial, merge }: Settings): WindowKind {
  return {
    isAligned: false,
    periodsPerPage: 1,
    firstPeriod: (time, streamTime) => (time < streamTime - graceMs ? 1 : 0),
    lastPeriod: () => 0,
    add: (_period, slot, addition) => {
      const { key, time, updates } = addition
      const open = (slot ?? []) as Session[]
      const to = open.findLastIndex(([start]) => start - gapMs <= time) + 1
      const from = open.findLastIndex(([, end]) => end + gapMs < time) + 1
      // Sessions are more than `gapMs` apart, so a record reaches two at most.
      const reached = open.slice(from, to)
      const [first, second] = reached
      const before = first ? (second ? merge?.(first[2], second[2]) : first[2]) : initial()
      const start = Math.min(time, first?.[0] ?? time)
      const end = Math.max(time, (second ?? first)?.[1] ?? time)
      const value = addition.reduce(before)
      if (updates !== undefined) {
        const replaced = reached.filter(each => each[0] !== start || each[1] !== end)
        const replaces = replaced.map(each => ({ start: each[0], end: each[1] }))
        updates.push({ key, start, end, value, replaces })
      }
      return open.toSpliced(from, to - from, [start, end, value])
    },
    dueOf: (_period, slot) => (slot as [Session])[0][1] + gapMs + graceMs + 1,
    shift: (_period, key, slot) => {
      const open = slot as Session[]
      const [start, end, value] = open.shift() as Session
      return { result: { key, start, end, value }, rest: open.length > 0 ? open : undefined }
    },
    statesOf: slot => (slot as Session[]).map(([, , state]) => state),
    lastTimeOf: ({ end }) => end,
  }
}
