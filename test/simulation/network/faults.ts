// The faults of the `network` scenario. Each affects one node, or its links to some peers, until it is ended.

import type { SimDeployment } from '../operator/sim-deployment.ts'
import type { Impairment } from './sim-links.ts'

export interface FaultTarget {
  readonly deployment: SimDeployment
  readonly node: string
  /** A fault of the process ignores them. */
  readonly peers: readonly string[]
}

export type EndFault = () => void
type Fault = (target: FaultTarget) => EndFault
/** A fault, or none, and how many ms it lasts. */
type Step = readonly [Fault | undefined, number]

const dropAll: Impairment = { filter: 'drop all' }

/** The node cannot take part in the cluster. */
const outages = {
  dead: ({ deployment, node }) => {
    void deployment.stop(node, 'SIGKILL')
    return () => deployment.start(node, deployment.operator.nodes)
  },
  hung: ({ deployment, node }) => deployment.machine(node).pause(),
  silent: target => impair(target, 'both', dropAll),
  'cannot send': target => impair(target, 'outbound', dropAll),
  'cannot receive': target => impair(target, 'inbound', dropAll),
  'port blocked': target => impair(target, 'inbound', { filter: 'drop to port' }),
  'cannot dial': target => impair(target, 'outbound', { filter: 'drop to port' }),
} satisfies Record<string, Fault>

/** The node works, but is clearly slower than the others. */
const slowdowns = {
  delayed: target => {
    const delayMs = target.deployment.rng.pick([200, 400, 400, 800])
    return impair(target, pickDirection(target), { delayMs })
  },
  throttled: target => {
    const bandwidth = { bytesPerMs: target.deployment.rng.pick([4, 12, 40]), queueMs: 500 }
    return impair(target, pickDirection(target), { bandwidth })
  },
  starved: (target): EndFault => starve(target, target.deployment.rng.pick([1500, 4000])),
} satisfies Record<string, Fault>

const intermittent = {
  lossy: target => {
    const loss = target.deployment.rng.pick([0.05, 0.2, 0.5])
    return impair(target, pickDirection(target), { loss })
  },
  'MTU black hole': target =>
    impair(target, pickDirection(target), { filter: 'drop large packets' }),
  'dropped flow': ({ deployment, node, peers }) => {
    const sockets = peers.flatMap(peer => deployment.peers.dialedSockets(node, peer))
    return sockets.length === 0 ? () => {} : deployment.rng.pick(sockets).dropPackets()
  },
  'no new connections': (target): EndFault => {
    const { rng } = target.deployment
    const filter = rng.pick(['drop SYN', 'reject SYN'] as const)
    const block: Fault = () => impair(target, pickDirection(target), { filter })
    // The filter has no effect until the connections break.
    return repeat(target, () => [
      [rng.pick([outages.silent, outages.dead]), 2500],
      [block, Infinity],
    ])
  },
  'crash loop': (target): EndFault => flap(target, outages.dead),
  flapping: (target): EndFault => flap(target, target.deployment.rng.pick(Object.values(outages))),
  'flapping links': (target): EndFault => flap(target, outages.silent),
  'partial return': (target): EndFault => {
    const { rng } = target.deployment
    const regained = rng.pick(target.peers)
    const peers = target.peers.filter(peer => peer !== regained)
    return repeat(target, () => [
      [outages.silent, 3000 + rng.int(3000)],
      [() => outages.silent({ ...target, peers }), 1000 + rng.int(4000)],
      [outages.dead, Infinity],
    ])
  },
  changing: (target): EndFault => {
    const { rng } = target.deployment
    const steady: readonly Fault[] = Object.values({ ...outages, ...slowdowns })
    return repeat(target, () => [[rng.pick(steady), 500 + rng.int(8000)]])
  },
} satisfies Record<string, Fault>

const faults = { ...outages, ...slowdowns, ...intermittent }

export type FaultName = keyof typeof faults
export const faultNames = Object.keys(faults) as readonly FaultName[]
export const outageNames = Object.keys(outages) as readonly FaultName[]
export const slowdownNames = Object.keys(slowdowns) as readonly FaultName[]

/** At most one fault at a time may stop or pause a node's process. */
export function startFault(name: FaultName, target: FaultTarget): EndFault {
  const { deployment, node, peers } = target
  deployment.count(`fault: ${name}`)
  deployment.print(`the fault is on ${node}, toward ${peers.join(', ')}`)
  const end = faults[name](target)
  return () => {
    deployment.print(`the fault on ${node} ends`)
    end()
  }
}

/** The process runs only briefly between pauses, as on an overloaded machine. */
export function starve(target: FaultTarget, pauseMsMax: number): EndFault {
  const { deployment, node } = target
  deployment.print(`${node} pauses for up to ${pauseMsMax} ms at a time`)
  return repeat(target, () => [
    [outages.hung, (pauseMsMax * (1 + deployment.rng.next())) / 2],
    [undefined, 20 + deployment.rng.int(60)],
  ])
}

function flap(target: FaultTarget, fault: Fault): EndFault {
  const { rng } = target.deployment
  return repeat(target, () => [
    [fault, 500 + rng.int(5000)],
    [undefined, 500 + rng.int(6000)],
  ])
}

/** Goes through the steps, and then draws new ones. */
function repeat(target: FaultTarget, drawSteps: () => readonly Step[]): EndFault {
  let endStep: EndFault | undefined
  let isEnded = false
  const run = ([step, ...rest]: readonly Step[]): void => {
    if (isEnded) return
    if (step === undefined) return run(drawSteps())
    const [fault, ms] = step
    endStep?.()
    endStep = fault?.(target)
    target.deployment.world.at(ms, () => run(rest))
  }
  run([])
  return () => {
    isEnded = true
    endStep?.()
  }
}

type Direction = 'inbound' | 'outbound' | 'both'

function pickDirection({ deployment }: FaultTarget): Direction {
  return deployment.rng.pick(['inbound', 'outbound', 'both', 'both'])
}

function impair(target: FaultTarget, direction: Direction, impairment: Impairment): EndFault {
  const { deployment, node, peers } = target
  const { links } = deployment.peers
  deployment.print(`${node}, ${direction}, ${peers.join(' ')}: ${JSON.stringify(impairment)}`)
  if (direction === 'both') return links.impairBoth(node, peers, impairment)
  if (direction === 'inbound') return links.impair(peers, [node], impairment)
  return links.impair([node], peers, impairment)
}
