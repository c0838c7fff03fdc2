// Runs the requests of one connection, and responds in their order.
//
//   queue:  write write write │ read │ write write
//           proposed together   waits for them, and holds up the rest
//
// A read therefore sees the session's earlier writes and none of its later ones. If a write's outcome is unknown,
// the connection is closed, which clients report as ConnectionLoss.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { count } from '../../../wire/count.ts'
import { JuteError, JuteReader } from '../../../wire/zookeeper/jute.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import type { Reservation, ResponseBudget } from '../../core/load/response-memory.ts'
import { closeCode } from '../../gateway/connection.ts'
import type { AdminContext, ClusterContext } from '../../service/context.ts'
import type { Renewals } from '../leases/renewals.ts'
import { Credentials } from './credentials.ts'
import { attach, negotiate, passwordBytes, type SessionRequest } from './handshake.ts'
import type { Stats } from './metrics.ts'
import type { Reader, ReadResult, Reads } from './reads.ts'
import { connectResponse, responseHeader, writeResponse } from './responses.ts'
import { SessionLease } from './session-lease.ts'
import type { Identities } from './state/acl.ts'
import type { WriteResult, ZooKeeperMachine } from './state/machine.ts'
import { Failure, failures, opCodes } from './state/protocol.ts'
import { leaseOf } from './state/sessions.ts'
import { countOperations, writeTypes } from './state/write-request.ts'
import type { Watches } from './watches.ts'
import { batchLimits, type WriteBatcher } from './write-batcher.ts'
import { WriteThrottle } from './write-throttle.ts'

export interface Dependencies {
  readonly context: ClusterContext & AdminContext
  readonly stats: Stats
  readonly machine: ZooKeeperMachine
  readonly watches: Watches
  readonly reads: Reads
  readonly writes: WriteBatcher
  readonly renewals: Renewals
  /** This broker's connections, by session. */
  readonly attached: Map<number, RequestProcessor>
  /** Logs a warning, at a limited rate. */
  readonly warn: (fields: object, message: string) => void
}

export interface Channel {
  readonly address: string
  readonly closed: boolean
  /** Whether the send buffer applies backpressure. */
  readonly isFull: boolean
  readonly memory: ResponseBudget
  send(frame: Buffer): void
  /** Calls {@link RequestProcessor.run} soon, but not during apply. */
  schedule(): void
  onAttached(): void
  fail(error: unknown): void
  close(code: number): void
}

interface Request {
  readonly xid: number
  readonly type: number
  /** With the xid and the type. */
  readonly bytes: Uint8Array
  readonly receivedAt: number
}

const headerBytes = 8
/** Reading pauses at this much queued input. Each request also counts `requestOverheadBytes`. */
const queuedBytesMax = 1 << 20
const requestOverheadBytes = 256
/** Smaller responses never wait for memory: backpressure bounds them. */
const unreservedBytesMax = 16 << 10
/** An operation writes a node, its data and its parent. */
const rowsPerOperation = 3

export class RequestProcessor implements Reader {
  readonly credentials: Credentials
  readonly watches = new Map<string, number>()
  /** Set once the session is attached to this connection. */
  lease: SessionLease | undefined
  isDraining = false
  queuedBytes = 0
  private readonly channel: Channel
  private readonly dependencies: Dependencies
  private readonly clock: Clock
  private readonly throttle: WriteThrottle
  private readonly queue: Request[] = []
  /** The number of requests at the head of the queue that are proposed writes. */
  private proposed = 0
  private isWaiting = false
  private hasConnected = false
  private request: SessionRequest | undefined
  private epoch = 0
  /** For the response to the request at the head of the queue, if it had to wait for memory. */
  private readonly reservation: Reservation = { reservedBytes: 0 }

  constructor(channel: Channel, dependencies: Dependencies) {
    this.channel = channel
    this.dependencies = dependencies
    this.clock = dependencies.context.broker.clock
    this.throttle = new WriteThrottle(dependencies.context, () => channel.schedule())
    this.credentials = new Credentials(dependencies.context, channel.address)
  }

  get session(): number {
    return this.request?.session ?? 0
  }

  get identities(): Identities {
    return this.credentials.identities
  }

  get isAttached(): boolean {
    return this.lease !== undefined
  }

  get queued(): number {
    return this.queue.length
  }

  get isIdle(): boolean {
    return this.proposed === 0 && !this.isWaiting
  }

  /** Whether reading must pause. */
  get isFull(): boolean {
    if (this.queue.length === 0) return this.isWaiting && !this.isAttached
    return this.queuedBytes >= queuedBytesMax || !this.isAttached
  }

  receive(bytes: Uint8Array): void {
    if (!this.hasConnected) {
      this.hasConnected = true
      return this.waitFor(this.connect(bytes))
    }
    if (bytes.length < headerBytes) return this.channel.fail(new JuteError('the header is missing'))
    const reader = new JuteReader(bytes)
    this.queue.push({ xid: reader.int(), type: reader.int(), bytes, receivedAt: this.clock.now() })
    this.account(bytes, 1)
    this.lease?.heartbeat()
  }

  /** Handles requests until one must wait. */
  run(): void {
    const { channel, queue } = this
    // Requests that wait for the client to read are no sign of life, so they must not renew its session.
    if (queue.length === 0 || channel.isFull) return
    if (this.lease?.admits(this.clock.now()) === false) return
    while (queue.length > 0 && this.isIdle && !this.isDraining && !channel.isFull) {
      if (this.throttle.isDelaying) return
      const request = queue[0] as Request
      if (request.type === opCodes.auth) this.waitFor(this.authenticate(request))
      else if (!this.isAttached) this.handleUnauthenticated(request)
      else if (writeTypes.has(request.type)) this.proposeWrites()
      else this.read(request)
      const wait = queue.length > 0 && this.isIdle ? yieldIfNeeded() : undefined
      if (wait !== undefined) this.waitFor(wait)
    }
  }

  notify(frame: Buffer): void {
    this.dependencies.stats.events++
    this.channel.send(frame)
  }

  onResult(epoch: number, result: WriteResult): void {
    const request = this.queue[0]
    if (epoch !== this.epoch || request === undefined) return
    const now = this.clock.now()
    if (--this.proposed === 0) this.throttle.end('applied', now)
    this.complete(
      writeResponse(request.xid, this.dependencies.machine.zxid, result),
      result.failure,
      now,
    )
    if (request.type === opCodes.closeSession) this.channel.close(1000)
  }

  onDetached(): void {
    this.channel.close(closeCode.expired)
  }

  /** Call once, when the connection has closed. */
  end(): void {
    const { attached, watches, machine, renewals, context } = this.dependencies
    for (const { bytes } of this.queue.splice(0)) this.account(bytes, -1)
    this.channel.memory.release(this.reservation)
    this.throttle.end('rejected', this.clock.now())
    if (attached.get(this.session) === this) attached.delete(this.session)
    // After the caller: apply may be ending or moving the session, and `setWatches` may still be adding watches.
    queueMicrotask(() => {
      watches.removeAll(this)
      const isCurrent = machine.sessions.get(this.session)?.epoch === this.epoch
      if (!isCurrent || this.lease?.needsFinalRenewal !== true) return
      // One attempt: a late retry would extend the session of a client that is gone.
      renewals
        .add(leaseOf(this.session))
        .catch(logUnexpected(context.logger, 'renewLeases', unavailableCodes))
    })
  }

  private waitFor(work: Promise<unknown>): void {
    this.isWaiting = true
    work.then(
      () => {
        this.isWaiting = false
        this.channel.schedule()
      },
      error => this.channel.fail(error),
    )
  }

  private async connect(bytes: Uint8Array): Promise<void> {
    const request = await negotiate(this.dependencies.context.broker, bytes)
    this.request = request
    if (request !== undefined && (!this.credentials.isAdmitted || (await this.attach(request))))
      return this.channel.send(
        connectResponse(request.timeoutMs, request.session, request.password),
      )
    this.channel.send(connectResponse(0, 0, new Uint8Array(passwordBytes)))
    this.channel.close(closeCode.expired)
  }

  /** @returns false if the session has expired */
  private async attach(request: SessionRequest): Promise<boolean> {
    const { channel } = this
    const { context, machine, attached, renewals } = this.dependencies
    const { session, timeoutMs } = request
    if (channel.closed) return true
    const renewedAt = this.clock.now()
    const epoch = await attach(context.broker, request)
    if (epoch === undefined) return false
    // A later command may have been applied since.
    if (machine.sessions.get(session)?.epoch !== epoch) this.onDetached()
    if (channel.closed) return true
    this.epoch = epoch
    this.lease = new SessionLease({
      timeoutMs,
      renewedAt,
      renew: () => renewals.add(leaseOf(session)),
      onRenewed: () => channel.schedule(),
      onError: error => channel.fail(error),
    })
    attached.set(session, this)
    channel.onAttached()
    return true
  }

  private async authenticate({ xid, bytes }: Request): Promise<void> {
    const body = new JuteReader(bytes.subarray(headerBytes))
    const [, scheme, secret] = [body.int(), body.latin1(), body.latin1()]
    const failure = await this.credentials.add(scheme, secret ?? '')
    const mustAttach = failure === undefined && this.credentials.isAdmitted && !this.isAttached
    if (mustAttach && !(await this.attach(this.request as SessionRequest))) return this.onDetached()
    this.complete(responseHeader(xid, 0, failure?.code).frame(), failure)
    if (failure !== undefined) this.channel.close(closeCode.policy)
  }

  private handleUnauthenticated({ xid, type }: Request): void {
    const failure =
      type === opCodes.ping || type === opCodes.closeSession ? undefined : unauthenticated
    this.complete(responseHeader(xid, 0, failure?.code).frame(), failure)
    if (type === opCodes.closeSession || isSetWatches(type)) this.channel.close(closeCode.policy)
  }

  private read({ xid, type, bytes }: Request): void {
    const { reads, stats } = this.dependencies
    let result: ReadResult | Promise<ReadResult>
    try {
      result = reads.handle(this, xid, type, new JuteReader(bytes.subarray(headerBytes)))
    } catch (error) {
      if (!(error instanceof JuteError)) throw error
      result = failures.marshallingError
    }
    if (result instanceof Promise) return this.waitFor(result.then(each => this.respond(xid, each)))
    if (!(result instanceof Failure) && this.mustWaitForMemory(result.body().length)) return
    this.respond(xid, result)
    const lostWatches = result instanceof Failure && isSetWatches(type)
    if (lostWatches || !stats.requests.has(type)) this.channel.close(closeCode.policy)
  }

  /** Without memory for a large response, its read is repeated later: it has no effect but a watch. */
  private mustWaitForMemory(bytes: number): boolean {
    const { memory } = this.channel
    const isReserved = this.reservation.reservedBytes > 0
    if (isReserved || bytes <= unreservedBytesMax || memory.hasCapacity(bytes)) return false
    const granted = memory.reserve(this.reservation, bytes) ?? Promise.resolve()
    this.waitFor(granted)
    return true
  }

  /** Proposes the valid writes at the head of the queue, unless admission control delays them. */
  private proposeWrites(): void {
    const requests: Uint8Array[] = []
    let [bytes, rows] = [this.identities.join('').length, 0]
    for (const request of this.queue) {
      if (!writeTypes.has(request.type)) break
      const operations = countOperations(request.bytes)
      if (operations instanceof Failure) {
        if (requests.length === 0) return this.respond(request.xid, operations)
        break
      }
      requests.push(request.bytes)
      bytes += request.bytes.length
      rows += rowsPerOperation * Math.max(1, operations)
      const isComplete = bytes >= batchLimits.bytes || rows >= batchLimits.rows
      if (isComplete || request.type === opCodes.closeSession) break
    }
    const { timeoutMs } = this.request as SessionRequest
    const { type, receivedAt } = this.queue[0] as Request
    const isExempt = type === opCodes.closeSession
    if (!isExempt && !this.throttle.admit(requests.length, bytes, receivedAt, timeoutMs)) return
    this.proposed = requests.length
    const writes = [this.session, this.epoch, this.identities, requests] as const
    this.dependencies.writes.add({ writes, bytes, rows, connection: this.channel })
  }

  private respond(xid: number, result: ReadResult): void {
    if (!(result instanceof Failure)) return this.complete(result.frame(), undefined)
    this.complete(responseHeader(xid, this.dependencies.machine.zxid, result.code).frame(), result)
  }

  /** Sends the response to the request at the head of the queue. */
  private complete(response: Buffer, failure: Failure | undefined, now = this.clock.now()): void {
    const { stats, warn } = this.dependencies
    const request = this.queue.shift()
    if (request === undefined) return
    this.channel.memory.release(this.reservation)
    this.account(request.bytes, -1)
    stats.complete(request.type, now - request.receivedAt)
    if (failure !== undefined) count(stats.errors, failure.name)
    if (failure?.reason !== undefined)
      warn(
        { address: this.channel.address, code: failure.name },
        `rejected a ZooKeeper request: ${failure.reason}`,
      )
    this.channel.send(response)
  }

  private account(bytes: Uint8Array, sign: 1 | -1): void {
    const { context, stats } = this.dependencies
    const cost = sign * (bytes.length + requestOverheadBytes)
    this.queuedBytes += cost
    stats.outstanding += sign
    context.load.budget.addRequest('queued', cost)
  }
}

/** kazoo does not know ZooKeeper's own code for this, -124. */
const unauthenticated = failures.noAuth.because(
  'authentication is required: first send `addauth digest NAME:KEY`, where KEY is an API key (llk_…)',
)

/** Clients do not check the response. After an error they would wait for events that never come. */
function isSetWatches(type: number): boolean {
  return type === opCodes.setWatches || type === opCodes.setWatches2
}
