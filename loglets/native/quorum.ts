// Sends a request to all log servers of one loglet in parallel, and waits until enough have responded.
//
// With n servers, an append and the tail of an open loglet need a majority m, and a seal needs s = n - m + 1. Because
// m + s > n, the sealed servers include one of each majority. So they have each acked entry, no later append finds a
// majority, and no later tail check finds the loglet open. For an odd n, s = m. For an even n, two seals may share no
// server, and find different tails. Each covers all acked entries, and the chain's compare-and-set accepts only one.

import type { AdaptiveTimeouts } from '../adaptive-timeouts.ts'
import { LogletUnavailableError } from '../contract.ts'
import { majority } from '../majority.ts'
import type { Message, Net, NodeId } from '../ports/net.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { isExcluded, stateMessage, verbs } from './messages.ts'
import { type LogServerId, type NativePlacement } from './placement.ts'
import type { ReadOrder } from './read-order.ts'
import type { Replica } from './replica.ts'

/** What decides whether half of the servers may end a loglet; see sealed-end.ts. */
export interface RestoreChecks {
  /** A node whose state includes that position of the open loglet `id`. @throws {LogletUnavailableError} */
  readonly findApplier?: ((id: string, position: number) => Promise<NodeId | undefined>) | undefined
  /** The setting of this name. The caller must record the loss that it names before it uses the log. */
  readonly acceptLoss?: string | undefined
}

/** One client's state for one loglet, shared by the steps of the protocol. */
export interface LogletContext extends RestoreChecks {
  readonly id: string
  readonly placement: NativePlacement
  readonly net: Net
  readonly clock: Clock
  readonly random: Random
  readonly readOrder: ReadOrder
  readonly timeouts: AdaptiveTimeouts
  /** Whether the node is up in this node's membership view. */
  readonly isUp: (node: NodeId) => boolean
  /** Lower bound on the global tail that this client knows. */
  readonly knownTail: () => number
  /** The replica in this process, if there is one and it is open. */
  readonly localReplica?: () => Replica | undefined
  readonly sequencerState?: () => SequencerState
  /** Aborted when the loglet is closed. */
  readonly closing: AbortSignal
  /** When this client first found that the end of the loglet cannot be determined; see sealed-end.ts. */
  readonly undecided: { since: number | undefined }
}

export interface ServerResponse<T> {
  readonly server: LogServerId
  readonly value: T
}

export interface QuorumOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Number of responses to wait for. Default: a quorum. */
  readonly minResponses?: number
  /** This smaller number of responses is enough once each other server has failed, and is down or has no replica. */
  readonly fallbackResponses?: number
  /** How long to wait for the remaining servers once enough have responded, ms. */
  readonly graceMs?: number
}

/**
 * What the failure detector knows. `working`: the sequencer is reachable, and reports that it can commit, so a delay is
 * a queue. `unknown`: its segment is not the open one.
 * `failed` may only mean that its first report has not arrived yet, while `isolated` is the verdict on its node.
 */
export type SequencerState = 'working' | 'failed' | 'isolated' | 'unreachable' | 'unknown'

const workingStallMs = 20_000
/** The peer timeout has passed already, and a filler for a stripe may have been sent long after the fault. */
const isolatedStallMs = 500

/** How long the loglet may commit nothing before a client gives up. A retry would only lengthen a queue. */
export function stallTimeoutMs(
  { sequencerState, placement, timeouts }: LogletContext,
  baseMs: number,
): number {
  const state = sequencerState?.()
  if (state === 'isolated') return isolatedStallMs
  if (state === 'failed') return baseMs
  const quorumMs = timeouts.forQuorum(
    placement.servers,
    state === 'working' ? workingStallMs : baseMs,
  )
  return timeouts.forNode(placement.sequencer.node, quorumMs)
}

/** The fewest of `count` servers that include a member of each majority. */
export function sealQuorum(count: number): number {
  return count - majority(count) + 1
}

/** A request to one server that no other can serve instead, so its timeout grows while the server is slow. */
export function callRequired(
  { id, net, knownTail, closing, timeouts, localReplica }: LogletContext,
  { node, store }: LogServerId,
  verb: string,
  fields: Message,
  { timeoutMs, signal = closing }: Pick<QuorumOptions, 'timeoutMs' | 'signal'>,
): Promise<Message> {
  // Each linearizable read asks for the tail, which is in memory.
  const replica = verb === verbs.tail && node === net.self ? localReplica?.() : undefined
  if (replica !== undefined) {
    replica.observeKnownTail(knownTail())
    return Promise.resolve(stateMessage(replica.state))
  }
  const request = { id, store, knownTail: knownTail(), ...fields }
  return timeouts.call(net, node, verb, request, { timeoutMs, signal })
}

/** A request to one server, with a fixed timeout. */
export function callServer(
  { id, net, knownTail, closing }: LogletContext,
  { node, store }: LogServerId,
  verb: string,
  fields: Message,
  { timeoutMs, signal = closing }: Pick<QuorumOptions, 'timeoutMs' | 'signal'>,
): Promise<Message> {
  return net.call(
    node,
    verb,
    { id, store, knownTail: knownTail(), ...fields },
    { timeoutMs, signal },
  )
}

/**
 * Resolves with the responses of a quorum, or of `minResponses` servers. Errors, including "unknown loglet", do not
 * count as responses.
 * @throws {LogletUnavailableError} once too many servers have failed, or the signal's reason
 */
export async function callQuorum<T>(
  context: LogletContext,
  verb: string,
  fields: Message,
  parse: (reply: Message) => T,
  options: QuorumOptions,
): Promise<readonly ServerResponse<T>[]> {
  const { servers } = context.placement
  const needed = options.minResponses ?? majority(context.placement.servers.length)
  const responses: ServerResponse<T>[] = []
  const failures: string[] = []
  const { signal = context.closing } = options
  let { fallbackResponses = needed } = options
  await new Promise<void>((resolve, reject) => {
    if (signal.aborted) {
      reject(signal.reason as Error)
      return
    }
    const stop = (): void => reject(signal.reason as Error)
    signal.addEventListener('abort', stop, { once: true })
    const done = (settle: () => void): void => {
      signal.removeEventListener('abort', stop)
      settle()
    }
    const settled = (): void => {
      const pending = servers.length - responses.length - failures.length
      if (responses.length >= needed) {
        if (pending === 0 || options.graceMs === undefined) done(resolve)
        else if (responses.length === needed)
          context.clock.sleep(options.graceMs, signal).then(
            () => done(resolve),
            () => {},
          )
      } else if (responses.length + pending < fallbackResponses) {
        done(() => reject(noQuorumError(context, failures, fallbackResponses)))
      } else if (pending === 0) done(resolve)
    }
    for (const server of servers)
      callRequired(context, server, verb, fields, options).then(
        reply => {
          try {
            responses.push({ server, value: parse(reply) })
          } catch (error) {
            fallbackResponses = needed
            failures.push(`${server.node}: ${(error as Error).message}`)
          }
          settled()
        },
        error => {
          if (fallbackResponses < needed && !isExcluded(error) && context.isUp(server.node)) {
            fallbackResponses = needed
          }
          failures.push(`${server.node}: ${(error as Error).message}`)
          settled()
        },
      )
  })
  // Return a copy, so that late responses do not change the result.
  return [...responses]
}

export function noQuorumError(
  { id, placement }: LogletContext,
  failures: readonly string[],
  needed = majority(placement.servers.length),
): LogletUnavailableError {
  return new LogletUnavailableError(
    `too few log servers of loglet ${id} respond ` +
      `(${needed} of ${placement.servers.length} are needed): ${failures.join('; ')}`,
  )
}
