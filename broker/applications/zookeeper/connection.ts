// One socket on the ZooKeeper port: framing, the send buffer, timeouts and closing. request-processor.ts handles the
// requests. The protocol has no error messages and no close reasons, so those go to the broker's log.

import type { Socket } from 'node:net'
import { count } from '../../../wire/count.ts'
import type { ConnectionDescription } from '../../../wire/responses/broker.ts'
import { JuteError } from '../../../wire/zookeeper/jute.ts'
import { type Input, InputMemory } from '../../core/load/input-memory.ts'
import type { ResponseBudget } from '../../core/load/response-memory.ts'
import { anonymous } from '../../core/security/principal.ts'
import { type ClientConnection, nextConnectionId } from '../../gateway/client-connection.ts'
import { closeCode } from '../../gateway/connection.ts'
import { LengthPrefixedSocket } from '../../gateway/length-prefixed-socket.ts'
import { Output } from '../../gateway/output.ts'
import type { SharedPort } from '../../gateway/protocol-detection.ts'
import { toClientError } from '../../service/request-pipeline.ts'
import { fourLetterResponse } from './four-letter.ts'
import { type Channel, type Dependencies, RequestProcessor } from './request-processor.ts'
import { limits } from './state/limits.ts'

/** Before a session is attached, requests are small: the largest holds a token. */
const handshakeBytesMax = 16 << 10
/** Long enough to type `addauth` in zkCli. */
const handshakeMsMax = 30_000
/** Time for the client to read the last response. */
const closeWaitMsMax = 5000
/** Responses are joined into one write of up to this size. */
const joinedBytesMax = 64 << 10

export class Connection implements ClientConnection, Channel, Input {
  readonly id = nextConnectionId()
  readonly address: string
  readonly output: Output
  closed = false
  private readonly dependencies: Dependencies
  private readonly socket: LengthPrefixedSocket
  private readonly input: InputMemory
  private readonly processor: RequestProcessor
  private readonly openedAt: number
  private readonly handshakeDueAt: number
  private hasRequests = false
  private unsent: Buffer[] = []
  private unsentBytes = 0
  private isScheduled = false

  constructor(stream: Socket, dependencies: Dependencies, port: SharedPort) {
    const { context, stats } = dependencies
    const socket = new LengthPrefixedSocket(stream, handshakeBytesMax)
    this.dependencies = dependencies
    this.socket = socket
    this.openedAt = context.broker.clock.wall()
    this.handshakeDueAt = context.broker.clock.now() + handshakeMsMax
    this.address = socket.remoteAddress
    this.output = new Output(socket, context)
    this.input = new InputMemory(context, this)
    this.processor = new RequestProcessor(this, dependencies)
    stats.connections.add(this)
    socket.onMessage = bytes => {
      this.hasRequests = true
      this.input.onRequest(bytes.length)
      try {
        this.processor.receive(bytes)
      } catch (error) {
        this.fail(error)
      }
      if (this.processor.isFull) socket.pause()
    }
    socket.watchBytes(() => this.run())
    socket.onTooLarge = length => this.onInvalidLength(length)
    socket.onDrain = () => this.run()
    socket.onEnd = () => this.close(1000)
    socket.onClose = code => {
      this.close(code)
      this.output.onSocketClosed()
      stats.connections.delete(this)
      port.unregister(this)
    }
  }

  get isAuthenticated(): boolean {
    return this.processor.isAttached
  }

  get idle(): boolean {
    return this.processor.isIdle
  }

  get memory(): ResponseBudget {
    return this.output.memory
  }

  get isFull(): boolean {
    return this.output.isFull
  }

  get partialBytes(): number {
    return this.socket.partialBytes
  }

  get expectedBytes(): number {
    return this.socket.expectedBytes
  }

  get pendingBytes(): number {
    return this.processor.queuedBytes
  }

  /** Queued requests wait for the log or for the send buffer, which has its own timeout. */
  get isDelayed(): boolean {
    return this.processor.queued > 0
  }

  onMemory(): void {
    this.schedule()
  }

  get summary(): string {
    return ` /${this.address}:${this.socket.remotePort}[1](queued=${this.processor.queued})`
  }

  onAttached(): void {
    this.socket.requestBytesMax = limits.requestBytesMax
    this.dependencies.context.load.connectionLimiter.onHandshake(this.socket)
  }

  /** May be called during apply. The frames go out, and the next requests run, once that has finished. */
  send(frame: Buffer): void {
    if (this.closed) return
    this.unsent.push(frame)
    this.unsentBytes += frame.length
    if (this.unsentBytes >= joinedBytesMax) this.write()
    this.schedule()
  }

  schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    queueMicrotask(() => {
      this.isScheduled = false
      this.run()
    })
  }

  fail(cause: unknown): void {
    if (this.closed) return
    const { context, warn } = this.dependencies
    if (cause instanceof JuteError) return this.rejectInput(`malformed request: ${cause.message}`)
    const { code, message, hint } = toClientError(context, cause, 'zookeeper')
    count(context.stats.rejected, code)
    warn({ address: this.address, code, hint }, `closed a ZooKeeper connection: ${message}`)
    this.close(closeCode.tryLater)
  }

  describe(): ConnectionDescription {
    const { processor } = this
    return {
      id: this.id,
      client: processor.session === 0 ? 'zookeeper' : `session 0x${processor.session.toString(16)}`,
      principal: (processor.credentials.principal ?? anonymous).name,
      remoteAddress: this.address,
      openedAt: this.openedAt,
      requestsInFlight: processor.queued,
      subscriptions: processor.watches.size,
      memberships: 0,
      bufferedBytes: this.output.bytes,
      paused: this.socket.stream.isPaused(),
      protocol: 'zookeeper',
    }
  }

  checkMemory(now: number): string | undefined {
    return this.output.check(now) ?? this.input.check(now)
  }

  checkOutput(now: number): void {
    if (this.closed) return
    const { lease, isAttached } = this.processor
    lease?.renewIfDue(now)
    if (lease?.isStalled(now) === true)
      this.closeWithWarning(
        closeCode.tryLater,
        'the log has not accepted the renewal of its session',
      )
    else if (this.output.isStalled(now))
      this.closeWithWarning(closeCode.slow, 'the client has stopped reading (slowConsumerMs)')
    else if (!isAttached && now > this.handshakeDueAt)
      this.closeWithWarning(closeCode.policy, `no session within ${handshakeMsMax} ms`)
    else this.run()
  }

  checkCredential(): void {
    if (!this.processor.credentials.isCurrent) this.close(closeCode.expired)
  }

  reauthorize(): void {
    if (!this.closed && !this.processor.credentials.reauthorize()) this.close(closeCode.policy)
  }

  /** Lets the writes in flight complete. The client resends nothing: it reports the later requests as lost. */
  goAway(): void {
    this.processor.isDraining = true
  }

  // Only clients send pings, and the protocol has no other messages from the server than watch events.
  push(): void {}
  ping(): void {}

  disconnect(): void {
    this.close(closeCode.goingAway)
  }

  /** The session stays, so that the client can resume it. */
  close(code: number): void {
    if (this.closed) return
    const { context } = this.dependencies
    this.closed = true
    this.write()
    this.output.flush()
    this.output.end()
    // Unread input would reset the connection, and the client would miss the last response.
    this.socket.discardInput()
    this.socket.resume()
    this.socket.close()
    this.input.end()
    this.processor.end()
    count(context.stats.closed, code)
    context.timers.after(closeWaitMsMax, () => this.terminate())
  }

  terminate(): void {
    this.socket.terminate()
  }

  private run(): void {
    if (this.closed) return
    const { isScheduled } = this
    // The responses are written below.
    this.isScheduled = true
    this.output.drained()
    try {
      this.processor.run()
    } catch (error) {
      this.fail(error)
    }
    this.isScheduled = isScheduled
    this.write()
    this.output.flush()
    if (this.closed) return
    if (this.isAuthenticated && !this.input.update()) this.socket.pause()
    else if (!this.processor.isFull) this.socket.resume()
  }

  /** A client that misses an event must lose its connection, so that it checks its watches again. */
  private write(): void {
    const { unsent, unsentBytes } = this
    if (unsent.length === 0) return
    this.unsent = []
    this.unsentBytes = 0
    const bytes = unsent.length === 1 ? (unsent[0] as Buffer) : Buffer.concat(unsent, unsentBytes)
    if (!this.output.write(bytes))
      this.closeWithWarning(closeCode.slow, 'its send buffer is full (outputBytesMax)')
  }

  /** The letters of a four-letter command read as a length above the limit. */
  private onInvalidLength(length: number): void {
    const { context, stats } = this.dependencies
    const word = Buffer.alloc(4)
    word.writeInt32BE(length)
    const response = this.hasRequests
      ? undefined
      : fourLetterResponse(word.toString('latin1'), context, stats)
    if (response === undefined) {
      const limit = this.socket.requestBytesMax
      const name = this.isAuthenticated ? 'requestBytesMax' : 'before a session'
      return this.rejectInput(`a request has ${length} bytes, the limit is ${limit} (${name})`)
    }
    this.send(Buffer.from(response))
    this.close(1000)
  }

  private rejectInput(reason: string): void {
    const { context } = this.dependencies
    const hint = this.processor.session === 0 ? '; this port serves only ZooKeeper clients' : ''
    count(context.stats.rejected, 'BAD_FRAME')
    context.onProtocolViolation(this.address, 'zookeeper', reason + hint)
    this.close(closeCode.policy)
  }

  private closeWithWarning(code: number, reason: string): void {
    if (this.closed) return
    this.dependencies.warn({ address: this.address }, `closed a ZooKeeper connection: ${reason}`)
    this.close(code)
  }
}
