// Transaction commands (Kafka's KIP-98 and KIP-890). Transactional ids include their principal prefix; see
// producer-owner.ts.

import type { ClassicOffset, Coordinated } from '../groups/commands.ts'

/** A client's claim to a transactional id. Apply rejects all but the current producer id and epoch. */
export interface TransactionalProducer {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

export type TransactionCommand =
  /**
   * Kafka's InitProducerId: fences earlier users of the id and aborts their open transaction. With `producerId` and
   * `producerEpoch`, only the current producer may do this.
   */
  | {
      readonly type: 'initTransactions'
      readonly transactionalId: string
      readonly timeoutMs: number
      readonly producerId?: number
      readonly producerEpoch?: number
      /** The owner of a new id. */
      readonly owner?: string
    }
  /** Adds partitions and groups to the transaction, and begins one if none is open. */
  | ({
      readonly type: 'addToTransaction'
      readonly partitions: readonly (readonly [topicId: number, partition: number])[]
      readonly groups: readonly string[]
    } & TransactionalProducer)
  /** Adds offsets to commit. `joins` adds the group implicitly. `generation` is -1 without a member id. */
  | ({
      readonly type: 'addOffsetsToTransaction'
      readonly memberId: string
      readonly generation: number
      readonly offsets: readonly ClassicOffset[]
      readonly joins: boolean
    } & Coordinated &
      TransactionalProducer)
  /** Commits or aborts the transaction atomically. */
  | ({
      readonly type: 'endTransaction'
      readonly commits: boolean
      /** The transaction that was open when the request arrived, or 0. No other is affected (KAFKA-17754). */
      readonly transaction: number
      /** Whether the producer gets a new epoch (KIP-890). */
      readonly bumps: boolean
    } & TransactionalProducer)
  /** Aborts any producer's transaction and fences the producer. With `isOverdue`, only if it has timed out. */
  | {
      readonly type: 'abortTransaction'
      readonly transactionalId: string
      readonly transaction: number
      readonly isOverdue: boolean
    }
  /** Drops the abort records for which the partition ended at or before `to`, because their batches are gone. */
  | {
      readonly type: 'abortedRemoved'
      readonly topicId: number
      readonly partition: number
      readonly to: number
    }
