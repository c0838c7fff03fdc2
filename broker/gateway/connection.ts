// One WebSocket connection: reads frames, sends responses and pushes, and enforces the per-connection limits
// (protocol.md 1.2, docs/reference/configuration.md).
//
//   in    handshake.ts until the client is authenticated, then session.ts; inbound.ts applies backpressure
//   out   above `outputBytesHigh`, pushes and fetches wait;
//         unread for `slowConsumerMs` or above `outputBytesMax`, the connection closes with 3008
//   both  heartbeats.ts keeps a slow link from being taken for a dead one
//
// It does not interpret operations. A closed connection neither receives nor sends, but counts toward the connection
// limit until its socket is destroyed.

import { count } from '../../wire/count.ts'
import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import {
  type Frame,
  packFrame,
  packFramePrefix,
  packMessage,
  unpackFrame,
} from '../../wire/frames/frame.ts'
import { lastFrameElements } from '../../wire/frames/guard.ts'
import { findLongList, packSliced } from '../../wire/frames/pack-sliced.ts'
import { largeFrameOps } from '../../wire/limits.ts'
import type { ConnectionDescription } from '../../wire/responses/broker.ts'
import type { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { ServerSocket } from '../../wire/transport/server.ts'
import { writeFrameBytesMax } from '../core/config/settings.ts'
import type { Account } from '../core/load/account.ts'
import { InFlightMemory } from '../core/load/in-flight-memory.ts'
import { describePrincipal, type Principal } from '../core/security/principal.ts'
import type { BalancedClient } from '../service/balance/balanced-client.ts'
import type { ServiceContext } from '../service/context.ts'
import { type Outcome, RequestPipeline, toClientError } from '../service/request-pipeline.ts'
import { type ClientConnection, nextConnectionId } from './client-connection.ts'
import { Handshake, type PendingConnection } from './handshake.ts'
import { Heartbeats } from './heartbeats.ts'
import { helloReply } from './hello.ts'
import type { HistoryTracker } from './history-tracker.ts'
import { InboundFlow, type MessageHandler } from './inbound.ts'
import type { SessionOperation } from './operations.ts'
import { Output } from './output.ts'
import { preserveByteStrings } from './parse/byte-strings.ts'
import { runSend } from './produce-many.ts'
import { Session, type SessionConnection } from './session.ts'
import { SocketMonitor } from './socket-monitor.ts'
import { credit } from './subscribe.ts'

export const closeCode = {
  goingAway: 1001,
  policy: 1008,
  tooLarge: 1009,
  internal: 1011,
  tryLater: 1013,
  expired: 3005,
  slow: 3008,
} as const

/** Time from sending the close frame until the socket is destroyed, whether or not the client responds. */
const closeWaitMsMax = 5000

interface Authenticated {
  readonly session: Session
  readonly pipeline: RequestPipeline<Session>
}

export class Connection
  implements ClientConnection, MessageHandler, PendingConnection, SessionConnection
{
  readonly id = nextConnectionId()
  readonly output: Output
  readonly offeredToken: string | undefined
  closed = false
  private readonly openedAt: number
  private closedAt = 0
  private receivedAt: number | undefined
  private readonly context: ServiceContext
  private isLeaving = false
  private readonly operations: ReadonlyMap<string, SessionOperation>
  private readonly socket: ServerSocket
  private readonly inbound: InboundFlow
  private readonly inFlight: InFlightMemory
  private readonly peer: SocketMonitor
  private readonly handshake: Handshake
  /** Set after the handshake if the client uses them. */
  private heartbeats: Heartbeats | undefined
  /** Set after the handshake if the client tracks the log's history. */
  private history: HistoryTracker | undefined
  /** Set after the handshake if the client takes part in a cluster's balancing. */
  private balanced: BalancedClient | undefined
  /** Set once the handshake is complete. */
  private authenticated: Authenticated | undefined

  /** `onDisconnect` is called once, when the socket has closed. `offeredToken` comes from the subprotocol header. */
  constructor(
    context: ServiceContext,
    operations: ReadonlyMap<string, SessionOperation>,
    socket: ServerSocket,
    onDisconnect: (connection: Connection) => void,
    offeredToken?: string,
  ) {
    this.offeredToken = offeredToken
    this.context = context
    this.openedAt = context.broker.clock.wall()
    this.operations = operations
    this.socket = socket
    this.output = new Output(socket, context)
    this.inbound = new InboundFlow(context, socket, this)
    this.inFlight = new InFlightMemory(context.load.budget)
    this.peer = new SocketMonitor(context, socket)
    socket.onMessage = bytes => this.inbound.receive(bytes)
    socket.onText = () =>
      this.reject(
        new LogloomError('BAD_FRAME', 'text messages are not part of the protocol; send binary'),
      )
    socket.onClose = code => {
      this.end(code)
      this.output.onSocketClosed()
      onDisconnect(this)
    }
    socket.onPong = () => this.rejectIf(this.peer.onPong())
    socket.onPing = () => this.rejectIf(this.peer.onPing())
    socket.onProtocolError = () => this.peer.markRejected()
    socket.watchBytes(bytes => this.afterChunk(bytes))
    socket.onDrain = () => this.afterOutput()
    this.handshake = new Handshake(context, this)
  }

  get address(): string {
    return this.socket.remoteAddress
  }

  /** The principal's quota account, once authenticated. */
  get account(): Account | undefined {
    return this.authenticated?.session.account
  }

  get isAuthenticated(): boolean {
    return this.authenticated !== undefined
  }

  get failsOver(): boolean {
    return this.handshake.client.failsOver === true
  }

  get isControl(): boolean {
    return this.handshake.client.isControl === true
  }

  get keepsReading(): boolean {
    return this.heartbeats?.keepsReading === true
  }

  /** See `Caller.activeAt`. */
  get activeAt(): number | undefined {
    return this.inbound.isPaused && !this.closed ? this.context.broker.clock.now() : this.receivedAt
  }

  get idle(): boolean {
    return this.inbound.requestsInFlight === 0
  }

  /** The connection's entry in `listConnections`. */
  describe(): ConnectionDescription {
    const { pushes, memberships, principal } = this.authenticated?.session ?? {}
    return {
      id: this.id,
      client: this.handshake.client.name,
      ...describePrincipal(principal),
      remoteAddress: this.address,
      openedAt: this.openedAt,
      requestsInFlight: this.inbound.requestsInFlight,
      subscriptions: pushes?.size ?? 0,
      memberships: memberships?.size ?? 0,
      bufferedBytes: this.output.bytes,
      paused: this.inbound.isPaused,
    }
  }

  push(frame: Frame): void {
    this.send(frame)
  }

  /** Sends a server-initiated frame whose last field is already encoded. */
  pushPacked(frame: Frame, lastKey: string, packed: readonly Uint8Array[]): void {
    if (this.beginFrame())
      this.write(packFramePrefix(this.history?.stamp(frame) ?? frame, lastKey), ...packed)
  }

  /** A shared message has no `seen`. The client takes that from the last item, unless it is a gap. */
  pushShared(message: SharedMessage, endsWithGap: boolean): void {
    if (!this.beginFrame(endsWithGap)) return
    this.heartbeats?.onOutput(message.chunks)
    this.afterWrite(this.output.writeShared(message))
  }

  reauthorize(): void {
    this.authenticated?.session.reauthorize()
  }

  /** Called every `pingIntervalMs`. */
  ping(): void {
    // Pongs cannot be received while the socket is paused. A worker with an extension may block its event loop, so only
    // TCP keepalive checks it.
    const session = this.authenticated?.session
    const mayBlock = session !== undefined && this.context.lockExtensions.hasAny(session)
    this.peer.ping(!this.inbound.isPaused && !this.closed && !mayBlock)
  }

  checkMemory(now: number): string | undefined {
    return this.output.check(now) ?? this.inbound.memory.check(now)
  }

  /** Called periodically. Disconnects a slow consumer. */
  checkOutput(now: number): void {
    if (this.closed) {
      // A client that is not reading never sees the close frame.
      if (now - this.closedAt > closeWaitMsMax) this.terminate()
      return
    }
    const { slowConsumerMs } = this.context.settings
    if (this.output.isStalled(now))
      this.close(closeCode.slow, `slow: output waited ${slowConsumerMs} ms (slowConsumerMs)`)
    else {
      this.rejectIf(this.peer.check(now, !this.inbound.isPaused, this.heartbeats !== undefined))
      if (this.heartbeats?.check()) this.send({ op: 'heartbeat' })
      this.afterOutput()
    }
  }

  /**
   * Called periodically and when a key or a subject is revoked. Closes the connection if its credential is no longer
   * valid.
   */
  checkCredential(): void {
    const { closed, authenticated } = this
    if (closed || authenticated === undefined) return
    if (this.context.authenticator.isCurrent(authenticated.session.principal)) return
    this.close(closeCode.expired, 'the credential has expired or was revoked: send a new one')
  }

  /** Announces a graceful shutdown. In-flight requests complete; later ones are rejected. */
  goAway(): void {
    this.send({ op: 'goaway' })
    this.authenticated?.session.cancelWaits()
  }

  disconnect(reason: string): void {
    this.close(closeCode.goingAway, reason)
  }

  abort(): void {
    this.close(closeCode.internal, 'an internal broker error: connect again')
  }

  /** Destroys the socket without a close frame. */
  terminate(): void {
    this.socket.terminate()
  }

  close(code: number, reason: string): void {
    if (this.closed) return
    this.authenticated?.session.pushes.end()
    this.output.flush()
    this.socket.discardInput()
    // A paused socket would not notice the client's close frame.
    this.socket.resume()
    this.socket.close(code, reason)
    this.end(code)
  }

  /** Sends one error and closes the connection, after a fatal protocol violation. */
  reject(error: LogloomError, id: number | null = null): void {
    if (this.closed) return
    count(this.context.stats.rejected, error.code)
    this.peer.markRejected()
    this.send({ id, error: error.toWire() })
    const code = error.retriable ? closeCode.tryLater : closeCode.policy
    this.close(code, `${error.code}: ${error.message}`)
  }

  private rejectIf(error: LogloomError | undefined): void {
    if (error !== undefined) this.reject(error)
  }

  beginLongPoll(): () => void {
    return this.inbound.beginLongPoll()
  }

  suspend(): void {
    this.inbound.suspend()
  }

  completeHandshake(id: number | null, principal: Principal, waiting: readonly Uint8Array[]): void {
    const { context } = this
    const session = new Session(context, this, this.handshake.client, principal)
    const { account } = session
    const pipeline = new RequestPipeline(context, session, account, this.inbound.onWriteShed)
    this.authenticated = { session, pipeline }
    context.load.connectionLimiter.onHandshake(this.socket)
    if (!this.isControl) this.socket.raiseMessageLimit?.(writeFrameBytesMax(context.settings))
    this.handshake.end()
    const { balance } = this.handshake.client
    const { client, ...admission } =
      (balance && context.cluster?.balancer.add(balance, frame => this.send(frame))) ?? {}
    this.balanced = client
    this.send({
      id,
      ...helloReply(context, principal),
      ...admission,
      ...this.handshake.history?.check(),
    })
    this.history = this.handshake.history
    const { hasHeartbeats, wantsFragments = false } = this.handshake.client
    if (hasHeartbeats) this.heartbeats = new Heartbeats(context.settings)
    this.output.isFragmented = wantsFragments
    this.inbound.unsuspend(waiting)
  }

  handleMessage(bytes: Uint8Array): void {
    const { authenticated } = this
    if (authenticated === undefined) {
      this.handshake.handleMessage(bytes)
      return
    }
    this.peer.onMessage()
    let frame: Frame
    let elements: number
    try {
      frame = unpackFrame(bytes)
      elements = lastFrameElements()
      if (this.operations.get(frame.op as string)?.hasByteStrings?.(frame) === true)
        frame = preserveByteStrings(bytes, frame)
    } catch (error) {
      this.reject(
        error instanceof LogloomError
          ? error
          : new LogloomError('BAD_FRAME', (error as Error).message),
      )
      return
    }
    const { frameBytesMax } = this.context.settings
    if (bytes.length > frameBytesMax && !largeFrameOps.has(frame.op))
      this.close(closeCode.tooLarge, `more than ${frameBytesMax} bytes (frameBytesMax)`)
    else if (frame.op === 'credit') this.credit(frame, authenticated)
    else if (frame.op === 'leave' && frame.id === undefined) this.leave(authenticated)
    else if (frame.op === 'stay' && frame.id === undefined) this.balanced?.onStay(frame.reason)
    else if (frame.op === 'arrive' && frame.id === undefined) this.arrive(frame)
    else if (frame.op !== 'heartbeat' || this.heartbeats === undefined)
      this.request(frame, bytes.length, elements, authenticated)
    else if (this.heartbeats.onHeartbeat()) this.output.onProgress()
  }

  /** The client sends no more requests, and waits for the responses to its last ones. */
  private leave({ session }: Authenticated): void {
    this.isLeaving = true
    this.balanced?.onLeave()
    session.cancelWaits()
    this.closeIfLeft()
  }

  private arrive({ seen }: Frame): void {
    if (this.balanced?.state.type !== 'reserved') return
    this.balanced.onArrive()
    if (this.history !== undefined) this.send(this.history.onArrive(seen))
  }

  private closeIfLeft(): void {
    if (this.isLeaving && this.idle) this.disconnect('the client is moving to another broker')
  }

  private credit(frame: Frame, { session }: Authenticated): void {
    try {
      credit(frame, session.pushes)
    } catch (error) {
      this.send({ id: null, error: (error as LogloomError).toWire() })
    }
  }

  private request(
    frame: Frame,
    bytes: number,
    elements: number,
    { pipeline }: Authenticated,
  ): void {
    const { id, op, acks } = frame
    if (typeof id !== 'number' || !Number.isSafeInteger(id) || id < 0) {
      const error = invalidRequest(`field id must be a non-negative integer, got ${describe(id)}`, {
        field: 'id',
      })
      this.send({ id: null, error: error.toWire() })
      return
    }
    const operation = typeof op === 'string' ? this.operations.get(op) : undefined
    if (operation === undefined) {
      const error = new LogloomError('UNKNOWN_OP', `unknown operation ${describe(op)}`)
      this.send({ id, error: error.toWire() })
      return
    }
    if (this.isControl && operation.isControl?.(frame) !== true) {
      const message = `a control connection carries only renewals and acks, not this ${describe(op)}`
      const error = invalidRequest(message, { hint: 'send it on a connection without `control`' })
      this.send({ id, error: error.toWire() })
      return
    }
    this.inbound.onRequestStart(bytes)
    const onComplete = this.balanced?.onRequest(String(op), operation.api !== 'fetch')
    const silent = acks === 0 && operation.api === 'produce'
    const { api } = operation
    const rejection = this.inFlight.add(api, bytes, elements)
    const parse = (): unknown => {
      // Rejecting `unsubscribe` would keep memory in use.
      if (rejection !== undefined && op !== 'unsubscribe') throw rejection
      // A mirror's `acks` has other values, which its parser checks.
      if (op !== 'changeMirror') checkAcks(acks)
      return operation.parse(frame)
    }
    const respond = ({ reply, error, throttleMs }: Outcome): Promise<void> | undefined => {
      const response = {
        id,
        ...(error === undefined ? reply : { error: error.toWire() }),
        ...(throttleMs > 0 ? { throttleMs } : undefined),
      }
      const longList = operation.isListing === true ? findLongList(response) : undefined
      const sent = longList === undefined ? undefined : this.replyInSlices(response, longList)
      const finish = (): void => {
        this.inbound.onRequestEnd(bytes)
        this.inFlight.remove(api, bytes, elements)
        onComplete?.()
        if (sent === undefined && !silent) this.reply(response)
        if (throttleMs > 0) this.inbound.mute(throttleMs)
        this.inbound.resumeIfPossible()
        this.closeIfLeft()
      }
      if (sent === undefined) finish()
      return sent?.then(finish)
    }
    const name = String(op)
    if ('combine' in operation)
      runSend(pipeline, this.inbound, { op: name, operation, parse, bytes }, respond)
    else pipeline.run({ op: name, operation, parse, bytes }, respond)
    this.inbound.pauseIfFull()
  }

  private reply(frame: Frame): void {
    try {
      this.send(frame)
    } catch (error) {
      this.replyFailed(frame, error)
    }
  }

  /** Encodes a large response in time slices. Responses to later requests may overtake it. */
  private async replyInSlices(frame: Frame, longList: string): Promise<void> {
    try {
      const chunks = await packSliced(frame, longList)
      if (this.beginFrame(true)) this.write(...chunks)
    } catch (error) {
      this.replyFailed(frame, error)
    }
  }

  /** A response that cannot be encoded is a broker bug, but the client must still get an error. */
  private replyFailed({ id }: Frame, cause: unknown): void {
    const error = new Error('cannot encode the response', { cause })
    this.send({ id, error: toClientError(this.context, error, 'reply').toWire() })
  }

  /**
   * Announces a new timeline before anything that depends on it, and the position for a frame that cannot carry it.
   * @returns false if the connection is closed
   */
  private beginFrame(lacksSeen = false): boolean {
    const { history } = this
    if (this.closed || history === undefined) return !this.closed
    if (history.hasDiverged) {
      // This may be called in the middle of a push.
      queueMicrotask(() => this.disconnect('the log has lost entries'))
      return false
    }
    const push = history.takePush(lacksSeen)
    if (push !== undefined) this.write(packFrame(push))
    return !this.closed
  }

  private send(frame: Frame): void {
    if (!this.beginFrame()) return
    const bytes = packMessage(this.history?.stamp(frame) ?? frame)
    if (this.heartbeats !== undefined && this.output.isFull) this.heartbeats.onExcess(bytes.length)
    this.write(bytes)
  }

  private write(...chunks: readonly Uint8Array[]): void {
    this.heartbeats?.onOutput(chunks)
    this.afterWrite(this.output.write(...chunks))
  }

  private afterWrite(isWithinLimit: boolean): void {
    const { outputBytesMax } = this.context.settings
    if (isWithinLimit) this.inbound.pauseIfFull()
    else
      this.close(
        closeCode.slow,
        `slow: more than ${outputBytesMax} bytes in the send buffer (outputBytesMax)`,
      )
  }

  /** Called after each input chunk is parsed. Defers the next chunk if the time slice is used up. */
  private afterChunk(bytes: number): void {
    if (this.peer.isRejected || this.closed) {
      this.peer.discardInput(bytes)
      return
    }
    if (this.heartbeats !== undefined || this.socket.partialBytes > 0) this.peer.onInput()
    this.heartbeats?.onInput(bytes)
    this.receivedAt = this.context.broker.clock.now()
    if (!this.isAuthenticated) this.handshake.onPartialMessage(this.socket.partialBytes)
    if (!this.closed) this.inbound.onInput()
  }

  /** Called when the send buffer drains, to resume pushes and reading. */
  private afterOutput(): void {
    if (this.closed || !this.output.drained()) return
    this.heartbeats?.onDrain()
    this.inbound.resumeIfPossible()
    this.authenticated?.session.pushes.pumpStalled()
  }

  private end(code: number): void {
    if (this.closed) return
    this.closed = true
    this.closedAt = this.context.broker.clock.now()
    this.handshake.end()
    this.inbound.end()
    if (this.balanced !== undefined) this.context.cluster?.balancer.remove(this.balanced)
    count(this.context.stats.closed, code)
    this.authenticated?.session.end()
    this.output.end()
  }
}

function checkAcks(acks: unknown): void {
  if (acks === undefined || acks === null || acks === 'all') return
  if (acks === -1 || acks === 1 || acks === 0) return
  throw invalidRequest(`field acks must be "all", -1, 1 or 0, got ${describe(acks)}`, {
    field: 'acks',
  })
}

function describe(value: unknown): string {
  if (value === undefined) return 'nothing'
  return typeof value === 'string' ? JSON.stringify(value.slice(0, 60)) : typeof value
}
