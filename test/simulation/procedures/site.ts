// The operator's machines, and the last membership that was healthy. The latter limits how many directories the
// scenario may destroy.

import { SimClient } from '../operator/sim-client.ts'
import type { SimDirectory } from '../operator/sim-directory.ts'
import { SimPeers } from '../operator/sim-peers.ts'
import { Acks } from './acks.ts'
import { Clients } from './clients.ts'
import type { Context } from './context.ts'
import { type Flags, Host } from './host.ts'

const requestTimeoutMs = 10_000

export class Site {
  readonly context: Context
  readonly peers: SimPeers
  readonly client: SimClient
  readonly acks: Acks
  readonly clients: Clients
  /** The specs that the log is switched between. */
  readonly specs: readonly string[]
  /** The nodes that create the cluster. */
  readonly founders: readonly string[]
  /** The machines that should be members, whether they are started or not. */
  hosts: readonly Host[] = []
  /** The nodes that have lost their directory or were removed since the cluster was last healthy. */
  readonly damaged = new Set<string>()
  private lastHealthy: readonly Host[] = []
  private readonly byName = new Map<string, Host>()
  private readonly replicas: number
  private readonly loglet: string

  constructor(context: Context, size: number) {
    const { clock, print, rng, world } = context
    this.context = context
    this.founders = Array.from({ length: size }, (_, i) => `n${i + 1}`)
    this.replicas = size === 5 && rng.chance(0.5) ? 5 : 3
    this.specs = ['native', 'native', 'native', 'striped:auto:native', 'striped:2:native'].map(
      spec => (this.replicas === 5 ? `${spec},replicas=5` : spec),
    )
    this.loglet = rng.pick(this.specs)
    this.peers = new SimPeers(world)
    this.client = new SimClient({
      world,
      clock,
      print,
      requestTimeoutMs,
      nodeOf: name => this.byName.get(name)?.machine.node,
    })
    this.acks = new Acks(context)
    this.clients = new Clients(context, this.client, this.acks)
  }

  get names(): readonly string[] {
    return this.hosts.map(({ name }) => name)
  }

  get nextName(): string {
    return `n${this.byName.size + 1}`
  }

  /** How many directories the last healthy membership can lose. */
  get tolerance(): number {
    return Math.floor((Math.min(this.replicas, this.lastHealthy.length) - 1) / 2)
  }

  /** Installs the node `nextName` with an empty directory, without starting it. */
  install(flags: Flags): Host {
    const { acks, clients, context, loglet, nextName: name, peers } = this
    const host = new Host(context, {
      name,
      flags,
      loglet,
      peers,
      isServing: url => this.byName.get(new URL(url).hostname)?.isServing === true,
      onReport: report => acks.onReport(report),
    })
    this.byName.set(name, host)
    this.hosts = [...this.hosts, host]
    clients
      .keepWriting(name, () => host.machine.node !== undefined)
      .catch(error => context.world.fail(error))
    return host
  }

  /** Kills the node, and replaces its directory. The default is an empty one. */
  async replaceDirectory(host: Host, step: string, directory?: SimDirectory): Promise<void> {
    await host.stop('SIGKILL')
    this.context.step(step)
    host.machine.replaceDirectory(directory)
    this.damaged.add(host.name)
  }

  /** Kills the node. The operator no longer counts on its machine. */
  async abandon(host: Host, step: string): Promise<void> {
    await host.stop('SIGKILL')
    this.context.step(step)
    this.hosts = this.hosts.filter(each => each !== host)
    this.damaged.add(host.name)
  }

  /** Whether all machines are `ok`, and are the cluster's members. They then become the last healthy membership. */
  checkHealth(): boolean {
    const { hosts, names } = this
    const hasMembers = ({ machine }: Host): boolean => {
      const members = machine.node?.context.nodes?.().filter(({ joining }) => !joining) ?? []
      return members.length === names.length && members.every(({ node }) => names.includes(node))
    }
    if (!hosts.every(hasMembers) || !hosts.every(({ isOk }) => isOk)) return false
    this.lastHealthy = hosts
    this.damaged.clear()
    return true
  }

  wasHealthy(host: Host): boolean {
    return this.lastHealthy.includes(host)
  }

  /** A random machine. */
  pick(...except: readonly Host[]): Host {
    return this.context.rng.pick(this.hosts.filter(host => !except.includes(host)))
  }
}
