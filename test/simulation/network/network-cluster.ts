// The cluster of the `network` and `disks` scenarios, with one client for each broker, and the checks on what they see.

import type { Segment } from '../../../loglets/chain.ts'
import { nativePlacements } from '../../../loglets/native/placement.ts'
import { SimDeployment } from '../operator/sim-deployment.ts'
import { check } from '../service/checks.ts'
import type { Rng, World } from '../world.ts'
import { FailoverClient, type Operation, topic } from './failover-client.ts'
import type { FaultTarget } from './faults.ts'

const specs = [
  'native',
  'native',
  'native,replicas=3',
  'striped:auto:native',
  'striped:auto:native',
  'striped:2:native',
]
const label = 'log'
const pollMs = 100
/** A node counts as slow only from 80 ms on, so the others may wait about that long for it. */
const latencySlackMs = 100

export interface ClusterShape {
  readonly size: number
  readonly spec: string
  /** Three racks, which the nodes take in turn. */
  readonly hasRacks?: boolean
  /** All nodes but n2 have the label of the spec. */
  readonly hasLabel?: boolean
}

export class NetworkCluster {
  readonly deployment: SimDeployment
  readonly nodes: readonly string[]
  readonly clients: readonly FailoverClient[]
  readonly hasRacks: boolean
  private readonly stripesMin: number
  /** The newest segment that any node has seen. */
  private newest: Segment | undefined
  /** The longest operation before the first fault. */
  private baselineMs = 0

  constructor(world: World, shape = drawShape(world.rng)) {
    const { size, spec, hasRacks = false, hasLabel = false } = shape
    this.hasRacks = hasRacks
    this.deployment = new SimDeployment(world, size, {
      specs: [spec],
      topologyOf: node => ({
        ...(hasRacks && { rack: `r${Number(node.slice(1)) % 3}` }),
        ...(hasLabel && node !== 'n2' && { label: [label] }),
      }),
      flags: {},
      diskBytes: 48 << 20,
    })
    this.stripesMin = spec.includes(':auto:') ? size - Number(hasLabel) : 1
    this.nodes = this.deployment.operator.nodes
    this.clients = this.nodes.map((node, i) => new FailoverClient(this.deployment, node, i))
    this.deployment.print(`${size} nodes${hasRacks ? ' in racks' : ''} on ${spec}`)
  }

  get segment(): Segment {
    return this.newest as Segment
  }

  get sequencers(): readonly string[] {
    return nativePlacements(this.segment).map(({ sequencer }) => sequencer.node)
  }

  /** How many nodes may fail at once, so that each replica set of the open segment keeps a majority. */
  get faultTolerance(): number {
    const sizes = nativePlacements(this.segment).map(({ servers }) => servers.length)
    return Math.floor((Math.min(...sizes) - 1) / 2)
  }

  /** The node with all of its links. */
  target(node: string): FaultTarget {
    return { deployment: this.deployment, node, peers: this.nodes.filter(peer => peer !== node) }
  }

  /** Whether one of these nodes reports a slow link to another. */
  hasSlowLink(nodes: readonly string[]): boolean {
    return nodes.some(node => {
      const { links } =
        this.deployment.machine(node).node?.context.cluster?.links.describe(node) ?? {}
      return links?.some(({ to, state }) => state === 'slow' && nodes.includes(to))
    })
  }

  /** Runs `plan` while the clients work. Then they read all their records, with the faults that `plan` has left. */
  async run(plan: () => Promise<void>): Promise<void> {
    const { clients, deployment } = this
    const { clock, operator, request, strict, world } = deployment
    await operator.startCluster()
    await request('n1', 'createTopic', { topic, partitions: clients.length })
    const working = Promise.all(clients.map(client => client.run()))
    Promise.all([working, this.poll()]).catch(error => world.fail(error))
    await clock.sleep(1500)
    // The first segment may have been opened before all links were up.
    await strict.until('all stripes', 5000, () => this.sequencers.length >= this.stripesMin)
    this.baselineMs = Math.max(...clients.flatMap(client => this.durations(client, 0)))
    await plan()
    for (const client of clients) client.isStopped = true
    await strict.within('the last writes', 30_000, working)
    const reading = Promise.all(clients.map(client => client.readBack(0)))
    await strict.within('reading all records', 30_000, reading)
    for (const node of this.nodes) {
      const { findings = [] } = deployment.machine(node).node?.broker.health() ?? {}
      check(!findings.some(({ code }) => code === 'SEGMENT_LOST'), `${node} reports a loss`)
    }
  }

  /** Checks that no operation of the client has waited longer than `msMax` after `since`. */
  checkPause(client: FailoverClient, since: number, msMax: number): void {
    const ms = Math.round(Math.max(...this.durations(client, since)))
    check(ms <= msMax, `${describe(client)} waited ${ms} ms, the limit is ${msMax}`)
  }

  /** Checks that the client's median write and read after `since` took at most about twice the usual time. */
  checkSpeed(client: FailoverClient, since: number): void {
    const msMax = Math.round(2 * this.baselineMs + latencySlackMs)
    for (const kind of ['write', 'read'] as const) {
      const sorted = this.durations(client, since, kind).toSorted((a, b) => a - b)
      const ms = Math.round(sorted[(sorted.length - 1) >> 1] ?? Infinity)
      check(
        ms <= msMax,
        `the median ${kind} of ${describe(client)} took ${ms} ms, the limit is ${msMax}`,
      )
    }
  }

  checkNoHint(client: FailoverClient, since: number): void {
    check(client.hintedAt < since, `${describe(client)} was told to leave a healthy broker`)
  }

  checkNewSegments(after: Segment, countMax: number): void {
    const count = this.segment.index - after.index
    check(count <= countMax, `the log has ${count} new segments, the limit is ${countMax}`)
  }

  /** How long each operation has waited after `since`, including the one that is pending. */
  private durations(
    client: FailoverClient,
    since: number,
    only?: Operation['kind'],
  ): readonly number[] {
    const { now } = this.deployment.world
    return client.operations.flatMap(({ kind, startedAt, endedAt = now }) =>
      endedAt < since || kind !== (only ?? kind) ? [] : endedAt - Math.max(since, startedAt),
    )
  }

  private async poll(): Promise<void> {
    const { deployment } = this
    for (; ; await deployment.clock.sleep(pollMs)) {
      for (const client of this.clients) client.checkBroker()
      for (const node of this.nodes) {
        const last = deployment.machine(node).log?.chain.segments.at(-1)
        if (last === undefined || last.index <= (this.newest?.index ?? -1)) continue
        this.newest = last
        deployment.print(
          `segment ${last.index}: ${last.placement?.join(' ').replace(/@[\w-]+/g, '')}`,
        )
      }
    }
  }
}

function drawShape(rng: Rng): ClusterShape {
  // Five nodes take four times as long to simulate as three.
  const size = rng.chance(0.8) ? 3 : rng.pick([4, 4, 5, 5, 5, 5, 5, 5, 5, 7])
  const hasRacks = rng.chance(0.2)
  const hasLabel = size > 3 && rng.chance(0.2)
  const base = size >= 5 && rng.chance(0.3) ? 'striped:auto:native,replicas=5' : rng.pick(specs)
  const spec = hasLabel ? `${rng.pick(specs)},on=${label}` : base
  return { size, spec, hasRacks, hasLabel }
}

function describe({ home, broker }: FailoverClient): string {
  return home === broker ? `the client of ${home}` : `the client of ${home} (now on ${broker})`
}
