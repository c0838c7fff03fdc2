// The arithmetic of tumbling, hopping and session windows. It is pure, and knows nothing about storage.
//
// A *slot* is the unit of state: some open windows of one key, in the order of time. It has all sessions of the key, one
// tumbling window, or some consecutive hopping windows. A window is *due* from the event time at which it closes.

import type { AggregateSettings, WindowBounds, WindowResult } from './aggregate-options.ts'

/** As stored. `position` is the start of a session, or else the window's number. Only a session has an `end`. */
export type OpenWindow = [position: number, value: unknown, end?: number]
export type Slot = OpenWindow[]

/** A record that is being added to its windows. */
export interface Addition {
  readonly key: string
  readonly time: number
  /** The event time of its partition, including this record. */
  readonly streamTime: number
  /** Adds the record to a window's state. */
  reduce(state: unknown): unknown
  /** Collects the changed windows, if they are emitted. */
  readonly updates: WindowResult<unknown>[] | undefined
}

export interface WindowKind {
  /** True if each key has one slot. Its windows then close in order, whichever slots close first. */
  readonly isSlotPerKey: boolean
  /** The IDs of the slots with the windows that contain `time`. */
  slotIds(key: string, time: number): readonly string[]
  /** Whether none of its windows accepts the record. */
  isLate(time: number, streamTime: number): boolean
  /** Adds a record that is not late to the windows of one slot. `index` is the slot's index in {@link slotIds}. */
  add(slot: Slot, index: number, addition: Addition): void
  dueOf(window: OpenWindow): number
  resultOf(slotId: string, window: OpenWindow): WindowResult<unknown>
  /** The last time that the window contains. */
  lastTimeOf(bounds: WindowBounds): number
}

type Settings = Pick<AggregateSettings, 'window' | 'graceMs' | 'initial' | 'merge'>

/** A record's hopping windows are in this many slots, or one more. */
const slotsPerRecord = 8

export function windowKindOf(settings: Settings): WindowKind {
  const { window } = settings
  if (window.type === 'session') return sessions(window.gapMs, settings)
  const advanceMs = window.type === 'hopping' ? window.advanceMs : window.sizeMs
  return fixedWindows(window.sizeMs, advanceMs, window.offsetMs ?? 0, settings)
}

/** Window `n` is `[offsetMs + n × advanceMs, … + sizeMs)`. */
function fixedWindows(
  sizeMs: number,
  advanceMs: number,
  offsetMs: number,
  { graceMs, initial }: Settings,
): WindowKind {
  const windowsPerSlot = Math.ceil(sizeMs / advanceMs / slotsPerRecord)
  const lastAt = (time: number): number => Math.floor((time - offsetMs) / advanceMs)
  const firstAt = (time: number): number => lastAt(time - sizeMs) + 1
  const slotOf = (n: number): number => Math.floor(n / windowsPerSlot)
  const result = (key: string, [n, value]: OpenWindow): WindowResult<unknown> => {
    const start = offsetMs + n * advanceMs
    return { key, start, end: start + sizeMs, value }
  }
  return {
    isSlotPerKey: false,
    slotIds: (key, time) => {
      const first = slotOf(firstAt(time))
      const ids = [`${first} ${key}`]
      for (let n = first + 1, last = slotOf(lastAt(time)); n <= last; n++) ids.push(`${n} ${key}`)
      return ids
    },
    isLate: (time, streamTime) => lastAt(time) < firstAt(streamTime - graceMs),
    add: (slot, index, addition) => {
      const { key, time, streamTime, updates } = addition
      const slotStart = (slotOf(firstAt(time)) + index) * windowsPerSlot
      const from = Math.max(slotStart, firstAt(Math.max(time, streamTime - graceMs)))
      const to = Math.min(slotStart + windowsPerSlot, lastAt(time) + 1)
      for (let n = from, at = 0; n < to; n++, at++) {
        while (at < slot.length && (slot[at] as OpenWindow)[0] < n) at++
        if (slot[at]?.[0] !== n) slot.splice(at, 0, [n, initial()])
        const window = slot[at] as OpenWindow
        window[1] = addition.reduce(window[1])
        updates?.push(result(key, window))
      }
    },
    dueOf: window => offsetMs + window[0] * advanceMs + sizeMs + graceMs,
    resultOf: (slotId, window) => result(slotId.slice(slotId.indexOf(' ') + 1), window),
    lastTimeOf: ({ end }) => end - 1,
  }
}

/**
 * A record that is not late is at most `graceMs` behind, so each session within `gapMs` of it is still open. The
 * sessions therefore do not depend on when the due ones are removed.
 */
function sessions(gapMs: number, { graceMs, initial, merge }: Settings): WindowKind {
  const endOf = (window: OpenWindow): number => window[2] as number
  const resultOf = (key: string, window: OpenWindow): WindowResult<unknown> => ({
    key,
    start: window[0],
    end: endOf(window),
    value: window[1],
  })
  return {
    isSlotPerKey: true,
    slotIds: key => [key],
    isLate: (time, streamTime) => time < streamTime - graceMs,
    add: (slot, _index, addition) => {
      const { key, time, updates } = addition
      const to = slot.findLastIndex(([start]) => start - gapMs <= time) + 1
      let from = to
      while (from > 0 && endOf(slot[from - 1] as OpenWindow) + gapMs >= time) from--
      // Sessions are more than `gapMs` apart, so a record reaches two at most.
      const reached = slot.slice(from, to)
      const [first, second] = reached
      const before = first ? (second ? merge?.(first[1], second[1]) : first[1]) : initial()
      const start = Math.min(time, first?.[0] ?? time)
      const end = Math.max(time, (second ?? first)?.[2] ?? time)
      const session: OpenWindow = [start, addition.reduce(before), end]
      slot.splice(from, to - from, session)
      updates?.push({
        ...resultOf(key, session),
        replaces: reached
          .map(window => ({ start: window[0], end: endOf(window) }))
          .filter(bounds => bounds.start !== start || bounds.end !== end),
      })
    },
    dueOf: window => endOf(window) + gapMs + graceMs + 1,
    resultOf,
    lastTimeOf: ({ end }) => end,
  }
}
