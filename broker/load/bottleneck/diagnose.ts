// Names the resource that limits the log's throughput (docs/reference/bottlenecks.md). Pure.
//
// The first rule that applies decides. A busy event loop makes syncs and pings look slow, so the CPU comes first. Full
// disks and links come before latencies, which limit only producers that wait for their acks.

import { backendOf } from '../../../loglets/durability.ts'
import type { Bottleneck } from '../../../wire/bottleneck.ts'
import { maxBy, ratio, sumBy } from '../../../wire/statistics.ts'
import {
  meanByWrites,
  type Observation,
  peerTraffic,
  totalWriteRate,
  transferShare,
} from './observation.ts'
import type { DirUsage, NodeUsage } from './usage.ts'

/** A resource that is busy for this share of the time is full. */
const fullShare = 0.85
/** If writes queue and no resource is full, one that is this busy is the limit: stages do not overlap perfectly. */
const busyShare = 0.6
const queueMsMin = 5
/** The part of a node's traffic that must be delayed. A single full link of another node delays at most half. */
const delayedShareMin = 0.75

export function diagnose(observation: Observation): Bottleneck {
  const { nodes, isSaturated } = observation
  const isWaiting = areProducersWaiting(nodes)
  const full = findCpu(nodes, fullShare) ?? findDisk(nodes, fullShare) ?? findLink(observation)
  if (full !== undefined) return full
  const writeMs = meanByWrites(nodes, node => node.writeMs)
  const rate = formatRate(totalWriteRate(nodes))
  if (totalWriteRate(nodes) === 0)
    return { resource: 'unknown', reason: 'no write has completed; see `logloom health`' }
  if (!isWaiting && !isSaturated)
    return { resource: 'producers', reason: `the log keeps up with the ${rate} that arrive` }
  const found =
    findSyncLatency(observation, writeMs) ??
    findCpu(nodes, busyShare) ??
    findDisk(nodes, busyShare) ??
    findBackend(observation, writeMs)
  return (
    found ?? {
      resource: isSaturated ? 'unknown' : 'producers',
      reason: `the producers wait ${formatMs(writeMs)} for an ack, but no disk, link or CPU is full`,
    }
  )
}

/** Whether the producers would send more if their acks came sooner; see write-meter.ts. */
function areProducersWaiting(nodes: readonly NodeUsage[]): boolean {
  const waitShare = meanByWrites(nodes, node => node.waitShare)
  const steadyShare = meanByWrites(nodes, node => node.steadyWaitShare)
  return nodes.some(node => node.isShedding) || (waitShare >= 0.4 && steadyShare >= 0.7 * waitShare)
}

function findCpu(nodes: readonly NodeUsage[], shareMin: number): Bottleneck | undefined {
  const busiest = maxBy(nodes, ({ activeShare }) => activeShare)
  if (busiest === undefined || busiest.activeShare < shareMin) return undefined
  const { node, activeShare, usedCores } = busiest
  const reason = `the event loop is busy ${formatShare(activeShare)} of the time, and the process gets ${usedCores.toFixed(1)} cores`
  return { resource: 'cpu', node, reason }
}

function findDisk(nodes: readonly NodeUsage[], shareMin: number): Bottleneck | undefined {
  const dir = maxBy(writtenDirs(nodes), transferShare)
  if (dir === undefined || transferShare(dir) < shareMin) return undefined
  const reason = `the disk is busy ${formatShare(dir.busyShare)} of the time with ${formatRate(dir.rate)}`
  return { resource: 'disk-bandwidth', node: dir.node, directory: dir.path, reason }
}

function findLink({ nodes }: Observation): Bottleneck | undefined {
  const congested = nodes.flatMap(usage => {
    const paths = nodes.flatMap(other => measurePath(usage, other) ?? [])
    const delayed = paths.filter(({ isDelayed }) => isDelayed)
    const delayedRate = sumBy(delayed, ({ rate }) => rate)
    const isCongested =
      delayedRate > delayedShareMin * sumBy(paths, ({ rate }) => rate) &&
      delayedRate >= totalWriteRate(nodes) / nodes.length
    const queuedBytes = sumBy(delayed, ({ rate, queueMs }) => rate * queueMs)
    return isCongested ? { usage, queuedBytes, queueMs: ratio(queuedBytes, delayedRate) } : []
  })
  const link = maxBy(congested, ({ queuedBytes }) => queuedBytes)
  if (link === undefined) return undefined
  const { sent, received } = peerTraffic(link.usage, nodes)
  const reason = `messages queue for ${formatMs(link.queueMs)}, with ${formatRate(sent)} to other nodes and ${formatRate(received)} from them`
  return { resource: 'link', node: link.usage.node, reason }
}

/** The traffic between two nodes, and whether it waits for longer than their event loops explain. */
function measurePath(
  a: NodeUsage,
  b: NodeUsage,
): { readonly rate: number; readonly queueMs: number; readonly isDelayed: boolean } | undefined {
  const forth = a.peers.find(({ node }) => node === b.node)
  const back = b.peers.find(({ node }) => node === a.node)
  if (forth === undefined || back === undefined) return undefined
  const queueMs = Math.max(forth.queueMs, back.queueMs)
  const isDelayed = queueMs >= queueMsMin + a.delayMs + b.delayMs
  return { rate: forth.receiveRate + back.receiveRate, queueMs, isDelayed }
}

function findSyncLatency({ nodes, layout }: Observation, writeMs: number): Bottleneck | undefined {
  // A disk whose syncs take longer than a write is not in the quorum.
  const awaited = writtenDirs(nodes).filter(({ syncMs }) => syncMs <= 1.2 * writeMs)
  const dir = maxBy(awaited, ({ latencyMs }) => latencyMs)
  if (dir === undefined || !layout.waitsForSync || dir.latencyMs < 0.4 * dir.syncMs)
    return undefined
  // A write waits for the sync in progress, and then for its own.
  if (dir.busyShare < busyShare && 2 * dir.syncMs < busyShare * writeMs) return undefined
  const reason = `the producers wait for syncs, which take ${formatMs(dir.latencyMs)} regardless of their size`
  return { resource: 'fsync-latency', node: dir.node, directory: dir.path, reason }
}

function findBackend(
  { layout, appendMs, isMirrored }: Observation,
  writeMs: number,
): Bottleneck | undefined {
  if (isMirrored && appendMs < writeMs / 2) {
    const reason = `acks wait for the mirror: a write takes ${formatMs(writeMs)}, and its append ${formatMs(appendMs)}`
    return { resource: 'backend', reason }
  }
  const backend = backendOf(layout.spec)
  if (backend === undefined) return undefined
  return {
    resource: 'backend',
    reason: `the producers wait for ${backend}, where an append takes ${formatMs(appendMs)}`,
  }
}

function writtenDirs(nodes: readonly NodeUsage[]): readonly (DirUsage & Pick<NodeUsage, 'node'>)[] {
  return nodes.flatMap(({ node, dirs }) =>
    dirs.flatMap(dir => (dir.rate > 0 ? { node, ...dir } : [])),
  )
}

export function formatMs(ms: number): string {
  return `${Number(ms.toPrecision(2))} ms`
}

function formatRate(bytesPerSecond: number): string {
  const [unit, bytes] = bytesPerSecond < 1e6 ? ['kB', 1e3] : ['MB', 1e6]
  return `${Number((bytesPerSecond / bytes).toPrecision(3))} ${unit}/s`
}

function formatShare(share: number): string {
  return `${Math.min(100, Math.round(100 * share))}%`
}
