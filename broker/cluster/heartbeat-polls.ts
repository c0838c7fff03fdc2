// The periodic requests that travel in heartbeats, so that they cost no messages of their own (protocol.md 9.2).
//
//   request    { …, polls: [{ verb, body }] }
//   response   { …, polled: [body or nil] }
//
// A poll without a result is repeated as an ordinary call. That reports its error, waits for a slow handler without
// delaying the heartbeat, and serves nodes that do not know `polls`.

import type { Message, MessageValue, Net, NodeId } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { withTimeout } from '../../wire/async/abortable.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import type { PeerPoller, PollOptions } from '../core/load/peer-poller.ts'
import { asList, asMap } from './links/report-fields.ts'
import { isPolledVerb } from './rpc/control-verbs.ts'

interface Poll {
  readonly to: NodeId
  readonly verb: string
  readonly request: () => Message
  readonly resolve: (result: Message | undefined) => void
}

/** The polls of one heartbeat. */
export interface PollBatch {
  readonly fields: Message
  /** Call it with the heartbeat's response, or without one if it has failed. */
  settle(response?: Message): void
}

/** A heartbeat's response waits this long for a handler, which normally needs no I/O. */
const handlerWaitMs = 10
const handlerTimeoutMs = 1000
/** A heartbeat has one poll for each verb, and more only after a stall. */
const pollsMax = 16

export class HeartbeatPolls implements PeerPoller {
  private readonly net: Pick<Net, 'self' | 'call'>
  private readonly clock: Clock
  private readonly waiting = new Set<Poll>()
  private isClosed = false

  constructor(net: Pick<Net, 'self' | 'call'>, clock: Clock) {
    this.net = net
    this.clock = clock
  }

  async poll(
    to: NodeId,
    verb: string,
    request: () => Message,
    options: PollOptions,
  ): Promise<Message> {
    const { expedite, ...callOptions } = options
    const isUrgent = this.isClosed || expedite?.aborted === true
    const result = isUrgent ? undefined : await this.awaitHeartbeat({ to, verb, request }, expedite)
    return result ?? this.net.call(to, verb, request(), callOptions)
  }

  /** Removes the polls that wait for a heartbeat to this node. */
  take(to: NodeId): PollBatch {
    const polls = [...this.waiting].filter(poll => poll.to === to)
    for (const poll of polls) this.waiting.delete(poll)
    return {
      fields: { polls: polls.map(({ verb, request }) => ({ verb, body: toValue(request()) })) },
      settle: response => {
        const results = asList(response?.polled)
        for (const [i, { resolve }] of polls.entries())
          resolve(results[i] === undefined || results[i] === null ? undefined : asMap(results[i]))
      },
    }
  }

  /** Sends the polls that no heartbeat has taken, such as those to this node, as ordinary calls. */
  flush(): void {
    for (const { resolve } of this.waiting) resolve(undefined)
    this.waiting.clear()
  }

  /** The fields for the response to a heartbeat. Never rejects. */
  async respond({ polls }: Message): Promise<Message> {
    const results = asList(polls)
      .slice(0, pollsMax)
      .map(poll => this.serve(asMap(poll)))
    return { polled: await Promise.all(results) }
  }

  close(): void {
    this.isClosed = true
    this.flush()
  }

  private async awaitHeartbeat(
    fields: Omit<Poll, 'resolve'>,
    expedite: AbortSignal | undefined,
  ): Promise<Message | undefined> {
    const { promise, resolve } = Promise.withResolvers<Message | undefined>()
    const poll = { ...fields, resolve }
    const sendNow = (): void => resolve(undefined)
    this.waiting.add(poll)
    expedite?.addEventListener('abort', sendNow)
    const result = await promise
    expedite?.removeEventListener('abort', sendNow)
    this.waiting.delete(poll)
    return result
  }

  private async serve({ verb, body }: Message): Promise<MessageValue> {
    if (typeof verb !== 'string' || !isPolledVerb(verb)) return null
    const { net, clock } = this
    const result = net
      .call(net.self, verb, asMap(body), { timeoutMs: handlerTimeoutMs })
      .then(toValue)
      // The caller gets the error when it repeats the poll.
      .catch(() => null)
    return withTimeout(clock, handlerWaitMs, result, () => null)
  }
}

function toValue(message: Message): MessageValue {
  return withoutUndefined(message) as MessageValue
}
