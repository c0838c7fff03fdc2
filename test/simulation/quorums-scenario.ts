// The `quorums` scenario: the clients and checks of the `cluster` scenario, with even replica sets and with minorities
// that never return (docs/internals/design/log.md, "Quorums"). Consecutive seeds take the plans in turn.

import { type LogCluster, type LogClusterOptions, runCluster } from './cluster-scenario.ts'
import type { RunResult } from './log-scenario.ts'
import { SimCluster, type SimNode } from './sim-cluster.ts'

type Options = LogClusterOptions<SimNode>
type Plan = (options: Options) => LogCluster<SimNode>

const plans: readonly Plan[] = [evenSets, deadHalf, changingMinority]
/** On four nodes. */
const [twoReplicas, fourReplicas] = ['striped:2,servers=disjoint:native', 'native,replicas=5']

export function quorumsScenario(seed: number): Promise<RunResult> {
  return runCluster(seed, plans[seed % plans.length] as Plan)
}

/** The usual faults, which end. */
function evenSets(options: Options): LogCluster<SimNode> {
  return new SimCluster({ ...options, size: 4, specs: [twoReplicas, fourReplicas] })
}

/** One of two replicas dies. */
function deadHalf(options: Options): LogCluster<SimNode> {
  const cluster = new SimCluster({ ...options, size: 4, specs: [twoReplicas] })
  const dead = [options.world.rng.pick(cluster.nodes)]
  return withDeadNodes(cluster, options, () => dead)
}

/** Two of five nodes are always down. Some die just when the others return, so no segment can be opened in between. */
function changingMinority(options: Options): LogCluster<SimNode> {
  const { rng } = options.world
  const specs = ['native', 'striped:2,servers=shared:native']
  const cluster = new SimCluster({ ...options, size: 5, specs })
  return withDeadNodes(cluster, options, live => {
    const first = rng.pick(live)
    return [first, rng.pick(live.filter(node => node !== first))]
  })
}

/** Each fault chooses the nodes that are down from then on. Only the others must make progress. */
function withDeadNodes(
  cluster: SimCluster,
  { driver, reached }: Options,
  choose: (live: readonly SimNode[]) => readonly SimNode[],
): LogCluster<SimNode> {
  const live = (): readonly SimNode[] => cluster.nodes.filter(({ process }) => process.alive)
  return {
    get nodes() {
      return live()
    },
    hasDeadNodes: true,
    specs: cluster.specs,
    startAll: () => cluster.startAll(),
    injectFault: async () => {
      const dead = choose(live())
      await driver.sleep(300)
      // They are cut off first, so that their last entries reach no other node.
      const others = cluster.nodes.filter(node => !dead.includes(node))
      const links = dead.flatMap(from => others.map(to => [from.id, to.id] as const))
      for (const link of links) cluster.net.cut(...link)
      await driver.sleep(100)
      cluster.keepDown(dead)
      for (const link of links) cluster.net.mend(...link)
      reached(`down: ${dead.length} of ${cluster.nodes.length}`)
    },
    heal: () => cluster.heal(),
    isBeyondAssumption: () => false,
  }
}
