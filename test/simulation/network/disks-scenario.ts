// The `disks` scenario: whole nodes whose disks hang, fill up or slow down while their links stay good. The log must
// leave such a disk if it can, and must stay where it is otherwise. Consecutive seeds take the plans in turn.

import { nativePlacements } from '../../../loglets/native/placement.ts'
import type { RunResult } from '../log-scenario.ts'
import { temporaryErrors } from '../operator/sim-commands.ts'
import { check, checkEqual } from '../service/checks.ts'
import { runServices } from '../service/service-cluster.ts'
import { type Rng, World } from '../world.ts'
import { type EndFault, starve } from './faults.ts'
import { type ClusterShape, NetworkCluster } from './network-cluster.ts'

type Plan = (cluster: NetworkCluster) => Promise<void>
type DiskFault = keyof typeof faults

const faults = {
  hung: (cluster: NetworkCluster, node: string): EndFault => {
    const machine = cluster.deployment.machine(node)
    machine.isDiskHung = true
    return () => {
      machine.isDiskHung = false
    }
  },
  full: (cluster: NetworkCluster, node: string): EndFault => {
    const { disk } = cluster.deployment.machine(node)
    // The second size leaves the headroom below the watermark, so that no write fails yet.
    disk.otherBytes = disk.freeBytes - cluster.deployment.rng.pick([0, 5 << 20])
    return () => {
      disk.otherBytes = 0
    }
  },
  'slow syncs': (cluster: NetworkCluster, node: string): EndFault => {
    const { device } = cluster.deployment.machine(node)
    device.syncMs = 700
    return () => {
      device.syncMs = 0
    }
  },
}

const specs = ['native,replicas=3', 'striped:auto:native', 'striped:auto:native']
const withSpare = (rng: Rng): ClusterShape => ({ size: 5, spec: rng.pick(specs) })
const withoutSpare = (rng: Rng): ClusterShape => ({ size: 3, spec: rng.pick(specs) })
const anySize = (rng: Rng): ClusterShape => ({ size: rng.pick([3, 4, 5]), spec: rng.pick(specs) })

const plans: readonly (readonly [Plan, (rng: Rng) => ClusterShape])[] = [
  [slowDisk, withSpare],
  [unusableLeader, withSpare],
  [allAlike, anySize],
  [noSpare, withoutSpare],
  [secondFailure, withSpare],
  [flappingDisk, rng => ({ size: 4, spec: 'striped:auto:native', hasRacks: rng.chance(0.3) })],
]

/** After this time, a hung or full disk must have left the open segment, and a slow one after the second. */
const leaveMsMax = { unusable: 15_000, slow: 40_000 }
const returnMsMax = 40_000
const bytesPerMs = 300
const recordBytes = 16_000

export async function disksScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const [plan, shapeOf] = plans[seed % plans.length] as (typeof plans)[number]
  const cluster = new NetworkCluster(world, shapeOf(world.rng))
  const { deployment } = cluster
  deployment.count(`plan: ${plan.name}`)
  await runServices(world, () => cluster.run(() => plan(cluster)))
  return { digest: world.digest(), events: world.events, states: deployment.states }
}

/** The disk fails on a node that runs cluster-wide tasks. The others must take them over until it has recovered. */
async function unusableLeader(cluster: NetworkCluster): Promise<void> {
  const { deployment, nodes, segment } = cluster
  const { clock, operator, request, rng, strict } = deployment
  const leader = (): string | undefined =>
    nodes.find(name => deployment.machine(name).node?.broker.isLeader)
  // The first node by name monitors the placement, and runs the repairs.
  const node = rng.pick(['n1', leader() ?? 'n1'])
  const end = start(rng.pick(['hung', 'full']), cluster, node)
  const [via = '', drained = ''] = nodes.filter(name => name !== node)
  await Promise.all([
    untilLeft(cluster, node, leaveMsMax.unusable),
    strict.until('another leader', leaveMsMax.unusable, () => (leader() ?? node) !== node),
    strict.within('a trim', leaveMsMax.unusable, request(via, 'trimLog', { lsn: 1 })),
  ])
  await clock.sleep(5000)
  await strict.within('the next trim', 5000, request(via, 'trimLog', { lsn: 2 }))
  await request(via, 'drainNode', { node: drained })
  await strict.until('the drain', 30_000, () =>
    (deployment.machine(via).log?.chain.segments ?? [])
      .flatMap(nativePlacements)
      .every(({ servers }) => servers.every(server => server.node !== drained)),
  )
  await request(via, 'drainNode', { node: drained, cancel: true })
  check(!isUsed(cluster, node), `${node} has returned before its disk`)
  end()
  await untilRecovered(cluster, node)
  await operator.untilHealthy()
  cluster.checkNewSegments(segment, 4)
}

/** Once the log has left a disk, it must survive the crash of another node, also in a new segment. */
async function secondFailure(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, nodes } = cluster
  const { clock, request, rng } = deployment
  const node = rng.pick(replicaNodes(cluster))
  const end = start(rng.pick(['hung', 'full']), cluster, node)
  await untilLeft(cluster, node, leaveMsMax.unusable)
  const others = nodes.filter(name => name !== node)
  await request(rng.pick(others), 'sealLog', {})
  await clock.sleep(1000)
  check(!isUsed(cluster, node), `a new segment uses ${node}`)
  const since = clock.now()
  await deployment.stop(rng.pick(others), 'SIGKILL')
  await clock.sleep(10_000)
  for (const client of clients) cluster.checkPause(client, since, 6000)
  end()
}

/** One of the saturated disks has 40% of the others' speed. The log must leave it, and stay away while it is idle. */
async function slowDisk(cluster: NetworkCluster): Promise<void> {
  const { deployment, segment } = cluster
  const node = deployment.rng.pick(replicaNodes(cluster))
  const load = saturate(cluster)
  const before = await load.measure()
  deployment.machine(node).device.bytesPerMs = 0.4 * bytesPerMs
  await untilLeft(cluster, node, leaveMsMax.slow)
  const share = (await load.measure()) / before
  deployment.print(`the throughput is ${share} of what it was`)
  // Four of five disks allow 80%, and a measurement has only a few dozen entries.
  check(share >= 0.65, `the throughput has fallen to ${share.toFixed(2)} of what it was`)
  load.stop()
  await deployment.clock.sleep(25_000)
  cluster.checkNewSegments(segment, 1)
  checkFinding(cluster, 'DISK_SLOW', node)
  deployment.machine(node).device.bytesPerMs = bytesPerMs
  await untilRecovered(cluster, node)
}

/** Nothing can move, so each node must name the disk. */
async function noSpare(cluster: NetworkCluster): Promise<void> {
  const { deployment, nodes, segment } = cluster
  const { clock, rng } = deployment
  const node = rng.pick(nodes)
  const fault = rng.pick(['slow', 'slow', 'slow syncs', 'hung', 'full'] as const)
  const isSlow = fault.startsWith('slow')
  const load = fault === 'slow' ? saturate(cluster) : undefined
  if (fault === 'slow') deployment.machine(node).device.bytesPerMs = 0.4 * bytesPerMs
  const end = fault === 'slow' ? undefined : start(fault, cluster, node)
  await clock.sleep(isSlow ? leaveMsMax.slow : leaveMsMax.unusable)
  const code = isSlow ? 'DISK_SLOW' : fault === 'hung' ? 'LOG_DIR_FAILING' : 'STORAGE_LOW'
  checkFinding(cluster, code, node)
  cluster.checkNewSegments(segment, 0)
  load?.stop()
  end?.()
}

/** All disks are saturated, slow or full, or all CPUs are busy. No disk is at fault. */
async function allAlike(cluster: NetworkCluster): Promise<void> {
  const { deployment, nodes, segment } = cluster
  const { clock, rng } = deployment
  const fault = rng.pick(['saturated', 'starved', 'slow syncs', 'full'] as const)
  deployment.count(`all disks: ${fault}`)
  const load = fault === 'full' ? undefined : saturate(cluster)
  const ends = nodes.map(node => {
    if (fault === 'saturated') return undefined
    return fault === 'starved' ? starve(cluster.target(node), 200) : start(fault, cluster, node)
  })
  for (const endsAt = clock.now() + 25_000; clock.now() < endsAt; await clock.sleep(500)) {
    for (const node of nodes)
      checkEqual(`the disk of ${node}`, conditionOf(cluster, node) ?? 'healthy', 'healthy')
  }
  cluster.checkNewSegments(segment, 0)
  load?.stop()
  for (const end of ends) end?.()
}

/** A disk hangs again and again. Its probation must keep the log from following each change. */
async function flappingDisk(cluster: NetworkCluster): Promise<void> {
  const { deployment, nodes, segment } = cluster
  const { clock, rng } = deployment
  const node = rng.pick(nodes)
  const hasSpareInRack = !cluster.hasRacks || node === 'n1' || node === 'n4'
  for (let flaps = 0; flaps < 3; flaps++) {
    const end = start('hung', cluster, node)
    await Promise.all([untilLeft(cluster, node, leaveMsMax.unusable), clock.sleep(12_000)])
    end()
    await clock.sleep(12_000)
    // A disk that works is better than a replica set that the loss of one rack would stop.
    if (!hasSpareInRack) check(isUsed(cluster, node), `the rack of ${node} has no replica`)
  }
  if (hasSpareInRack) cluster.checkNewSegments(segment, 3)
}

function start(fault: DiskFault, cluster: NetworkCluster, node: string): EndFault {
  cluster.deployment.count(`fault: ${fault}`)
  cluster.deployment.print(`the fault is on ${node}`)
  return faults[fault](cluster, node)
}

/** Limits all disks, and keeps more in flight on each broker than they can write. */
function saturate({ deployment, nodes }: NetworkCluster): {
  readonly measure: () => Promise<number>
  readonly stop: () => void
} {
  const { clock, strict, world } = deployment
  const load = { isStopped: false, acked: 0 }
  const records = [{ topic: 'bulk', value: new Uint8Array(recordBytes) }]
  const produce = async (node: string): Promise<void> => {
    const connection = await deployment.connect(node)
    while (!load.isStopped && connection.isOpen) {
      const publish = (): Promise<unknown> => connection.request('publish', { records })
      if (await strict.call('publish', temporaryErrors, publish)) load.acked++
    }
  }
  for (const node of nodes) deployment.machine(node).device.bytesPerMs = bytesPerMs
  for (let i = 0; i < 4; i++) Promise.all(nodes.map(produce)).catch(error => world.fail(error))
  return {
    measure: async () => {
      await clock.sleep(3000)
      const { acked } = load
      await clock.sleep(8000)
      return load.acked - acked
    },
    stop: () => {
      load.isStopped = true
    },
  }
}

function replicaNodes({ segment }: NetworkCluster): readonly string[] {
  return nativePlacements(segment).flatMap(({ servers }) => servers.map(({ node }) => node))
}

function isUsed(cluster: NetworkCluster, node: string): boolean {
  return [...cluster.sequencers, ...replicaNodes(cluster)].includes(node)
}

function conditionOf({ deployment }: NetworkCluster, node: string): string | undefined {
  return deployment.machine(node).node?.context.cluster?.links.describe(node).disk
}

async function untilLeft(cluster: NetworkCluster, node: string, msMax: number): Promise<void> {
  await cluster.deployment.strict.until(`leaving ${node}`, msMax, () => !isUsed(cluster, node))
  checkEqual('the smallest replica set', cluster.faultTolerance, 1)
}

/** With a stripe per node, the node must also get its stripe back. */
function untilRecovered(cluster: NetworkCluster, node: string): Promise<void> {
  const hasRecovered = (): boolean =>
    conditionOf(cluster, node) === 'healthy' &&
    (cluster.sequencers.length === 1 || isUsed(cluster, node))
  return cluster.deployment.strict.until(`the recovery of ${node}`, returnMsMax, hasRecovered)
}

function checkFinding({ deployment, nodes }: NetworkCluster, code: string, node: string): void {
  for (const name of nodes.filter(each => each !== node)) {
    const { findings = [] } = deployment.machine(name).node?.broker.health() ?? {}
    const isNamed = findings.some(each => each.code === code && each.text.includes(`node ${node}`))
    check(isNamed, `${name} does not report ${code} for ${node}`)
  }
}
