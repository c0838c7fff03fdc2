// The `network` scenario: whole nodes with faults that never heal, like the liveness mode of TigerBeetle's VOPR. A
// healthy majority must keep serving, at its own speed and with few reconfigurations. Consecutive seeds take the plans
// in turn. SIMULATION_LOG=1 prints the faults, the segments, slow operations and the nodes' logs.

import { majority } from '../../../loglets/majority.ts'
import type { RunResult } from '../log-scenario.ts'
import { temporaryErrors } from '../operator/sim-commands.ts'
import { check } from '../service/checks.ts'
import { runServices } from '../service/service-cluster.ts'
import { type Rng, World } from '../world.ts'
import {
  type FaultTarget,
  faultNames,
  outageNames,
  slowdownNames,
  startFault,
  starve,
} from './faults.ts'
import { NetworkCluster } from './network-cluster.ts'
import type { Bandwidth } from './sim-links.ts'

type Plan = (cluster: NetworkCluster) => Promise<void>

const plans: readonly Plan[] = [
  fullLinks,
  healthyMajority,
  outage,
  slowNode,
  returningNode,
  healthyMajority,
  overload,
  allSlow,
  healthyMajority,
  partialReturn,
]

/** How long the failure of one node may delay the clients of the others, and its own. */
const pauseMsMax = { others: 3000, own: 6000 }
/** After this time, the cluster must have moved away from a slow node. */
const settleMs = 15_000
/** A link stays slow for 28 heartbeats after its last delay, which take this long on seven nodes. */
const recoveryMsMax = 20_000
/** After that, its node's other bad links count only against itself for 6 s, and the placement takes 3 s to follow. */
const returnMs = 10_000
/** The messages and disk writes of a failover that follow each other. */
const failoverDelaysMax = 25
const measureMs = 8000

export async function networkScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const cluster = new NetworkCluster(world)
  const { deployment } = cluster
  const plan = plans[seed % plans.length] as Plan
  deployment.count(`plan: ${plan.name}`)
  await runServices(world, () => cluster.run(() => plan(cluster)))
  return { digest: world.digest(), events: world.events, states: deployment.states }
}

/** Any nodes have faults. Then those of a majority end, and the others stay. */
async function healthyMajority(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, nodes } = cluster
  const { clock, rng } = deployment
  const faulty = sample(rng, nodes, 1 + rng.int(cluster.faultTolerance))
  const pickTarget = (node: string): FaultTarget => {
    const target = cluster.target(node)
    if (rng.chance(0.6)) return target
    return { ...target, peers: sample(rng, target.peers, 1 + rng.int(target.peers.length)) }
  }
  const lasting = faulty.map(pickTarget)
  const temporary = nodes.filter(node => !faulty.includes(node) && rng.chance(0.5)).map(pickTarget)
  const lastingFaults = await Promise.all(
    [...lasting, ...temporary].map(async target => {
      await clock.latency(4000)
      const name = rng.pick(faultNames)
      const end = startFault(name, target)
      if (lasting.includes(target)) return name
      await clock.latency(8000)
      end()
      return undefined
    }),
  )
  deployment.print(`all nodes but ${faulty.join(', ')} are healthy`)
  const { segment } = cluster
  const healedAt = clock.now()
  await awaitRecovery(
    cluster,
    nodes.filter(node => !faulty.includes(node)),
  )
  // If a faulty node still has good links to a majority, the cluster may prefer that majority.
  const isOnlyMajority = lasting.every(
    ({ peers }) => nodes.length - peers.length < majority(nodes.length),
  )
  deployment.count(isOnlyMajority ? 'one healthy majority' : 'several healthy majorities')
  const pinned = clients.filter(({ home }) => isOnlyMajority && !faulty.includes(home))
  for (const client of pinned) client.pin()
  const since = clock.now()
  // A slowdown that begins now may take `settleMs` again, which must not decide the median.
  await clock.sleep(lastingFaults.includes('changing') ? 2 * settleMs : measureMs)
  for (const client of clients) cluster.checkPause(client, healedAt + settleMs, pauseMsMax.own)
  for (const client of clients) cluster.checkSpeed(client, since)
  for (const client of pinned) cluster.checkNoHint(client, since)
  // Each fault may cost a failover and a return.
  cluster.checkNewSegments(segment, 2 + 2 * (lasting.length + temporary.length))
}

/** Waits for `settleMs`, and until these nodes have reported no slow link to each other for `returnMs`. */
async function awaitRecovery(cluster: NetworkCluster, healthy: readonly string[]): Promise<void> {
  const { clock, strict } = cluster.deployment
  let endsAt = clock.now() + settleMs
  await strict.until('the recovery of slow links', settleMs + recoveryMsMax, () => {
    if (cluster.hasSlowLink(healthy)) endsAt = Math.max(endsAt, clock.now() + returnMs)
    return clock.now() >= endsAt
  })
}

/** One node stops, or is blocked in some direction. */
async function outage(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, segment } = cluster
  const { clock, rng } = deployment
  const node = pickNode(cluster)
  await clock.latency(500)
  const since = clock.now()
  startFault(rng.pick(outageNames), cluster.target(node))
  await clock.sleep(12_000)
  for (const client of clients) {
    cluster.checkPause(client, since, client.home === node ? pauseMsMax.own : pauseMsMax.others)
    if (client.home !== node) cluster.checkNoHint(client, since)
  }
  cluster.checkNewSegments(segment, 2)
}

/** One node becomes slow, and must lose its sequencers and its client. */
async function slowNode(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, segment } = cluster
  const { clock, rng } = deployment
  const node = pickNode(cluster)
  startFault(rng.pick(slowdownNames), cluster.target(node))
  await clock.sleep(settleMs)
  const others = clients.filter(({ home }) => home !== node)
  for (const client of others) client.pin()
  const since = clock.now()
  await clock.sleep(measureMs)
  for (const client of new Set([...others, ...clients])) cluster.checkSpeed(client, since)
  for (const client of others) cluster.checkNoHint(client, since)
  cluster.checkNewSegments(segment, 2)
}

/** A node leaves and returns, once or five times. It is a follower, if there is one. */
async function returningNode(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, nodes, segment, sequencers } = cluster
  const { clock, rng } = deployment
  const followers = nodes.filter(node => !sequencers.includes(node))
  const node = rng.pick(followers.length > 0 ? followers : nodes)
  const fault = rng.pick(outageNames)
  const since = clock.now()
  // A spare node replaces a replica that is away, which takes a segment.
  const hasSpare = nodes.length > 2 * cluster.faultTolerance + 1
  for (let flaps = followers.length > 0 ? rng.pick([1, 1, 5]) : 5; flaps > 0; flaps--) {
    const end = startFault(fault, cluster.target(node))
    await clock.sleep(2500 + rng.int(4000))
    end()
    await clock.sleep(flaps > 1 ? 3000 + rng.int(3000) : 6000)
  }
  cluster.checkNewSegments(segment, followers.length === 0 ? 4 : Number(hasSpare))
  for (const client of clients) {
    cluster.checkPause(client, since, client.home === node ? pauseMsMax.own : pauseMsMax.others)
  }
}

/** A node is cut off, regains one link, and dies. Nothing that it did meanwhile may stop the others. */
async function partialReturn(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, nodes, segment } = cluster
  const { clock, rng } = deployment
  const since = clock.now()
  startFault('partial return', cluster.target(rng.pick(nodes)))
  await clock.sleep(19_000)
  for (const client of clients) cluster.checkPause(client, since, pauseMsMax.own)
  cluster.checkNewSegments(segment, 3)
}

/** A node flaps while all are starved of CPU. The timeouts and backoffs that have grown must not delay the recovery. */
async function overload(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, nodes } = cluster
  const { clock, rng } = deployment
  const pauseMs = rng.pick([1000, 2000, 4000])
  const target = cluster.target(pickNode(cluster))
  const ends = nodes.map(node => starve(cluster.target(node), pauseMs))
  ends.push(startFault('flapping links', target))
  await clock.sleep(10_000 + rng.int(20_000))
  for (const end of ends) end()
  if (rng.chance(0.5)) startFault(rng.pick(outageNames), target)
  const since = clock.now()
  await clock.sleep(measureMs)
  for (const client of clients) cluster.checkPause(client, since, pauseMsMax.own)
}

/** All nodes have the same delay, or an equally busy CPU. They must still notice a failure. */
async function allSlow(cluster: NetworkCluster): Promise<void> {
  const { deployment, nodes } = cluster
  const { peers, rng } = deployment
  const ms = rng.pick([100, 200, 400])
  if (rng.chance(0.5)) {
    deployment.print(`all links have a delay of ${ms} ms`)
    peers.links.impair(nodes, nodes, { delayMs: ms })
  } else for (const node of nodes) starve(cluster.target(node), ms)
  await checkNothingMoves(cluster)
  const { index } = cluster.segment
  startFault('silent', cluster.target(rng.pick(cluster.sequencers)))
  const msMax = pauseMsMax.others + failoverDelaysMax * ms
  await deployment.strict.until('the failover', msMax, () => cluster.segment.index > index)
}

/** Producers on some brokers keep several seconds of traffic in flight. */
async function fullLinks(cluster: NetworkCluster): Promise<void> {
  const { deployment, nodes } = cluster
  const { peers, rng, strict, world } = deployment
  const bandwidth = { bytesPerMs: rng.pick([250, 500]), queueMs: rng.pick([20, 100, 200]) }
  const loaded = rng.chance(0.5) ? nodes : [rng.pick(nodes)]
  const windowBytes = (bandwidth.bytesPerMs * rng.pick([500, 1500, 3000])) / loaded.length
  const records = [{ topic: 'bulk', value: new Uint8Array(windowBytes / 4) }]
  deployment.print(
    `${JSON.stringify(bandwidth)}, ${windowBytes} bytes in flight on ${loaded.join(', ')}`,
  )
  for (const node of nodes) peers.links.impairBoth(node, nodes, { bandwidth })
  const load = { isStopped: false, acked: 0 }
  const produce = async (node: string): Promise<void> => {
    const connection = await deployment.connect(node)
    while (!load.isStopped && connection.isOpen) {
      const publish = (): Promise<unknown> => connection.request('publish', { records })
      if (await strict.call('publish', temporaryErrors, publish)) load.acked++
    }
  }
  for (let i = 0; i < 4; i++) Promise.all(loaded.map(produce)).catch(error => world.fail(error))
  await checkNothingMoves(cluster)
  await checkControlLatency(cluster, bandwidth)
  load.isStopped = true
  check(load.acked > 0, 'no large record was acknowledged')
}

/** Each node reads the metastore. Its messages may wait in the queues of the links, but not behind data. */
async function checkControlLatency(cluster: NetworkCluster, { queueMs }: Bandwidth): Promise<void> {
  const { deployment, nodes } = cluster
  const reads = nodes.map(async node => deployment.machine(node).log?.refresh())
  await deployment.strict.within('reading the metastore', 2 * queueMs + 300, Promise.all(reads))
  deployment.count('the metastore is prompt on full links')
}

async function checkNothingMoves(cluster: NetworkCluster): Promise<void> {
  const { clients, deployment, segment } = cluster
  const since = deployment.clock.now()
  await deployment.clock.sleep(20_000)
  cluster.checkNewSegments(segment, 0)
  for (const client of clients) cluster.checkNoHint(client, since)
}

/** Prefers a node with a sequencer. */
function pickNode({ deployment: { rng }, nodes, sequencers }: NetworkCluster): string {
  return rng.pick(rng.chance(0.5) ? sequencers : nodes)
}

function sample<T>(rng: Rng, items: readonly T[], count: number): readonly T[] {
  const rest = [...items]
  return Array.from({ length: count }, () => rest.splice(rng.int(rest.length), 1)[0] as T)
}
