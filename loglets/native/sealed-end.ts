// Determines the end of a sealed native loglet. With `sync=…ms` a log server acks from memory, so a power failure may
// destroy the end of its replica. Such a replica is `cut`: it accepts repairs, but does not count when determining the
// end, since it may report less than it once stored.
//
// With n servers and a quorum of m, every acked entry is on at least one of any n - m + 1 servers.
//
//   that many intact replicas respond     their highest tail is the end; cut replicas are repaired
//   fewer, but more may still respond     the end is not known yet
//   fewer, and no more will respond       the log is readable up to the highest tail; later acked entries are lost
//
// Entries that were synced on a quorum are always below the highest tail.

import { withTimeout } from '../../wire/async/abortable.ts'
import { LogletUnavailableError, position, type TailState } from '../contract.ts'
import { unsyncedPositionsMax } from '../file/sync-interval.ts'
import { majority } from '../majority.ts'
import { segmentIdOf } from '../registry.ts'
import { isUnknownLoglet, parseState, type ReplicaState, verbs } from './messages.ts'
import { encodePlacement, type LogServerId } from './placement.ts'
import { callRequired, type LogletContext, type ServerResponse, sealQuorum } from './quorum.ts'
import { repair } from './repair.ts'

/** How long to wait for an unreachable server that may be the only one with the last acked entries. */
const unreachableTimeoutMs = 10_000
const requestTimeoutMs = 1000
/** How long to wait for the servers outside the quorum, whose responses may save a repair. */
const othersWaitMs = 700

/** `responses` come from a seal quorum. @throws {LogletUnavailableError} while the end cannot be determined */
export async function sealedEnd(
  context: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
  signal?: AbortSignal,
): Promise<TailState> {
  const decided = decidedEnd(responses)
  if (decided !== undefined) return decided
  const { clock, id, placement, undecided } = context
  if (responses.length < majority(placement.servers.length)) {
    await requireComplete(context, responses)
  }
  if (!responses.some(({ value }) => value.cut)) return repairIntact(context, responses, signal)
  const needed = sealQuorum(placement.servers.length)
  const all = await Promise.all(placement.servers.map(server => sealOne(context, server, signal)))
  signal?.throwIfAborted()
  const found = all.filter(response => typeof response !== 'string')
  const decidedLater = decidedEnd(found)
  if (decidedLater !== undefined) return decidedLater
  const intact = found.filter(({ value }) => !value.cut).length
  if (intact >= needed)
    return { tail: position(await repair(context, found, signal)), sealed: true }
  const silent = all.filter(response => response === 'silent').length
  undecided.since ??= clock.now()
  const isFinal = intact + silent < needed || clock.now() - undecided.since >= unreachableTimeoutMs
  const foundMin = silent > 0 ? majority(placement.servers.length) : needed
  if (!isFinal || found.length < foundMin)
    throw new LogletUnavailableError(
      `log servers of loglet ${id} lost power, and ${silent} that may have its last entries do not respond`,
    )
  const lostFrom = position(await repair(context, found, signal))
  return { tail: position(lostFrom + unsyncedPositionsMax), sealed: true, lostFrom }
}

/** The value of `--accept-loss` that gives up the entries of a segment that its reachable replicas lack. */
export function tailLossId(id: string): string {
  return `loss-${segmentIdOf(id)}`
}

/** A restored replica may lack entries that it has acked, so it counts only as part of a majority. */
async function requireComplete(
  context: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
): Promise<void> {
  const { id, placement, acceptLoss } = context
  if (acceptLoss === tailLossId(id)) return
  const reason = await findRestoreEvidence(context, responses)
  if (reason === undefined) return
  const { length } = placement.servers
  throw new LogletUnavailableError(
    `the end of loglet ${id} needs ${majority(length)} of its ${length} log servers, because ${reason}: ` +
      'start the others; if they are lost, give up the records that only they have by restarting the broker ' +
      `with the newest data directory with --accept-loss ${tailLossId(id)}`,
  )
}

/** A disk that was rolled back in place looks like the original, but others may know of an entry that it lacks. */
async function findRestoreEvidence(
  { id, knownTail, findApplier }: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
): Promise<string | undefined> {
  const restored = responses.find(({ value }) => value.original !== true)
  if (restored !== undefined) {
    return `${restored.server.node} has a restored data directory`
  }
  // A power failure explains missing entries, and has its own rules.
  if (responses.some(({ value }) => value.cut)) return undefined
  const tail = Math.max(...responses.map(({ value }) => value.tail))
  const nodes = responses.map(({ server }) => server.node).join(', ')
  const missing = `is missing on ${nodes}, as after the rollback of a disk`
  if (Math.max(knownTail(), ...responses.map(({ value }) => value.knownTail)) > tail) {
    return `its committed position ${tail} ${missing}`
  }
  const applier = await findApplier?.(id, tail)
  return applier && `${applier} has applied its position ${tail}, which ${missing}`
}

/** A server with a full disk may always be in the first quorum, so a failed repair is repeated with all servers. */
async function repairIntact(
  context: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
  signal: AbortSignal | undefined,
): Promise<TailState> {
  const { clock, placement, readOrder } = context
  const others = placement.servers.filter(({ store }) =>
    responses.every(({ server }) => server.store !== store),
  )
  const sealOthers = async (): Promise<readonly ServerResponse<ReplicaState>[]> =>
    (await Promise.all(others.map(server => sealOne(context, server, signal))))
      .filter(response => typeof response !== 'string')
      .filter(({ value }) => !value.cut)
  // A restored replica may lack acked entries, so a quorum with it need not have all of them.
  if (responses.some(({ value }) => value.original !== true)) {
    const all = [...responses, ...(await sealOthers())]
    return decidedEnd(all) ?? { tail: position(await repair(context, all, signal)), sealed: true }
  }
  const needsRepair = new Set(responses.map(({ value }) => value.tail)).size > 1
  if (needsRepair && others.every(server => readOrder.isHealthy(server))) {
    const added = await withTimeout(clock, othersWaitMs, sealOthers(), () => [])
    const end = decidedEnd(added) ?? replicatedEnd(context, [...responses, ...added])
    if (end !== undefined) return end
  }
  const tail = await repair(context, responses, signal).catch(async (error: unknown) => {
    signal?.throwIfAborted()
    const added = await sealOthers()
    if (added.length === 0) throw error
    return decidedEnd(added)?.tail ?? repair(context, [...responses, ...added], signal)
  })
  return { tail: position(tail), sealed: true }
}

/**
 * An end that needs no repair, which would wait behind the entries on a full link. The servers with the lowest tails
 * are a quorum too, so their highest tail is a valid end, and with all responses a majority usually has it. A restored
 * replica may lack acked entries, so the longest replica must still know the commit point, and that must agree.
 */
function replicatedEnd(
  { placement, knownTail }: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
): TailState | undefined {
  const quorum = majority(placement.servers.length)
  const states = responses.map(({ value }) => value).sort((a, b) => a.tail - b.tail)
  const tail = states[quorum - 1]?.tail
  if (tail === undefined || tail !== states.at(-quorum)?.tail || tail < knownTail())
    return undefined
  const agrees = (state: ReplicaState): boolean =>
    state.original === true &&
    state.knownTail <= tail &&
    (state.tail <= tail || state.following === true)
  return states.every(agrees) ? { tail: position(tail), sealed: true } : undefined
}

/** The chain's end, if a server knows it. The tail of a backfilled replica is no evidence, and needs no repair. */
function decidedEnd(responses: readonly ServerResponse<ReplicaState>[]): TailState | undefined {
  const end = responses.find(({ value }) => value.end !== undefined)?.value.end
  return end === undefined ? undefined : { tail: position(end), sealed: true }
}

/** `gone`: the server has permanently lost its replica. `silent`: it did not respond. */
async function sealOne(
  context: LogletContext,
  server: LogServerId,
  signal: AbortSignal | undefined,
): Promise<ServerResponse<ReplicaState> | 'gone' | 'silent'> {
  const fields = { placement: encodePlacement(context.placement) }
  const options = { timeoutMs: requestTimeoutMs, signal }
  try {
    const value = parseState(await callRequired(context, server, verbs.seal, fields, options))
    return { server, value }
  } catch (error) {
    return isUnknownLoglet(error) ? 'gone' : 'silent'
  }
}
