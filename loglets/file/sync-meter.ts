// Measures how busy the syncs keep a directory's disk, and which part of a sync does not depend on its size.
//
//   duration of a sync = latency + bytes / bandwidth
//
// With group commit, a light load already keeps a sync in flight, so only the second term shows a full disk. The
// latency is learned from syncs that found the disk idle, since the others include a wait.

import { median } from '../../wire/statistics.ts'

interface Sync {
  readonly bytes: number
  readonly ms: number
}

/** A disk writes at least a page, so the duration of a sync up to this size is all latency. */
export const smallBytesMax = 4096
const smallSyncsKept = 5
const syncsKept = 32
/** Sizes must differ by this factor to show how the duration depends on them. */
const sizeRatioMin = 2

export class SyncMeter {
  /** The number of finished syncs, and the sums of their durations and sizes. */
  syncs = 0
  syncMs = 0
  bytes = 0
  private pending = 0
  private busySince = 0
  private pastBusyMs = 0
  private readonly recent: Sync[] = []
  private readonly smallMs: number[] = []

  /** The total time with a sync in flight. */
  busyMs(now: number): number {
    return this.pastBusyMs + (this.pending > 0 ? now - this.busySince : 0)
  }

  /** Extrapolates the recent syncs to a size of 0. If their sizes are similar, the last small syncs decide. */
  latencyMs(): number | undefined {
    const bySize = this.recent.toSorted((a, b) => a.bytes - b.bytes)
    const small = medianSync(bySize.slice(0, syncsKept / 4))
    const large = medianSync(bySize.slice(-syncsKept / 4))
    const isVaried = small.bytes > smallBytesMax && large.bytes >= sizeRatioMin * small.bytes
    if (!isVaried) return this.smallLatencyMs()
    const msPerByte = Math.max(0, large.ms - small.ms) / (large.bytes - small.bytes)
    return Math.max(0, small.ms - msPerByte * small.bytes)
  }

  /** Returns the function to call when the sync has ended. */
  start(bytes: number, startedAt: number): (now: number) => void {
    const wasIdle = this.pending++ === 0
    if (wasIdle) this.busySince = startedAt
    return now => {
      const ms = now - startedAt
      if (--this.pending === 0) this.pastBusyMs += now - this.busySince
      this.syncs++
      this.syncMs += ms
      this.bytes += bytes
      if (!wasIdle || bytes === 0) return
      if (this.recent.push({ bytes, ms }) > syncsKept) this.recent.shift()
      if (bytes <= smallBytesMax && this.smallMs.push(ms) > smallSyncsKept) this.smallMs.shift()
    }
  }

  /** The first syncs are those of a start, whose busy event loop prolongs them. */
  private smallLatencyMs(): number | undefined {
    const { smallMs } = this
    return smallMs.length > 0 && smallMs.length < smallSyncsKept
      ? Math.min(...smallMs)
      : median(smallMs)
  }
}

function medianSync(syncs: readonly Sync[]): Sync {
  return {
    bytes: median(syncs.map(({ bytes }) => bytes)) ?? 0,
    ms: median(syncs.map(({ ms }) => ms)) ?? 0,
  }
}
