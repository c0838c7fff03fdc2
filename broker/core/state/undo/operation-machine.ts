// Applies the commands of restores that the maintenance leader runs (docs/internals/design/restore.md). A command of a
// restore that has ended is rejected, so a cancellation is final.

import {
  type ApplyContext,
  done,
  type Outcome,
  type Rejection,
  rejectedUnstored,
} from '../decisions.ts'
import { decodeRows } from '../index/index-block.ts'
import type { RestoreMachine } from '../restore/restore-machine.ts'
import { isHidden, type TopicState } from '../topics/topics.ts'
import type { IndexedRange, OperationCommand, RestoreRequest } from './commands.ts'
import { notRunning, type RestoreOperation, runningRestoresMax } from './operations.ts'
import { type RevealDependencies, revealTopics } from './reveal-topics.ts'
import { withReservation } from './trim-reservations.ts'
import type { UndoMachine } from './undo-machine.ts'

type Of<T extends OperationCommand['type']> = OperationCommand & { readonly type: T }

export interface OperationDependencies extends RevealDependencies {
  readonly undo: UndoMachine
  readonly restores: RestoreMachine
}

export class OperationMachine {
  private readonly deps: OperationDependencies

  constructor(deps: OperationDependencies) {
    this.deps = deps
  }

  apply(command: OperationCommand, context: ApplyContext): Outcome {
    const { operations } = this.deps.undo
    if (command.type === 'startRestore') return this.start(command, context)
    if (command.type === 'reserveTrim') return this.reserveTrim(command)
    if (command.type === 'forgetRestores') {
      for (const id of command.ids) operations.forget(id)
      return done
    }
    const operation = operations.byId.get(command.id)
    if (operation?.outcome !== 'running') return notRunning(command.id)
    this.deps.hash.number(command.id)
    if (command.type === 'updateRestore') return this.update(operation, command, context)
    if (command.type === 'indexBatches') return this.index(operation, command.ranges, context)
    if (command.type === 'endRestore') return this.end(operation, command, context)
    const outcome = revealTopics(this.deps, this.hiddenTopicsOf(operation), command, context)
    if (outcome.ok && command.replaced !== undefined) {
      const { fence: _fence, ...rest } = operation
      operations.put({ ...rest, locked: [], replacedId: command.replaced.topicId })
    }
    return outcome
  }

  private start({ request, floor }: Of<'startRestore'>, { time }: ApplyContext): Outcome {
    const { operations } = this.deps.undo
    const { running } = operations
    const equal = running.find(each => identityOf(each) === identityOf(request))
    if (equal === undefined && running.length >= runningRestoresMax)
      return rejectedUnstored(
        'LIMIT_EXCEEDED',
        `${runningRestoresMax} restores are already running or waiting (runningRestoresMax)`,
        { limit: runningRestoresMax, actual: running.length + 1 },
      )
    const { id } = equal ?? operations.start(request, floor, time)
    this.deps.hash.number(id)
    return { ok: true, result: { id } }
  }

  private reserveTrim({ from, to, epoch }: Of<'reserveTrim'>): Outcome {
    const { operations } = this.deps.undo
    if (epoch !== operations.epoch)
      return rejectedUnstored('CONFLICT', 'a restore has started or ended meanwhile', {})
    operations.reserve(withReservation(operations.reservations, [from, to]))
    this.deps.hash.number(to)
    return done
  }

  private update(
    operation: RestoreOperation,
    command: Of<'updateRestore'>,
    { session }: ApplyContext,
  ): Outcome {
    const { topics, undo } = this.deps
    const { progress, report, locked, revived, closesFence } = command
    const { fence: current, ...rest } = operation
    let fence = locked === undefined ? current : undefined
    if (command.fence !== undefined) {
      const { topicId, margin } = command.fence
      const limits = topics.byId.get(topicId)?.partitions.map(({ next }) => next + margin) ?? []
      fence = { topicId, limits, isClosed: false }
    }
    if (closesFence) fence &&= { ...fence, isClosed: true }
    if (revived !== undefined) undo.points.extendTo(revived)
    undo.operations.put({
      ...rest,
      ...(command.claims && { session }),
      ...(progress && { progress }),
      ...(report && { report }),
      ...(locked && { locked }),
      ...(revived && { revived }),
      ...(fence && { fence }),
    })
    return done
  }

  /** The ranges take effect in order, up to the first one that is rejected. */
  private index(
    operation: RestoreOperation,
    ranges: readonly IndexedRange[],
    { effectLsn }: ApplyContext,
  ): Outcome {
    const { topics, hash, undo } = this.deps
    const floor = Math.max(undo.points.settings.cutAt, undo.operations.reservations.below)
    for (const [topicId, number, from, to, rows] of ranges) {
      const topic = topics.byId.get(topicId)
      const partition = topic?.partitions[number]
      if (topic === undefined || partition === undefined) return changedMeanwhile(topicId)
      const isAppended = isHidden(topic)
      const fits = isAppended
        ? partition.next === from && topic.restore?.id.startsWith(operation.key) === true
        : partition.start === to && operation.locked.includes(topicId)
      if (!fits) return changedMeanwhile(topicId)
      const entries = decodeRows(rows)
      if (entries.lowestLsn() < floor)
        return rejectedUnstored(
          'HISTORY_UNAVAILABLE',
          `records of ${topic.name} have been erased or trimmed since the restore started`,
          { topic: topic.name },
        )
      if (isAppended) topics.appendRevived(partition, entries, to, effectLsn)
      else topics.prepend(partition, entries, from, effectLsn)
      for (const number of [topicId, partition.start, partition.next, partition.bytes])
        hash.number(number)
    }
    return done
  }

  private end(
    operation: RestoreOperation,
    { outcome, report, error, undoes }: Of<'endRestore'>,
    context: ApplyContext,
  ): Outcome {
    const { restores, undo, hash } = this.deps
    // One that is waiting may have the key of the one that is running.
    const hidden = operation === undo.operations.running[0] ? this.hiddenTopicsOf(operation) : []
    for (const restore of new Set(hidden.map(topic => topic.restore?.id ?? '')))
      restores.apply({ type: 'dropRestore', restore }, [], context)
    if (undoes && operation.event !== undefined) undo.events.markUndone(operation.event)
    undo.operations.end(operation, {
      outcome,
      endedAt: context.time,
      ...(report && { report }),
      ...(error && { error }),
    })
    hash.string(outcome)
    return done
  }

  /** In the order of their ids. */
  private hiddenTopicsOf({ key }: RestoreOperation): readonly TopicState[] {
    const hidden = [...this.deps.topics.hidden.values()]
    return hidden.filter(topic => topic.restore?.id.startsWith(key)).sort((a, b) => a.id - b.id)
  }
}

function identityOf({ key, groups, rename, replaceOffsets, isDryRun }: RestoreRequest): string {
  return JSON.stringify([key, groups, rename, replaceOffsets, isDryRun])
}

function changedMeanwhile(topicId: number): Rejection {
  return rejectedUnstored('RESTORE_INCOMPLETE', `topic ${topicId} has changed meanwhile`, {
    topicId,
  })
}
