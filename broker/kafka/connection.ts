// One Kafka connection: its authentication, timeouts and closing. request-queue.ts runs the requests.
//
// Guarantees: requests sent before the client closed the connection still take effect.

import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Clock } from '../../loglets/ports/ports.ts'
import { count } from '../../wire/count.ts'
import { type RequestHeader, readHeader } from '../../wire/kafka/codec/api.ts'
import type { ConnectionDescription } from '../../wire/responses/broker.ts'
import type { Account } from '../core/load/account.ts'
import { anonymous, describePrincipal, type Principal } from '../core/security/principal.ts'
import { type ClientConnection, nextConnectionId } from '../gateway/client-connection.ts'
import { closeCode } from '../gateway/connection.ts'
import { InboundFlow, type MessageHandler } from '../gateway/inbound.ts'
import type { LengthPrefixedSocket } from '../gateway/length-prefixed-socket.ts'
import { Output } from '../gateway/output.ts'
import { SocketMonitor } from '../gateway/socket-monitor.ts'
import type { ServiceContext } from '../service/context.ts'
import { KafkaCaller } from './caller.ts'
import type { Endpoint } from './cluster-metadata.ts'
import { RequestQueue, type SharedState } from './request-queue.ts'
import { SaslAuthenticator, type SaslStep } from './sasl-authenticator.ts'

const unauthenticatedBytesMax = 65_536
/** Idle time after which a connection is closed; clients reconnect when necessary (Kafka's connections.max.idle.ms). */
const idleMsMax = 600_000

export class KafkaConnection implements ClientConnection, MessageHandler {
  readonly id = nextConnectionId()
  readonly output: Output
  readonly queuesRequests = true
  closed = false
  private readonly context: ServiceContext
  private readonly clock: Clock
  private readonly shared: SharedState
  private readonly socket: LengthPrefixedSocket
  readonly inbound: InboundFlow
  private readonly peer: SocketMonitor
  /** Set once the client is authenticated. */
  private requests: RequestQueue | undefined
  private readonly sasl: SaslAuthenticator | undefined
  private readonly cancelTimeout: () => void
  private name = 'kafka'
  readonly localEndpoint: Endpoint
  private readonly openedAt: number
  /** True once the client has half-closed the connection. */
  private isInputEnded = false
  private closedAt = 0
  private lastRequestAt: number

  constructor(
    context: ServiceContext,
    shared: SharedState,
    socket: LengthPrefixedSocket,
    onDisconnect: (connection: ClientConnection) => void,
  ) {
    this.context = context
    this.clock = context.broker.clock
    this.openedAt = this.clock.wall()
    this.lastRequestAt = this.clock.now()
    this.shared = shared
    this.socket = socket
    this.output = new Output(socket, context)
    this.inbound = new InboundFlow(context, socket, this)
    this.peer = new SocketMonitor(context, socket)
    this.localEndpoint = localEndpointOf(socket.stream)
    socket.onMessage = bytes => this.inbound.receive(bytes)
    socket.onTooLarge = bytes => this.closeOnViolation(`invalid request size of ${bytes} bytes`)
    socket.onDrain = () => this.afterOutput()
    socket.onEnd = () => {
      this.isInputEnded = true
      this.closeIfDone()
    }
    socket.onClose = () => {
      // Kafka has no message that ends a connection, so a client that leaves just ends its input.
      this.end(this.isInputEnded ? 1000 : 1006)
      this.output.onSocketClosed()
      onDisconnect(this)
    }
    socket.watchBytes(() => this.inbound.onInput())
    const { authenticator, settings, timers } = context
    this.cancelTimeout = timers.after(settings.helloTimeoutMs, () => {
      if (this.requests === undefined)
        this.closeOnViolation(
          `not authenticated within ${settings.helloTimeoutMs} ms (helloTimeoutMs)`,
        )
    })
    if (authenticator.required) {
      this.sasl = new SaslAuthenticator(context, socket.remoteAddress)
      socket.requestBytesMax = unauthenticatedBytesMax
    } else this.onAuthenticated(anonymous)
  }

  get isAuthenticated(): boolean {
    return this.requests !== undefined
  }

  get account(): Account | undefined {
    return this.requests?.caller.account
  }

  get address(): string {
    return this.socket.remoteAddress
  }

  get isParked(): boolean {
    return this.requests?.isParked === true
  }

  get idle(): boolean {
    return this.inbound.requestsInFlight === 0
  }

  clientDebtMs(): number {
    return this.requests?.caller.clientDebtMs() ?? 0
  }

  describe(): ConnectionDescription {
    return {
      id: this.id,
      client: this.name,
      ...describePrincipal(this.requests?.caller.principal),
      remoteAddress: this.socket.remoteAddress,
      openedAt: this.openedAt,
      requestsInFlight: this.inbound.requestsInFlight,
      subscriptions: 0,
      memberships: this.requests?.caller.memberCounter.memberships ?? 0,
      bufferedBytes: this.output.bytes,
      paused: this.inbound.isPaused,
      protocol: 'kafka',
    }
  }

  /** A no-op: the Kafka protocol has no server-initiated frames. */
  push(): void {}

  /** The Kafka protocol has no pings, so this only enforces the idle timeout. TCP keepalive detects dead clients. */
  ping(): void {
    if (this.idle && this.clock.now() - this.lastRequestAt > idleMsMax) this.close()
  }

  checkMemory(now: number): string | undefined {
    return this.output.check(now) ?? this.inbound.memory.check(now)
  }

  checkOutput(now: number): void {
    if (this.closed) {
      if (now - this.closedAt > 5000) this.terminate()
      return
    }
    const timeout = this.peer.check(now, !this.inbound.isPaused)
    if (this.output.isStalled(now))
      this.closeOnViolation('the client is not reading its responses', closeCode.slow)
    else if (timeout !== undefined) this.closeOnViolation(timeout.message)
    else this.afterOutput()
    this.closeIfDone()
  }

  /** Closes a half-closed connection once its requests have run: `acks=0` producers disconnect without waiting. */
  closeIfDone(): void {
    if (!this.isInputEnded || this.closed || this.inbound.hasDeferred) return
    if (this.requests?.hasPending !== true) this.socket.close()
  }

  checkCredential(): void {
    const { closed, requests } = this
    if (closed || requests === undefined) return
    if (!this.context.authenticator.isCurrent(requests.caller.principal))
      this.close(closeCode.expired)
  }

  reauthorize(): void {
    this.requests?.caller.reauthorize()
  }

  goAway(): void {
    this.requests?.caller.cancelWaits()
  }

  disconnect(): void {
    this.close()
  }

  abort(): void {
    this.close(closeCode.internal)
  }

  terminate(): void {
    this.socket.terminate()
  }

  close(code: number = closeCode.goingAway): void {
    if (this.closed) return
    this.output.flush()
    this.socket.discardInput()
    this.socket.resume()
    this.socket.close()
    this.end(code)
  }

  /** Closes the connection after a protocol violation, since there is no response that the client would understand. */
  closeOnViolation(reason: string, code: number = closeCode.policy): void {
    if (this.closed) return
    count(this.context.stats.rejected, 'BAD_FRAME')
    this.context.onProtocolViolation(this.socket.remoteAddress, this.name, reason)
    this.close(code)
  }

  handleMessage(bytes: Uint8Array): void {
    this.peer.onMessage()
    this.lastRequestAt = this.clock.now()
    if (this.sasl?.expectsRawToken === true && this.requests === undefined) {
      this.awaitSaslStep(this.sasl.handleRawToken(bytes))
      return
    }
    let header: RequestHeader
    try {
      header = readHeader(bytes)
    } catch {
      this.closeOnViolation('invalid request header')
      return
    }
    if (header.clientId !== null) this.name = header.clientId.slice(0, 100) || 'kafka'
    if (this.requests === undefined) {
      if (this.sasl !== undefined) this.awaitSaslStep(this.sasl.handleRequest(header, bytes))
      return
    }
    this.requests.caller.name = this.name
    this.requests.add(header, bytes)
  }

  /** Completes one SASL step. Reading is suspended in the meantime. */
  private awaitSaslStep(step: Promise<SaslStep>): void {
    this.inbound.suspend()
    step.then(
      ({ response, isRejected, principal }) => {
        if (this.closed) return
        this.output.write(...response)
        this.inbound.pauseIfFull()
        if (isRejected === true) this.close(closeCode.policy)
        else if (principal !== undefined) this.onAuthenticated(principal)
        this.inbound.unsuspend([])
      },
      error => this.closeOnViolation((error as Error).message),
    )
  }

  private onAuthenticated(principal: Principal): void {
    const { context, socket } = this
    try {
      const caller = new KafkaCaller(context, principal, this)
      this.requests = new RequestQueue(context, this.shared, this, caller)
    } catch (error) {
      // The principal has too many connections.
      this.closeOnViolation((error as Error).message)
      return
    }
    this.cancelTimeout()
    socket.requestBytesMax = context.settings.socketRequestMaxBytes
    context.load.connectionLimiter.onHandshake(socket)
  }

  private afterOutput(): void {
    if (this.closed) return
    if (this.output.drained()) this.requests?.onDrain()
    this.inbound.resumeIfPossible()
  }

  private end(code: number): void {
    if (this.closed) return
    this.closed = true
    this.closedAt = this.clock.now()
    this.inbound.end()
    count(this.context.stats.closed, code)
    this.cancelTimeout()
    this.requests?.end()
    this.output.end()
  }
}

/** With TLS, prefer the SNI host name, since the certificate may not be valid for the IP address. */
function localEndpointOf(stream: Socket): Endpoint {
  const { localAddress = '', localPort = 0 } = stream
  const name = stream instanceof TLSSocket ? (stream as { servername?: unknown }).servername : ''
  const host = typeof name === 'string' && name !== '' ? name : localAddress.replace(/^::ffff:/, '')
  return { host, port: localPort }
}
