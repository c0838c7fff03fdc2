// This node's outgoing connection to one other node: opened on the first call, and reopened whenever it breaks
// (protocol.md 9.1, 9.2).
//
// A call waits for the connection no longer than its timeout. During a reconnect backoff, calls fail immediately, so
// that callers can try another node. When the connection breaks, every call on it fails immediately. Unsent calls are
// bounded in bytes.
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
import type { Peer } from './handshake.ts'
import { packCall, readError } from './messages.ts'
import type { PeerConnection } from './peer-connection.ts'
import { dial, type PeerDialOptions } from './peer-dial.ts'
import { dialPauseMsMax, dialPauseMsMin, peerOutputBytesMax } from './peer-limits.ts'
import { type OnInternalError, StreamTable } from './stream-table.ts'

export interface PeerLinkOptions extends Omit<PeerDialOptions, 'onConnection'> {
  /** Uniform in [0, 1). */
  readonly random: () => number
  /** Why an authenticated node is rejected; undefined accepts it. */
  readonly admit: (peer: Peer) => LogloomError | undefined
  readonly onUp: (peer: Peer) => void
  readonly onDown: (reason: string) => void
  readonly onInternalError: OnInternalError
}

type State =
  | { readonly kind: 'idle' | 'closed' }
  | { readonly kind: 'dialing'; readonly cancel: () => void }
  | {
      readonly kind: 'open'
      readonly connection: PeerConnection
      readonly streams: StreamTable
      readonly since: number
    }
  | { readonly kind: 'backoff'; readonly until: number; readonly why: string }

/** After a connection that lasted at least this long, the link reconnects without backoff. */
const stableConnectionMs = 1000

export class PeerLink {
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

  get connection(): PeerConnection | undefined {
    return this.state.kind === 'open' ? this.state.connection : undefined
  }

  /** @throws like Net.call; MESSAGE_TOO_LARGE, INVALID_REQUEST, BAD_FRAME for a message that cannot be sent */
  call(verb: string, request: Message, options: CallOptions): Promise<Message> {
    const { to, now } = this.options
    return this.calls.add(to, verb, now(), options, id => {
      const { state } = this
      if (state.kind === 'closed')
        throw new NetError('UNREACHABLE', `node ${to} is no longer a peer`)
      if (state.kind === 'backoff')
        throw new NetError(
          'UNREACHABLE',
          `node ${to} cannot be reached: ${state.why}; ` +
            `the next attempt is in ${Math.max(0, Math.round(state.until - now()))} ms`,
        )
      const bytes = packCall(id, verb, request)
      const waiting = (this.connection?.outputBytes ?? 0) + this.calls.unsentBytes
      if (waiting + bytes.length > peerOutputBytesMax)
        throw new NetError(
          'UNREACHABLE',
          `${waiting} bytes are buffered for node ${to}, and ${bytes.length} more exceed the limit ` +
            `${peerOutputBytesMax} (peerOutputBytesMax): send less at a time`,
        )
      if (state.kind === 'open') {
        state.connection.send(bytes)
        return undefined
      }
      if (state.kind === 'idle') this.dial()
      return bytes
    })
  }

  /** See `Net.openStream`. */
  openStream(verb: string, request: Message, listener: StreamListener): Stream | undefined {
    return this.state.kind === 'open' ? this.state.streams.open(verb, request, listener) : undefined
  }

  tick(now: number, stalledMs: number): void {
    const { state } = this
    if (state.kind === 'open') state.connection.tick(now, stalledMs)
    if (state.kind === 'backoff' && now >= state.until) this.dial()
    this.calls.sweep(now)
  }

  /** Called when the peer is reachable again; ends the backoff. */
  peerSeen(): void {
    if (this.state.kind === 'backoff') this.dial()
  }

  /** Closes the link permanently: calls that were sent reject with BROKEN, the others with UNREACHABLE. */
  close(reason: string): void {
    const { state } = this
    this.state = { kind: 'closed' }
    if (state.kind === 'dialing') state.cancel()
    this.calls.failAll(state.kind === 'open' ? 'BROKEN' : 'UNREACHABLE', reason)
    if (state.kind === 'open') state.connection.end(reason, 1001)
  }

  private dial(): void {
    // `dial` may report a failure before it returns the cancel function.
    let failed = false
    const cancel = dial({
      ...this.options,
      onConnection: connection => this.opened(connection),
      onFailure: error => {
        failed = true
        this.failed(error)
      },
    })
    if (!failed) this.state = { kind: 'dialing', cancel }
  }

  private opened(connection: PeerConnection): void {
    const rejection = this.options.admit(connection.peer)
    if (rejection !== undefined) {
      connection.end(rejection.code)
      this.failed(rejection)
      return
    }
    const streams = new StreamTable(connection, this.options.onInternalError)
    this.state = { kind: 'open', connection, streams, since: this.options.now() }
    connection.onFrame = frame => {
      if (!streams.receive(frame)) this.receive(frame)
    }
    connection.onEnd = reason => {
      this.broken(connection, reason)
      streams.endAll(`the connection to node ${this.options.to} broke: ${reason}`)
    }
    this.calls.sendUnsent(bytes => connection.send(bytes))
    this.options.onUp(connection.peer)
  }

  private failed(error: Error): void {
    if (this.state.kind === 'closed') return
    const why = error.message
    this.backOff(why)
    this.calls.failAll('UNREACHABLE', `node ${this.options.to} cannot be reached: ${why}`)
    this.options.onFailure(error)
  }

  private broken(connection: PeerConnection, reason: string): void {
    const { state } = this
    if (state.kind !== 'open' || state.connection !== connection) {
      if (state.kind === 'closed') this.options.onDown(reason)
      return
    }
    const { to, now } = this.options
    const wasStable = now() - state.since >= stableConnectionMs
    if (wasStable) {
      this.failures = 0
      this.dial()
    } else this.backOff(`the connection broke: ${reason}`)
    this.calls.failAll('BROKEN', `the connection to node ${to} broke: ${reason}`)
    this.options.onDown(reason)
  }

  private backOff(why: string): void {
    const { now, random } = this.options
    const longest = backoffMs({ baseMs: dialPauseMsMin, maxMs: dialPauseMsMax }, this.failures++)
    this.state = { kind: 'backoff', until: now() + longest * (0.5 + random() / 2), why }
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
