// The `mesh` scenario: so many links are broken that no majority is fully connected, as in a ring of five nodes. A
// sequencer may still reach a quorum. If any broker can write, each client must find one that can.

import { majority } from '../../../loglets/majority.ts'
import { subsets } from '../../support/broker/cluster/rack-model.ts'
import type { RunResult } from '../log-scenario.ts'
import { check } from '../service/checks.ts'
import { runServices } from '../service/service-cluster.ts'
import { type Rng, World } from '../world.ts'
import type { FailoverClient } from './failover-client.ts'
import { NetworkCluster } from './network-cluster.ts'

/** Whether the nodes at two positions keep their link. `a` is less than `b`. */
type Pattern = (a: number, b: number, size: number, rng: Rng) => boolean

const patterns = {
  ring: (a, b, size) => b - a === 1 || b - a === size - 1,
  line: (a, b) => b - a === 1,
  star: a => a === 0,
  bipartite: (a, b) => a < 2 && b >= 2,
  random: (_a, _b, _size, rng) => rng.chance(0.5),
} satisfies Record<string, Pattern>
const patternNames = ['ring', 'line', 'ring', 'star', 'bipartite', 'random'] as const
const specs = [
  'native',
  'native,replicas=3',
  'striped:auto:native,replicas=5',
  'striped:auto:native',
]
const size = 5
/** A broker replaces a segment that has failed it for 20 s. */
const settleMs = 30_000
const measureMs = 15_000
const pauseMsMax = 10_000

export async function meshScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const spec = world.rng.pick(specs)
  const cluster = new NetworkCluster(world, { size, spec })
  cluster.deployment.count(`spec: ${spec}`)
  const name = patternNames[seed % patternNames.length] ?? 'ring'
  cluster.deployment.count(`pattern: ${name}`)
  await runServices(world, () => cluster.run(() => runPattern(cluster, patterns[name])))
  return { digest: world.digest(), events: world.events, states: cluster.deployment.states }
}

async function runPattern(cluster: NetworkCluster, pattern: Pattern): Promise<void> {
  const { clients, deployment, nodes } = cluster
  const { clock, peers, rng } = deployment
  const rest = [...nodes]
  const order = nodes.map(() => rest.splice(rng.int(rest.length), 1)[0] as string)
  const isSimultaneous = rng.chance(0.7)
  const ends = await Promise.all(
    drawBrokenLinks(order, pattern, rng).map(async ([a, b]) => {
      if (!isSimultaneous) await clock.latency(5000)
      deployment.print(`the link ${a}-${b} breaks`)
      return peers.links.impairBoth(a, [b], { filter: 'drop all' })
    }),
  )
  await clock.sleep(settleMs)
  const since = clock.now()
  const { segment } = cluster
  const readySets = new Set<string>()
  for (; clock.now() < since + measureMs; await clock.sleep(250)) {
    readySets.add(nodes.filter(node => deployment.machine(node).node?.broker.isReady).join())
  }
  const hasWritten = ({ operations }: FailoverClient): boolean =>
    operations.some(({ startedAt, endedAt }) => startedAt >= since && endedAt !== undefined)
  const isWritable = clients.some(hasWritten)
  deployment.count(isWritable ? 'a broker can write' : 'no broker can write')
  if (isWritable) for (const client of clients) cluster.checkPause(client, since, pauseMsMax)
  // Two unconnected nodes that each reach a quorum may keep taking the log from each other.
  if (cluster.segment.index > segment.index) deployment.count('the segments keep changing')
  // Otherwise the SDK, which takes the first ready broker, could move between those that cannot write.
  else check(readySets.size === 1, `the ready brokers change: ${[...readySets].join(' | ')}`)
  for (const end of ends) end()
}

function drawBrokenLinks(
  nodes: readonly string[],
  pattern: Pattern,
  rng: Rng,
): readonly (readonly [string, string])[] {
  for (;;) {
    const broken = nodes.flatMap((a, i) =>
      nodes.flatMap((b, j) => (j <= i || pattern(i, j, size, rng) ? [] : [[a, b] as const])),
    )
    const lacksLink = (group: readonly string[]): boolean =>
      broken.some(([a, b]) => group.includes(a) && group.includes(b))
    if (subsets(nodes, majority(size)).every(lacksLink)) return broken
  }
}
