// Makes clients wait while a restore works on their topic. The rejections are retriable and leave no trace. Runs inside
// apply.

import type { ParsedCommand, PartitionBatch } from '../commands.ts'
import { type Rejection, rejectedUnstored } from '../decisions.ts'
import type { SummarizedBatch } from '../entry/batch-summary.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { TransactionMachine } from '../transactions/transaction-machine.ts'
import type { RestoreOperations } from './operations.ts'

export interface FenceDependencies {
  readonly topics: TopicRegistry
  readonly transactions: TransactionMachine
  readonly operations: RestoreOperations
}

const retryAfterMs = 20

export function checkFence(deps: FenceDependencies, command: ParsedCommand): Rejection | undefined {
  const { operations, transactions } = deps
  if (operations.byId.size === 0) return undefined
  if (command.type === 'produce') return checkBatch(deps, command)
  if (command.type === 'publish')
    return command.batches.map(batch => checkBatch(deps, batch)).find(Boolean)
  if (command.type === 'deleteRecords')
    return command.forced !== true && operations.isLocked(command.topicId)
      ? mustWait(command.topicId)
      : undefined
  const { fence } = operations
  if (command.type !== 'addToTransaction' || fence?.isClosed !== true) return undefined
  const isJoining =
    command.partitions.some(([topicId]) => topicId === fence.topicId) &&
    !transactions.isOpenIn(fence.topicId, command.producerId)
  return isJoining ? mustWait(fence.topicId) : undefined
}

function checkBatch(
  { operations, topics, transactions }: FenceDependencies,
  { topicId, partition, header }: PartitionBatch<SummarizedBatch>,
): Rejection | undefined {
  const { fence } = operations
  if (fence?.topicId !== topicId) {
    const isOutdated = !topics.byId.has(topicId) && operations.wasReplaced(topicId)
    return isOutdated ? mustWait(topicId) : undefined
  }
  const state = topics.partition(topicId, partition)
  if (state === undefined) return undefined
  const fits = state.next + header.span <= (fence.limits[partition] ?? 0)
  const isAdmitted = !fence.isClosed || transactions.isOpenIn(topicId, header.producerId)
  return fits && isAdmitted ? undefined : mustWait(topicId)
}

function mustWait(topicId: number): Rejection {
  const message = 'a restore is working on the topic: retry in a moment'
  return rejectedUnstored('THROTTLED', message, { topicId, retryAfterMs })
}
