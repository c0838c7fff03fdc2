// A healthy simulated cluster, of which n1 must report the finding.

import { expect } from 'vitest'
import { Broker } from '../../../../../broker/broker.ts'
import { type Settings } from '../../../../../broker/core/config/settings.ts'
import type { FindingCode } from '../../../../../broker/core/host/finding-codes.ts'
import { silentLogger } from '../../../../../broker/core/host/logger.ts'
import { featureLevel } from '../../../../../broker/core/state/feature-level.ts'
import { hasCode } from '../../../../../wire/errors.ts'
import { type Frame } from '../../../../../wire/frames/frame.ts'
import { fatalErrors, peerUrlOf, SimMachine } from '../../../../simulation/operator/sim-machine.ts'
import { SimPeers } from '../../../../simulation/operator/sim-peers.ts'
import { SimConnection } from '../../../../simulation/service/sim-connection.ts'
import { Strict } from '../../../../simulation/strict.ts'
import { Process, World } from '../../../../simulation/world.ts'
import { type Provocation } from './provocation.ts'
import { type Simulated, simulated } from './simulated.ts'

type Flags = Partial<Pick<Settings, 'rack' | 'label' | 'acceptLoss' | 'assumeLoss'>>

export function onNodes(provoke: (nodes: SimNodes) => unknown, size = 3): Provocation {
  return simulated(world => new SimNodes(world, size), provoke, 120_000)
}

export class SimNodes implements Simulated {
  readonly world: World
  readonly clock: Process
  readonly strict: Strict
  readonly names: readonly string[]
  /** How far each machine's system clock is ahead. */
  readonly clockOffsetsMs = new Map<string, number>()
  /** For the next start of each node. */
  readonly flags = new Map<string, Flags>()
  /** The errors that the nodes have logged. */
  readonly errors: string[] = []
  /** The nodes that have exited with LOG_DIVERGED. */
  readonly diverged = new Set<string>()
  private readonly machines = new Map<string, SimMachine>()
  readonly peers: SimPeers

  constructor(world: World, size: number) {
    this.world = world
    this.clock = new Process(world)
    this.strict = new Strict(world, () => {})
    this.peers = new SimPeers(world)
    this.names = Array.from({ length: size }, (_, i) => `n${i + 1}`)
  }

  get observed(): Broker | undefined {
    return this.machine('n1').node?.broker
  }

  machine(name: string): SimMachine {
    return this.machines.get(name) as SimMachine
  }

  async start(): Promise<void> {
    for (const name of this.names) this.startEmpty(name)
    await this.untilHealthy()
  }

  /** Starts a node on a new disk. */
  startEmpty(name: string): void {
    const { names, peers, strict, world } = this
    const machine = new SimMachine({
      name,
      world,
      peers,
      strict,
      logger: {
        ...silentLogger,
        error: (fields, message) =>
          this.errors.push(`${name}: ${message} ${JSON.stringify(fields)}`),
      },
      flags: {
        peers: names.map(node => `${node}=${peerUrlOf(node)}`),
        loglet: `native,replicas=${Math.min(3, names.length)}`,
      },
      onFailure: error => {
        if (hasCode(error, ['LOG_DIVERGED'])) this.diverged.add(name)
        else strict.handler('the process ended with', fatalErrors)(error)
      },
      wallMs: () => this.clockOffsetsMs.get(name) ?? 0,
      startFlags: () => this.flags.get(name) ?? {},
      isServing: url => this.machine(new URL(url).hostname).node?.broker.isReady === true,
    })
    this.machines.set(name, machine)
    machine.start()
  }

  async kill(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.machine(name).stop('SIGKILL')
  }

  async restart(name: string, flags: Flags): Promise<void> {
    await this.machine(name).stop('SIGTERM')
    this.flags.set(name, flags)
    this.machine(name).start()
    await this.untilHealthy()
  }

  async request(operation: string, fields: Frame, via = 'n1'): Promise<void> {
    const connection = new SimConnection(this, this.machine(via).node ?? expect.unreachable())
    await connection.request('hello', { protocol: 1, client: 'test' })
    await connection.request(operation, fields)
  }

  write(value: string): Promise<void> {
    return this.request('publish', { records: [{ topic: 't', value }] })
  }

  reports(code: FindingCode, name = 'n1'): boolean {
    const { findings = [] } = this.machine(name).node?.broker.health() ?? {}
    return findings.some(each => each.code === code)
  }

  untilServing(...names: readonly string[]): Promise<void> {
    const isServing = (name: string): boolean => this.machine(name).node !== undefined
    return this.strict.until('the start', 60_000, () => names.every(isServing))
  }

  untilHealthy(): Promise<void> {
    const isHealthy = ({ node }: SimMachine): boolean =>
      node?.broker.health().status === 'ok' && node.broker.levels.has(featureLevel)
    return this.strict.until('health', 60_000, () => [...this.machines.values()].every(isHealthy))
  }
}
