// Names the resource that limits the log's throughput (docs/reference/switch-measurements.md). Pure.
//
// The first rule that applies decides. A busy event loop makes syncs and pings look slow, so the CPU comes first. Full
// disks and links come before latencies, which limit only producers that wait for their acks.

import { backendOf } from '../../../../loglets/durability.ts'
import type { Bottleneck } from '../../../../wire/bottleneck.ts'
import { maxBy, sumBy } from '../../../../wire/statistics.ts'
import {
  meanByWrites,
  type Observation,
  peerTraffic,
  type Traffic,
  totalWriteRate,
  transferShare,
} from './observation.ts'
import type { DirUsage, NodeUsage } from './usage.ts'

/** A resource that is busy for this share of the time is full. */
const fullShare = 0.85
/** Many small writes at a fixed rate can nearly fill an event loop, which would take more in larger batches. */
const pacedFullShare = 0.97
/** If writes queue and no resource is full, one that is this busy is the limit: stages do not overlap perfectly. */
const busyShare = 0.6
const queueMsMin = 5
/** A queue that is a smaller part of an append's latency is not its cause. */
const queueShareMin = 0.05
/** The part of a node's traffic that must be delayed. TCP shares a link unevenly, so only some paths may queue. */
const delayedShareMin = 0.3

export function diagnose(observation: Observation): Bottleneck {
  const { nodes, isSaturated, isRateConstant, appendMs } = observation
  const rate = totalWriteRate(nodes)
  if (rate === 0)
    return { resource: 'unknown', reason: 'no write has completed; see `logloom health`' }
  const writeMs = meanByWrites(nodes, node => node.writeMs)
  const isWaiting = areProducersWaiting(observation)
  const isPaced = isRateConstant && !isWaiting && !(isSaturated && writeMs > 1.5 * appendMs)
  const full =
    findCpu(nodes, 'activeShare', isPaced ? pacedFullShare : fullShare) ??
    findDisk(observation, writeMs, fullShare) ??
    findLink(observation) ??
    (isPaced ? undefined : findCpu(nodes, 'runnableShare', fullShare))
  if (full !== undefined) return full
  if (isPaced || (!isWaiting && !isSaturated))
    return {
      resource: 'producers',
      reason: `the log keeps up with the ${formatRate(rate)} that arrive`,
    }
  const found =
    findSyncLatency(observation, writeMs) ??
    findDisk(observation, writeMs, busyShare) ??
    findBackend(observation, writeMs) ??
    findCpu(nodes, 'activeShare', busyShare)
  return (
    found ?? {
      resource: isSaturated ? 'unknown' : 'producers',
      reason: `the producers wait ${formatMs(writeMs)} for an ack, but no disk, link or CPU is full`,
    }
  )
}

/** Whether the producers would send more if their acks came sooner; see write-meter.ts. */
export function areProducersWaiting({ nodes, isRateConstant, isUnbatched }: Observation): boolean {
  const waitShare = meanByWrites(nodes, node => node.waitShare)
  if (isUnbatched && waitShare >= fullShare) return true
  const isSteady = meanByWrites(nodes, node => node.steadyWaitShare) >= 0.7 * waitShare
  // A producer on a timer is silent during its writes too.
  const waitShareMin = isRateConstant ? 0.6 : 0.4
  return nodes.some(node => node.isShedding) || (isSteady && waitShare >= waitShareMin)
}

function findCpu(
  nodes: readonly NodeUsage[],
  key: 'activeShare' | 'runnableShare',
  shareMin: number,
): Bottleneck | undefined {
  const busiest = maxBy(nodes, node => node[key])
  if (busiest === undefined || busiest[key] < shareMin) return undefined
  const { node, runnableShare, usedCores } = busiest
  const reason =
    `the event loop has work ${formatShare(runnableShare)} of the time, ` +
    `and the process gets ${usedCores.toFixed(1)} cores`
  return { resource: 'cpu', node, reason }
}

function findDisk(
  { nodes, layout }: Observation,
  writeMs: number,
  shareMin: number,
): Bottleneck | undefined {
  const hasQuorum = layout.waitsForSync && layout.stripes.some(({ servers }) => servers.length > 2)
  const dir = maxBy(hasQuorum ? awaitedDirs(nodes, writeMs) : writtenDirs(nodes), transferShare)
  if (dir === undefined || transferShare(dir) < shareMin) return undefined
  const reason = `the disk is busy ${formatShare(dir.busyShare)} of the time with ${formatRate(dir.rate)}`
  return { resource: 'disk-bandwidth', node: dir.node, directory: dir.path, reason }
}

/**
 * A delayed path has two ends, and the full link is the one where more bytes queue. A tie goes to the sender: the queue
 * before a receiver is in a switch, where it would delay its other paths too.
 */
function findLink({ nodes, appendMs }: Observation): Bottleneck | undefined {
  const links = nodes.map(usage => {
    const paths = nodes.flatMap(other => findDelay(usage, other) ?? [])
    const delayed = paths.filter(({ queueMs }) => queueMs >= queueShareMin * appendMs)
    return { node: usage.node, delayed, ...peerTraffic(usage, nodes) }
  })
  const link = maxBy(
    links.sort((a, b) => b.sent - a.sent),
    ({ delayed }) => sumBy(delayed, path => (path.sent + path.received) * path.queueMs),
  )
  if (link === undefined) return undefined
  const delayedRate = sumBy(link.delayed, path => path.sent + path.received)
  const rate = Math.max(link.sent, link.received, totalWriteRate(nodes) / nodes.length)
  if (delayedRate < delayedShareMin * rate) return undefined
  const { node, delayed, sent, received } = link
  const reason =
    `messages queue for up to ${formatMs(Math.max(...delayed.map(path => path.queueMs)))}, ` +
    `with ${formatRate(sent)} to other nodes and ${formatRate(received)} from them`
  return { resource: 'link', node, reason }
}

/** The traffic of `a` with `b`, if it waits for longer than their event loops explain. */
function findDelay(
  a: NodeUsage,
  b: NodeUsage,
): (Traffic & { readonly queueMs: number }) | undefined {
  const fromB = a.peers.find(({ node }) => node === b.node)
  const fromA = b.peers.find(({ node }) => node === a.node)
  if (fromB === undefined || fromA === undefined) return undefined
  const queueMs = Math.max(fromB.queueMs, fromA.queueMs)
  // A ping waits for each event loop twice: to be read, and to be written.
  if (queueMs < queueMsMin + 2 * (a.delayMs + b.delayMs)) return undefined
  return { sent: fromA.receiveRate, received: fromB.receiveRate, queueMs }
}

function findSyncLatency({ nodes, layout }: Observation, writeMs: number): Bottleneck | undefined {
  const dir = maxBy(awaitedDirs(nodes, writeMs), ({ latencyMs }) => latencyMs)
  if (dir === undefined || !layout.waitsForSync || dir.latencyMs < 0.4 * dir.syncMs)
    return undefined
  // A write waits for the sync in progress, and then for its own. Beyond that, it queues for the disk or for the CPU.
  const shareMin = 2 * dir.syncMs < busyShare * writeMs ? fullShare : 0.5
  if (dir.busyShare < Math.max(shareMin, ...nodes.map(node => node.activeShare))) return undefined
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

/** A disk whose syncs take longer than a write is not in the quorum. */
function awaitedDirs(nodes: readonly NodeUsage[], writeMs: number): ReturnType<typeof writtenDirs> {
  return writtenDirs(nodes).filter(({ syncMs }) => syncMs <= 1.2 * writeMs)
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
