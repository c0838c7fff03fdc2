// Estimates the throughput of another layout as a multiple of the current one
// (docs/reference/switch-measurements.md). Pure.
//
// Each resource allows its capacity divided by the load that the layout would put on it, and the lowest of these limits
// is the gain. Only a full resource shows its capacity, so the other disks or links are assumed to be as fast.

import type { NodeId } from '../../../../loglets/ports/net.ts'
import type {
  Bottleneck,
  BottleneckResource,
  SwitchRecommendation,
} from '../../../../wire/bottleneck.ts'
import { maxBy, median, ratio, sumBy } from '../../../../wire/statistics.ts'
import {
  type Layout,
  meanByWrites,
  type Observation,
  peerTraffic,
  type Traffic,
  totalWriteRate,
  transferShare,
} from './observation.ts'
import type { NodeUsage } from './usage.ts'

export type Estimate = Pick<SwitchRecommendation, 'gain' | 'nextBottleneck'>

/** The gain that one resource allows, under unfavorable and favorable assumptions. */
interface Limit {
  readonly resource: BottleneckResource
  readonly low: number
  readonly high: number
}

/** A simpler choice is preferred if it has this share of the best gain. */
export const nearlyBest = 0.9
/** The ratio of the ends of a range that is within 30% of its middle, with room for rounding. */
const rangeRatioMax = 1.83
/** Below this utilization, a disk's bandwidth cannot be extrapolated. */
const measurableShare = 0.2
/** With less, the CPU time that stripes cost may cancel their gain. */
const cpuHeadroomMin = 1.2
const bandwidthError = 0.15

export function estimateGain(
  observation: Observation,
  bottleneck: Bottleneck,
  to: Layout,
): Estimate {
  const limits = [
    limitByDisks(observation, bottleneck, to),
    limitByLinks(observation, bottleneck, to),
    limitByCpu(observation),
    limitByProducers(observation, bottleneck, to),
  ].filter(limit => limit !== undefined)
  const lowest = maxBy(limits, ({ low }) => -low) as Limit
  // Stripes wait for each other, so a part of the ideal gain is lost.
  const efficiency = lowest.resource === 'link' ? 0.75 : 0.6
  const low = Math.min(0.85 * lowest.low, 1 + efficiency * (lowest.low - 1))
  const high = Math.min(rangeRatioMax * low, ...limits.map(limit => 1.15 * limit.high))
  return { gain: { low: roundGain(low), high: roundGain(high) }, nextBottleneck: lowest.resource }
}

function limitByDisks(
  { nodes, layout }: Observation,
  { resource }: Bottleneck,
  to: Layout,
): Limit | undefined {
  const dirs = nodes.flatMap(({ machine, dirs }) =>
    dirs.map(dir => ({ ...dir, device: `${machine} ${dir.device}` })),
  )
  const bandwidths = new Map<string, number>()
  for (const { device } of dirs) {
    const sharing = dirs.filter(dir => dir.device === device && dir.rate > 0)
    const share = Math.max(
      ...sharing.map(dir => (resource === 'disk-bandwidth' ? dir.busyShare : transferShare(dir))),
    )
    if (share >= measurableShare) bandwidths.set(device, sumBy(sharing, ({ rate }) => rate) / share)
  }
  if (bandwidths.size === 0) return undefined
  const usual = median([...bandwidths.values()]) ?? 0
  // The lowest of several measurements of equal disks would be too low.
  for (const [device, bandwidth] of bandwidths) {
    if (Math.abs(bandwidth - usual) <= bandwidthError * usual) bandwidths.set(device, usual)
  }
  const assumed = Math.min(...bandwidths.values())
  const logRate = sumBy(dirs, ({ rate }) => rate) / countReplicas(layout)
  const gains = [...shareByDevice(nodes, to)].map(
    ([device, share]) => (bandwidths.get(device) ?? assumed) / (share * logRate),
  )
  // A limiting disk's idle time is no headroom: another layout would leave it idle too.
  const usableShare =
    resource === 'disk-bandwidth' ? Math.max(...dirs.map(dir => dir.busyShare)) : 1
  const gain = usableShare * Math.min(...gains)
  return { resource: 'disk-bandwidth', low: gain, high: gain }
}

/** The most that each device may get of the log's bytes. A node assigns its stripes to its directories in rotation. */
function shareByDevice(
  nodes: readonly NodeUsage[],
  { stripes }: Layout,
): ReadonlyMap<string, number> {
  const shares = new Map<string, number>()
  for (const { node, machine, dirs } of nodes) {
    const held = stripes.filter(({ servers }) => servers.includes(node)).length
    const devices = dirs.filter(dir => dir.isTarget).map(({ device }) => `${machine} ${device}`)
    for (const device of new Set(devices)) {
      const count = devices.filter(each => each === device).length
      const most =
        count * Math.floor(held / devices.length) + Math.min(count, held % devices.length)
      shares.set(device, (shares.get(device) ?? 0) + most / stripes.length)
    }
  }
  return shares
}

/** A broker cannot tell whether its clients use the same link as its peers, so the range covers both cases. */
function limitByLinks(
  { nodes, layout }: Observation,
  bottleneck: Bottleneck,
  to: Layout,
): Limit | undefined {
  if (bottleneck.resource !== 'link') return undefined
  const measured = nodes.map(usage => peerTraffic(usage, nodes))
  const [before, after] = [predictTraffic(nodes, layout), predictTraffic(nodes, to)]
  // Entry heads, acks and heartbeats.
  const overhead =
    Math.max(0, sumBy(measured, ({ sent }) => sent) - sumBy(before, ({ sent }) => sent)) /
    nodes.length
  const gains = [0, 1].map(clientWeight => {
    const busierDirection = ({ sent, received }: Traffic, i: number): number => {
      const { fetchRate, writeRate } = nodes[i] as NodeUsage
      return Math.max(sent + clientWeight * fetchRate, received + clientWeight * writeRate)
    }
    const rates = measured.map(busierDirection)
    const capacity = rates[nodes.findIndex(({ node }) => node === bottleneck.node)] ?? 0
    return Math.min(
      ...after.map(
        (traffic, i) =>
          Math.max(capacity, rates[i] ?? 0) / (busierDirection(traffic, i) + overhead),
      ),
    )
  })
  return { resource: 'link', low: Math.min(...gains), high: Math.max(...gains) }
}

/** The records that each node would exchange with the others at the current load, in bytes per second. */
function predictTraffic(nodes: readonly NodeUsage[], { stripes }: Layout): readonly Traffic[] {
  const traffic = new Map(nodes.map(({ node }) => [node, { sent: 0, received: 0 }]))
  const send = (from: NodeId, to: NodeId, rate: number): void => {
    const [sender, receiver] = [traffic.get(from), traffic.get(to)]
    if (sender === undefined || receiver === undefined || from === to) return
    sender.sent += rate
    receiver.received += rate
  }
  // A broker fills its own stripes first, and the rest goes to the stripes that are not filled that way.
  const stripeRate = totalWriteRate(nodes) / stripes.length
  const countOwn = (node: NodeId): number => stripes.filter(each => each.sequencer === node).length
  const excesses = nodes.map(({ node, writeRate }) =>
    Math.max(0, writeRate - countOwn(node) * stripeRate),
  )
  for (const { sequencer, servers } of stripes) {
    const { writeRate = 0 } = nodes.find(({ node }) => node === sequencer) ?? {}
    const ownRate = Math.min(stripeRate, writeRate / countOwn(sequencer))
    const excessShare = ratio(stripeRate - ownRate, sumBy(excesses, Number))
    for (const [i, { node, fetchRate }] of nodes.entries()) {
      const rate = node === sequencer ? ownRate : excessShare * (excesses[i] ?? 0)
      send(node, sequencer, rate)
      for (const server of servers) {
        // The writer's own log server has the entry already.
        if (server !== node) send(sequencer, server, rate)
        if (!servers.includes(node)) send(server, node, fetchRate / stripes.length / servers.length)
      }
    }
  }
  return [...traffic.values()]
}

/** Batches grow with the load, and a part of the work is fixed, so CPU time grows more slowly than throughput. */
function limitByCpu({ nodes }: Observation): Limit {
  const shares = nodes.map(({ machine, cores, activeShare }) => {
    const neighbors = nodes.filter(other => other.machine === machine)
    return Math.max(activeShare, sumBy(neighbors, other => other.usedCores) / cores)
  })
  const gain = 1 / Math.max(...shares)
  return { resource: 'cpu', low: gain < cpuHeadroomMin ? 1 : gain ** 2, high: Infinity }
}

/** Producers that wait for acks gain only as much as their round trip shrinks. */
function limitByProducers({ nodes }: Observation, { resource }: Bottleneck, to: Layout): Limit {
  if (resource === 'fsync-latency') {
    const rest = meanByWrites(
      nodes,
      ({ waitShare, activeShare }) => Math.max(0, 1 - waitShare) + activeShare / 2,
    )
    const gain = to.waitsForSync ? 1 : 1 / rest
    return { resource: 'producers', low: gain, high: 2 * gain }
  }
  const latencyMs = Math.max(0, ...nodes.flatMap(({ dirs }) => dirs.map(dir => dir.latencyMs)))
  const writeMs = meanByWrites(nodes, node => node.writeMs)
  // A write goes to a single stripe.
  const writes = sumBy(nodes, ({ writesInFlight }) => writesInFlight)
  const gain = Math.min(writes, to.waitsForSync ? writeMs / (2 * latencyMs) : Infinity)
  return { resource: 'producers', low: gain, high: gain }
}

export function countReplicas({ stripes }: Layout): number {
  return Math.min(...stripes.map(({ servers }) => servers.length))
}

export function roundGain(gain: number): number {
  return Number(gain.toPrecision(3))
}
