// Proposes commands to the log on behalf of a request.

import { LogloomError } from '../../wire/errors.ts'
import type { BrokerCore } from '../core/api.ts'
import type { ProposalResult } from '../core/engine/proposal.ts'
import type { Command } from '../core/state/commands.ts'
import type { Rejection } from '../core/state/decisions.ts'
import type { ProducerIdentity } from '../core/state/producers/producer-identity.ts'
import type { ApplicationContext } from './application-context.ts'
import type { Caller } from './caller.ts'
import { checkProducerOwner } from './write/producer-owner.ts'

/** Throws a rejected command as a client error. */
export function acceptedOrThrow(decision: ProposalResult): ProposalResult & { ok: true } {
  if (decision.ok) return decision
  throw rejectionError(decision)
}

/** The client error for a rejected command. `decided` means that its sequence number was consumed. */
export function rejectionError(decision: Rejection, hint?: string): LogloomError {
  const { actual, partition, topic } = decision.details ?? {}
  // Apply gets -1 for a commit without a generation, and its messages must not change.
  if (decision.code === 'STALE_GENERATION' && actual === -1 && typeof partition === 'number')
    return new LogloomError(
      decision.code,
      `the commit for ${String(topic)}[${partition}] has a memberId, but no generation`,
      { ...decision.details, decided: decision.decided },
      { hint: "send the generation that the partition has in the member's assignment" },
    )
  return new LogloomError(
    decision.code,
    decision.message,
    {
      ...decision.details,
      decided: decision.decided,
    },
    hint === undefined ? {} : { hint },
  )
}

/** @throws the state machine's error if it rejects the command */
export async function proposeOrThrow(
  { broker }: ApplicationContext,
  command: Command,
): Promise<ProposalResult & { ok: true }> {
  return acceptedOrThrow(await broker.propose(command))
}

/** The `prepare` step for commands that need none. */
export const noPreparation = (): undefined => undefined

/**
 * Runs a request on its producer's command lane, if it has one. Asynchronous work before the proposal belongs in
 * `prepare`: `run` MUST propose before its first await, so that the lane keeps its order.
 */
export async function runOnLane<T, R>(
  { broker }: { readonly broker: BrokerCore },
  { producer }: { readonly producer?: ProducerIdentity | undefined },
  caller: Caller,
  prepare: () => T | Promise<T>,
  run: (producer: { readonly producer?: ProducerIdentity }, prepared: T) => Promise<R>,
): Promise<R> {
  if (producer === undefined) return run({}, await prepare())
  const slot = caller.enterLane(producer.id)
  try {
    const ownerCheck = checkProducerOwner(broker, caller, producer.id)
    if (ownerCheck !== undefined) await ownerCheck
    const prepared = await prepare()
    const predecessors = slot.waitForPredecessors()
    if (predecessors !== undefined) await predecessors
    const response = run({ producer }, prepared)
    slot.markProposed()
    return await response
  } finally {
    slot.release()
  }
}
