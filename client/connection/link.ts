// A link is one open socket that has completed the `hello` handshake, together with the pushes that arrive on it.
//
// A subscription's pushes reach its sink in order, including those that arrive before the caller has seen the
// `subscribe` response. A link does not reconnect: when it closes, the Connection opens a new one (protocol.md 1.2).

import {
  type Frame,
  LogloomError,
  openSocket,
  RequestChannel,
  type WireError,
  wireLimits,
} from '../../wire/index.ts'
import { kafkaCodecs } from '../../wire/kafka/batch-format.ts'
import { isVersionBefore } from '../../wire/text/version.ts'
import type { RequestOptions } from '../../wire/transport/channel.ts'
import type { ClientClock } from '../base/clock.ts'
import { badPush } from './credit-window.ts'
import { type DenialHandler, isDenial, type TokenRefresh } from './token-refresh.ts'
import { checkPush, partitionCount, uintOf } from './validate-response.ts'

/** The limits that the broker announced in its `hello` response. */
export interface BrokerLimits {
  readonly frameBytesMax: number
  /** The size limit of requests that write records. */
  readonly writeFrameBytesMax: number
  /** The default of a topic's `max.message.bytes`, and its maximum. */
  readonly batchBytesMax: number
  readonly topicBatchBytesMax: number
  readonly recordsPerPublishMax: number
  readonly producerInFlightMax: number
  readonly requestsInFlightMax: number
  /** Maximum credit of a subscription. */
  readonly creditBytesMax: number
}

/** Receives one subscription's pushes. Throwing BAD_FRAME closes the link. */
export type PushSink = (frame: Frame, messageBytes: number) => void

/** Chooses what carries a request, instead of the link's channel. A throttle of the link does not delay the request. */
export type Route = (link: Link) => Pick<RequestChannel, 'request'>

export interface LinkOptions {
  readonly clientId: string
  readonly clock: ClientClock
  readonly signal: AbortSignal
  /** Timeout in ms for opening the socket, and again for the handshake. */
  readonly timeoutMs: number
  /** PEM certificates of the CA that signed the broker's certificate. */
  readonly ca?: string | readonly string[] | undefined
  readonly token?: string | undefined
  /** The channel of the previous link, whose history the broker checks. */
  readonly previous?: RequestChannel | undefined
  /** The `balance` field of the hello (protocol.md 1.9). */
  readonly balance?: Frame | undefined
  /** True for a connection that carries only renewals and acks (protocol.md 1.10). */
  readonly control?: boolean
  /** Gets the pushes that are about the connection itself (protocol.md 1.2), or unknown. */
  readonly onNotice?: (link: Link, push: Frame) => void
  /** Called when a quota is exceeded; see {@link RequestChannelOptions}. */
  readonly onThrottle?: (throttleMs: number, isPaused: boolean) => void
}

const protocolVersion = 1
/** The SDK assumes every operation and field of this release. */
const brokerVersionMin = '0.24.0'
const subscriptionPushes = new Set<unknown>(['deliver', 'deliverMany', 'changes', 'end'])
const laneDepthMax = 5
/**
 * Bytes of pushes that may arrive before the `subscribe` response, on top of twice its credit. The slack is needed
 * because the last push may overdraw the credit and gaps cost none.
 */
const earlyBytesMax = 4 << 20
/** Memory overhead of one push. */
const pushBytesMin = 256
/** Maximum number of advertised brokers that the client accepts. */
const brokersMax = 32

export class Link {
  readonly channel: RequestChannel
  readonly url: string
  /** Without `previous`, or each link would retain all earlier ones. */
  readonly options: LinkOptions
  readonly serverId: string
  readonly version: string
  readonly limits: BrokerLimits
  /** URLs of the other brokers of the same log, as last advertised. */
  brokers: readonly string[]
  /** The credential's lifetime in ms from the handshake, or undefined if it never expires. */
  readonly credentialMs: number | undefined
  /** The authenticated principal. Empty if the broker requires no authentication. */
  readonly principal: string
  /** HISTORY_CHANGED, if the log lacks something that the previous link saw. */
  readonly divergence: LogloomError | undefined
  /** Whether the broker accepts a move. Undefined unless it is the target of one. */
  readonly admitted: boolean | undefined
  /** How long the handshake took. */
  roundTripMs = 0
  /** Set after `goaway`. No new work starts on a draining link. */
  draining = false
  /** Set if the client has a token function. */
  tokenRefresh: TokenRefresh | undefined
  readonly #pushes: PushRouter

  constructor(
    url: string,
    channel: RequestChannel,
    pushes: PushRouter,
    hello: Frame,
    options: LinkOptions,
  ) {
    this.url = url
    this.options = options
    this.channel = channel
    this.#pushes = pushes
    this.serverId = stringOf(hello['serverId'])
    this.version = stringOf(hello['version'])
    this.admitted = hello['admitted'] as boolean | undefined
    const { divergence } = hello
    this.divergence = divergence ? LogloomError.fromWire(divergence as WireError) : undefined
    this.brokers = advertisedUrls(hello['brokers'])
    const auth = (hello['auth'] ?? {}) as Frame
    this.credentialMs = credentialMs(auth)
    this.principal = stringOf(auth['principal'])
    const limit = (key: string, fallback: number): number => {
      const value = (hello['limits'] as Frame | undefined)?.[key]
      return typeof value === 'number' && value > 0 ? value : fallback
    }
    const frameBytesMax = limit('frameBytesMax', wireLimits.frameBytesMax)
    const batchBytesMax = limit('batchBytesMax', wireLimits.batchBytesMax)
    this.limits = {
      frameBytesMax,
      writeFrameBytesMax: limit('writeFrameBytesMax', frameBytesMax),
      batchBytesMax,
      topicBatchBytesMax: limit('topicBatchBytesMax', batchBytesMax),
      recordsPerPublishMax: limit('recordsPerPublishMax', 1000),
      producerInFlightMax: Math.min(limit('producerInFlightMax', laneDepthMax), laneDepthMax),
      requestsInFlightMax: limit('requestsInFlightMax', Number.MAX_SAFE_INTEGER),
      creditBytesMax: limit('creditBytesMax', Number.MAX_SAFE_INTEGER),
    }
    channel.frameBytesMax = frameBytesMax
    channel.writeFrameBytesMax = this.limits.writeFrameBytesMax
  }

  /** Sends a request. After a denial, it refreshes the token, and sends the request again if the token has changed. */
  request(
    op: string,
    fields: Frame,
    o: RequestOptions & {
      readonly route?: Route | undefined
      readonly onDenial?: DenialHandler | undefined
    },
  ): Promise<Frame> {
    const onDenial = o.onDenial ?? this.tokenRefresh?.denialHandler()
    const send = (): Promise<Frame> => (o.route?.(this) ?? this.channel).request(op, fields, o)
    const response = send()
    if (onDenial === undefined) return response
    return response.catch(async (error: unknown) => {
      if (isDenial(error) && (await onDenial(o))) return send()
      throw error
    })
  }

  /** Subscribes. `sink` gets every push of the subscription, possibly before this promise resolves. */
  subscribe(fields: Frame, sink: PushSink, o: RequestOptions) {
    return this.#open('subscribe', fields, o, response => {
      const [sub, offset, end] = [
        uintOf(response, 'sub'),
        uintOf(response, 'offset'),
        uintOf(response, 'end'),
      ]
      const partitions = response['partitions'] === undefined ? undefined : partitionCount(response)
      const topicId = response['topicId'] === undefined ? undefined : uintOf(response, 'topicId')
      // Report the start and the partition count before any record or error, even one from an early push.
      sink({ op: 'deliver', sub, items: [], offset, end, partitions, topicId }, 0)
      this.#attach(sub, sink)
      return sub
    })
  }

  /** Like {@link subscribe}, for a set of partitions or the rows of a table. @returns the subscription's id */
  open(op: 'subscribeMany' | 'watch', fields: Frame, sink: PushSink, o: RequestOptions) {
    return this.#open(op, fields, o, response => {
      const sub = uintOf(response, 'sub')
      this.#attach(sub, sink)
      return sub
    })
  }

  /** Buffers pushes of unknown subscriptions until `attach` has handled the response. */
  async #open<T>(
    op: string,
    fields: Frame,
    o: RequestOptions,
    attach: (response: Frame) => T,
  ): Promise<T> {
    const credit = Number(fields['credit'])
    this.#pushes.expect(credit)
    try {
      // A partition's feed handles its own denials, since those of a set arrive as pushes.
      return attach(await (op === 'watch' ? this : this.channel).request(op, fields, o))
    } finally {
      this.#pushes.settled(credit)
    }
  }

  /** @throws CONNECTION_CLOSED if the early pushes were invalid */
  #attach(sub: number, sink: PushSink): void {
    try {
      this.#pushes.attach(sub, sink)
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'BAD_FRAME') throw error
      this.channel.closeWithError(error)
      throw new LogloomError('CONNECTION_CLOSED', error.message, {}, { cause: error })
    }
  }

  /** Ends a subscription and drops its in-flight pushes. Never fails, since a broken link has no subscriptions. */
  unsubscribe(sub: number): void {
    this.#pushes.detach(sub)
    const forget = (): void => this.#pushes.forget(sub)
    this.channel.request('unsubscribe', { sub }, { timeoutMs: 10_000 }).then(forget, forget)
  }

  /** Removes partitions from a set. Nothing waits for the response, since their late deliveries are dropped. */
  removeSlots(sub: number, slots: readonly number[]): void {
    this.channel.send({ op: 'unsubscribe', id: 0, sub, slots })
  }

  /** Routes a group member's pushes to `sink`. @returns a function that unregisters it */
  onAssignment(group: string, memberId: string, sink: PushSink): () => void {
    return this.#pushes.onMember(group, memberId, sink)
  }

  /** Reauthenticates. @returns the token's lifetime in ms @throws AUTHENTICATION_FAILED */
  async authenticate(token: string, timeoutMs: number): Promise<number | undefined> {
    const auth = { token }
    return credentialMs(await this.channel.request('authenticate', { auth }, { timeoutMs }))
  }

  credit(sub: number, bytes: number): void {
    this.channel.send({ op: 'credit', sub, bytes })
  }
}

/** Opens a socket and completes the handshake. @throws UNSUPPORTED_PROTOCOL, CONNECTION_CLOSED, TIMEOUT */
export async function openLink(url: string, { previous, ...o }: LinkOptions): Promise<Link> {
  const { signal, timeoutMs, ca, token, clock } = o
  const socket = await openSocket(url, { signal, timeoutMs, ca })
  const pushes = new PushRouter()
  const channel = new RequestChannel(socket, {
    onPush: (frame, messageBytes) => pushes.route(frame, messageBytes),
    onThrottle: o.onThrottle,
  })
  const abort = (): void => channel.close()
  signal.addEventListener('abort', abort)
  void channel.closed.then(() => signal.removeEventListener('abort', abort))
  try {
    const hello = {
      protocol: protocolVersion,
      client: o.clientId,
      kafkaCodecs,
      signedTimes: true,
      failover: true,
      balance: o.balance,
      control: o.control,
      heartbeats: true,
      timeline: previous?.timeline ?? '',
      seen: previous?.seen,
      fragments: socket.bytesRead === undefined,
      ...(token === undefined ? {} : { auth: { token } }),
    }
    const sentMs = clock.nowMs()
    const link = new Link(
      url,
      channel,
      pushes,
      await channel.request('hello', hello, { timeoutMs }),
      o,
    )
    link.roundTripMs = clock.nowMs() - sentMs
    checkVersion(link)
    pushes.onNotice = push => {
      if (push['op'] === 'brokers') link.brokers = advertisedUrls(push['brokers'])
      o.onNotice?.(link, push)
    }
    return link
  } catch (error) {
    channel.close()
    throw error
  }
}

/** A broker that is bundled into an application does not know its version, and passes. @throws UNSUPPORTED_PROTOCOL */
function checkVersion({ version }: Link): void {
  if (!isVersionBefore(version, brokerVersionMin)) return
  throw new LogloomError(
    'UNSUPPORTED_PROTOCOL',
    `the broker runs Logloom ${version}, but this client needs ${brokerVersionMin} or later`,
    {},
    { hint: `upgrade the brokers first, or use the SDK and the CLI of Logloom ${version}` },
  )
}

/** Routes pushes to the sinks of their subscriptions. */
class PushRouter {
  /** Gets the pushes that are about the connection itself, or unknown. */
  onNotice: ((frame: Frame) => void) | undefined
  /** Number of pending `subscribe` requests. A push without a sink may belong to one of them. */
  #expecting = 0
  readonly #sinks = new Map<number, PushSink>()
  readonly #members = new Map<string, PushSink>()
  #hasJoined = false
  /** Subscriptions with a pending `unsubscribe`, whose pushes are dropped. */
  readonly #unsubscribing = new Set<number>()
  #early: { readonly frame: Frame; readonly messageBytes: number }[] = []
  #earlyBytes = 0
  /** Maximum size of the early pushes. */
  #earlyLimit = 0

  /** @throws BAD_FRAME */
  route(frame: Frame, messageBytes: number): void {
    checkPush(frame)
    if (frame['op'] === 'assignment') {
      if (!this.#hasJoined) throw badPush('an early assignment', { rule: 'order' })
      this.#members.get(memberKey(stringOf(frame['group']), stringOf(frame['memberId'])))?.(
        frame,
        messageBytes,
      )
      return
    }
    if (!subscriptionPushes.has(frame['op'])) return this.onNotice?.(frame)
    const sub = frame['sub'] as number
    const sink = this.#sinks.get(sub)
    if (frame['op'] === 'end') this.#sinks.delete(sub)
    if (sink) sink(frame, messageBytes)
    else if (this.#expecting > 0 && !this.#unsubscribing.has(sub)) this.#buffer(frame, messageBytes)
  }

  expect(credit: number): void {
    this.#expecting++
    this.#earlyLimit += 2 * credit + earlyBytesMax
  }

  /** @throws BAD_FRAME */
  #buffer(frame: Frame, messageBytes: number): void {
    this.#earlyBytes += messageBytes + pushBytesMin
    if (this.#earlyBytes > this.#earlyLimit)
      throw badPush('more data than was requested before the subscribe response (earlyBytesMax)', {
        limit: this.#earlyLimit,
        actual: this.#earlyBytes,
      })
    this.#early.push({ frame, messageBytes })
  }

  onMember(group: string, memberId: string, sink: PushSink): () => void {
    const key = memberKey(group, memberId)
    this.#hasJoined = true
    this.#members.set(key, sink)
    return () => {
      if (this.#members.get(key) === sink) this.#members.delete(key)
    }
  }

  attach(sub: number, sink: PushSink): void {
    this.#sinks.set(sub, sink)
    const early = this.#early
    this.#early = early.filter(({ frame }) => frame['sub'] !== sub)
    for (const { frame, messageBytes } of early) {
      if (frame['sub'] !== sub) continue
      this.#earlyBytes -= messageBytes + pushBytesMin
      if (frame['op'] === 'end') this.#sinks.delete(sub)
      sink(frame, messageBytes)
    }
  }

  detach(sub: number): void {
    this.#sinks.delete(sub)
    this.#unsubscribing.add(sub)
  }

  forget(sub: number): void {
    this.#unsubscribing.delete(sub)
  }

  settled(credit: number): void {
    this.#earlyLimit -= 2 * credit + earlyBytesMax
    if (--this.#expecting > 0) return
    this.#early = []
    this.#earlyBytes = 0
  }
}

function credentialMs(auth: Frame): number | undefined {
  const { expiresInMs } = auth
  return typeof expiresInMs === 'number' ? expiresInMs : undefined
}

const memberKey = (group: string, memberId: string): string => `${group} ${memberId}`

/** The valid WebSocket URLs in a list of `{ nodeId, url }`. */
function advertisedUrls(value: unknown): readonly string[] {
  if (!Array.isArray(value)) return []
  return (value as readonly unknown[])
    .slice(0, brokersMax)
    .map(broker => stringOf((broker as { readonly url?: unknown } | null)?.url))
    .filter(url => /^wss?:\/\//.test(url))
}

function stringOf(value: unknown): string {
  return typeof value === 'string' ? value : ''
}

/** The error for a close code that makes reconnecting pointless (protocol.md 1.2). */
export function policyError(code: number, reason: string): LogloomError | undefined {
  if (code !== 1008) return undefined
  const match = /^[A-Z_]+/.exec(reason)?.[0] ?? 'INVALID_REQUEST'
  // A late handshake, for example after the machine slept, is worth retrying.
  if (match === 'HELLO_REQUIRED') return undefined
  return LogloomError.fromWire({
    code: match,
    message: `the broker closed the connection: ${reason || 'policy violation'}`,
    retriable: false,
    hint: 'fix the cause before connecting again',
  })
}
