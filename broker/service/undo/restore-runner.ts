// Runs the restores that are in the state, one at a time, on the maintenance leader
// (docs/internals/design/restore.md). An attempt that meets a temporary failure is repeated; any other failure ends
// the restore.

import { sleepUntilTick } from '../../../loglets/ports/ticks.ts'
import { linkSignals, sleepUnless } from '../../../wire/async/abortable.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { RestoreProgress } from '../../../wire/responses/restores.ts'
import { asUnavailable } from '../../core/engine/unavailable.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import { idleIf, type Task } from '../../core/host/background-tasks.ts'
import type { OperationCommand } from '../../core/state/undo/commands.ts'
import type { RestoreOperation } from '../../core/state/undo/operations.ts'
import type { ServiceContext } from '../context.ts'
import { recreateTopics } from './recreate-topics.ts'
import { RestoreAttempt, type RestoreResult } from './restore-attempt.ts'
import { RestorePacer } from './restore-pacer.ts'
import { type InPlacePlan, planRestore, selectsEvent, targetName } from './restore-plan.ts'
import { undoRemovals } from './undo-removals.ts'

type Ending = Omit<OperationCommand & { readonly type: 'endRestore' }, 'type' | 'id'>

/** A restore that another broker has accepted starts within this time. */
const idleMs = 500
const progressMs = 500
const backoff = { baseMs: 100, maxMs: 5000 }
/** A report may name keys, so it is not kept for long. */
const reportRetentionMs = 3_600_000
/** These errors of a restore that has begun mean that its topics have changed. It starts over a few times. */
const changedCodes = ['RESTORE_INCOMPLETE', 'UNKNOWN_TOPIC', 'OUT_OF_ORDER_SEQUENCE']
const restartsMax = 5
/** With PRODUCER_FENCED, a former leader has claimed the restore before it knew of this one. */
const interruptedCodes = ['OUTCOME_UNKNOWN', 'PRODUCER_FENCED']

export class RestoreRunner {
  readonly task: Task = {
    name: 'restore',
    consequence: 'restores do not finish',
    intervalMs: 0,
    retryMsMax: backoff.maxMs,
    run: async signal => {
      await this.runNext(signal)
      return idleIf(this.context().broker.undo.operations.byId.size === 0)
    },
  }
  private readonly context: () => ServiceContext
  private wake = new AbortController()
  /** The failed attempts of the current restore. */
  private failures = { id: 0, count: 0, restarts: 0 }

  constructor(context: () => ServiceContext) {
    this.context = context
  }

  /** Call it when a restore has been started. */
  scheduleCheck(): void {
    this.wake.abort()
  }

  private async runNext(signal: AbortSignal): Promise<void> {
    const { broker } = this.context()
    const { running, byId } = broker.undo.operations
    const [operation] = running
    if (broker.isLeader && operation !== undefined) return this.run(operation.id, signal)
    const isOld = ({ endedAt = Infinity }: RestoreOperation): boolean =>
      Math.abs(broker.now - endedAt) > reportRetentionMs && endedAt < Infinity
    const ids = broker.isLeader ? [...byId.values()].filter(isOld).map(({ id }) => id) : []
    if (ids.length > 0 && !broker.isFull) await broker.propose({ type: 'forgetRestores', ids })
    await sleepUntilTick(broker.clock, idleMs, signal, this.wake.signal)
    if (this.wake.signal.aborted) this.wake = new AbortController()
  }

  private async run(id: number, stopping: AbortSignal): Promise<void> {
    const context = this.context()
    const { broker } = context
    // The attempt starts from a state that no earlier one can change.
    await broker.propose({ type: 'updateRestore', id, claims: true })
    const operation = broker.undo.operations.byId.get(id)
    if (operation === undefined || !this.isRunning(id)) return
    const ended = new AbortController()
    const linked = linkSignals(stopping, ended.signal)
    const { meter } = context.stats
    const pacer = new RestorePacer(broker.clock, () => meter.records + meter.fetchRecords)
    const attempt = new RestoreAttempt(context, operation, pacer, linked.signal)
    const watching = this.watch(attempt, ended)
    const ending = await this.attempt(attempt).catch((error: unknown) =>
      linked.signal.aborted || !this.isRunning(id) ? undefined : this.onFailure(attempt, error),
    )
    ended.abort()
    linked.release()
    await watching
    if (ending === undefined || !this.isRunning(id)) return
    if (ending instanceof LogloomError) {
      // Producers must not wait for the next attempt.
      const progress: RestoreProgress = {
        ...attempt.progress,
        stage: 'waiting',
        reason: ending.message,
      }
      await broker.propose({ type: 'updateRestore', id, locked: [], progress })
      return sleepUnless(broker.clock, backoffMs(backoff, this.failures.count - 1), stopping)
    }
    await broker.propose({ type: 'endRestore', id, ...ending })
    broker.enforceRetention()
  }

  private isRunning(id: number): boolean {
    const { broker } = this.context()
    return broker.isLeader && broker.undo.operations.running[0]?.id === id
  }

  /** Publishes the progress, and stops the attempt if it was cancelled or this broker no longer leads. */
  private async watch(attempt: RestoreAttempt, ended: AbortController): Promise<void> {
    const { broker, logger } = this.context()
    const { id } = attempt.operation
    for (let published = ''; ; ) {
      await sleepUnless(broker.clock, progressMs, attempt.signal)
      if (attempt.signal.aborted) return
      if (!this.isRunning(id)) return ended.abort()
      const { progress } = attempt
      if (JSON.stringify(progress) === published) continue
      published = JSON.stringify(progress)
      await broker
        .propose({ type: 'updateRestore', id, progress })
        .catch(logUnexpected(logger, 'publish the progress of a restore', unavailableCodes))
    }
  }

  private async attempt(attempt: RestoreAttempt<ServiceContext>): Promise<Ending> {
    const { context, operation } = attempt
    const { broker } = context
    if (operation.fence !== undefined) await attempt.update({ locked: [] })
    const event = broker.undo.events.find(({ id }) => id === operation.event)
    const plan = planRestore(broker, operation, event)
    if (plan.mode === 'undone')
      return { outcome: operation.isDryRun ? 'dry run' : 'already restored' }
    let result: RestoreResult
    if (plan.mode === 'recreate') result = await recreateTopics(attempt, plan)
    else if (plan.mode === 'records') result = await undoRemovals(attempt, plan)
    else result = await undoRows(attempt, plan)
    const { report } = result
    if (operation.isDryRun) return { outcome: 'dry run', report }
    const hasChanged = result.hasChanges || operation.report !== undefined
    for (const group of hasChanged ? operation.groups : [])
      for (const restorer of context.applications.restorers.values())
        await restorer.groupRestored?.(attempt, targetName(operation, group))
    const undoes = selectsEvent(operation, event) && operation.rename.length === 0
    return {
      outcome: hasChanged ? 'restored' : 'already restored',
      report,
      ...(undoes && { undoes }),
    }
  }

  /** @returns the error if the attempt is to be repeated */
  private onFailure(
    { operation, isApproved }: RestoreAttempt,
    cause: unknown,
  ): Ending | LogloomError {
    const { id } = operation
    if (this.failures.id !== id) this.failures = { id, count: 0, restarts: 0 }
    this.failures.count++
    const error = cause instanceof LogloomError ? cause : asUnavailable(cause)
    if (error === undefined) {
      this.context().onInternalError(cause, 'startRestore')
      const internal = new LogloomError('INTERNAL', `the restore has failed: ${String(cause)}`)
      return { outcome: 'failed', error: internal.toWire() }
    }
    const isTemporary = changedCodes.includes(error.code)
      ? isApproved && ++this.failures.restarts <= restartsMax
      : (error.retriable && error.code !== 'TOPIC_RESTORING') ||
        interruptedCodes.includes(error.code)
    return isTemporary
      ? error
      : { outcome: 'failed', error: { ...error.toWire(), retriable: false } }
  }
}

function undoRows(
  attempt: RestoreAttempt<ServiceContext>,
  plan: InPlacePlan,
): Promise<RestoreResult> {
  for (const restorer of attempt.context.applications.restorers.values())
    if (restorer.undoRows !== undefined) return restorer.undoRows(attempt, plan)
  throw new Error('no application has rows')
}
