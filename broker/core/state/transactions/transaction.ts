// One producer's transaction state: its open transaction, or how the last one ended.

import type { ClassicOffset } from '../groups/commands.ts'
import type { Weighed } from '../heap-size.ts'
import type { TopicIdPartition } from '../topics/topics.ts'

export type TransactionState = 'empty' | 'ongoing' | 'committed' | 'aborted'

/** A partition of an open transaction. */
export interface TransactionPartition extends TopicIdPartition {
  /** Offset of the transaction's first batch in the partition; -1 if there is none yet. */
  readonly first: number
}

/** The identity before an epoch bump that the client requested, kept so that the request can be retried. */
export interface FormerIdentity {
  readonly producerId: number
  readonly producerEpoch: number
}

export interface Transaction extends Weighed {
  readonly producerId: number
  readonly transactionalId: string
  timeoutMs: number
  state: TransactionState
  /** Unique number of the open or last transaction; 0 before the first. */
  number: number
  /** Log time at which it began, ms. */
  startedAt: number
  former: FormerIdentity | undefined
  /** The open transaction's partitions, by `topicPartitionKey`. */
  readonly places: Map<string, TransactionPartition>
  /** Offsets to commit with it, by group; empty for a group that was only added. */
  readonly commits: Map<string, readonly ClassicOffset[]>
}

export type OpenTransaction = Transaction & { state: 'ongoing' }

export function isOpen(transaction: Transaction | undefined): transaction is OpenTransaction {
  return transaction?.state === 'ongoing'
}

/** Log time at which the transaction times out, ms. */
export function deadlineOf({ startedAt, timeoutMs }: Transaction): number {
  return startedAt + timeoutMs
}
