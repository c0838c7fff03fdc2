// One broker's part in mirroring (docs/internals/design/mirror.md). It ships the log or follows the broker that does,
// holds back apply with `acks: 'both'`, limits trims, and stops the broker once the mirror was promoted.

import { isStoreFull } from '../../../../loglets/block/ballast.ts'
import { LogletSealedError } from '../../../../loglets/contract.ts'
import { Knob } from '../../../../loglets/knob.ts'
import {
  MirrorPromotedError,
  restrictToMirror,
} from '../../../../loglets/mirror/mirror-metastore.ts'
import { isDamaged, type MirrorConfig } from '../../../../loglets/mirror-record.ts'
import { abortable, sleepUnless, withTimeout } from '../../../../wire/async/abortable.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'
import { hasCode } from '../../../../wire/errors.ts'
import type { TaskReporter } from '../../host/background-tasks.ts'
import type { Finding } from '../../host/health.ts'
import { LogThrottle } from '../../host/log-throttle.ts'
import type { ParsedEntry } from '../../state/commands.ts'
import type { MirrorOptions } from '../broker-options.ts'
import { type MirrorContext } from './mirror-context.ts'
import { MirrorGate } from './mirror-gate.ts'
import { MirrorNotifier, warnIfUnnotified } from './mirror-notifier.ts'
import { type BrokerStorage, MirrorPeers, type PeerStatus } from './mirror-peers.ts'
import {
  blockedMs,
  damageFindings,
  describeMirror,
  explainFailure,
  isFenceLost,
  mirrorFindings,
  noticeFindings,
  promotedError,
} from './mirror-status.ts'
import { MirrorDivergedError, Shipper, watchForPromotion } from './shipper.ts'

export interface MirroringOptions {
  readonly cluster: MirrorOptions['cluster']
  readonly reporter: TaskReporter
  readonly onFatal: (error: Error) => void
}

const retryBackoff = { baseMs: 50, maxMs: 2000 }
/** Each attempt on a damaged mirror lists its open segment. */
const damagedRetryBackoff = { baseMs: 50, maxMs: 15_000 }
const electionMs = 50
/** How long a start, a trim or a shutdown waits for the mirror. */
const waitMsMax = new Knob('mirror.waitMs', 3000)
/** The timeout of a call to the log's own metastore. */
const metaStoreTimeoutMs = 3000
/** The serial requests of a catch-up: a write in flight, a listing of the markers, and the last write. */
const catchUpRequests = 3
/** A failure is reported once it has lasted this long, since a change of the shipper can cause one. */
const reportAfterMs = new Knob('mirror.reportAfterMs', 2000)
/** About the bytes of a bucket's concurrent uploads. Only the shipper has the loglet that states them exactly. */
const uploadBytes = 64 << 20
/** A broker with a hung or full disk counts as having failed this often, so that it loses each election. */
const unfitFailures = 1000

export class Mirroring {
  private readonly context: MirrorContext
  private readonly options: MirroringOptions
  private readonly peers: MirrorPeers
  private readonly gate: MirrorGate
  private readonly notifier: MirrorNotifier
  private readonly stopping = new AbortController()
  private readonly logThrottle: LogThrottle
  /** Aborted when the mirror's configuration changes. */
  private current = new AbortController()
  private config: MirrorConfig | undefined
  private running: Promise<void> | undefined
  private isShipping = false
  /** Whether a diverged mirror was checked for a promotion. */
  private isChecked = false
  private failures = 0
  private isUnfit = false
  private failingSince: number | undefined

  constructor(context: MirrorContext, options: MirroringOptions) {
    this.context = context
    this.options = options
    this.gate = new MirrorGate(context, this.stopping.signal)
    this.notifier = new MirrorNotifier(context, this.stopping.signal)
    this.peers = new MirrorPeers(context, options.cluster, () => this.status())
    this.logThrottle = new LogThrottle(context.clock)
  }

  /** Whether apply has been waiting for the mirror long enough for {@link findings} to report it. */
  get isBlocking(): boolean {
    return this.gate.waitMs >= blockedMs.value
  }

  /** While acks wait for the mirror, admission control must not mistake its latency for a queue. */
  get saturatingBytes(): number {
    return this.context.log.chain.mirror?.enforcedAfter === undefined ? 0 : uploadBytes
  }

  /** See {@link MirrorGate.snapshotPosition}. */
  get snapshotPosition(): number {
    return this.gate.snapshotPosition
  }

  /** @throws NODE_FENCED if the chain records a promotion */
  checkFence(): void {
    const { mirror } = this.context.log.chain
    if (mirror?.failure === 'promoted') throw promotedError(mirror)
  }

  /** Call it before the replay. @throws NODE_FENCED */
  start(): void {
    this.checkFence()
    this.onChainChanged()
    this.running = this.run()
  }

  /** Call it before serving clients, so that a primary whose mirror was promoted serves none. */
  async awaitContact(): Promise<void> {
    const { log, progress } = this.context
    const isKnown = (): boolean =>
      log.chain.mirrorNotices === undefined &&
      (progress.report !== undefined || this.config === undefined || this.isChecked)
    await progress.waitUpTo(waitMsMax.value, isKnown, this.stopping.signal)
    warnIfUnnotified(this.context)
  }

  onChainChanged(): void {
    const { log, machine, progress, schedule } = this.context
    const { mirror } = log.chain
    if (JSON.stringify(mirror) !== JSON.stringify(this.config)) {
      if (mirror?.id !== this.config?.id) {
        progress.reset(machine.applied)
        schedule.reset()
      }
      this.config = mirror
      this.current.abort()
      if (mirror?.failure === 'promoted') this.options.onFatal(promotedError(mirror))
    }
    this.notifier.onChainChanged()
    progress.notify()
  }

  /** See `ApplierOptions.hold`. */
  hold(lsn: number, entry: ParsedEntry): Promise<void> | undefined {
    return this.config === undefined ? undefined : this.gate.hold(lsn, entry)
  }

  /** Waits a little until the mirror has what this broker has applied. */
  async catchUp(): Promise<void> {
    const { progress } = this.context
    const { needed } = progress
    const isDone = (): boolean =>
      !this.isActive ||
      this.config?.isPaused === true ||
      progress.problem !== undefined ||
      (progress.report?.copied ?? 0) >= needed
    progress.urgentWaits++
    await progress.waitUpTo(
      waitMsMax.value + catchUpRequests * progress.requestMs,
      isDone,
      this.stopping.signal,
    )
    progress.urgentWaits--
  }

  findings(): readonly Finding[] {
    const { context, gate } = this
    return [
      ...mirrorFindings(describeMirror(context), gate.waitMs),
      ...damageFindings(context),
      ...noticeFindings(context.log.chain),
    ]
  }

  /** See {@link MirrorPeers.describeBrokers}. */
  describeBrokers(): Promise<readonly BrokerStorage[]> {
    return this.peers.describeBrokers()
  }

  /** An unfit broker cannot write the chain, so it stops shipping, and lets another one win the election. */
  setUnfit(isUnfit: boolean): void {
    if (isUnfit && !this.isUnfit && this.isShipping) this.current.abort()
    this.isUnfit = isUnfit
  }

  async stop(): Promise<void> {
    this.stopping.abort()
    this.current.abort()
    await this.running
    await this.notifier.close()
  }

  private get isActive(): boolean {
    return this.config !== undefined && this.config.failure === undefined
  }

  private status(): PeerStatus {
    const { isShipping } = this
    const failures = this.failures + (this.isUnfit && !isShipping ? unfitFailures : 0)
    const { report, problem } = this.context.progress
    const { nodeId: node } = this.context
    return {
      node,
      isShipping,
      failures,
      ...(problem !== undefined && { problem }),
      ...(report?.node === node && { report }),
    }
  }

  private async run(): Promise<void> {
    const { progress } = this.context
    const stopServing = this.peers.serve(this.stopping.signal)
    while (!this.stopping.signal.aborted) {
      this.current = new AbortController()
      const { config } = this
      const { signal } = this.current
      try {
        if (config !== undefined && this.isActive) await this.takeRole(config, signal)
        else if (config?.failure === 'diverged') await this.watchDiverged(config, signal)
        else await this.idle(signal)
      } catch (error) {
        if (!signal.aborted && config !== undefined)
          await this.onError(config, error as Error, signal)
      }
      progress.notify()
    }
    stopServing()
  }

  private async idle(signal: AbortSignal): Promise<never> {
    this.options.reporter.succeeded()
    if (this.config !== undefined) this.gate.warnIfWaiting()
    await this.context.progress.until(() => false, signal)
    throw signal.reason
  }

  /** Its promotion is the usual remedy, and must fence this log too. */
  private async watchDiverged(config: MirrorConfig, signal: AbortSignal): Promise<never> {
    const { context } = this
    const metaStore = restrictToMirror(context.metaStoreOf(config), config.id)
    const check = async (): Promise<void> => {
      this.gate.warnIfWaiting()
      await abortable(metaStore.read(), signal)
      this.isChecked = true
      context.progress.notify()
    }
    this.options.reporter.succeeded()
    await check()
    return watchForPromotion(context, check, signal)
  }

  /** Follows the shipper. If there is none, the broker with the fewest failures and the first name becomes it. */
  private async takeRole(config: MirrorConfig, signal: AbortSignal): Promise<void> {
    const { clock, nodeId } = this.context
    const others = await this.peers.askAll(config.id, signal)
    const shipper = others.find(({ isShipping }) => isShipping)
    if (shipper !== undefined) return this.follow(config, shipper, signal)
    const own = this.status().failures
    const isFirst = others.every(({ failures, node }) =>
      failures === own ? nodeId < node : own < failures,
    )
    if (!isFirst) return clock.sleep(electionMs, signal)
    this.isShipping = true
    const ended = new AbortController()
    try {
      const shipping = new Shipper(this.context, config, () => this.onProgress())
      const running = shipping.run(this.options.reporter, signal)
      this.peers.announce(config.id, ended.signal).catch((error: Error) => {
        if (!ended.signal.aborted) this.options.reporter.failed(error)
      })
      await running
    } finally {
      ended.abort()
      // The next shipper reports its own failures.
      this.options.reporter.succeeded()
      this.isShipping = false
      this.context.progress.notify()
    }
  }

  private async follow(
    config: MirrorConfig,
    first: PeerStatus,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, progress } = this.context
    this.options.reporter.succeeded()
    for (let status: PeerStatus | undefined = first; status?.isShipping === true; ) {
      signal.throwIfAborted()
      // A new shipper has not failed yet, which is no success. Brokers that take turns would forget each failure.
      progress.problem = status.problem ?? progress.problem
      if (status.report === undefined) await clock.sleep(electionMs, signal)
      else {
        const isSuccess = progress.isSuccess(status.report) || config.isPaused === true
        progress.update(status.report)
        if (isSuccess && status.failures === 0) this.onProgress()
      }
      this.gate.warnIfWaiting()
      status = await this.peers.ask(first.node, config.id, status.report, signal)
    }
  }

  private onProgress(): void {
    const { logger, progress } = this.context
    if (progress.problem !== undefined) logger?.info({}, 'the mirror has recovered')
    progress.problem = undefined
    this.failures = 0
    this.failingSince = undefined
  }

  private async onError(config: MirrorConfig, error: Error, signal: AbortSignal): Promise<void> {
    const { clock, log, logger, progress } = this.context
    if (error instanceof MirrorPromotedError) return this.onPromoted(config)
    if (hasCode(error, ['INTERNAL'])) return this.fail(error)
    const { spec } = config
    this.failingSince ??= clock.now()
    progress.isBucketFull ||= isStoreFull(error)
    const isDiverged = error instanceof MirrorDivergedError
    if (
      isDiverged ||
      isFenceLost(error) ||
      clock.now() - this.failingSince >= reportAfterMs.value
    ) {
      progress.problem = explainFailure(error)
      if (this.logThrottle.isDue)
        logger?.warn({ spec, error: progress.problem }, 'cannot write to the mirror')
    }
    this.gate.warnIfWaiting()
    progress.notify()
    if (isDiverged) await this.record(config, 'diverged')
    // A seal may be a promotion, which the next attempt finds.
    const attempt = error instanceof LogletSealedError ? 0 : this.failures
    this.failures++
    const backoff = isDamaged(log.chain.mirror ?? config) ? damagedRetryBackoff : retryBackoff
    await sleepUnless(clock, backoffMs(backoff, attempt), signal)
    // The operator may have paused or removed the mirror through another broker.
    if (this.options.cluster !== undefined && !signal.aborted)
      await this.ignoreOutage(log.refresh())
  }

  /** The record also stops the other brokers, and later starts that cannot reach the mirror. */
  private async onPromoted(config: MirrorConfig): Promise<void> {
    this.gate.close()
    await this.record(config, 'promoted')
    this.fail(promotedError(config))
  }

  private fail(error: Error): void {
    this.options.onFatal(error)
    this.stopping.abort()
  }

  private record({ id }: MirrorConfig, failure: 'promoted' | 'diverged'): Promise<void> {
    return this.ignoreOutage(
      this.context.log.changeMirror(latest =>
        latest?.id === id && latest.failure !== 'promoted' ? { ...latest, failure } : latest,
      ),
    )
  }

  /** For a call to the log's metastore that the next attempt repeats. */
  private async ignoreOutage(call: Promise<unknown>): Promise<void> {
    const { clock, logger } = this.context
    await withTimeout(clock, metaStoreTimeoutMs, call, () => {}).catch(({ message }: Error) => {
      if (this.logThrottle.isDue) logger?.warn({ error: message }, 'cannot read the chain')
    })
  }
}
