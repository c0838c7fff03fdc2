// The `mirror` scenario. An operator mirrors a site, destroys either side, promotes the mirror while the old primary
// is running or not, and fails back. With `acks: 'both'` nothing that a client saw is lost, and there is no gap;
// otherwise the result is a prefix. No offset is reused, and the old primary stops.
// SIMULATION_LOG=1 prints the steps and the warnings.

import { isBlockKey } from '../../../loglets/block/keys.ts'
import { type Chain, decodeChain, isPromotionGap } from '../../../loglets/chain.ts'
import { handOver } from '../../../loglets/metastore/handover.ts'
import { completeCopyOf } from '../../../loglets/mirror/mirror-chain.ts'
import { promoteMirror } from '../../../loglets/mirror/promote.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { checkCompleteness, lacksState } from '../../../loglets/virtual-log/completeness.ts'
import { brokerErrors } from '../broker-errors.ts'
import { unavailable } from '../expected-errors.ts'
import type { RunResult } from '../log-scenario.ts'
import { isLowered } from '../lowered-limits.ts'
import { check } from '../service/checks.ts'
import { Strict } from '../strict.ts'
import { Process, StalledError, World } from '../world.ts'
import { History } from './history.ts'
import { MirrorOperator, progressMs } from './mirror-operator.ts'
import { bucketProvider, SimBucket, SimMetaStore } from './sim-bucket.ts'
import { failbackDirectoryId, Site, type SiteOptions } from './site.ts'
import { SiteClients } from './site-clients.ts'

const runMs = 900_000

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export async function mirrorScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const run = new MirrorRun(world)
  await world
    .run(() => run.main(), runMs)
    .catch((error: unknown) => {
      if (!(error instanceof StalledError) || !run.isBeyondAssumption()) throw error
    })
  return { digest: world.digest(), events: world.events, states: run.states }
}

interface Primary {
  readonly site: Site
  readonly clients: SiteClients
}

class MirrorRun {
  readonly states = new Map<string, number>()
  private readonly world: World
  private readonly driver: Process
  private readonly strict: Strict
  private readonly history = new History()
  private readonly buckets = new Map<string, SimBucket>()
  private readonly operators = new Map<Site, MirrorOperator>()
  private readonly sites: Site[] = []

  constructor(world: World) {
    this.world = world
    this.driver = new Process(world)
    this.strict = new Strict(world, state => this.count(state))
  }

  async main(): Promise<void> {
    const { rng } = this.world
    let primary = await this.startSite(rng.chance(0.25) ? { tierTo: this.createTier() } : {})
    for (let round = 0; ; round++) {
      const bucket = await this.mirrorAndPromote(primary)
      const promoted = await this.startSite({ specs: [bucket.spec], metaStore: bucket.metaStore })
      await this.readBack(promoted)
      await this.checkFence(primary)
      if (round === 1 || rng.chance(0.5)) return
      primary = rng.chance(0.7) ? await this.failBack(promoted, bucket) : promoted
    }
  }

  isBeyondAssumption(): boolean {
    return this.sites.some(site => !site.isDestroyed && site.cluster.isBeyondAssumption())
  }

  private count(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
  }

  private readonly reached = (state: string): void => {
    this.count(state)
    this.world.trace(`${this.world.now} ${state}`)
    if (process.env.SIMULATION_LOG === '1') console.log(Math.round(this.world.now), state)
  }

  private get common(): Pick<SiteOptions, 'world' | 'driver' | 'strict' | 'reached'> {
    const { world, driver, strict, reached } = this
    return { world, driver, strict, reached }
  }

  private createTier(): string {
    const bucket = new SimBucket(this.world, 'tier')
    bucket.heal()
    this.buckets.set(bucket.spec, bucket)
    return bucket.spec
  }

  private async startSite(
    log: Pick<SiteOptions, 'specs' | 'metaStore' | 'tierTo'>,
  ): Promise<Primary> {
    const onReseed = (): void => {
      this.reached('seeded again')
      if (this.operators.get(site)?.mayReseed === false)
        this.world.fail(new Error('the log was trimmed past a mirror that was within the limit'))
    }
    const site: Site = new Site({ ...this.common, ...log, buckets: this.buckets, onReseed })
    const clients = new SiteClients(this.world, this.driver, this.history, site)
    this.sites.push(site)
    await site.start()
    await this.withProgress('the start', site, clients.start())
    return { site, clients }
  }

  /** Under some faults, nothing may finish until they end. */
  private async withProgress<T>(name: string, site: Site, work: Promise<T>): Promise<T> {
    const isDone = await Promise.race([work.then(() => true), this.driver.sleep(20_000)])
    if (isDone !== true) await site.heal()
    return this.strict.within(name, 2 * progressMs, work)
  }

  /** @returns the bucket of the promoted mirror */
  private async mirrorAndPromote({ site, clients }: Primary): Promise<SimBucket> {
    const { driver, history, reached, world } = this
    const { rng } = world
    const createBucket = (): SimBucket => {
      const bucket = new SimBucket(world, `mirror-${this.buckets.size}`)
      this.buckets.set(bucket.spec, bucket)
      return bucket
    }
    const operator = new MirrorOperator({ ...this.common, history, site, clients, createBucket })
    this.operators.set(site, operator)
    await driver.latency(1500)
    if (site.brokers.some(broker => broker.describeLog().trim > 0))
      reached('mirror of a trimmed log')
    await this.withProgress('the first copy', site, operator.start())
    for (let tasks = rng.int(4); tasks > 0; tasks--) {
      await driver.latency(500)
      await this.withProgress('a task', site, operator.doSomething())
    }
    if (rng.chance(0.4)) await this.withProgress('the repair', site, operator.loseObjects())
    if (rng.chance(0.3)) await operator.checkProgress()
    if (site.isTiered) await driver.latency(15_000)
    await this.withProgress('the last step', site, operator.finish())
    await driver.sleep(rng.pick([30, 1500]) * rng.next())
    const isDestroyed = rng.chance(0.5)
    if (isDestroyed) site.destroy()
    reached(isDestroyed ? 'primary destroyed' : 'primary still running')
    const { assumeLoss, bucket, mayReseed } = operator
    const chain = await this.promote(bucket, assumeLoss)
    const { position = 0, wasSynchronous } = chain.promotion ?? {}
    operator.stop()
    const lost = history.promote(
      site,
      position,
      isPromotionGap(chain, position),
      mayReseed || assumeLoss,
    )
    if (assumeLoss) reached('promoted with assumeLoss')
    reached(`promoted ${wasSynchronous ? 'a synchronous' : 'an asynchronous'} mirror`)
    if (lost > 0) reached('records lost')
    return operator.bucket
  }

  /** As a start with `promote` does. The process may die at any step. */
  private async promote(bucket: SimBucket, assumeLoss: boolean): Promise<Chain> {
    const { driver, reached, strict, world } = this
    const { rng } = world
    for (;;) {
      const process = new Process(world)
      const registry = new LogletRegistry([bucketProvider(world, process, this.buckets)])
      const common = { registry, clock: process, random: rng }
      const metaStore = bucket.openMetaStore(process, true)
      const readChain = async (): Promise<Chain> => {
        const chain = decodeChain((await metaStore.read()).value as Uint8Array)
        if (chain.mirrorOf?.previous !== undefined) this.count('promoted the previous copy')
        if (chain.segments.some(({ isTrimmed }) => isTrimmed))
          this.count('promoted with a deleted segment')
        return completeCopyOf(chain)
      }
      const attempt = strict.call('promote', unavailable, async () => {
        const found = await checkCompleteness({ ...common, readChain, applied: 0, isAlone: false })
        check(found.missing.length === 0, `the mirror lacks objects: ${found.missing[0]?.detail}`)
        check(
          !lacksState(found),
          `the mirror has no usable checkpoint: ${found.checkpointProblems.join('; ')}`,
        )
        return promoteMirror({ ...common, metaStore, spec: bucket.spec, assumeLoss })
      })
      const result = await (rng.chance(0.3)
        ? Promise.race([attempt, driver.latency(300)])
        : attempt)
      process.kill()
      if (result !== undefined) return result.chain
      reached('promotion interrupted')
    }
  }

  private async readBack({ site }: Primary): Promise<void> {
    const codes = brokerErrors.read
    const read = site.retry('read back', codes, broker => this.history.readBack(site, broker))
    await this.withProgress('the read', site, read)
    this.reached('read back')
  }

  /** An old primary that is written stops on all nodes. */
  private async checkFence({ site, clients }: Primary): Promise<void> {
    if (site.isDestroyed) return
    this.operators.get(site)?.bucket.heal()
    await site.heal()
    if (!clients.isActive) await this.operators.get(site)?.pauseFencedPrimary()
    clients.isActive = true
    // Without a quorum, the last nodes serve nothing, and may not be able to learn why. A new disk has no vote.
    const { cluster, fenced } = site
    const isFenced = (): boolean =>
      fenced.size > cluster.nodes.length / 2 ||
      (fenced.size > 0 && site.brokers.length === 0 && cluster.nodes.some(({ store }) => store > 0))
    await this.strict.until('the fence', progressMs, isFenced)
    site.destroy()
    this.reached('old primary fenced')
  }

  /** The metastore leaves the bucket, the records follow, and the bucket is retired. */
  private async failBack(promoted: Primary, bucket: SimBucket): Promise<Primary> {
    promoted.site.destroy()
    const metaStore = Object.assign(new SimMetaStore(), { birth: failbackDirectoryId })
    await handOver({
      from: bucket.metaStore,
      to: metaStore,
      name: 'local',
      node: 'n1',
      store: failbackDirectoryId,
    })
    const primary = await this.startSite({ metaStore })
    const { site } = primary
    const [spec = ''] = site.cluster.specs
    const moved = site.retry('move', [...brokerErrors.moveSegment, 'LOG_LOST'], async broker => {
      await broker.switchLog(spec)
      for (const { index } of broker
        .describeLog()
        .segments.filter(each => each.spec === bucket.spec))
        await broker.moveSegment(index, spec)
    })
    await this.withProgress('the move', site, moved)
    // Beyond that limit, the chain does not record unused loglets, so they cannot be told from another log's.
    if (!isLowered('chain.notes')) await this.retire(site, bucket)
    await this.readBack(primary)
    this.reached('failed back')
    return primary
  }

  private async retire(site: Site, bucket: SimBucket): Promise<void> {
    bucket.isPartitioned = false
    const codes = [...brokerErrors.moveSegment, 'INVALID_REQUEST']
    const retired = site.retry('retire', codes, broker => broker.retirePrefix(bucket.spec))
    await this.withProgress('the retirement', site, retired)
    check(!bucket.keys.some(isBlockKey), 'a retired bucket still has blocks')
    this.reached('retired')
  }
}
