// The brokers of one log, in one building. All SimCluster faults occur, and the site can be destroyed.

import type { Broker } from '../../../broker/broker.ts'
import type { BrokerLogger } from '../../../broker/core/host/logger.ts'
import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import { removeMirror } from '../../../broker/start/open-mirror.ts'
import type { MetaStore } from '../../../loglets/metastore/metastore.ts'
import { hasCode } from '../../../wire/errors.ts'
import { brokerLogLines } from '../broker-errors.ts'
import { chainChangeErrors } from '../expected-errors.ts'
import { cleaningSettings, exchangeCheckpoints, openBroker } from '../sim-broker.ts'
import { SimCluster, type SimNode, type Started } from '../sim-cluster.ts'
import { SimStore } from '../sim-store.ts'
import type { Codes, LogLines, Strict } from '../strict.ts'
import type { Process, World } from '../world.ts'
import { bucketProvider, type SimBucket } from './sim-bucket.ts'

export interface SiteOptions {
  readonly world: World
  readonly driver: Process
  readonly strict: Strict
  readonly reached: (state: string) => void
  readonly buckets: ReadonlyMap<string, SimBucket>
  /** Where its log is, and may be switched to. Default: on its nodes. */
  readonly specs?: readonly string[]
  /** The metastore of a log that exists. */
  readonly metaStore?: MetaStore
  /** The bucket that it moves its segments to, after two seconds. */
  readonly tierTo?: string
  /** Called when a mirror that was complete is seeded again. */
  readonly onReseed: () => void
}

interface Running {
  readonly broker: Broker
  /** Settles when its process ends. */
  readonly died: Promise<undefined>
}

/** A run lasts for many seconds, so the background work is less frequent than in other scenarios. */
const settings = {
  ...cleaningSettings,
  stateCommitIntervalMs: 1000,
  stampEveryMs: 400,
  sessionTimeoutMs: 2000,
  groupSweepIntervalMs: 5000,
  retentionCheckIntervalMs: 500,
  logCleanerBackoffMs: 5000,
  logSizeTargetPercent: 200,
}
export const failbackDirectoryId = 'local'
const reseedLine = 'the log has a gap after the mirror'
const logLines: LogLines = {
  ...brokerLogLines(false),
  'cannot write to the mirror': [],
  'cannot read the chain': [],
  'could not move a log segment to tiered storage': [],
  'waiting for the mirror': [],
  'promote the mirror': [],
  'the mirror lacks objects': [],
  'the mirror was removed': [],
  [reseedLine]: [],
}

export class Site {
  readonly cluster: SimCluster
  /** The nodes that have stopped with NODE_FENCED. */
  readonly fenced = new Set<SimNode>()
  isChaotic = true
  isDestroyed = false
  private readonly options: SiteOptions
  private readonly stores = new Map<SimNode, MemoryStore>()
  private readonly running = new Map<SimNode, Running>()
  private readonly exits = new Map<SimNode, () => void>()
  /** The setting `removeMirror`. */
  private removedId = ''
  private faults: Promise<void> = Promise.resolve()

  constructor(options: SiteOptions) {
    const { world, buckets, reached } = options
    const size = world.rng.pick([1, 3, 3])
    const specs = size === 1 ? ['native,replicas=1'] : ['native', 'striped:2,servers=shared:native']
    this.options = options
    this.cluster = new SimCluster({
      specs,
      ...options,
      size,
      providers: process => [bucketProvider(world, process, buckets)],
      reached: state => reached(state.startsWith('crash') ? 'crash' : state),
      onStarted: started => this.serve(started),
      onCrash: node => this.onExit(node),
      onWiped: node => this.stores.delete(node),
    })
  }

  get isTiered(): boolean {
    return this.options.tierTo !== undefined
  }

  get brokers(): readonly Broker[] {
    return [...this.running.values()].map(({ broker }) => broker)
  }

  /** Whether each node runs a broker for which the condition holds. */
  everywhere(holds: (broker: Broker) => boolean): boolean {
    return this.running.size === this.cluster.nodes.length && this.brokers.every(holds)
  }

  async start(): Promise<void> {
    await this.cluster.startAll()
    this.faults = this.injectFaults()
    this.faults.catch(error => this.options.world.fail(error))
  }

  /** Resolves once the last fault has ended. */
  async heal(): Promise<void> {
    this.isChaotic = false
    await this.faults
    this.cluster.heal()
  }

  /** For brokers that cannot finish their replay without the mirror. */
  async restartWithout(mirrorId: string): Promise<void> {
    await this.heal()
    this.removedId = mirrorId
    for (const node of this.cluster.nodes) this.cluster.restart(node)
  }

  destroy(): void {
    this.isChaotic = false
    this.isDestroyed = true
    this.cluster.stop()
  }

  /** Runs a request on some broker. Undefined if it fails with one of the codes, or its broker stops. */
  async use<T>(
    name: string,
    codes: Codes,
    work: (broker: Broker) => Promise<T>,
  ): Promise<T | undefined> {
    const { driver, strict, world } = this.options
    const chosen = this.running.get(world.rng.pick(this.cluster.nodes))
    const result =
      chosen &&
      (await Promise.race([strict.call(name, codes, () => work(chosen.broker)), chosen.died]))
    if (result === undefined) await driver.sleep(10)
    return result
  }

  /** Like {@link use}, until it succeeds. */
  async retry<T>(name: string, codes: Codes, work: (broker: Broker) => Promise<T>): Promise<T> {
    for (;;) {
      const result = await this.use(name, codes, async broker => ({ value: await work(broker) }))
      if (result !== undefined) return result.value
    }
  }

  private async injectFaults(): Promise<void> {
    const { driver } = this.options
    for (await driver.latency(2000); this.isChaotic; await driver.latency(2000))
      await this.cluster.injectFault()
  }

  private async serve(started: Started): Promise<void> {
    const { buckets, strict, tierTo = '', world } = this.options
    const { log, node, process, net } = started
    const store = this.stores.get(node) ?? new MemoryStore()
    this.stores.set(node, store)
    const died = new Promise<undefined>(resolve => this.exits.set(node, () => resolve(undefined)))
    const stopIfFenced = (error: unknown): boolean => {
      if (!hasCode(error, ['NODE_FENCED'])) return false
      process.kill()
      this.fenced.add(node)
      this.onExit(node)
      return true
    }
    const others = (): readonly string[] =>
      this.cluster.nodes.flatMap(other => (other !== node && other.process.alive ? other.id : []))
    const logger = this.createLogger()
    const remove = (): Promise<true> => removeMirror(log, this.removedId, logger).then(() => true)
    while ((await strict.call('remove at the start', chainChangeErrors, remove)) !== true)
      await process.sleep(20)
    const broker = await openBroker(
      strict,
      started,
      {
        random: world.rng,
        store: new SimStore(store, process),
        checkpoints: exchangeCheckpoints(this.cluster, started),
        settings: { ...settings, tierTo, tierAfterMs: 2000 },
        logger,
        mirror: {
          openMetaStore: spec => (buckets.get(spec) as SimBucket).openMetaStore(process),
          cluster: { net, others },
          buckets: {
            openStore: spec => (buckets.get(spec) as SimBucket).openStore(process),
            allowWrites() {},
          },
          directoryIds: () => [failbackDirectoryId],
        },
        onFatal: error => stopIfFenced(error) || started.fail(error),
      },
      stopIfFenced,
    )
    if (process.alive) this.running.set(node, { broker, died })
  }

  private createLogger(): BrokerLogger {
    const logger = this.options.strict.logger(logLines)
    const warn: BrokerLogger['warn'] = (fields, message) => {
      if (process.env.SIMULATION_LOG === '1')
        console.log(Math.round(this.options.world.now), message, JSON.stringify(fields))
      if (message.startsWith(reseedLine)) this.options.onReseed()
      logger.warn(fields, message)
    }
    return { ...logger, warn }
  }

  private onExit(node: SimNode): void {
    this.exits.get(node)?.()
    this.running.delete(node)
  }
}
