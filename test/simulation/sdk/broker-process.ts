// A standalone broker with its gateway and applications, in virtual time. Its log is in memory, but survives a crash.

import { applications } from '../../../broker/applications/index.ts'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { Broker } from '../../../broker/broker.ts'
import type { Settings } from '../../../broker/core/config/settings.ts'
import type { BrokerOptions } from '../../../broker/core/engine/broker-options.ts'
import { memorySpace } from '../../../broker/core/host/log-space.ts'
import type { BrokerLogger } from '../../../broker/core/host/logger.ts'
import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import { Connection } from '../../../broker/gateway/connection.ts'
import { encodeChain, extend, lastSegment } from '../../../loglets/chain.ts'
import { type LogletParams, lsn } from '../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { InvariantError } from '../log-model.ts'
import { check } from '../service/checks.ts'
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

interface Storage {
  readonly loglets: MemoryLogletProvider
  readonly metaStore: MemoryMetaStore
  readonly store: MemoryStore
  readonly disk: SimDisk
}

type StartOptions = Pick<BrokerOptions, 'directoryCopyId' | 'firstTopicId' | 'settings'>

export class BrokerProcess {
  readonly settings: Settings
  /** Whether the log has a range that was lost in a power cut. */
  hasLoss = false
  readonly #world: World
  #storage: Storage
  #running: Incarnation | undefined

  /** The settings are not validated, so limits may be lower than in production. */
  constructor(world: World, settings: Partial<Settings>) {
    this.#world = world
    // The default budget depends on the machine.
    this.settings = { ...resolveSettings(), memoryBudgetBytes: 1 << 30, ...settings }
    this.#storage = this.#createStorage()
  }

  /** Undefined while the broker is down. */
  get node(): ServiceNode | undefined {
    return this.#running?.node
  }

  async start({ settings: overrides, ...options }: StartOptions = {}): Promise<void> {
    const settings = { ...this.settings, ...overrides }
    const loop = new EventLoop(this.#world)
    const ports = { clock: loop, random: this.#world.rng }
    const onFatal = (error: Error): void => void (loop.alive && this.#world.fail(error))
    const logger: BrokerLogger = {
      info: () => {},
      warn: (_, message) => void loop.warnings.push(message),
      error: (fields, message) => {
        if (this.hasLoss && 'code' in fields && fields.code === 'LOG_LOST') return
        onFatal(new InvariantError(`the broker logged "${message}" ${JSON.stringify(fields)}`))
      },
    }
    const { disk, loglets, store } = this.#storage
    const log = await this.#openLog(loop)
    const broker = await Broker.open({
      ...ports,
      ...options,
      disk: loop.disk(disk, () => 1),
      defer: loop.defer,
      log,
      store: new SimStore(store, loop),
      applications: applications.flatMap(({ state }) => state ?? []),
      checkpointsDir,
      nodeId: 'n1',
      space: memorySpace(loglets),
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

  /** Replaces the stopped broker's storage by a copy of the entries below `end`, which MUST precede any loss. */
  async restore(end: number): Promise<void> {
    const loop = new EventLoop(this.#world)
    const original = await this.#openLog(loop)
    this.#storage = this.#createStorage()
    this.hasLoss = false
    const copy = await this.#openLog(loop)
    for (let at = 0; at < end; at++) {
      const [item] = await original.readNext(lsn(at), lsn(at + 1), 1)
      check(item?.kind === 'entry', `position ${at} has no entry`)
      await copy.append([item.bytes])
    }
    await Promise.all([original.close(), copy.close()])
  }

  /** Marks the stopped broker's open segment as lost from `from` on, as a start after a power cut does. */
  async cutPower(from: number): Promise<void> {
    const log = await this.#openLog(new EventLoop(this.#world))
    const { chain } = log
    const { index, start } = lastSegment(chain)
    const plan = { id: this.#world.rng.hex(8), spec: 'memory' }
    const end = lsn((await log.checkTail()) + 1)
    await log.close()
    const { loglets, metaStore } = this.#storage
    await loglets.create(plan.id, { options: {} } as LogletParams)
    await metaStore.write(
      encodeChain(extend(chain, index, end, plan, lsn(Math.max(from, start)))),
      chain.version,
    )
    this.#storage = { ...this.#createStorage(), loglets, metaStore }
    this.hasLoss = true
  }

  #createStorage(): Storage {
    const loglets = new MemoryLogletProvider({ bytesMax: this.settings.memoryLogletBytesMax })
    return {
      loglets,
      metaStore: new MemoryMetaStore(),
      store: new MemoryStore(),
      disk: new SimDisk(),
    }
  }

  #openLog(clock: EventLoop): Promise<VirtualLog> {
    const { loglets, metaStore } = this.#storage
    const registry = new LogletRegistry([loglets])
    return VirtualLog.open({
      clock,
      random: this.#world.rng,
      metaStore,
      registry,
      initialSpec: 'memory',
    })
  }
}
