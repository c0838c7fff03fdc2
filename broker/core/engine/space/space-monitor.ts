// Tracks whether the log's storage is full, starts the tasks that free space, and detects the recovery without a
// client's write.

import { isStoreFull } from '../../../../loglets/block/ballast.ts'
import { lastSegment } from '../../../../loglets/chain.ts'
import { leafSpecOf } from '../../../../loglets/durability.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { logUnexpected, unavailableCodes } from '../../host/background-proposals.ts'
import { type BackgroundTasks, type Idle, idleIf } from '../../host/background-tasks.ts'
import { type Finding, storageFull } from '../../host/health.ts'
import type { Command } from '../../state/commands.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { BrokerOptions } from '../broker-options.ts'
import { isDiskFull } from '../persister.ts'
import { proposeOne } from '../proposal.ts'
import type { Proposer } from '../proposer.ts'
import { BucketSpace, type BucketSpaceOptions } from './bucket-space.ts'
import { SpaceGate } from './space-gate.ts'
import { StateSpace, type StateSpaceOptions } from './state-space.ts'

export interface SpaceMonitorOptions
  extends Pick<BrokerOptions, 'log' | 'clock' | 'logger' | 'space' | 'quotaStore' | 'dataDir'>,
    Pick<StateSpaceOptions, 'store' | 'defer' | 'checkpointer' | 'persister'>,
    Pick<BucketSpaceOptions, 'logBytes'> {
  readonly machine: StateMachine
  readonly proposer: Proposer
  /** Runs retention and the cleaner early. */
  readonly reclaim: () => void
}

const checkIntervalMs = 100
/** Without writes, only other programs can fill the storage, which is measured no more often than this. */
const idleCheckMs = 1000
const retryMsMax = 10_000
const reclaimIntervalMs = 2000
/** A refused append is reported for this long before an empty one tests the storage. */
const probeAfterMs = 5000
const resignIntervalMs = 30_000

export class SpaceMonitor {
  readonly gate: SpaceGate
  readonly state: StateSpace | undefined
  private readonly options: SpaceMonitorOptions
  private bucket: BucketSpace | undefined
  private wasFull = false
  private reclaimedAt = Number.NEGATIVE_INFINITY
  private resignedAt = Number.NEGATIVE_INFINITY

  constructor(options: SpaceMonitorOptions) {
    const { clock, dataDir, log, machine, proposer, space } = options
    this.options = options
    this.state = dataDir && new StateSpace({ ...options, dataDir, isFull: () => this.gate.isFull })
    this.gate = new SpaceGate({
      clock,
      applications: machine.applications.list,
      measure: () =>
        space?.(lastSegment(log.chain), machine.meter.total) ??
        this.bucket?.space ??
        this.state?.space,
      appliedBytes: () => machine.meter.total,
      backlogBytes: () => proposer.backlogBytes,
      brokers: () => Math.max(1, machine.sessions.live.size),
    })
  }

  get isBucketFull(): boolean {
    return this.bucket?.space !== undefined
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(tasks: BackgroundTasks, signal: AbortSignal): Promise<void> {
    if ((this.options.space ?? this.options.quotaStore) === undefined) return
    const check = (): Promise<Idle | undefined> => abortable(this.check(), signal)
    await Promise.all([
      tasks.every('space-check', checkIntervalMs, check, 0, retryMsMax),
      this.state?.run(tasks, signal),
    ])
  }

  /** Call it when the storage refuses an append for lack of space. */
  onRefused(): void {
    this.bucket?.onRefused()
    this.gate.invalidate()
  }

  /**
   * A trim needs a checkpoint. A maintenance leader that has no space for one ends its session, so that another takes
   * over.
   */
  onTrimFailed(error: unknown): void {
    const { clock, logger, machine, proposer } = this.options
    if (isStoreFull(error)) this.onRefused()
    const { live } = machine.sessions
    const own = live.get(proposer.sessionId ?? -1)
    if (!isDiskFull(error) || own === undefined || live.size === 1) return
    if (clock.now() - this.resignedAt < resignIntervalMs) return
    this.resignedAt = clock.now()
    logger?.info(
      {},
      'resigning as maintenance leader: the data directory has no space for a checkpoint',
    )
    this.propose('resign as maintenance leader', {
      type: 'expire',
      session: own.id,
      next: own.next,
    })
  }

  findings(): readonly Finding[] {
    return [...this.logFindings(), ...(this.state?.findings() ?? [])]
  }

  private logFindings(): readonly Finding[] {
    const found = this.gate.findings()
    const { full } = this.options.proposer
    if (found.length > 0 || full === undefined) return found
    return [
      storageFull(
        "free up space on the log's disks, or run `logloom log switch` if the loglet itself is at its limit: " +
          `the storage is full (STORAGE_FULL), the last append of ${full.bytes} bytes was refused`,
      ),
    ]
  }

  private async check(): Promise<Idle | undefined> {
    const { clock, log, logger, proposer, reclaim } = this.options
    const [finding] = this.gate.findings()
    const isFull = finding !== undefined
    if (isFull && !this.wasFull) {
      logger?.warn({ code: 'STORAGE_FULL' }, `writes are rejected: ${finding.text}`)
    } else if (this.wasFull && !isFull) logger?.info({}, 'the log has space again')
    this.wasFull = isFull
    if (isFull && clock.now() - this.reclaimedAt >= reclaimIntervalMs) {
      this.reclaimedAt = clock.now()
      reclaim()
    }
    const { full, backlogBytes } = proposer
    const isProbeDue = full !== undefined && clock.now() - full.at >= probeAfterMs
    // An empty entry would still fit into a full in-memory loglet.
    if (isProbeDue && backlogBytes === 0 && log.volatileSegments().length === 0) {
      this.propose('test the storage', { type: 'void' })
    }
    await this.checkBucket()
    return idleIf(!isFull && full === undefined && !this.isBucketFull, idleCheckMs)
  }

  private async checkBucket(): Promise<void> {
    const { log, machine, proposer, quotaStore } = this.options
    const { spec } = lastSegment(log.chain)
    const store = log.ownershipProblem === undefined ? quotaStore?.(spec) : undefined
    const previous = this.bucket
    if (store !== previous?.options.store) {
      this.bucket = store && new BucketSpace({ ...this.options, store, name: leafSpecOf(spec) })
      if (log.ownershipProblem === undefined) await previous?.remove()
    }
    await this.bucket?.check(machine.sessions.isOldest(proposer.sessionId))
  }

  private propose(operation: string, command: Command): void {
    const { logger, proposer } = this.options
    proposeOne(proposer, command).catch(logUnexpected(logger, operation, unavailableCodes))
  }
}
