// One PostgreSQL connection: its authentication, timeouts, backpressure and closing. queries.ts runs the statements.

import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { count } from '../../../../wire/count.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { ConnectionDescription } from '../../../../wire/responses/broker.ts'
import { type Input, InputMemory } from '../../../core/load/input-memory.ts'
import type { MemoryBudget } from '../../../core/load/memory-budget.ts'
import type { Principal } from '../../../core/security/principal.ts'
import { anonymous } from '../../../core/security/principal.ts'
import { type ClientConnection, nextConnectionId } from '../../../gateway/client-connection.ts'
import { closeCode } from '../../../gateway/connection.ts'
import { Output } from '../../../gateway/output.ts'
import type { SharedPort } from '../../../gateway/protocol-detection.ts'
import { Session, type SessionConnection } from '../../../gateway/session.ts'
import { StreamOutput } from '../../../gateway/stream-output.ts'
import type { AdminContext, ReadContext } from '../../../service/context.ts'
import { toClientError } from '../../../service/request-pipeline.ts'
import type { SqlService } from '../service.ts'
import { sqlError } from '../session/errors.ts'
import { Settings } from './catalog/settings.ts'
import { errorResponse, int32, type MessageReader, message, protocolViolation } from './messages.ts'
import { type Channel, Queries } from './queries.ts'
import type { PostgresSocket } from './socket.ts'
import { startupBytesMax } from './startup-message.ts'

export interface Dependencies {
  readonly context: ReadContext & AdminContext
  readonly service: SqlService
  readonly port: SharedPort
}

/** Time for the client to read the last error. */
export const closeWaitMsMax = 5000
/** An open transaction holds its reads and writes in memory. */
export const idleTransactionMsMax = 600_000

const authenticationOk = message('R', [int32(0)])
const authenticationCleartextPassword = message('R', [int32(3)])

export class PostgresConnection implements ClientConnection, SessionConnection, Channel, Input {
  readonly id = nextConnectionId()
  readonly address: string
  readonly output: Output
  closed = false
  private readonly context: ReadContext & AdminContext
  readonly clock: Clock
  private readonly service: SqlService
  private readonly socket: PostgresSocket
  private readonly input: InputMemory
  /** The size of the message that is being handled. */
  pendingBytes = 0
  private readonly parameters: ReadonlyMap<string, string>
  private readonly name: string
  /** The process id and the secret key of BackendKeyData. */
  private readonly cancelKey = Buffer.concat([int32(this.id | 0), randomBytes(4)])
  private readonly openedAt: number
  /** When the connection began to wait for the current message, and for the rest of it. */
  private waitingSince: number
  private partialSince: number | undefined
  private caller: Session | undefined
  private queries: Queries | undefined
  private onDrain: (() => void) | undefined

  constructor(
    socket: PostgresSocket,
    parameters: ReadonlyMap<string, string>,
    { context, service, port }: Dependencies,
  ) {
    this.context = context
    this.clock = context.broker.clock
    this.openedAt = this.clock.wall()
    this.waitingSince = this.clock.now()
    this.service = service
    this.socket = socket
    this.parameters = parameters
    this.name = parameters.get('application_name')?.slice(0, 100) || 'postgres'
    this.address = socket.stream.remoteAddress ?? ''
    this.output = new Output(new StreamOutput(socket.stream), context)
    this.input = new InputMemory(context, this)
    socket.mayRead = () => this.input.update()
    socket.stream.on('drain', () => this.afterOutput())
    socket.stream.on('end', () => this.end(1006))
    socket.stream.on('close', () => {
      this.end(1006)
      this.output.onSocketClosed()
      port.unregister(this)
    })
    port.register(this)
  }

  /** Resolves when the connection has ended. */
  async run(): Promise<void> {
    const { context } = this
    const { helloTimeoutMs } = context.settings
    const cancelTimeout = context.timers.after(helloTimeoutMs, () => {
      const reason = `not authenticated within ${helloTimeoutMs} ms (helloTimeoutMs)`
      this.reject(new LogloomError('HELLO_REQUIRED', reason, {}, { hint: 'connect again' }))
    })
    try {
      await (await this.open().finally(cancelTimeout)).run()
      this.shutDown(1000)
    } catch (cause) {
      if (this.closed) return
      const error = this.toClientError(cause)
      if (error.code === 'AUTHORIZATION_FAILED') this.caller?.reportDenied('sql', error)
      if (error.code === 'BAD_FRAME')
        context.onProtocolViolation(this.address, this.name, error.message)
      this.reject(error)
    }
  }

  get isAuthenticated(): boolean {
    return this.queries !== undefined
  }

  /** Also between the statements of a transaction, which a shutdown rolls back. */
  get idle(): boolean {
    return this.socket.isWaiting && this.queries?.isReady !== false
  }

  get budget(): MemoryBudget {
    return this.context.load.budget
  }

  get partialBytes(): number {
    return this.socket.partialBytes
  }

  get expectedBytes(): number {
    return this.socket.expectedBytes
  }

  /** A statement has its own timeout. */
  get isDelayed(): boolean {
    return !this.socket.isWaiting
  }

  onMemory(): void {
    this.socket.retry()
  }

  describe(): ConnectionDescription {
    return {
      id: this.id,
      client: this.name,
      principal: (this.caller?.principal ?? anonymous).name,
      remoteAddress: this.address,
      openedAt: this.openedAt,
      requestsInFlight: this.idle ? 0 : 1,
      subscriptions: 0,
      memberships: 0,
      bufferedBytes: this.output.bytes,
      paused: this.socket.stream.isPaused(),
      protocol: 'postgres',
    }
  }

  /** Cancels the running statement if `key` is this connection's. */
  cancel(key: Buffer): void {
    if (key.length === this.cancelKey.length && timingSafeEqual(key, this.cancelKey))
      this.queries?.cancel()
  }

  async receive(): Promise<MessageReader> {
    this.pendingBytes = 0
    this.input.update()
    await this.drained()
    this.waitingSince = this.clock.now()
    this.partialSince = undefined
    const request = await this.socket.read(this.context.settings.frameBytesMax, 'frameBytesMax')
    this.pendingBytes = request.bytes.length
    this.input.onRequest(this.pendingBytes)
    this.input.update()
    return request
  }

  send(...messages: readonly Buffer[]): void {
    if (!this.closed) this.output.write(...messages)
  }

  async drained(signal?: AbortSignal): Promise<void> {
    await yieldIfNeeded()
    while (!this.closed && this.output.isFull) {
      const drain = new Promise<void>(resolve => {
        this.onDrain = resolve
      })
      await abortable(drain, signal)
    }
    signal?.throwIfAborted()
  }

  toClientError(cause: unknown): LogloomError {
    return toClientError(this.context, cause, 'postgres')
  }

  checkMemory(now: number): string | undefined {
    if (this.isAuthenticated) this.input.update()
    const idleMs = this.socket.isWaiting && this.partialBytes === 0 ? now - this.waitingSince : 0
    return (
      this.output.check(now) ??
      this.input.check(now) ??
      this.queries?.memory.check(idleMs, this.context.settings.slowConsumerMs)
    )
  }

  checkOutput(now: number): void {
    this.afterOutput()
    const { messageTimeoutMs, slowConsumerMs } = this.context.settings
    // Nothing can arrive while the message waits for memory.
    if (this.socket.stream.isPaused()) this.partialSince = undefined
    else if (this.socket.partialBytes > 0) this.partialSince ??= now
    if (this.output.isStalled(now))
      this.close(
        closeCode.slow,
        `the client read nothing for ${slowConsumerMs} ms (slowConsumerMs)`,
      )
    else if (!this.socket.isWaiting) return
    else if (now - (this.partialSince ?? now) > messageTimeoutMs) {
      const reason = `a message was not complete within ${messageTimeoutMs} ms (messageTimeoutMs)`
      this.reject(protocolViolation(reason))
    } else if (this.queries?.isInTransaction && now - this.waitingSince > idleTransactionMsMax) {
      const reason = `a transaction was idle for ${idleTransactionMsMax} ms (idleTransactionMsMax)`
      this.reject(sqlError('idleTransaction', reason, 'connect again, and repeat the transaction'))
    }
  }

  checkCredential(): void {
    const { caller, context } = this
    if (caller === undefined || context.authenticator.isCurrent(caller.principal)) return
    const error = new LogloomError('AUTHENTICATION_FAILED', 'the token has expired or was revoked')
    this.shutDown(closeCode.expired, error)
  }

  // The protocol has no pushes and no pings. Each read of a statement is authorized anew, and a running statement may
  // finish during a graceful shutdown.
  push(): void {}
  pushPacked(): void {}
  pushShared(): void {}
  ping(): void {}
  reauthorize(): void {}
  goAway(): void {}

  disconnect(reason: string): void {
    this.close(closeCode.goingAway, reason)
  }

  close(code: number, reason: string): void {
    this.shutDown(code, sqlError('adminShutdown', reason, 'connect again'))
  }

  reject(error: LogloomError): void {
    if (!this.closed) count(this.context.stats.rejected, error.code)
    this.shutDown(closeCode.policy, error)
  }

  abort(): void {
    this.shutDown(closeCode.internal, new LogloomError('INTERNAL', 'an internal broker error'))
  }

  terminate(): void {
    this.socket.stream.destroy()
  }

  private async open(): Promise<Queries> {
    const { context, parameters, service } = this
    // Before the user is asked for a password.
    service.checkEnabled()
    const principal = await this.authenticate()
    if (this.closed) throw new LogloomError('CONNECTION_CLOSED', 'the client is gone')
    const caller = new Session(context, this, { name: this.name, kafkaCodecs: [] }, principal)
    this.caller = caller
    const session = await service.open(caller, caller.account)
    const settings = new Settings(parameters)
    context.load.connectionLimiter.onHandshake(this.socket.stream)
    const database = parameters.get('database') || (parameters.get('user') ?? '')
    this.send(authenticationOk)
    this.send(message('K', [this.cancelKey]))
    this.queries = new Queries(this, { session, settings, user: principal.name, database })
    return this.queries
  }

  /** The password is the token. The user name is ignored. */
  private async authenticate(): Promise<Principal> {
    const { authenticator } = this.context
    if (!authenticator.required) return anonymous
    this.send(authenticationCleartextPassword)
    const response = await this.socket.read(startupBytesMax, 'startupBytesMax')
    if (response.type !== 'p') throw protocolViolation('expected a password message')
    return authenticator.authenticate(response.string(), this.address)
  }

  private afterOutput(): void {
    this.output.drained()
    this.onDrain?.()
  }

  private shutDown(code: number, error?: LogloomError): void {
    if (this.closed) return
    if (error !== undefined) this.send(errorResponse('FATAL', error))
    this.output.flush()
    this.socket.close()
    this.end(code)
  }

  private end(code: number): void {
    if (this.closed) return
    this.closed = true
    count(this.context.stats.closed, code)
    this.queries?.cancel()
    this.caller?.end()
    this.output.end()
    this.input.end()
    this.socket.retry()
    this.onDrain?.()
    this.context.timers.after(closeWaitMsMax, () => this.terminate())
  }
}
