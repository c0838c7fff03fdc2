// What a node reports about its resources, and the rates that follow from consecutive reports. Pure.
//
// The counters are totals on the node's own clock, so a lost or late report does not distort a rate.

import { smallBytesMax } from '../../../../loglets/file/sync-meter.ts'
import type { NodeId } from '../../../../loglets/ports/net.ts'
import { median, ratio } from '../../../../wire/statistics.ts'
import type { WriteTotals } from './write-meter.ts'

/** Sent between nodes as it is, so fields may be added but not changed. */
export type UsageReport = WriteTotals & {
  /** Differs after a restart. */
  readonly run: number
  readonly atMs: number
  /** Equal for nodes that share their cores and devices. */
  readonly machine: string
  readonly cores: number
  /** The time in which the event loop was not idle. */
  readonly activeMs: number
  /** The time in which its thread ran or waited for a core; 0 where the system does not say. */
  readonly runnableMs: number
  /** The CPU time of all threads. */
  readonly cpuMs: number
  /** The number of sampled timers, and the time by which they were late. */
  readonly timers: number
  readonly lateMs: number
  readonly fetchedBytes: number
  readonly dirs: readonly DirReport[]
  readonly peers: readonly PeerReport[]
}

export type DirReport = {
  readonly path: string
  /** Unique within the machine. */
  readonly device: string
  /** Whether it gets new segments. */
  readonly isTarget: boolean
  /** Only the log's bytes count. */
  readonly bytes: number
  /** See `SyncMeter` for the other fields. */
  readonly busyMs: number
  readonly syncs: number
  readonly syncMs: number
  readonly latencyMs: number | null
}

/** `queueMs` is how much longer the recent pings took than on an idle link. */
export type PeerReport = readonly [node: NodeId, receivedBytes: number, queueMs: number]

/** A node's means over a window. Rates are in bytes per second, and shares are fractions of the time. */
export interface NodeUsage extends Pick<UsageReport, 'machine' | 'cores'> {
  readonly node: NodeId
  /** The time that an event waits for the event loop. */
  readonly delayMs: number
  readonly activeShare: number
  readonly runnableShare: number
  readonly usedCores: number
  readonly writeRate: number
  readonly fetchRate: number
  readonly writeMs: number
  readonly writesInFlight: number
  readonly isShedding: boolean
  readonly waitShare: number
  readonly steadyWaitShare: number
  readonly dirs: readonly DirUsage[]
  readonly peers: readonly PeerUsage[]
}

export interface DirUsage extends Pick<DirReport, 'path' | 'device' | 'isTarget'> {
  readonly rate: number
  readonly busyShare: number
  /** The mean duration of a sync, and the part of it that does not depend on its size. */
  readonly syncMs: number
  readonly latencyMs: number
}

export interface PeerUsage {
  readonly node: NodeId
  readonly receiveRate: number
  readonly queueMs: number
}

/** `reports` are two or more of one run, oldest first. */
export function summarizeUsage(node: NodeId, reports: readonly UsageReport[]): NodeUsage {
  const [first, last] = [reports[0], reports.at(-1)] as [UsageReport, UsageReport]
  const ms = last.atMs - first.atMs
  const perMs = (
    key: keyof WriteTotals | 'activeMs' | 'runnableMs' | 'cpuMs' | 'fetchedBytes',
  ): number => Math.max(0, last[key] - first[key]) / ms
  const [dirs, peers] = [reports.flatMap(each => each.dirs), reports.flatMap(each => each.peers)]
  return {
    node,
    machine: last.machine,
    cores: last.cores,
    delayMs: ratio(last.lateMs - first.lateMs, last.timers - first.timers),
    activeShare: perMs('activeMs'),
    runnableShare: Math.max(perMs('activeMs'), perMs('runnableMs')),
    usedCores: perMs('cpuMs'),
    writeRate: 1000 * perMs('writeBytes'),
    fetchRate: 1000 * perMs('fetchedBytes'),
    writeMs: ratio(perMs('writeMs'), perMs('writes')),
    writesInFlight: perMs('writeMs'),
    isShedding:
      reports.filter((each, i) => each.shedWrites > (reports[i - 1] ?? each).shedWrites).length >=
      reports.length / 3,
    waitShare: perMs('waitMs'),
    steadyWaitShare: perMs('steadyWaitMs'),
    dirs: last.dirs.map(({ path }) =>
      summarizeDir(
        dirs.filter(dir => dir.path === path),
        ms,
      ),
    ),
    peers: last.peers.map(([peer]) =>
      summarizePeer(
        peers.filter(([name]) => name === peer),
        ms,
      ),
    ),
  }
}

function summarizeDir(reports: readonly DirReport[], ms: number): DirUsage {
  const [first, last] = [reports[0], reports.at(-1)] as [DirReport, DirReport]
  const { path, device, isTarget } = last
  const busyMs = last.busyMs - first.busyMs
  const syncMs = ratio(last.syncMs - first.syncMs, last.syncs - first.syncs) || busyMs
  const isSmall = last.bytes - first.bytes < smallBytesMax * (last.syncs - first.syncs)
  return {
    path,
    device,
    isTarget,
    rate: (1000 * (last.bytes - first.bytes)) / ms,
    busyShare: busyMs / ms,
    syncMs,
    latencyMs: isSmall
      ? syncMs
      : Math.min(syncMs, median(reports.flatMap(({ latencyMs }) => latencyMs ?? [])) ?? 0),
  }
}

function summarizePeer(reports: readonly PeerReport[], ms: number): PeerUsage {
  const [[node, fromBytes], [, toBytes]] = [reports[0], reports.at(-1)] as [PeerReport, PeerReport]
  return {
    node,
    receiveRate: (1000 * Math.max(0, toBytes - fromBytes)) / ms,
    queueMs: median(reports.map(([, , queueMs]) => queueMs)) ?? 0,
  }
}
