// The operator of one site and its mirror: commands, faults of the bucket, and the checks of progress once they end.

import type { Broker } from '../../../broker/broker.ts'
import type { MirrorChange } from '../../../broker/core/engine/mirror/mirror-admin.ts'
import { verifyMirror } from '../../../broker/core/engine/mirror/mirror-damage.ts'
import { knobs } from '../../../loglets/knob.ts'
import { brokerErrors } from '../broker-errors.ts'
import { unavailable } from '../expected-errors.ts'
import { isLowered } from '../lowered-limits.ts'
import { check } from '../service/checks.ts'
import type { Strict } from '../strict.ts'
import type { Process, World } from '../world.ts'
import type { History } from './history.ts'
import type { SimBucket } from './sim-bucket.ts'
import type { Site } from './site.ts'
import type { SiteClients } from './site-clients.ts'

export interface MirrorOperatorOptions {
  readonly world: World
  readonly driver: Process
  readonly strict: Strict
  readonly reached: (state: string) => void
  readonly history: History
  readonly site: Site
  readonly clients: SiteClients
  readonly createBucket: () => SimBucket
}

export const progressMs = 60_000
const commandErrors = [...brokerErrors.switch, 'LOGLET_LOST']

export class MirrorOperator {
  bucket: SimBucket
  /** Whether the log may have been trimmed past the mirror on purpose. */
  mayReseed = isLowered('mirror.heldBytes')
  /** Whether the brokers last said that the mirror must be promoted with `assumeLoss`. */
  assumeLoss = false
  private readonly options: MirrorOperatorOptions
  private acks: 'primary' | 'both' = 'primary'
  /** The chain's version after the last command; infinite during one. */
  private version = Infinity
  private isWatching = true
  private id = ''
  private hasLostObjects = false

  constructor(options: MirrorOperatorOptions) {
    this.options = options
    this.bucket = options.createBucket()
  }

  /** Resolves once the mirror can be promoted. */
  async start(): Promise<void> {
    this.watch().catch(error => this.options.world.fail(error))
    await this.startMirror()
    await this.untilComplete()
  }

  stop(): void {
    this.isWatching = false
  }

  async doSomething(): Promise<void> {
    const tasks = {
      outage: () => this.outage(),
      'pause in an outage': () => Promise.all([this.outage(), this.pause()]),
      pause: () => this.pause(),
      acks: () => this.startMirror(),
      handover: () => this.handOver(),
      switch: () => this.switchLog(),
      trim: () => this.trimPastMirror(),
      destroy: () => this.destroyMirror(),
    }
    const [name, task] = this.options.world.rng.pick(Object.entries(tasks))
    this.options.reached(`task: ${name}`)
    await task()
  }

  /** The last step before a promotion, which leaves the mirror in any mode. */
  async finish(): Promise<void> {
    const { clients, driver, reached, world } = this.options
    const ending = world.rng.pick(['none', 'none', 'handover', 'idle', 'pause', 'forced'] as const)
    if (ending === 'none') return
    await this.handOver()
    if (ending === 'idle') {
      clients.isActive = false
      await driver.sleep(1000)
      this.seePositions()
    } else if (ending !== 'handover') {
      this.bucket.isPartitioned = ending === 'forced'
      const paused = this.change({ action: 'pause' }).then(() => true)
      // If all brokers have crashed, none can finish its start without the mirror.
      if ((await Promise.race([paused, driver.sleep(10_000)])) !== true) this.bucket.heal()
      await paused
    }
    reached(`ending: ${ending}`)
  }

  /** A pause must not release the writes of a primary whose mirror was promoted. */
  async pauseFencedPrimary(): Promise<void> {
    const codes = [...commandErrors, 'NODE_FENCED']
    await this.options.site.use('pause', codes, broker => broker.changeMirror({ action: 'pause' }))
  }

  private seePositions(): void {
    const { history, site } = this.options
    for (const broker of site.brokers) history.seePosition(site, broker.snapshotPosition)
  }

  private async handOver(): Promise<void> {
    this.acks = 'both'
    await this.change({ action: 'handover' })
    while (!this.statuses().some(({ state }) => state === 'synchronous'))
      await this.options.driver.sleep(100)
    this.options.history.setSynchronous(true)
    this.assumeLoss = false
  }

  /** Without faults, the mirror catches up, is trimmed, gets no requests while the log is idle, and holds no trim. */
  async checkProgress(): Promise<void> {
    const { clients, driver, reached, site, strict } = this.options
    this.bucket.heal()
    await site.heal()
    const state = this.acks === 'both' ? 'synchronous' : 'asynchronous'
    const acked = clients.acked + 5
    await strict.until('the writes', progressMs, () => clients.acked >= acked)
    clients.isActive = false
    const isCaughtUp = (broker: Broker): boolean => {
      const status = broker.describeMirror()
      return status?.state === state && status.lagMs === 0 && status.problem === undefined
    }
    await strict.until(`the ${state} mirror`, progressMs, () => site.everywhere(isCaughtUp))
    reached(`caught up: ${state}`)
    if (!isLowered('mirror.heartbeats'))
      await strict.within('the idle mirror', progressMs, this.untilIdle())
    clients.isActive = true
    await driver.latency(500)
  }

  /** The cleaner's commands for the dead heartbeats are shipped, so the quiet periods are short. */
  private async untilIdle(): Promise<void> {
    const { driver, reached, site } = this.options
    for (;;) {
      const [{ requests }, tail] = [this.bucket, site.brokers[0]?.tail ?? 0]
      await driver.latency(500)
      const [broker] = site.brokers
      const hasHeartbeats = (broker?.tail ?? 0) > tail && broker?.describeMirror()?.lagMs === 0
      if (this.bucket.requests === requests && hasHeartbeats) return reached('idle')
    }
  }

  private async startMirror(): Promise<void> {
    this.acks = this.options.world.rng.pick(['primary', 'both'] as const)
    await this.change({ action: 'start', spec: this.bucket.spec, acks: this.acks })
  }

  private async change(change: MirrorChange): Promise<void> {
    const { history, site } = this.options
    this.version = Infinity
    history.setSynchronous(false)
    this.version = await site.retry(change.action, commandErrors, async broker => {
      await broker.changeMirror(change)
      this.id = broker.describeMirror()?.id ?? this.id
      this.assumeLoss = this.isUnnotified(broker)
      return broker.describeLog().version
    })
  }

  private async untilComplete(): Promise<void> {
    const { driver, site } = this.options
    while (!this.statuses().some(({ tail }) => tail !== undefined)) {
      await driver.sleep(100)
      if (this.options.world.rng.chance(0.02)) await site.heal()
    }
  }

  private isUnnotified(broker: Broker): boolean {
    return broker.describeLog().unnotifiedMirrors?.includes(this.bucket.spec) === true
  }

  /** The brokers that know of the last command. */
  private currentBrokers(): readonly Broker[] {
    return this.options.site.brokers.filter(
      broker => broker['engine'].options.log.chain.version >= this.version,
    )
  }

  private statuses(): readonly NonNullable<ReturnType<Broker['describeMirror']>>[] {
    return this.currentBrokers().flatMap(broker => broker.describeMirror() ?? [])
  }

  /** Takes the brokers at their word. */
  private async watch(): Promise<void> {
    const { driver, history } = this.options
    for (; this.isWatching; await driver.latency(100)) {
      this.assumeLoss &&= this.currentBrokers().every(broker => this.isUnnotified(broker))
      for (const { damage, state, tail = 0 } of this.statuses()) {
        check(damage === undefined || this.hasLostObjects, `a false alarm: ${damage?.detail}`)
        check(state !== 'diverged', 'the mirror has diverged')
        history.promise(tail)
        if (state === 'synchronous') history.setSynchronous(true)
      }
    }
  }

  private outage(): Promise<void> {
    const { driver, world } = this.options
    return this.bucket.outage(driver, world.rng.pick([100, 2000, 14_000]) * world.rng.next())
  }

  /** Writes must continue, and the log must not grow beyond what may be held for the mirror. */
  private async pause(): Promise<void> {
    const { clients, driver, reached, site, strict } = this.options
    await driver.latency(500)
    await this.change({ action: 'pause' })
    await driver.latency(1500)
    if (isLowered('mirror.heldBytes')) {
      await site.heal()
      const written = clients.acked + 40
      await strict.until('the writes while paused', progressMs, () => clients.acked >= written)
      const tail = Math.min(...this.statuses().map(status => status.tail ?? Infinity))
      const isTrimmed = (broker: Broker): boolean => {
        // A live segment in tiered storage keeps the trim point, and later ones are deleted instead.
        const { segments } = broker['engine'].options.log.chain
        if (segments.some(({ isTrimmed, end = 0 }) => isTrimmed && end > tail)) return true
        const { live, total } = broker.logBytes
        const bytesMax = 4 * live + 20_000 + (knobs.get('mirror.heldBytes')?.value ?? 0)
        return total < bytesMax && broker.describeLog().trim > tail
      }
      if (tail < Infinity)
        await strict.until('the trim past the mirror', progressMs, () =>
          site.brokers.some(isTrimmed),
        )
      reached('trimmed past a paused mirror')
    }
    await this.change({ action: 'resume' })
  }

  private async switchLog(): Promise<void> {
    const { site, world } = this.options
    const spec = world.rng.pick(site.cluster.specs)
    await site.use('switch', brokerErrors.switch, broker => broker.switchLog(spec))
  }

  private async trimPastMirror(): Promise<void> {
    const { driver, site } = this.options
    this.mayReseed = true
    await this.change({ action: 'pause' })
    await driver.latency(2000)
    await site.use('trim', [...brokerErrors.trim, 'TRIM_BLOCKED'], async broker => {
      const { liveBatches, stopping } = broker['engine']
      return broker.trimLog(
        Math.min(broker.applied, await liveBatches.lowest(stopping.signal)),
        false,
      )
    })
    await this.change({ action: 'resume' })
  }

  /** The promotion checks the repair: it must find all objects, and all that was safe before the loss. */
  async loseObjects(): Promise<void> {
    const { driver, reached, site } = this.options
    this.hasLostObjects = true
    // The log may be trimmed past what is left of the open segment.
    this.mayReseed = true
    await this.bucket.loseObjects()
    await driver.latency(1000)
    if (this.statuses().some(({ damage }) => damage?.isRepaired === false))
      reached('loss found by the shipper')
    const isRepaired = async (broker: Broker): Promise<boolean> => {
      const { mirrorContext, stopping } = broker['engine']
      const tail = await mirrorContext.checkTail()
      const found = await verifyMirror(mirrorContext, stopping.signal)
      await driver.sleep(1200)
      const status = broker.describeMirror()
      if (status?.damage?.isRepaired) reached('repaired')
      return (
        found.length === 0 &&
        status?.state.endsWith('synchronous') === true &&
        (status.tail ?? 0) >= tail
      )
    }
    while (!(await site.retry('verify', [...commandErrors, ...unavailable], isRepaired)))
      await driver.sleep(100)
  }

  /** Then the operator starts another, on a new bucket. */
  private async destroyMirror(): Promise<void> {
    const { createBucket, driver, history, reached, site, world } = this.options
    this.version = Infinity
    // A shipper that opens it during the deletion finds an earlier tail.
    this.mayReseed = true
    history.forgetMirror()
    await this.bucket.destroy()
    await driver.latency(2000)
    const removal = world.rng.chance(0.8) && this.change({ action: 'remove' }).then(() => true)
    if ((await Promise.race([removal, driver.sleep(5000)])) !== true) {
      await site.restartWithout(this.id)
      await (removal || this.change({ action: 'remove' }))
      reached('removed at a start')
    }
    this.bucket = createBucket()
    await this.startMirror()
    await this.untilComplete()
  }
}
