// Applies a correction of log time to the times that the state keeps in memory, so that nothing expires early because
// of a step forward, and nothing waits for the previous time after a step back.

import { jwtMinter } from '../../security/subject.ts'
import { correctStatusTimes } from '../groups/group-status.ts'
import type { RestoreMachine } from '../restore/restore-machine.ts'
import type { SecurityMachine } from '../security/security-machine.ts'
import { shiftRateWindows } from '../share/delivery-limit.ts'
import type { StateParts } from '../state-parts.ts'
import type { TransactionMachine } from '../transactions/transaction-machine.ts'
import type { Jump } from './commands.ts'
import { correctedTime, isStep, type TimeCorrection } from './corrections.ts'

interface TimedState
  extends Pick<StateParts, 'applications' | 'groups' | 'producers' | 'shares' | 'topics'> {
  readonly restores: RestoreMachine
  readonly security: SecurityMachine
  readonly transactions: TransactionMachine
}

/** A revocation of JWTs ends this long after its request at most: the largest `jwtClockToleranceMs`, and a second. */
const revocationLeadMsMax = 301_000

export function correctState(state: TimedState, correction: TimeCorrection, jump?: Jump): void {
  const { applications, groups, producers, restores, shares, topics, transactions } = state
  const isJump = jump !== undefined
  // A clock that is wrongly set back must not make revoked tokens valid again.
  if (!isJump || jump.isConfirmed) correctRevocations(state, correction.to)
  if (!isStep(correction)) {
    // A confirmation ends the wait.
    if (isJump) applications.timeCorrected(correction)
    return
  }
  const correct = (time: number): number => correctedTime(correction, time)
  // Locks, delays, holds and transactions keep their remaining time.
  const stepMs = correction.to - correction.from
  // Watches and event streams identify a topic by its creation time, and must continue across a jump.
  topics.correctTimes(correct, isJump)
  for (const producer of producers.all()) producers.touch(producer, correct(producer.lastSeen))
  for (const transaction of transactions.registry.open()) {
    transaction.startedAt = isJump ? transaction.startedAt + stepMs : correct(transaction.startedAt)
    transactions.registry.changed(transaction)
  }
  groups.restartTimeouts(correction.to)
  for (const group of groups.registry.inOrder()) {
    group.emptySince = correct(group.emptySince)
    correctStatusTimes(group, correct)
    groups.registry.changed(group)
  }
  for (const group of shares.registry.inOrder()) {
    group.usedAt = correct(group.usedAt)
    correctStatusTimes(group, correct)
    shiftRateWindows(group, stepMs)
    shares.registry.changed(group)
    for (const partition of group.partitions.values()) {
      partition.shiftDeadlines(stepMs)
      shares.registry.partitionChanged(group, partition)
    }
  }
  restores.holds.shift(stepMs)
  applications.timeCorrected(correction)
}

/** A revocation with the time of a fast clock would reject the subject's new JWTs until then. */
function correctRevocations({ security }: TimedState, now: number): void {
  const { revocations } = security.registry
  for (const revocation of revocations.all()) {
    if (revocation.minter === jwtMinter && revocation.time > now + revocationLeadMsMax) {
      revocations.set({ ...revocation, time: now })
    }
  }
}
