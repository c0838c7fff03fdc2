// The request pipeline for one caller: authorization, admission control for writes, the handler, quotas, audit and
// metrics.
//
// It is independent of the transport and does no per-record work.

import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { asUnavailable } from '../core/engine/unavailable.ts'
import { isOutOfFiles, tooManyFiles } from '../core/host/file-limit.ts'
import { type Account, controlByteRateMax } from '../core/load/account.ts'
import { beginWrite, endWrite } from '../core/load/client-writes.ts'
import { requestOverheadBytes } from '../core/load/memory-budget.ts'
import { type LaneBatch, ShedLanes } from '../core/load/shed-lanes.ts'
import type { Api } from '../core/load/stats.ts'
import { withoutStack } from '../core/load/without-stack.ts'
import { clusterName } from '../core/security/grant.ts'
import { identityOf } from '../core/security/principal.ts'
import type { ApplicationContext } from './application-context.ts'
import { auditLine, isAudited, type Subject } from './audit.ts'
import type { Call, Caller, OnResult } from './caller.ts'
import type { ServiceContext } from './context.ts'
import type { Operation } from './operations.ts'
import { mayProduce } from './permissions.ts'
import type { ProduceRequest } from './requests.ts'
import { reserveRows } from './response-rows.ts'
import { produceAll } from './write/produce.ts'

export interface IncomingRequest<R, C extends Caller> {
  /** Name of the operation, for logs. */
  readonly op: string
  readonly operation: Operation<R, C>
  /** Parses the request. @throws INVALID_REQUEST */
  readonly parse: () => R
  /** Size of the request as received. */
  readonly bytes: number
}

export interface Outcome {
  readonly reply: Frame | undefined
  readonly error: LogloomError | undefined
  /** The throttle time that the caller's quotas impose. */
  readonly throttleMs: number
}

export class RequestPipeline<C extends Caller> {
  private readonly context: ServiceContext
  private readonly caller: C
  private readonly account: Account
  private readonly onShed: () => void
  private shedLanes: ShedLanes | undefined

  /** `onShed` is called for each write that admission control rejects. */
  constructor(context: ServiceContext, caller: C, account: Account, onShed: () => void) {
    this.context = context
    this.caller = caller
    this.account = account
    this.onShed = onShed
  }

  /**
   * Calls `respond` exactly once, synchronously or later, and never throws. If `respond` returns a promise, the
   * response's memory stays reserved until that settles.
   */
  run<R>(
    { op, operation, parse, bytes }: IncomingRequest<R, C>,
    respond: (outcome: Outcome) => Promise<void> | void,
  ): void {
    const { api } = operation
    const { context, caller } = this
    const call = this.newCall()
    this.hold(api, bytes)
    const { clock } = context.broker
    const start = clock.now()
    let isAdmitted = false
    let audit: ReturnType<typeof this.auditOf>
    const done = (reply: Frame | undefined, cause: unknown): void => {
      const outcome = this.complete(
        op,
        api,
        call,
        bytes,
        isAdmitted,
        start + call.parkedMs,
        clock.now(),
        reply,
        cause,
      )
      if (outcome.error?.code !== 'AUTHORIZATION_FAILED') audit?.(outcome.error, reply)
      const sent = this.deliver(op, respond, outcome)
      if (call.decidedAt !== undefined)
        context.stats.stage('reply', (clock.now() - call.decidedAt) / 1000)
      if (sent === undefined) caller.output.release(call)
      else void sent.then(() => caller.output.release(call))
    }
    let reply: Frame | Promise<Frame>
    try {
      if (caller.isClosing) throw shuttingDown()
      if (api === 'admin') audit = this.auditOf(op, {})
      const { clusterPermission } = operation
      if (clusterPermission !== undefined)
        caller.access?.require('cluster', clusterName, clusterPermission)
      const request = parse()
      if (api === 'admin') audit = this.auditOf(op, request ?? {})
      if (caller.access !== undefined) operation.rule(caller.access, request)
      if (api === 'produce' && operation.hasRecords?.(request) !== false) {
        this.admit(request as LaneBatch, bytes, start)
        isAdmitted = true
      }
      const reserving = reserveRows(caller, call, operation.responseRows?.(context, request) ?? 0)
      reply =
        reserving === undefined
          ? operation.handle(context, request, caller, call)
          : reserving.then(() => operation.handle(context, request, caller, call))
    } catch (error) {
      done(undefined, error ?? new Error('unknown'))
      return
    }
    if (reply instanceof Promise)
      reply.then(
        value => done(value, undefined),
        error => done(undefined, error ?? new Error('unknown')),
      )
    else done(reply, undefined)
  }

  /**
   * Like {@link run} with the `produce` operation for each request, except that they share one response. Each is
   * admitted, charged and counted by itself. `bytes` is their total size as received.
   */
  runProduces(
    op: string,
    requests: readonly ProduceRequest[],
    bytes: number,
    respond: (outcomes: readonly Outcome[]) => Promise<void> | void,
  ): void {
    const { context, caller } = this
    const { clock } = context.broker
    const call = this.newCall()
    const start = clock.now()
    const outcomes: Outcome[] = []
    // The first batch also accounts for the rest of the frame, so that quotas are charged for every byte.
    const restBytes = requests.reduce((rest, { batch }) => rest - batch.length, bytes)
    const bytesAt = (i: number): number =>
      (requests[i] as ProduceRequest).batch.length + (i === 0 ? restBytes : 0)
    const admitted: ProduceRequest[] = []
    const indexes: number[] = []
    let authorizedTopic: string | undefined
    requests.forEach((request, i) => {
      this.hold('produce', bytesAt(i))
      try {
        if (caller.isClosing) throw shuttingDown()
        if (caller.access !== undefined && request.topic !== authorizedTopic)
          mayProduce(caller.access, request)
        authorizedTopic = request.topic
        this.admit(request, bytesAt(i), start)
        admitted.push(request)
        indexes.push(i)
      } catch (error) {
        outcomes[i] = this.complete(
          op,
          'produce',
          call,
          bytesAt(i),
          false,
          start,
          start,
          undefined,
          error,
        )
      }
    })
    let pending = admitted.length
    let decided = 0
    const onResult: OnResult = (index, reply, error, now, isDecided) => {
      const i = indexes[index] as number
      outcomes[i] = this.complete(op, 'produce', call, bytesAt(i), true, start, now, reply, error)
      if (isDecided) decided++
      if (--pending > 0) return
      void this.deliver(op, respond, outcomes)
      if (call.decidedAt !== undefined)
        context.stats.stage('reply', (clock.now() - call.decidedAt) / 1000, decided)
    }
    if (pending === 0) void this.deliver(op, respond, outcomes)
    else produceAll(context, admitted, caller, call, onResult)
  }

  /**
   * An exception from `respond` may leave the client without a response, so its connection is closed. It must not reach
   * the caller, which can be apply. @returns a promise that never rejects, if `respond` returns one
   */
  private deliver<T>(
    op: string,
    respond: (outcome: T) => Promise<void> | void,
    outcome: T,
  ): Promise<void> | undefined {
    try {
      return respond(outcome)?.catch(error => this.abort(op, error))
    } catch (error) {
      this.abort(op, error)
      return undefined
    }
  }

  private abort(op: string, error: unknown): void {
    this.context.onInternalError(error, op)
    this.caller.abort?.()
  }

  private newCall(): Call {
    this.context.load.accounts.refresh(this.account)
    return { parkedMs: 0, reservedBytes: 0, readBytes: 0, quota: this.account.readQuota }
  }

  /** Counts a request's memory until {@link complete}. */
  private hold(api: Api, bytes: number): void {
    this.account.acquire(bytes)
    this.context.load.budget.addRequest(api, bytes + requestOverheadBytes)
  }

  /** Releases what a request holds, charges it and counts it. It has failed if there is a `cause`. */
  private complete(
    op: string,
    api: Api,
    call: Call,
    bytes: number,
    isAdmitted: boolean,
    start: number,
    now: number,
    reply: Frame | undefined,
    cause: unknown,
  ): Outcome {
    const { context, account } = this
    account.release(bytes)
    context.load.budget.addRequest(api, -(bytes + requestOverheadBytes))
    const throttleMs =
      account.isUnthrottled || op === 'ping' ? 0 : this.chargeQuotas(isAdmitted ? bytes : 0, call)
    const error = cause === undefined ? undefined : toClientError(context, cause, op)
    if (error?.code === 'AUTHORIZATION_FAILED' && call.reportsDenials !== true)
      this.caller.reportDenied(op, error)
    context.stats.request(api, error?.code ?? 'ok', (now - start) / 1000)
    context.stats.operation(op, error?.code ?? 'ok')
    const hasFailed = error !== undefined || call.hasFailed === true
    if (isAdmitted) endWrite(context, account, bytes, start, now, hasFailed)
    return { reply, error, throttleMs }
  }

  /** Admits a write, or rejects it before it has any effect. @throws THROTTLED, OUT_OF_ORDER_SEQUENCE */
  private admit(request: LaneBatch, bytes: number, now: number): void {
    const missing = this.shedLanes?.missingSequence(request)
    if (missing !== undefined)
      throw withoutStack(
        () =>
          new LogloomError(
            'OUT_OF_ORDER_SEQUENCE',
            `sequence ${missing} of this lane was rejected (THROTTLED): resend it first`,
            { expected: missing },
          ),
      )
    const rejection =
      this.checkControlBytes(now) ?? beginWrite(this.context, this.account, bytes, now)
    if (rejection === undefined) return
    this.shedLanes ??= new ShedLanes()
    this.shedLanes.add(request)
    this.onShed()
    throw rejection
  }

  /** Charges the principal's quotas. @returns the longest resulting throttle time in ms */
  private chargeQuotas(writtenBytes: number, { readBytes, onThrottle }: Call): number {
    if (this.caller.isControl === true) return this.chargeControl(writtenBytes)
    const requestMs = chargeQuota(this.context, this.account, 'request', 1)
    const produceMs =
      writtenBytes === 0 ? 0 : chargeQuota(this.context, this.account, 'produce', writtenBytes)
    const consumeMs =
      readBytes === 0 ? 0 : chargeQuota(this.context, this.account, 'consume', readBytes)
    return Math.max(requestMs, produceMs, onThrottle?.(consumeMs) ?? consumeMs)
  }

  private chargeControl(writtenBytes: number): number {
    const { account, context } = this
    const now = context.broker.clock.now()
    account.chargeControl('request', 1, now)
    account.chargeControl('produce', writtenBytes, now)
    const ms = account.controlDebtMs('request', now)
    if (ms > 0) context.stats.throttled('request', ms / 1000)
    return ms
  }

  /** Writes above their rate are rejected, because muting a control connection would delay its renewals too. */
  private checkControlBytes(now: number): LogloomError | undefined {
    const retryAfterMs =
      this.caller.isControl === true ? this.account.controlDebtMs('produce', now) : 0
    if (retryAfterMs === 0) return undefined
    const message = `these acks exceed the produce quota, and ${controlByteRateMax} more bytes/s (controlByteRateMax)`
    return new LogloomError('THROTTLED', message, { retryAfterMs })
  }

  /** Returns the audit callback. It is a separate method so that unaudited requests are not retained by a closure. */
  private auditOf(
    op: string,
    subject: Subject,
  ): ((error: LogloomError | undefined, reply: Frame | undefined) => void) | undefined {
    if (!isAudited(this.context, op)) return undefined
    const { principal, address, name } = this.caller
    const identity = { ...identityOf(principal), address, client: name }
    const { context } = this
    return (error, reply) => {
      try {
        context.onAudit({ ...identity, ...auditLine(context, op, subject, error, reply) })
      } catch (cause) {
        // The request may have taken effect, so its client still gets the outcome, and the log a line.
        context.onInternalError(cause, op)
        context.onAudit({ ...identity, audit: true, op, outcome: error?.code ?? 'ok' })
      }
    }
  }
}

const shuttingDown = (): LogloomError =>
  new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')

/** Charges an amount to a quota. @returns the throttle time in ms */
export function chargeQuota(
  { broker, stats }: ApplicationContext,
  account: Account,
  kind: 'request' | 'produce' | 'consume',
  amount: number,
): number {
  const ms = account.charge(kind, amount, broker.clock.now())
  if (ms > 0) stats.throttled(kind, ms / 1000)
  return ms
}

export function reportDenied(
  context: ServiceContext,
  { principal, address, name: client }: Pick<Caller, 'principal' | 'address' | 'name'>,
  op: string,
  { details }: LogloomError,
): void {
  const { operation, resource, name } = details
  context.onDenied({
    ...identityOf(principal),
    address,
    client,
    op,
    audit: isAudited(context, op),
    ...(typeof operation === 'string' ? { operation } : {}),
    ...(typeof resource === 'string' ? { resource } : {}),
    ...(typeof name === 'string' ? { name } : {}),
  })
}

/** Converts any error to the one sent to the client, and reports internal errors. */
export function toClientError(context: ServiceContext, error: unknown, op: string): LogloomError {
  if (error instanceof LogloomError) return error
  const unavailable = asUnavailable(error)
  if (unavailable !== undefined) return unavailable
  if (isOutOfFiles(error)) return tooManyFiles(error)
  context.onInternalError(error, op)
  return new LogloomError('INTERNAL', `${op} failed due to an internal broker error`)
}
