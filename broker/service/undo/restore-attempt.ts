// One run of a restore on the maintenance leader. After a crash or a change of the leader, the next attempt continues
// with what is in the state.

import { hasCode } from '../../../wire/errors.ts'
import type { RestoreProgress, RestoreReport } from '../../../wire/responses/restores.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { ProposalResult } from '../../core/engine/proposal.ts'
import type { PastBuilder, PastSource } from '../../core/past-builder.ts'
import type { RestoreNeeds } from '../../core/restore-checks.ts'
import type { Command } from '../../core/state/commands.ts'
import type { OperationCommand } from '../../core/state/undo/commands.ts'
import { notRunning, type RestoreOperation } from '../../core/state/undo/operations.ts'
import type { ApplicationContext } from '../application-context.ts'
import { proposeOrThrow, rejectionError } from '../propose.ts'
import type { RestorePacer } from './restore-pacer.ts'

export interface RestoreResult {
  readonly report: RestoreReport
  /** False if everything was as the restore would have left it. */
  readonly hasChanges: boolean
}

type Update = Omit<OperationCommand & { readonly type: 'updateRestore' }, 'type' | 'id'>
type AttemptContext = ApplicationContext & { readonly broker: BrokerCore }

const throttledMs = 50
const fullMs = 500
const pollMs = 20
/** Kafka's default timeout of a transaction. */
const usualWaitMs = 60_000

export class RestoreAttempt<Context extends AttemptContext = AttemptContext> {
  readonly context: Context
  /** As of the start of this attempt. */
  readonly operation: RestoreOperation
  readonly signal: AbortSignal
  /** Call it after each small step, and await the result. */
  readonly pace: RestorePacer['pace']
  /** Whether it has passed its checks, and may have changed something. */
  isApproved = false
  private measure: () => RestoreProgress = () => ({ stage: 'replaying', done: 0, total: 0 })
  private waitReason: string | undefined

  constructor(
    context: Context,
    operation: RestoreOperation,
    pacer: RestorePacer,
    signal: AbortSignal,
  ) {
    this.pace = pacer.pace
    this.context = context
    this.operation = operation
    this.signal = signal
  }

  get progress(): RestoreProgress {
    const { waitReason: reason } = this
    return { ...this.measure(), ...(reason !== undefined && { stage: 'waiting', reason }) }
  }

  /** Starts a stage. @returns a function that counts the bytes that are done */
  beginStage(stage: RestoreProgress['stage'], total: number): (bytes: number) => void {
    let done = 0
    this.measure = () => ({ stage, done, total: Math.max(done, total) })
    return bytes => {
      done += bytes
    }
  }

  /** See `PastBuilder.build`. `use` may read the past state until it resolves. */
  withPast<T>(use: (builder: PastBuilder, source: PastSource) => Promise<T>): Promise<T> {
    return this.context.broker.undo.withPast(this.signal, builder =>
      builder.build(source => {
        this.measure = () => ({ stage: 'replaying', ...builder.progress })
        return use(builder, { ...source, pace: this.pace })
      }),
    )
  }

  /** Ends the checks. @returns false for a dry run @throws STORAGE_FULL, LIMIT_EXCEEDED */
  async approve(report: RestoreReport, needs: RestoreNeeds, lowest = Infinity): Promise<boolean> {
    const { checks } = this.context.broker.undo
    // An earlier attempt may already have used a part of that.
    if (this.operation.revived === undefined) checks.checkResources(needs)
    if (this.operation.isDryRun) return false
    this.isApproved = true
    const floor = Math.min(lowest, this.operation.revived?.floor ?? this.context.broker.applied)
    await this.update({ report, revived: checks.revivedRange(floor) })
    return true
  }

  async update(fields: Update): Promise<void> {
    await this.propose({ type: 'updateRestore', id: this.operation.id, ...fields })
  }

  propose(command: Command): Promise<ProposalResult & { ok: true }> {
    return this.retry(() => proposeOrThrow(this.context, command))
  }

  /** `reason` is reported if the wait is unusually long. */
  async waitUntil(isDone: () => boolean, reason: string): Promise<void> {
    const { clock } = this.context.broker
    for (const startedAt = clock.now(); !isDone(); await clock.sleep(pollMs, this.signal))
      if (clock.now() - startedAt > usualWaitMs) this.waitReason = reason
    this.waitReason = undefined
  }

  /** Repeats a step for as long as the broker is overloaded or full. A step that failed so has had no effect. */
  async retry<T>(step: () => Promise<T>): Promise<T> {
    const { broker } = this.context
    const { id } = this.operation
    for (;;) {
      this.signal.throwIfAborted()
      if (broker.undo.operations.running[0]?.id !== id) throw rejectionError(notRunning(id))
      try {
        const result = await step()
        this.waitReason = undefined
        return result
      } catch (error) {
        if (!hasCode(error, ['THROTTLED', 'STORAGE_FULL'])) throw error
        const isFull = error.code === 'STORAGE_FULL'
        if (isFull) this.waitReason = error.message
        await broker.clock.sleep(isFull ? fullMs : throttledMs, this.signal)
      }
    }
  }
}
