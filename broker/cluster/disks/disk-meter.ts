// The load of one directory's disk over the last seconds, from the totals of its syncs.

import type { SyncMeter } from '../../../loglets/file/sync-meter.ts'
import { ratio } from '../../../wire/statistics.ts'
import type { DiskLoad } from './disk-report.ts'

interface Sample {
  readonly at: number
  readonly busyMs: number
  readonly syncs: number
  readonly syncMs: number
  readonly bytes: number
}

const windowMs = 5000

export class DiskMeter {
  /** Oldest first. */
  private readonly samples: Sample[] = []

  /** Call it regularly. The time before the first call counts as idle. */
  measure(meter: SyncMeter, now: number): DiskLoad {
    const { samples } = this
    const { syncs, syncMs, bytes } = meter
    const last = { at: now, busyMs: meter.busyMs(now), syncs, syncMs, bytes }
    samples.push(last)
    while (now - (samples[1]?.at ?? now) >= windowMs) samples.shift()
    const [first = last] = samples
    const ms = Math.max(windowMs, now - first.at)
    return {
      utilization: (last.busyMs - first.busyMs) / ms,
      syncMs: Math.round(ratio(syncMs - first.syncMs, syncs - first.syncs)),
      bytesPerSecond: Math.round(((bytes - first.bytes) * 1000) / ms),
    }
  }
}
