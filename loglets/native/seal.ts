// Seal sends a seal request to every log server, and succeeds once a quorum has made it durable. Any client may call it
// at any time, repeatedly. Half of an even number of servers are enough (quorum.ts), but only if the others are
// down or have no replica: entries that were never acked become part of the log too, and should be on a majority.
//
// A server that was down when the loglet was created never stored anything for it, so it is equivalent to an empty
// replica. It creates one from the placement in the request. A server that has lost or removed its replica does not
// count.

import { parseState, type ReplicaState, verbs } from './messages.ts'
import { encodePlacement } from './placement.ts'
import { callQuorum, type LogletContext, type ServerResponse, sealQuorum } from './quorum.ts'

const sealTimeoutMs = 2000

/** Resolves once no append that starts later can reach a quorum. @throws {LogletUnavailableError} */
export function seal(
  context: LogletContext,
  signal?: AbortSignal,
): Promise<readonly ServerResponse<ReplicaState>[]> {
  const fields = { placement: encodePlacement(context.placement) }
  return callQuorum(context, verbs.seal, fields, parseState, {
    timeoutMs: sealTimeoutMs,
    signal,
    fallbackResponses: sealQuorum(context.placement.servers.length),
  })
}
