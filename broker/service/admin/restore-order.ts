// Keeps the `restoreBatches` requests that apply is bound to reject out of the log, which would store their records.
//
// A client pipelines its requests, so those after a throttled one are out of order. Producers have the same problem,
// but core/load/shed-lanes.ts knows only what one connection's admission control has shed. A restore's request can also
// fail in the engine, be retried on another connection, or come from the broker itself.

import { nextSlice } from '../../../wire/async/time-slice.ts'
import type { Rejection } from '../../core/state/decisions.ts'
import { rejectedUnstored } from '../../core/state/decisions.ts'
import type { SnapshotCommand } from '../../core/state/restore/commands.ts'
import {
  checkImportedBatches,
  checkNoLoss,
  isImport,
} from '../../core/state/restore/hidden-topics.ts'
import { isHidden, type PartitionState, type TopicState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../context.ts'
import { rejectionError } from '../propose.ts'

export type RestoreBatches = SnapshotCommand & { readonly type: 'restoreBatches' }

interface Lane {
  /** Resolves when the latest request has been proposed or rejected. */
  last: Promise<unknown>
  /** This broker's undecided commands. */
  readonly proposed: Set<RestoreBatches>
}

/** Each broker has its own partition objects. */
const lanes = new WeakMap<PartitionState, Lane>()

/**
 * Proposes the command after those of the partition's earlier requests, unless apply would reject it.
 * `prepare` returns a function that MUST propose before its first await.
 * @throws OUT_OF_ORDER_SEQUENCE, PRODUCER_FENCED, RESTORE_INCOMPLETE, INVALID_REQUEST
 */
export async function proposeInOrder<T>(
  { broker }: HandlerContext,
  topic: TopicState,
  command: RestoreBatches,
  prepare: () => Promise<() => Promise<T>>,
): Promise<T> {
  const state = topic.partitions[command.partition] as PartitionState
  const lane = lanes.getOrInsertComputed(state, () => ({
    last: Promise.resolve(),
    proposed: new Set(),
  }))
  const [previous, turn] = [lane.last, Promise.withResolvers<void>()]
  lane.last = turn.promise
  let result: Promise<T>
  try {
    await previous
    const propose = await prepare()
    // Another broker may have proposed the predecessor.
    if (predictRejection(topic, state, lane, command) !== undefined) await broker.fresh()
    const rejection = predictRejection(topic, state, lane, command)
    if (rejection !== undefined) throw rejectionError(rejection)
    lane.proposed.add(command)
    result = propose().finally(() => lane.proposed.delete(command))
    // The engine rejects without I/O, so the next request then knows of that.
    await Promise.race([result, nextSlice()])
  } finally {
    turn.resolve()
  }
  return result
}

/** What apply decides if the undecided commands succeed. */
function predictRejection(
  topic: TopicState,
  state: PartitionState,
  { proposed }: Lane,
  { after, items, leaderEpoch }: RestoreBatches,
): Rejection | undefined {
  if (!isHidden(topic)) return undefined
  let { next } = state
  for (const each of proposed)
    if (each.after <= next) next = Math.max(next, each.items.at(-1)?.next ?? 0)
  if ((items.at(-1)?.next ?? 0) <= next) return undefined
  const loss = checkNoLoss(topic)
  if (loss !== undefined) return loss
  if (after > next)
    return rejectedUnstored(
      'OUT_OF_ORDER_SEQUENCE',
      `${topic.name}[${state.partition}] is restored up to ${next}, but the batches start at ${after}`,
      { expected: next, actual: after },
    )
  return isImport(topic)
    ? checkImportedBatches(topic, { ...state, next }, items, leaderEpoch)
    : undefined
}
