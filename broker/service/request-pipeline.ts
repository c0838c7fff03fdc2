// The request pipeline for one caller: authorization, admission control for writes, the handler, quotas, audit and
// metrics.
//
// It is independent of the transport and does no per-record work.

import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { asUnavailable } from '../core/engine/unavailable.ts'
import { isOutOfFiles, tooManyFiles } from '../core/host/file-limit.ts'
import { withoutStack } from '../core/host/without-stack.ts'
import { type Account, controlByteRateMax } from '../core/load/account.ts'
import type { Api } from '../core/load/apis.ts'
import { beginWrite, endWrite, outcomeOfError } from '../core/load/client-writes.ts'
import { requestOverheadBytes } from '../core/load/memory-budget.ts'
import { type LaneBatch, ShedLanes } from '../core/load/shed-lanes.ts'
import { clusterName } from '../core/security/grant.ts'
import { identityOf } from '../core/security/principal.ts'
import type { ApplicationContext } from './application-context.ts'
import { auditLine, isAudited, type Subject } from './audit.ts'
import type { Call, Caller, Result } from './caller.ts'
import type { HandlerContext, ServiceContext } from './context.ts'
import type { Operation } from './operations.ts'
import { mayProduce } from './permissions.ts'
import type { ProduceRequest } from './requests.ts'
import { reserveRows } from './response-rows.ts'
import { produce } from './write/produce.ts'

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

/** A request, or one batch of a send, from its arrival until its outcome is known. */
interface InFlight {
  readonly op: string
  readonly api: Api
  readonly call: Call
  readonly bytes: number
  /** Its arrival, on the monotonic clock. */
  readonly start: number
  /** Whether admission control has accepted it as a write. */
  isAdmitted: boolean
}

/** A topic is created automatically only with the create permission (topic-directory.ts). */
const produceRules = { rule: mayProduce }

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
    const { clock } = context.broker
    const inFlight = this.hold({ op, api, call, bytes, start: clock.now(), isAdmitted: false })
    let audit: ReturnType<typeof this.auditOf>
    const done = (reply: Frame | undefined, cause: unknown): void => {
      const outcome = this.complete(inFlight, { reply, cause, now: clock.now() })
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
      this.accept(inFlight, operation, request)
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
   * Runs a send, which is a list of one or more batches with one response. Each batch is authorized, admitted, charged
   * and counted by itself. `bytes` is their total size as received. `respond` is called as by {@link run}.
   */
  produce(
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
    const admitted: ProduceRequest[] = []
    const pending: { readonly inFlight: InFlight; readonly at: number }[] = []
    // The first batch also accounts for the rest of the frame, so that quotas are charged for every byte.
    let restBytes = bytes
    for (const { batch } of requests) restBytes -= batch.length
    for (let at = 0; at < requests.length; at++) {
      const request = requests[at] as ProduceRequest
      const bytes = request.batch.length + (at === 0 ? restBytes : 0)
      const inFlight = this.hold({ op, api: 'produce', call, bytes, start, isAdmitted: false })
      try {
        if (caller.isClosing) throw shuttingDown()
        this.accept(inFlight, produceRules, request, request.topic === admitted.at(-1)?.topic)
        admitted.push(request)
        pending.push({ inFlight, at })
      } catch (cause) {
        outcomes[at] = this.complete(inFlight, { reply: undefined, cause, now: start })
      }
    }
    let remaining = admitted.length
    let decided = 0
    if (remaining === 0) void this.deliver(op, respond, outcomes)
    produce(context, admitted, caller, result => {
      const { inFlight, at } = pending[result.index] as (typeof pending)[number]
      outcomes[at] = this.complete(inFlight, result)
      if (result.isDecided) decided++
      if (--remaining > 0) return
      void this.deliver(op, respond, outcomes)
      if (decided > 0) context.stats.stage('reply', (clock.now() - result.now) / 1000, decided)
    })
  }

  /** Counts and answers a request that cannot be parsed. */
  reject(
    { op, api, bytes }: Pick<InFlight, 'op' | 'api' | 'bytes'>,
    cause: unknown,
    respond: (outcome: Outcome) => Promise<void> | void,
  ): void {
    const now = this.context.broker.clock.now()
    const inFlight = this.hold({
      op,
      api,
      call: this.newCall(),
      bytes,
      start: now,
      isAdmitted: false,
    })
    void this.deliver(op, respond, this.complete(inFlight, { reply: undefined, cause, now }))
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
  private hold(inFlight: InFlight): InFlight {
    this.account.acquire(inFlight.bytes)
    this.context.load.budget.addRequest(inFlight.api, inFlight.bytes + requestOverheadBytes)
    return inFlight
  }

  /**
   * Authorizes a request, and admits it if it is a write. A rejected request has had no effect.
   * @throws AUTHORIZATION_FAILED, THROTTLED, OUT_OF_ORDER_SEQUENCE
   */
  private accept<R>(
    inFlight: InFlight,
    operation: Pick<Operation<R, C>, 'rule' | 'hasRecords'>,
    request: R,
    isAuthorized = false,
  ): void {
    const { access } = this.caller
    if (access !== undefined && !isAuthorized) operation.rule(access, request)
    if (inFlight.api !== 'produce' || operation.hasRecords?.(request) === false) return
    const { bytes, start } = inFlight
    const batch = request as LaneBatch
    const missing = this.shedLanes?.missingSequence(batch)
    if (missing !== undefined) throw withoutStack(() => missingSequence(missing))
    const rejection =
      this.checkControlBytes(start) ?? beginWrite(this.context, this.account, bytes, start)
    inFlight.isAdmitted = rejection === undefined
    if (rejection === undefined) return
    this.shedLanes ??= new ShedLanes()
    this.shedLanes.add(batch)
    this.onShed()
    throw rejection
  }

  /** Releases what a request holds, charges it and counts it. */
  private complete(inFlight: InFlight, { reply, cause, now }: Result): Outcome {
    const { op, api, call, bytes, isAdmitted } = inFlight
    const start = inFlight.start + call.parkedMs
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
    const outcome = error === undefined ? (call.writeOutcome ?? 'applied') : outcomeOfError(error)
    if (isAdmitted) endWrite(context, account, bytes, start, now, outcome)
    return { reply, error, throttleMs }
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

const missingSequence = (expected: number): LogloomError =>
  new LogloomError(
    'OUT_OF_ORDER_SEQUENCE',
    `sequence ${expected} of this lane was rejected (THROTTLED): resend it first`,
    { expected },
  )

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
  context: HandlerContext,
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
export function toClientError(context: HandlerContext, error: unknown, op: string): LogloomError {
  if (error instanceof LogloomError) return error
  const unavailable = asUnavailable(error)
  if (unavailable !== undefined) return unavailable
  if (isOutOfFiles(error)) return tooManyFiles(error)
  context.onInternalError(error, op)
  return new LogloomError('INTERNAL', `${op} failed due to an internal broker error`)
}
