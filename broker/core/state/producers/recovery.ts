// What a recovery does to the producer of a transactional id.
//
// The lost entries may have issued any later epoch, and may hold a part of the client's current transaction. So no
// further epoch is issued for the producer id, and nothing is added to a Kafka transaction until the client aborts.
//
//   recovery ──► interrupted ── a protocol 1 abort ──► resumed
//                     └────────── a new epoch is due ─────┴──► replaced by a new producer id
//
// A protocol 1 abort cannot return an identity, and kafkajs never requests another. Such a client keeps its own.
// The native `initProducer` promises the same id, and has 32-bit epochs, so it skips the lost ones instead.

import { type Rejection, rejected, rejectedUnstored } from '../decisions.ts'

export type RecoveryState = 'interrupted' | 'resumed' | 'replaced'

/** Whether a client with this epoch may have held the transactional id at a recovery, and has not aborted since. */
export function mustAbort(
  producer: { readonly epoch: number; readonly recovery?: RecoveryState },
  epoch: number,
): boolean {
  if (producer.recovery === 'interrupted') return epoch >= producer.epoch
  // A later epoch is from the lost entries, where it had fenced the client that has resumed.
  return producer.recovery === 'resumed' && epoch > producer.epoch
}

/** The rejection for a transaction of which nothing is committed. */
export function abortedByRecovery(): Rejection {
  return rejectedUnstored(
    'INVALID_TXN_STATE',
    'the log was recovered after a loss or from a backup, so the transaction may be incomplete: ' +
      'abort it, and run it again',
    { outcome: 'aborted' },
  )
}

/** The rejection for a commit that may be a retry of the last surviving one. */
export function unknownAfterRecovery(): Rejection {
  return rejectedUnstored(
    'INVALID_TXN_STATE',
    'the log was recovered after a loss or from a backup, and the transaction is either committed or absent: ' +
      'create a new producer, and continue from the committed offsets or records',
    { outcome: 'unknown' },
  )
}

/** The rejection for the retry of a write whose other effects have survived, so that it cannot be applied again. */
export function appliedButLost(): Rejection {
  return rejected(
    'OUTCOME_UNKNOWN',
    'the write was applied, but the log has lost the segment with its records: check them, and write them again',
    {},
  )
}

/** The rejection for each epoch of a `replaced` producer id, and for that of a lost jump. */
export function fencedAfterRecovery(producerId: number): Rejection {
  return rejectedUnstored(
    'PRODUCER_FENCED',
    `the transactional id of producer ${producerId} was initialized again after a recovery of the log`,
    { producerId },
  )
}
