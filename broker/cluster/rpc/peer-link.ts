// This node's outgoing connections to one other node: opened on the first call, and reopened whenever they break
// (protocol.md 9.1, 9.2).
//
// Calls wait for the first dial to each process of the node, and briefly for a reconnect that is likely to succeed.
// Otherwise they fail immediately, so that callers can try another node. When a connection breaks, every call fails.
// Unsent calls are bounded in bytes.
//
//   idle ──call──► dialing ──► open ──breaks──► dialing (if it was stable) or backoff
//                     └─fails─► backoff ──timeout, or the peer connects to us──► dialing

import {
  type CallOptions,
  type Message,
  NetError,
  RemoteError,
  type Stream,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { map, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { CallTable } from './call-table.ts'
import type { ConnectionPair } from './connection-pair.ts'
import { isControlVerb } from './control-verbs.ts'
import type { Peer } from './handshake.ts'
import { packCall, readError } from './messages.ts'
import type { PeerConnection } from './peer-connection.ts'
import { PeerDial, type PeerDialOptions } from './peer-dial.ts'
import {
  dialPauseMsMax,
  dialPauseMsMin,
  peerOutputBytesMax,
  reconnectWaitMsMax,
} from './peer-limits.ts'
import { type OnInternalError, StreamTable } from './stream-table.ts'

export interface PeerLinkOptions extends PeerDialOptions {
  /** Uniform in [0, 1). */
  readonly random: () => number
  /** Why an authenticated node is rejected; undefined accepts it. */
  readonly admit: (peer: Peer) => LogloomError | undefined
  readonly onUp: (peer: Peer) => void
  readonly onDown: (pair: ConnectionPair, reason: string, isTimeout: boolean) => void
  readonly onFailure: (error: Error) => void
  readonly onInternalError: OnInternalError
}

type State =
  | { readonly kind: 'idle' | 'closed' }
  | { readonly kind: 'dialing'; readonly dial: PeerDial; readonly callsWaitUntil: number }
  | {
      readonly kind: 'open'
      readonly pair: ConnectionPair
      readonly streams: StreamTable
      readonly since: number
    }
  | { readonly kind: 'backoff'; readonly until: number }

/** After a connection that lasted at least this long, the link reconnects without backoff. */
const stableConnectionMs = 1000

export class PeerLink {
  /** Why the last dial failed, or the last connection broke. */
  lastError: string | undefined
  private readonly options: PeerLinkOptions
  private readonly calls = new CallTable()
  private state: State = { kind: 'idle' }
  private failures = 0

  constructor(options: PeerLinkOptions) {
    this.options = options
  }

  get url(): string {
    return this.options.url
  }

  /** The connections, while they are open. */
  get pair(): ConnectionPair | undefined {
    return this.state.kind === 'open' ? this.state.pair : undefined
  }

  /** @throws like Net.call; MESSAGE_TOO_LARGE, INVALID_REQUEST, BAD_FRAME for a message that cannot be sent */
  call(verb: string, request: Message, options: CallOptions): Promise<Message> {
    const { to, now } = this.options
    return this.calls.add(to, verb, now(), options, id => {
      if (this.state.kind === 'idle') this.dial(Infinity)
      const { state, pair } = this
      if (state.kind === 'closed')
        throw new NetError('UNREACHABLE', `node ${to} is no longer a peer`)
      const mayWait = state.kind === 'dialing' && now() < state.callsWaitUntil
      if (pair === undefined && !mayWait) throw new NetError('UNREACHABLE', this.unreachableText)
      const connection = pair && connectionFor(verb, pair)
      const bytes = packCall(id, verb, request)
      const waiting = connection?.outputBytes ?? this.calls.unsentBytes
      if (waiting + bytes.length > peerOutputBytesMax) {
        throw new NetError(
          'UNREACHABLE',
          `${waiting} bytes are buffered for node ${to}, and ${bytes.length} more exceed the limit ` +
            `${peerOutputBytesMax} (peerOutputBytesMax): send less at a time`,
        )
      }
      if (connection === undefined) return bytes
      connection.send(bytes)
      return undefined
    })
  }

  /** See `Net.openStream`. */
  openStream(verb: string, request: Message, listener: StreamListener): Stream | undefined {
    return this.state.kind === 'open' ? this.state.streams.open(verb, request, listener) : undefined
  }

  tick(now: number, stalledMs: number): void {
    const { state } = this
    if (state.kind === 'open') state.pair.tick(now, stalledMs)
    if (state.kind === 'backoff' && now >= state.until) this.dial(0)
    if (state.kind === 'dialing') {
      if (now >= state.callsWaitUntil) this.calls.failAll('UNREACHABLE', this.unreachableText)
      state.dial.tick(now, stalledMs)
    }
    this.calls.sweep(now)
  }

  /** Called when the peer has connected to this node, which suggests that it is reachable again. */
  onPeerSeen(isNewProcess: boolean): void {
    const { state } = this
    const waitMs = isNewProcess ? Infinity : reconnectWaitMsMax
    if (state.kind === 'backoff') this.dial(waitMs)
    if (state.kind !== 'dialing') return
    const callsWaitUntil = Math.max(state.callsWaitUntil, this.options.now() + waitMs)
    // TCP would repeat a lost SYN only after a second.
    const shouldRestart = state.dial.isUnanswered && this.lastError !== undefined
    if (shouldRestart) state.dial.cancel()
    this.state = { ...state, dial: shouldRestart ? this.startDial() : state.dial, callsWaitUntil }
  }

  /** Closes the link permanently: calls that were sent reject with BROKEN, the others with UNREACHABLE. */
  close(reason: string): void {
    const { state } = this
    this.state = { kind: 'closed' }
    if (state.kind === 'dialing') state.dial.cancel()
    this.calls.failAll(state.kind === 'open' ? 'BROKEN' : 'UNREACHABLE', reason)
    if (state.kind === 'open') state.pair.end(reason)
  }

  private get unreachableText(): string {
    return `node ${this.options.to} cannot be reached: ${this.lastError}`
  }

  private dial(callsWaitMs: number): void {
    const dial = this.startDial()
    this.state = { kind: 'dialing', dial, callsWaitUntil: dial.startedAt + callsWaitMs }
  }

  private startDial(): PeerDial {
    return PeerDial.start(this.options, {
      onOpen: pair => this.opened(pair),
      onFailure: error => this.failed(error),
    })
  }

  private opened(pair: ConnectionPair): void {
    const { to, admit, now, onInternalError, onUp, onDown } = this.options
    const rejection = admit(pair.peer)
    if (rejection !== undefined) {
      pair.end(rejection.code, 1008)
      this.failed(rejection)
      return
    }
    const streams = new StreamTable(pair.data, onInternalError)
    this.state = { kind: 'open', pair, streams, since: now() }
    pair.control.onFrame = frame => this.receive(frame)
    pair.data.onFrame = frame => {
      if (!streams.receive(frame)) this.receive(frame)
    }
    pair.onEnd = (reason, isTimeout) => {
      const message = `the connection to node ${to} broke: ${reason}`
      this.lastError = `the connection broke: ${reason}`
      this.reconnect(isTimeout)
      this.calls.failAll('BROKEN', message)
      onDown(pair, reason, isTimeout)
      streams.endAll(message)
    }
    this.calls.sendUnsent((verb, bytes) => connectionFor(verb, pair).send(bytes))
    onUp(pair.peer)
  }

  private failed(error: Error): void {
    if (this.state.kind !== 'dialing') return
    this.lastError = error.message
    // An attempt that has timed out needs no further delay, so a returning node is found within a second.
    this.backOff(this.state.dial.startedAt)
    this.calls.failAll('UNREACHABLE', this.unreachableText)
    this.options.onFailure(error)
  }

  private reconnect(isTimeout: boolean): void {
    if (this.state.kind !== 'open') return
    const now = this.options.now()
    if (now - this.state.since < stableConnectionMs) return this.backOff(now)
    this.failures = 0
    this.dial(isTimeout ? 0 : reconnectWaitMsMax)
  }

  private backOff(from: number): void {
    const longest = backoffMs({ baseMs: dialPauseMsMin, maxMs: dialPauseMsMax }, this.failures++)
    this.state = { kind: 'backoff', until: from + longest * (0.5 + this.options.random() / 2) }
  }

  private receive(frame: Frame): void {
    const id = uint(frame, 'id')
    if (frame.error === undefined) {
      this.calls.resolve(id, map(frame, 'body') as Message)
      return
    }
    const { code, message } = readError(frame) ?? {
      code: 'INTERNAL',
      message: 'an error without a code',
    }
    this.calls.fail(id, new RemoteError(this.options.to, code, message))
  }
}

function connectionFor(verb: string, pair: ConnectionPair): PeerConnection {
  return isControlVerb(verb) ? pair.control : pair.data
}
