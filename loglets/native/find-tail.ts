// checkTail: the five cases from the Delos paper's section on NativeLoglet.
//
//   responses of a quorum                  action
//   all sealed, same local tail            that is the tail
//   all sealed, tails differ               repair up to the highest, which is the tail
//   some sealed                            finish the seal, and use the responses of the sealed quorum
//   none sealed, same local tail           that is the tail, and the loglet is open
//   none sealed, tails differ              wait until the highest is known to be committed, or a seal appears
//
// The highest sealed tail is enough because an acked entry is on a quorum, each member of which stored it before its
// own seal, and any quorum of sealed servers overlaps with that one. sealed-end.ts handles servers that lost entries.
// Entries above the acked ones may or may not be found: the first tail written to the chain decides.

import { backoffMs } from '../../wire/async/backoff.ts'
import { LogletUnavailableError, position, type TailState } from '../contract.ts'
import { majority } from '../majority.ts'
import { parseState, type ReplicaState, verbs } from './messages.ts'
import {
  callQuorum,
  type LogletContext,
  noQuorumError,
  type ServerResponse,
  sealQuorum,
  stallTimeoutMs,
} from './quorum.ts'
import { seal } from './seal.ts'
import { sealedEnd } from './sealed-end.ts'

const requestTimeoutMs = 1000
/** If differing tails stall for this long, the sequencer is down, and only a seal can determine the commit point. */
const stalledMs = 1000
const backoff = { baseMs: 1, maxMs: 50 }

/**
 * `isSequencerSealed` also finishes a seal that no response shows. The sequencer stops at the first sign of one, even
 * if it then fails on a full disk, or the only sealed server goes down.
 * @throws {LogletUnavailableError} if no quorum responds, or the responses do not determine the open tail
 */
export async function findTail(
  context: LogletContext,
  signal?: AbortSignal,
  isSequencerSealed = false,
): Promise<TailState> {
  const { clock, random } = context
  const fallbackResponses = sealQuorum(context.placement.servers.length)
  let target: number | undefined
  const seen = new Map<string, number>()
  let movedAt = clock.now()
  for (let attempt = 0; ; attempt++) {
    const options = { timeoutMs: requestTimeoutMs, signal, fallbackResponses }
    const responses = await callQuorum(context, verbs.tail, {}, parseState, options)
    const sealed = responses.filter(response => response.value.sealed).length
    if (sealed === responses.length) return sealedEnd(context, responses, signal)
    // Use the responses of servers that sealed: one that cannot seal because its disk is full might always respond
    // first.
    if (sealed > 0 || isSequencerSealed) {
      return sealedEnd(context, await seal(context, signal), signal)
    }
    requireMajority(context, responses)
    // The first round fixes the target: everything acked before the call is below it.
    target ??= Math.max(...responses.map(response => response.value.tail))
    if (isCommitted(context, responses, target)) return { tail: position(target), sealed: false }
    if (hasMoved(seen, responses)) movedAt = clock.now()
    else if (clock.now() - movedAt > stallTimeoutMs(context, stalledMs))
      throw new LogletUnavailableError(
        `the log servers of loglet ${context.id} end at different positions up to ${target} and make no progress: ` +
          `its sequencer appears to be down`,
      )
    const delayMs = backoffMs(backoff, attempt) * (0.5 + random.next())
    await clock.sleep(delayMs, signal ?? context.closing)
  }
}

/** Half of the servers cannot show that the loglet is open, because the other half may be sealed. */
function requireMajority(
  context: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
): void {
  const { servers } = context.placement
  if (responses.length >= majority(servers.length)) return
  const failed = servers.filter(each => responses.every(({ server }) => server !== each))
  throw noQuorumError(
    context,
    failed.map(({ node }) => `${node} has not reported its tail`),
  )
}

/** Whether everything below `target` is on a quorum, or is known to have been. */
function isCommitted(
  { placement }: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
  target: number,
): boolean {
  if (responses.some(({ value }) => value.knownTail >= target)) return true
  return (
    responses.filter(({ value }) => value.tail >= target).length >=
    majority(placement.servers.length)
  )
}

/**
 * Whether any server has advanced since its last response. Each is compared with itself, because a different quorum may
 * respond each time.
 */
function hasMoved(
  seen: Map<string, number>,
  responses: readonly ServerResponse<ReplicaState>[],
): boolean {
  let moved = false
  for (const { server, value } of responses) {
    const progress = value.tail + value.knownTail
    if (progress <= (seen.get(server.store) ?? -1)) continue
    seen.set(server.store, progress)
    moved = true
  }
  return moved
}
