// The meters and the rules against a simulated disk with group commit, whose bottleneck is known.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { diagnose } from '../../../../../broker/core/load/bottleneck/diagnose.ts'
import {
  summarizeUsage,
  type UsageReport,
} from '../../../../../broker/core/load/bottleneck/usage.ts'
import { WriteMeter } from '../../../../../broker/core/load/bottleneck/write-meter.ts'
import { SyncMeter } from '../../../../../loglets/file/sync-meter.ts'
import { makeLayout, makeReport, observe } from './fixtures.ts'

interface Disk {
  readonly latencyMs: number
  readonly bytesPerMs: number
}

/** With `intervalMs`, the callers do not wait for acks. */
function simulate(disk: Disk, callers: number, bytes: number, intervalMs?: number): string {
  const [writes, meter] = [new WriteMeter(), new SyncMeter()]
  const sync = (size: number, at: number): number => {
    const endsAt = at + disk.latencyMs + size / disk.bytesPerMs
    meter.start(size, at)(endsAt)
    return endsAt
  }
  // The header of the segment file.
  let now = sync(64, 0)
  let queue: number[] = []
  const arrive = (at: number): void => {
    for (let i = 0; i < callers; i++) {
      writes.onStarted(bytes, at)
      queue.push(at)
    }
  }
  const reports: UsageReport[] = []
  for (let nextAt = now; reports.length < 40; ) {
    if (intervalMs === undefined) arrive(++now)
    const group = queue
    queue = []
    now = sync(group.length * bytes, now)
    if (intervalMs !== undefined) {
      for (; nextAt < now; nextAt += intervalMs) arrive(nextAt)
    }
    for (const at of group) writes.onEnded(bytes, now - at, now)
    const { syncs, syncMs } = meter
    const counters = {
      syncs,
      syncMs,
      busyMs: meter.busyMs(now),
      latencyMs: meter.latencyMs() ?? null,
    }
    const dir = {
      path: '/a',
      device: 'a',
      isTarget: true,
      bytes: writes.totals.writeBytes,
      ...counters,
    }
    reports.push(makeReport(now, { ...writes.totals, dirs: [dir] }))
  }
  const fields = { isSaturated: false, isRateConstant: true }
  return diagnose(observe(makeLayout('file'), [summarizeUsage('n0', reports)], fields)).resource
}

const disks = fc.record({
  latencyMs: fc.integer({ min: 3, max: 50 }),
  bytesPerMs: fc.integer({ min: 1000, max: 1e6 }),
})

it('tells bandwidth, latency and paced producers apart, although all keep the disk busy', async () => {
  await fc.assert(
    fc.property(disks, fc.integer({ min: 1, max: 8 }), (disk, callers) => {
      const bytesPerLatency = Math.round((disk.bytesPerMs * disk.latencyMs) / callers)
      expect(simulate(disk, callers, 4 * bytesPerLatency)).toBe('disk-bandwidth')
      expect(simulate(disk, callers, bytesPerLatency / 4)).toBe('fsync-latency')
      expect(simulate(disk, callers, bytesPerLatency / 4, disk.latencyMs / 2.5)).toBe('producers')
    }),
    { numRuns: 30 },
  )
})

it('learns a changed latency from syncs of different sizes', async () => {
  await fc.assert(
    fc.property(disks, ({ latencyMs, bytesPerMs }) => {
      const meter = new SyncMeter()
      meter.start(64, 0)(0.1)
      for (let bytes = 10_000; bytes < 400_000; bytes += 10_000)
        meter.start(bytes, 0)(latencyMs + bytes / bytesPerMs)
      expect(meter.latencyMs()).toBeCloseTo(latencyMs)
    }),
  )
})

it('counts overlapping and pending syncs as one busy period', () => {
  const meter = new SyncMeter()
  const [endFirst, endSecond] = [meter.start(1, 10), meter.start(1, 15)]
  endFirst(20)
  expect(meter.busyMs(25)).toBe(15)
  endSecond(40)
  expect([meter.busyMs(100), meter.latencyMs()]).toEqual([30, 10])
})
