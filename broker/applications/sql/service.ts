// Decides who may run SQL in the broker, and opens their sessions.
//
// DuckDB is no sandbox, and the engine runs as the broker's user. SQL is therefore only for administrators and for
// principals that the operator trusts as much, and never for a token that was minted to restrict its holder.

import { runEvery } from '../../../loglets/ports/ticks.ts'
import { linkSignals } from '../../../wire/async/abortable.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import type { Account } from '../../core/load/account.ts'
import { clusterName } from '../../core/security/grant.ts'
import type { ServiceContext } from '../../service/context.ts'
import { reportDenied } from '../../service/request-pipeline.ts'
import { EnginePool } from './engine-pool.ts'
import { requesterFor, type SqlCaller } from './requester.ts'
import type { Engine } from './session/engine-process.ts'
import type { Execution, ParentCalls } from './session/messages.ts'
import type { SqlSession } from './session/session.ts'

export type { SqlCaller }

/** A statement may compute for a long time without a request that would notice a revoked credential. */
const recheckMs = 500

export class SqlService {
  readonly pool: EnginePool
  private readonly context: ServiceContext

  constructor(context: ServiceContext) {
    this.context = context
    this.pool = new EnginePool(
      context.settings,
      context.broker.clock,
      () => context.load.budget.responses.bytesMax,
    )
  }

  /**
   * A session that needs no closing. Its statements fail once the caller disconnects or is no longer trusted.
   * It reports their denials itself.
   * @throws SQL_UNAVAILABLE, AUTHENTICATION_FAILED, AUTHORIZATION_FAILED
   */
  async open(caller: SqlCaller, account: Account): Promise<SqlSession> {
    this.check(caller)
    // Loaded lazily, since most brokers never run SQL.
    const { SqlSession } = await import('./session/session.ts')
    /** The denials of the running statement, whose samples and scans may each lack the same permission. */
    let denials: Set<string> | undefined
    const report = (op: string, error: LogloomError): void => {
      if (denials?.has(error.message) !== true) reportDenied(this.context, caller, op, error)
      denials?.add(error.message)
    }
    const check = (): void => {
      try {
        this.check(caller)
      } catch (error) {
        if (hasCode(error, ['AUTHORIZATION_FAILED'])) report('sql', error)
        throw error
      }
    }
    const runExecution = this.run.bind(this, caller, check)
    const engine: Engine = {
      async *run(...args) {
        denials = new Set()
        try {
          return yield* runExecution(...args)
        } finally {
          denials = undefined
        }
      },
    }
    const request = requesterFor(this.context, caller, account, check, report)
    return new SqlSession(request, engine, { isInBroker: true })
  }

  /** @throws SQL_UNAVAILABLE */
  checkEnabled(): void {
    if (!this.context.settings.sql)
      throw new LogloomError('SQL_UNAVAILABLE', 'SQL is off in this broker (sql)')
  }

  private async *run(
    caller: SqlCaller,
    check: () => void,
    execution: Execution,
    calls: ParentCalls,
    signal?: AbortSignal,
  ) {
    check()
    const revoked = new AbortController()
    const linked = linkSignals(signal, revoked.signal)
    const recheck = (): void => {
      try {
        check()
      } catch (error) {
        revoked.abort(error)
      }
    }
    const cancelTimer = runEvery(this.context.broker.clock, recheckMs, recheck, { unref: true })
    const unsubscribe = caller.onClosing(() => revoked.abort(closing()))
    const stop = (): void => {
      cancelTimer()
      unsubscribe()
      linked.release()
    }
    // A canceled generator may never be resumed.
    linked.signal.addEventListener('abort', stop)
    try {
      return yield* this.pool.run(caller.principal.name, execution, calls, linked.signal)
    } finally {
      stop()
    }
  }

  private check({ access, isClosing, principal }: SqlCaller): void {
    const { authenticator, settings } = this.context
    this.checkEnabled()
    if (!authenticator.isCurrent(principal))
      throw new LogloomError('AUTHENTICATION_FAILED', 'the credential has expired or was revoked')
    if (isClosing) throw closing()
    const { name, scope } = principal
    const isAdministrator = access?.may('cluster', clusterName, 'alter') !== false
    if (scope === undefined && (isAdministrator || settings.sqlPrincipals.includes(name))) return
    const [reason, remedy] =
      scope === undefined
        ? ['it is not an administrator', 'add the principal to sqlPrincipals']
        : ['the token is scoped', 'use an API key']
    throw new LogloomError(
      'AUTHORIZATION_FAILED',
      `${name} may not run SQL in the broker: ${reason}`,
      { principal: name, operation: 'alter', resource: 'cluster', name: clusterName },
      { hint: `${remedy}, or use \`logloom sql\`, which runs the query on your machine` },
    )
  }
}

/** Only a client that is still connected gets to see it. */
const closing = (): LogloomError => new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
