// Reads this node's counters into a `UsageReport`, and serves it to the brokers.

import { readFileSync } from 'node:fs'
import { availableParallelism, hostname } from 'node:os'
import type { LogDir } from '../../../../loglets/file/log-dir.ts'
import type { LogDirs } from '../../../../loglets/file/log-dirs.ts'
import type { Net } from '../../../../loglets/ports/net.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { sleepUnref } from '../../../../loglets/ports/timers.ts'
import { currentBootId } from '../../host/process-liveness.ts'
import { findDevice } from '../../host/volume-id.ts'
import type { DirReport, PeerReport, UsageReport } from './usage.ts'
import { WriteMeter } from './write-meter.ts'

export const usageVerb = 'load.usage'

export interface UsageSources {
  readonly dirs: LogDirs | undefined
  /** Absent on a node without a broker. */
  readonly stats?: { readonly writes: WriteMeter; readonly fetchedBytes: number }
  readonly cluster:
    | {
        readonly net: Net
        readonly roster: { peerUsage(): readonly PeerReport[] }
      }
    | undefined
}

/** Returns the function that takes a report. Other nodes are served until the network closes. */
export function startUsageMeter({ dirs, stats, cluster }: UsageSources): () => UsageReport {
  const run = nodeClock.wall()
  const machine = currentBootId() ?? hostname()
  const cores = availableParallelism()
  const { totals } = stats?.writes ?? new WriteMeter()
  const delays = { timers: 0, lateMs: 0 }
  const devices = new WeakMap<LogDir, string>()
  const reportDir = (dir: LogDir, isTarget: boolean, now: number): DirReport => {
    if (!devices.has(dir)) {
      devices.set(dir, '')
      void findDevice(dir.path).then(device => devices.set(dir, device ?? ''))
    }
    const { syncMeter } = dir.io
    return {
      path: dir.path,
      device: devices.get(dir) ?? '',
      isTarget,
      bytes: dir.writtenBytes,
      busyMs: syncMeter.busyMs(now),
      syncs: syncMeter.syncs,
      syncMs: syncMeter.syncMs,
      latencyMs: syncMeter.latencyMs() ?? null,
    }
  }
  const report = (): UsageReport => {
    const atMs = nodeClock.now()
    if (cluster !== undefined) void sampleDelay(delays)
    const { user, system } = process.cpuUsage()
    const targets = dirs?.targets() ?? []
    const used = dirs?.all.filter(dir => dir.writtenBytes > 0 || targets.includes(dir)) ?? []
    return {
      run,
      atMs,
      machine,
      cores,
      activeMs: performance.eventLoopUtilization().active,
      runnableMs: readRunnableMs(),
      cpuMs: (user + system) / 1000,
      fetchedBytes: stats?.fetchedBytes ?? 0,
      dirs: used.map(dir => reportDir(dir, targets.includes(dir), atMs)),
      peers: cluster?.roster.peerUsage() ?? [],
      ...delays,
      ...totals,
    }
  }
  cluster?.net.handle(usageVerb, async () => report())
  return report
}

/** The time is random, because all nodes are busy with reports at the start of a second. */
async function sampleDelay(totals: { timers: number; lateMs: number }): Promise<void> {
  const ms = Math.ceil(1000 * nodeRandom.next())
  const dueAt = nodeClock.now() + ms
  await sleepUnref(nodeClock, ms)
  totals.timers++
  totals.lateMs += Math.max(0, nodeClock.now() - dueAt)
}

/** An event loop counts the wait for a core after a wakeup as idle time. See Linux's sched-stats.rst. */
function readRunnableMs(): number {
  try {
    const [runningNs, waitingNs] = readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')
    return (Number(runningNs) + Number(waitingNs)) / 1e6 || 0
  } catch {
    // Only Linux has this file.
    return 0
  }
}
