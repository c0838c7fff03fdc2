// The request pipeline for one caller: authorization, admission control for writes, the handler, quotas, audit and
// metrics.
//
// It is independent of the transport and does no per-record work.

import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { asUnavailable } from '../engine/unavailable.ts'
import { isOutOfFiles, tooManyFiles } from '../host/file-limit.ts'
import type { Account } from '../load/account.ts'
import { beginWrite, endWrite } from '../load/client-writes.ts'
import { requestOverheadBytes } from '../load/memory-budget.ts'
import { type LaneBatch, ShedLanes } from '../load/shed-lanes.ts'
import { withoutStack } from '../load/without-stack.ts'
import { clusterName } from '../security/grant.ts'
import { identityOf } from '../security/principal.ts'
import type { ApplicationContext } from './application-context.ts'
import { auditLine, isAudited, type Subject } from './audit.ts'
import type { Call, Caller } from './caller.ts'
import type { ServiceContext } from './context.ts'
import type { Operation } from './operations.ts'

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

  /** Calls `respond` exactly once, synchronously or later, and never throws. */
  run<R>(
    { op, operation, parse, bytes }: IncomingRequest<R, C>,
    respond: (outcome: Outcome) => void,
  ): void {
    const { api } = operation
    const { context, account, caller } = this
    const { accounts, budget } = context.load
    const heldBytes = bytes + requestOverheadBytes
    accounts.refresh(account)
    account.acquire(bytes)
    budget.add('requests', heldBytes)
    const { clock } = context.broker
    const start = clock.now()
    const call: Call = { parkedMs: 0, reservedBytes: 0, readBytes: 0, quota: account.readQuota }
    let isAdmitted = false
    let audit: ReturnType<typeof this.auditOf>
    const done = (reply: Frame | undefined, cause: unknown): void => {
      account.release(bytes)
      budget.add('requests', -heldBytes)
      const throttleMs =
        account.isUnthrottled || op === 'ping' ? 0 : this.chargeQuotas(isAdmitted ? bytes : 0, call)
      const error = cause === undefined ? undefined : toClientError(context, cause, op)
      if (error?.code !== 'AUTHORIZATION_FAILED') audit?.(error, reply)
      else if (call.reportsDenials !== true) caller.reportDenied(op, error)
      const ms = clock.now() - start - call.parkedMs
      context.stats.request(api, error?.code ?? 'ok', ms / 1000)
      context.stats.operation(op, error?.code ?? 'ok')
      const hasFailed = error !== undefined || call.hasFailed === true
      if (isAdmitted) endWrite(context, account, bytes, ms, hasFailed)
      respond({ reply, error, throttleMs })
      if (call.decidedAt !== undefined)
        context.stats.stage('reply', (clock.now() - call.decidedAt) / 1000)
      caller.output.release(call)
    }
    try {
      if (caller.isClosing) throw new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
      if (api === 'admin') audit = this.auditOf(op, {})
      const { clusterPermission } = operation
      if (clusterPermission !== undefined)
        caller.access?.require('cluster', clusterName, clusterPermission)
      const request = parse()
      if (api === 'admin') audit = this.auditOf(op, request ?? {})
      if (caller.access !== undefined) operation.rule(caller.access, request)
      if (api === 'produce' && operation.hasRecords?.(request) !== false) {
        this.admit(request as LaneBatch, bytes)
        isAdmitted = true
      }
      const reply = operation.handle(context, request, caller, call)
      if (reply instanceof Promise)
        reply.then(
          value => done(value, undefined),
          error => done(undefined, error ?? new Error('unknown')),
        )
      else done(reply, undefined)
    } catch (error) {
      done(undefined, error)
    }
  }

  /** Admits a write, or rejects it before it has any effect. @throws THROTTLED, OUT_OF_ORDER_SEQUENCE */
  private admit(request: LaneBatch, bytes: number): void {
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
    const rejection = beginWrite(this.context, this.account, bytes)
    if (rejection === undefined) return
    this.shedLanes ??= new ShedLanes()
    this.shedLanes.add(request)
    this.onShed()
    throw rejection
  }

  /** Charges the principal's quotas. @returns the longest resulting throttle time in ms */
  private chargeQuotas(writtenBytes: number, { readBytes, onThrottle }: Call): number {
    const requestMs = chargeQuota(this.context, this.account, 'request', 1)
    const produceMs =
      writtenBytes === 0 ? 0 : chargeQuota(this.context, this.account, 'produce', writtenBytes)
    const consumeMs =
      readBytes === 0 ? 0 : chargeQuota(this.context, this.account, 'consume', readBytes)
    return Math.max(requestMs, produceMs, onThrottle?.(consumeMs) ?? consumeMs)
  }

  /** Returns the audit callback. It is a separate method so that unaudited requests are not retained by a closure. */
  private auditOf(
    op: string,
    subject: Subject,
  ): ((error: LogloomError | undefined, reply: Frame | undefined) => void) | undefined {
    if (!isAudited(this.context, op)) return undefined
    const { principal, address, name } = this.caller
    const identity = { ...identityOf(principal), address, client: name }
    return (error, reply) =>
      this.context.onAudit({ ...identity, ...auditLine(this.context, op, subject, error, reply) })
  }
}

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
