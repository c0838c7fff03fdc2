// Decides when the proposer sends its next entry, and how large that entry is. Pure.
//
// The bytes in flight follow the measured rate (congestion-window.ts), so a backlog waits here and not in the log.
//
// Stripes take entries in rotation, and an ack waits for all earlier positions. So the stripes are equally busy only if
// each has several entries in flight and the entries are of similar size: the window grows with the number of stripes,
// and the backlog is divided evenly over it. On fast stripes the limit is CPU time per entry, so the backlog is divided
// into fewer entries. Consecutive entries cannot share a message or a sync there, as they do on a single stripe, so a
// partial entry waits for the ack of the previous one, or is paced.
//
// A loglet with `copyBytes` has a high latency, and combines entries into larger writes. An entry that waited here for
// an ack would miss the next write, so the window is extended up to that many bytes. The extra entries are paced, which
// keeps their number low.

export interface AppendLimits {
  /** Per stripe. */
  readonly appendsInFlightMax: number
  readonly entryBytesMax: number
}

export interface AppendLoad {
  readonly stripes: number
  /** Appends in flight. */
  readonly appending: number
  readonly appendingBytes: number
  /** See `CongestionWindow.bytes`. */
  readonly windowBytes: number
  /** Proposals that are in no entry yet. */
  readonly queueBytes: number
  /** All proposals that are not applied yet. */
  readonly backlogBytes: number
  /** The latency of the last append. */
  readonly appendMs: number
  /** This broker's share of the bytes that the log has stored during that append. */
  readonly ownShare: number
  /** See `Loglet.copyBytes`; 0 if the loglet has none. */
  readonly copyBytes: number
  /** Time since the last entry was sent. */
  readonly sinceSentMs: number
}

/** Below this size, the fixed cost of an entry outweighs the gain of spreading its bytes over stripes. */
const stripeUnitBytes = 32 << 10
/** Each stripe gets two entries, if they are at least this large. */
const fastStripeUnitBytes = 256 << 10
/** A busy CPU alone can cause this latency, and more entries would then add to it. */
const fastAppendMs = 50
/** On slower stripes, the backlog is split into one entry for each such time of further latency. */
const entryIntervalMs = 8
/** Time between partial entries on stripes, and in an extended window. */
export const pacingMs = 5
/** The congestion window is divided into at least this many entries, so that their stages overlap. */
const windowEntriesMin = 6
/** Appends in an extended window: enough for the longest flush interval. */
const extendedAppendsMax = 512

/** The size to aim for in the next entry, or undefined if the queue must wait. */
export function nextEntryBytes(limits: AppendLimits, load: AppendLoad): number | undefined {
  const { entryBytesMax } = limits
  const isDue = load.queueBytes >= entryBytesMax || load.sinceSentMs >= pacingMs
  return withinWindow(limits, load) ?? (isDue && canExtend(load) ? entryBytesMax : undefined)
}

/** Whether a waiting queue may be sent after {@link pacingMs}, without an ack. */
export function isPaced(limits: AppendLimits, load: AppendLoad): boolean {
  return (load.appending < limits.appendsInFlightMax && !isCongested(load)) || canExtend(load)
}

export function isCongested(
  load: Pick<AppendLoad, 'appendingBytes' | 'windowBytes' | 'copyBytes'>,
): boolean {
  return load.copyBytes === 0 && load.appendingBytes >= load.windowBytes
}

function canExtend({ appending, queueBytes, backlogBytes, copyBytes }: AppendLoad): boolean {
  return backlogBytes - queueBytes < copyBytes && appending < extendedAppendsMax
}

function withinWindow(limits: AppendLimits, load: AppendLoad): number | undefined {
  const { appendsInFlightMax } = limits
  const { stripes, appending, queueBytes, backlogBytes, appendMs, sinceSentMs } = load
  const window = appendsInFlightMax * stripes
  if (appending >= window || isCongested(load)) return undefined
  const parts = Math.min(window, Math.max(windowEntriesMin, 2 * stripes))
  const partBytes =
    load.copyBytes > 0 ? Infinity : Math.max(stripeUnitBytes, load.windowBytes / parts)
  const entryBytesMax = Math.min(limits.entryBytesMax, partBytes)
  if (stripes === 1) return entryBytesMax
  const isBusy = load.appendingBytes >= stripeUnitBytes
  const spreadEntries = Math.min(2 * stripes, backlogBytes / fastStripeUnitBytes)
  const slowEntries = (load.ownShare * (appendMs - fastAppendMs)) / entryIntervalMs
  const entries = Math.min(window, Math.max(isBusy ? 2 : 1, spreadEntries, slowEntries))
  const bytes = Math.min(entryBytesMax, Math.max(stripeUnitBytes, backlogBytes / entries))
  const intervalMs = isBusy ? Math.max(pacingMs, Math.min(fastAppendMs, appendMs)) : pacingMs
  const isDue = appending === 0 || (appending < appendsInFlightMax && sinceSentMs >= intervalMs)
  return isDue || queueBytes >= bytes ? bytes : undefined
}
