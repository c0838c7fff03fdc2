// The `racks` scenario: the operator's tasks on seven nodes with racks and labels, which also change, and the loss of a
// whole rack. Once health is `ok`, each replica set must be on its label, and spread as well as the racks allow.

import { nativePlacements } from '../../../loglets/native/placement.ts'
import { leastShortfall, quorumShortfall } from '../../support/broker/cluster/rack-model.ts'
import type { Task } from '../../support/operator/operator.ts'
import type { RunResult } from '../log-scenario.ts'
import { check } from '../service/checks.ts'
import { runServices } from '../service/service-cluster.ts'
import { World } from '../world.ts'
import { SimDeployment } from './sim-deployment.ts'

const size = 7
const racks = ['a', 'b', 'c']
const label = 'log'
const specs = [
  'native',
  'native,replicas=3',
  'striped:auto:native',
  `native,on=${label}`,
  `striped:auto:native,on=${label}`,
  `striped:2:native,replicas=3,on=${label}`,
]
const routineTasks: readonly Task[] = ['restart', 'replaceDisk', 'changeLog', 'fillDisk', 'isolate']
/** A run has at most one of these, so at least three nodes with the label stay. */
const removals: readonly Task[] = ['decommission', 'removeDead']
const failoverMsMax = 15_000

export async function racksScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const cluster = new RackedCluster(world)
  const { rng } = world
  const loseRack = (): Promise<void> => cluster.loseRack()
  const reconfigureNode = (): Promise<void> => cluster.reconfigureNode()
  const checkPlacement = (): Promise<void> => cluster.checkPlacement()
  // Seven nodes are slow to simulate, so consecutive seeds share the tasks.
  const own = [loseRack, reconfigureNode, rng.pick(removals)] as const
  const others = rng.chance(0.4) ? [rng.pick([...routineTasks, reconfigureNode])] : []
  const tasks = [
    'changeLog',
    own[seed % own.length] ?? loseRack,
    ...others,
    checkPlacement,
  ] as const
  await runServices(world, () => cluster.deployment.run(tasks))
  return { digest: world.digest(), events: world.events, states: cluster.deployment.states }
}

class RackedCluster {
  readonly deployment: SimDeployment
  private readonly racks = new Map<string, string>()
  private unlabeled: string

  constructor(world: World) {
    for (let i = 0; i < size; i++) this.racks.set(`n${i + 1}`, racks[i % racks.length] as string)
    this.unlabeled = world.rng.pick([...this.racks.keys()])
    const topologyOf = (node: string) => ({
      rack: this.locate(node).rack,
      label: node === this.unlabeled ? [] : [label],
    })
    this.deployment = new SimDeployment(world, size, { specs, topologyOf })
  }

  /** Kills a rack at once. Writes must continue, and the log changes before the rack returns. */
  async loseRack(): Promise<void> {
    const { deployment } = this
    const { commands, load, operator, rng, strict } = deployment
    await this.checkPlacement()
    const rack = rng.pick(racks)
    const lost = operator.nodes.filter(node => this.locate(node).rack === rack)
    await Promise.all(lost.map(node => deployment.stop(node, 'SIGKILL')))
    // One write may have been in flight.
    const target = load.count + 2
    await strict.until('writes without a rack', failoverMsMax, () => load.count >= target)
    deployment.count('writes continued without a rack')
    const via = rng.pick(operator.nodes.filter(node => !lost.includes(node)))
    await commands.switchLog(via, rng.pick(specs))
    await deployment.clock.latency(8000)
    for (const node of lost) deployment.start(node, operator.nodes)
    await this.checkPlacement()
  }

  /** Restarts a node in another rack, or without the label, which the node that lacked it gets first. */
  async reconfigureNode(): Promise<void> {
    const { operator, rng } = this.deployment
    const node = rng.pick(operator.nodes)
    if (rng.chance(0.5)) {
      this.racks.set(node, rng.pick([...racks, 'd']))
      this.deployment.count('rack changed')
    } else {
      const previous = this.unlabeled
      this.unlabeled = node
      // An earlier task may have removed it.
      if (operator.nodes.includes(previous)) await this.restart(previous)
      await operator.untilHealthy()
      this.deployment.count('label moved')
    }
    await this.restart(node)
    await this.checkPlacement()
  }

  async checkPlacement(): Promise<void> {
    const { operator, request } = this.deployment
    await operator.untilHealthy()
    const { segments } = await request(operator.nodes[0] as string, 'describeLog', {})
    for (const segment of segments) {
      const { index, spec } = segment
      const eligible = operator.nodes.filter(
        node => !spec.includes('on=') || node !== this.unlabeled,
      )
      for (const { servers } of nativePlacements(segment)) {
        const nodes = servers.map(({ node }) => node)
        const where = `health is ok, but segment ${index} (${spec}) is on ${nodes.join(', ')}`
        check(
          nodes.every(node => eligible.includes(node)),
          `${where}, not on its label`,
        )
        const least = leastShortfall(eligible.map(this.locate), nodes.length)
        check(quorumShortfall(nodes.map(this.locate)) === least, `${where}, in too few racks`)
      }
      if (spec.includes('on=')) this.deployment.count('a segment is on its label')
    }
  }

  private async restart(node: string): Promise<void> {
    await this.deployment.stop(node, 'SIGTERM')
    this.deployment.start(node, this.deployment.operator.nodes)
  }

  private readonly locate = (node: string): { node: string; rack: string } => ({
    node,
    rack: this.racks.get(node) ?? 'd',
  })
}
