// A standalone broker with its gateway and applications, in virtual time. Its log is in memory, but survives a crash.

import { applications } from '../../../broker/applications/index.ts'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { Broker } from '../../../broker/broker.ts'
import type { Settings } from '../../../broker/config/settings.ts'
import { Connection } from '../../../broker/gateway/connection.ts'
import { memorySpace } from '../../../broker/host/log-space.ts'
import type { BrokerLogger } from '../../../broker/host/logger.ts'
import { MemoryStore } from '../../../broker/state/store/memory-store.ts'
import { MemoryLogletProvider } from '../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { InvariantError } from '../log-model.ts'
import { ServiceNode } from '../service/service-node.ts'
import { checkpointsDir } from '../sim-broker.ts'
import { SimDisk } from '../sim-disk.ts'
import { SimStore } from '../sim-store.ts'
import type { World } from '../world.ts'
import { type Network, SocketPair } from './socket-pair.ts'
import { EventLoop } from './virtual-time.ts'

interface Incarnation {
  readonly loop: EventLoop
  readonly log: VirtualLog
  readonly node: ServiceNode
  readonly sockets: SocketPair[]
}

export class BrokerProcess {
  readonly settings: Settings
  readonly #world: World
  readonly #loglets: MemoryLogletProvider
  readonly #metaStore = new MemoryMetaStore()
  readonly #store = new MemoryStore()
  readonly #disk = new SimDisk()
  #running: Incarnation | undefined

  /** The settings are not validated, so limits may be lower than in production. */
  constructor(world: World, settings: Partial<Settings>) {
    this.#world = world
    // The default budget depends on the machine.
    this.settings = { ...resolveSettings(), memoryBudgetBytes: 1 << 30, ...settings }
    this.#loglets = new MemoryLogletProvider({ bytesMax: this.settings.memoryLogletBytesMax })
  }

  /** Undefined while the broker is down. */
  get node(): ServiceNode | undefined {
    return this.#running?.node
  }

  async start(): Promise<void> {
    const { settings } = this
    const loop = new EventLoop(this.#world)
    const ports = { clock: loop, random: this.#world.rng }
    const onFatal = (error: Error): void => void (loop.alive && this.#world.fail(error))
    const logger: BrokerLogger = {
      info: () => {},
      warn: (_, message) => void loop.warnings.push(message),
      error: (fields, message) =>
        onFatal(new InvariantError(`the broker logged "${message}" ${JSON.stringify(fields)}`)),
    }
    const log = await VirtualLog.open({
      ...ports,
      metaStore: this.#metaStore,
      registry: new LogletRegistry([this.#loglets]),
      initialSpec: 'memory',
    })
    const broker = await Broker.open({
      ...ports,
      disk: loop.disk(this.#disk, () => 1),
      defer: loop.defer,
      log,
      store: new SimStore(this.#store, loop),
      applications: applications.flatMap(({ state }) => state ?? []),
      checkpointsDir,
      nodeId: 'n1',
      space: memorySpace(this.#loglets),
      settings,
      logger,
      onFatal,
    })
    const services = { broker, settings, logger, applications, directory: undefined }
    const node = new ServiceNode({ ...services, name: 'n1', process: loop, brokers: () => [] })
    this.#running = { loop, log, node, sockets: [] }
  }

  /** Like SIGKILL. Connections are refused until the next {@link start}. */
  kill(): void {
    if (this.#running === undefined) return
    const { loop, log, sockets } = this.#running
    this.#running = undefined
    for (const socket of sockets) socket.reset()
    loop.kill()
    // Otherwise the next incarnation's appends would wake this one.
    void log.close()
  }

  /** Undefined while the broker is down. */
  accept(client: EventLoop, network: Network): SocketPair | undefined {
    if (this.#running === undefined) return undefined
    const { loop, node, sockets } = this.#running
    const pair = new SocketPair(this.#world, network, client, loop)
    sockets.push(pair)
    const { register, unregister } = node.gateway.registry
    const operations = new Map(Object.entries(node.services.operations))
    pair.toBroker.push(() =>
      register(new Connection(node.context, operations, pair.server, unregister)),
    )
    return pair
  }
}
