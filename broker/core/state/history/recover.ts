// What a loss does to the state, whatever caused it (docs/internals/design/recovery.md). Deterministic.
//
// The lost entries are unknown, but running clients still hold what they issued: offsets, ids and parts of
// transactions. The state therefore continues past each value that they may have used. That happens when the next
// timeline begins, so that the broker which recovers the log chooses the size of the jump.

import type { ApplyFlags } from '../apply-flags.ts'
import type { ApplyContext } from '../decisions.ts'
import { isImport, markLoss } from '../restore/hidden-topics.ts'
import type { SecurityMachine } from '../security/security-machine.ts'
import type { StateParts } from '../state-parts.ts'
import { jumpEntryMark } from '../topics/lost-ranges.ts'
import { isHidden, lostOffsets } from '../topics/topics.ts'
import type { TransactionMachine } from '../transactions/transaction-machine.ts'
import type { BeginTimeline, RecoveryCause } from './commands.ts'
import type { History, Loss } from './history.ts'

export interface RecoveryParts extends StateParts {
  readonly history: History
  readonly security: SecurityMachine
  readonly transactions: TransactionMachine
}

/** How far the sequential producer ids of releases up to 0.15.0 jump. */
export const lostProducerIds = 2 ** 24
/** How far the ids of topics and ACLs jump. */
const lostIds = 2 ** 22
/** The same for a power cut or a `memory` segment, which can recur at each start. */
const fewLostIds = 2 ** 16
/** Topic ids have 31 bits. From here on, they only jump by the random part. */
const scarceIdsFrom = 2 ** 30

/** Applies a lost range. The caller then ends all sessions. */
export function applyLoss(parts: RecoveryParts, loss: Loss, time: number, flags: ApplyFlags): void {
  const { applications, history, producers, security, topics, transactions } = parts
  const { from, kind } = loss
  transactions.abortAll({ time, effectLsn: from, entryLsn: from, session: -1 })
  if (history.hasBegun) {
    history.addLoss(loss)
    applications.lost()
    return
  }
  // Logs of releases up to 0.15.0 must replay to the same state.
  jumpOffsets(parts, from, lostOffsets, isExpected(loss) || !flags.marksUnexpectedLosses, time)
  applications.lost()
  if (kind === 'discarded' || kind === 'promotion') {
    topics.firstOffset += lostOffsets
    producers.nextProducerId += lostProducerIds
  }
  if (kind === 'promotion') {
    topics.nextTopicId += lostIds
    security.registry.nextAclId += lostIds
  }
}

/** Starts a timeline, and completes the recovery that precedes it. */
export function beginTimeline(
  parts: RecoveryParts,
  command: BeginTimeline,
  context: ApplyContext,
): void {
  const { applications, hash, history, producers, topics } = parts
  const { effectLsn, time } = context
  const losses = history.pendingLosses
  const cause = findCause(history, command)
  // A retried append can put the same command before and after a loss, so the id also depends on the position.
  const id = Number(
    BigInt.asUintN(48, BigInt(command.seed) + BigInt(effectLsn) * 0x9e37_79b9_7f4bn),
  )
  const start = losses[0]?.from ?? effectLsn
  history.begin({ id, start, ...(cause && { cause }) }, command.copies)
  hash.number(id)
  producers.beginRange(id)
  topics.nextTopicId = Math.max(topics.nextTopicId, command.nextTopicId)
  const assumesLoss = cause === 'copy' && command.recovery?.assumesLoss === true
  const jumps = losses.map(loss => [loss.from, isExpected(loss)] as const)
  for (const [from, wasExpected] of assumesLoss ? [...jumps, [effectLsn, true] as const] : jumps) {
    jumpOffsets(parts, from, command.offsetJump, wasExpected, time)
    if (cause !== undefined) topics.firstOffset += command.offsetJump
  }
  if (cause !== undefined) {
    const mayRecur = losses.every(({ kind }) => kind === 'power-cut' || kind === 'unreadable')
    skipIds(parts, cause === 'loss' && mayRecur ? fewLostIds : lostIds, id)
  }
  if (assumesLoss) applications.lost()
  else if (cause === 'copy') applications.copied()
  if (cause === 'copy' || cause === 'loss') fenceClients(parts, command, context)
}

/**
 * A replay that meets unreadable entries also meets sessions that began while those were readable. Their commands
 * refer to the ids of that time, so the recovery waits for a broker that knows of the loss.
 */
function findCause(history: History, { recovery }: BeginTimeline): RecoveryCause | undefined {
  if (recovery !== undefined && recovery.position > history.recoveredAt) {
    return recovery.cause === 'promotion' && history.needsRecovery ? 'loss' : recovery.cause
  }
  return history.pendingLosses.some(({ kind }) => kind !== 'unreadable') ? 'loss' : undefined
}

/** Whether the operator has accepted the risk in advance. Readers then continue with a warning. */
function isExpected({ kind }: Loss): boolean {
  return kind === 'power-cut' || kind === 'promotion'
}

function fenceClients(
  { groups, history, transactions }: RecoveryParts,
  { recovery }: BeginTimeline,
  context: ApplyContext,
): void {
  history.markRecovered(context.effectLsn, recovery?.lostSegment)
  transactions.interrupt(context, recovery?.lostSegment !== undefined)
  groups.fenceMembers(context)
}

/** The random part separates two restores of the same copy. */
function skipIds(
  { producers, security, topics }: RecoveryParts,
  count: number,
  random: number,
): void {
  const skipped = (topics.nextTopicId < scarceIdsFrom ? count : 0) + (random % 2 ** 14)
  topics.nextTopicId += skipped
  security.registry.nextAclId += skipped
  producers.nextProducerId += lostProducerIds
}

/** Ends each partition with `span` lost offsets. */
function jumpOffsets(
  { hash, history, topics, touched }: RecoveryParts,
  lsn: number,
  span: number,
  wasExpected: boolean,
  time: number,
): void {
  if (history.hasBegun) hash.number(span)
  for (const topic of topics.byId.values()) {
    if (isHidden(topic) && isImport(topic)) {
      markLoss(topics, topic, lsn)
      continue
    }
    // A topic that was already closed cannot have lost anything.
    for (const partition of topic.status === 'closed' ? [] : topic.partitions) {
      topics.appendJump(partition, span, jumpEntryMark(wasExpected, history.hasBegun), lsn, time)
      touched.add(partition)
    }
  }
}
