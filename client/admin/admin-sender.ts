// The three ways in which an admin request is sent: retried freely, retried with a producer ID, or only once.

import { type Query } from '../../wire/dry-runs.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import type { Responses } from '../../wire/responses/responses.ts'
import { asLogloomError } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import { CommandLane } from '../producer/command-lane.ts'
import { ProducerIdSource } from '../producer/producer-id.ts'
import { type AdminOptions, checkAdminOptions } from './admin-options.ts'

export class AdminSender {
  readonly #connection: Connection
  readonly #commands: CommandLane

  constructor(connection: Connection) {
    this.#connection = connection
    this.#commands = new CommandLane(connection, new ProducerIdSource(connection), 'admin')
  }

  /** Sends a read-only or idempotent request, and retries it until the timeout. */
  async query<Op extends keyof Responses>(
    op: Op,
    fields: Frame,
    options: AdminOptions,
  ): Promise<Responses[Op]> {
    checkAdminOptions(op, options)
    return withoutId(
      await this.#connection.pinned(() =>
        this.#connection.call(op, fields, { ...options, failFast: true }),
      ),
    ) as Responses[Op]
  }

  /** The queries of a dry run. */
  reads(options: AdminOptions): Query {
    return (op, fields) => this.query(op, fields, options)
  }

  /** One field of a query's response. */
  async list<Op extends keyof Responses, Key extends keyof Responses[Op]>(
    op: Op,
    key: Key,
    fields: Frame,
    options: AdminOptions,
  ): Promise<Responses[Op][Key]> {
    return (await this.query(op, fields, options))[key]
  }

  /** Sends a request with a producer ID, so that it takes effect at most once however often it is retried. */
  async mutate<Op extends keyof Responses>(
    op: Op,
    fields: Frame,
    options: AdminOptions,
  ): Promise<Responses[Op]> {
    checkAdminOptions(op, options)
    const timeoutMs = options.timeoutMs ?? this.#connection.requestTimeoutMs
    try {
      return withoutId(
        await this.#commands.run(op, fields, { timeoutMs, signal: options.signal }),
      ) as Responses[Op]
    } catch (error) {
      // A broker without memory for another producer ID must still accept the deletions that free it.
      const { code, details } = asLogloomError(error)
      if (code !== 'LIMIT_EXCEEDED' || details['statePart'] !== 'producers') throw error
      return this.sendOnce(op, fields, options)
    }
  }

  /** Sends a non-idempotent request without retrying it. */
  async sendOnce<Op extends keyof Responses>(
    op: Op,
    fields: Frame,
    options: AdminOptions,
  ): Promise<Responses[Op]> {
    checkAdminOptions(op, options)
    const timeoutMs = options.timeoutMs ?? this.#connection.requestTimeoutMs
    const link = await this.#connection.waitForLink({ timeoutMs, signal: options.signal })
    try {
      const signal = options.signal ? { signal: options.signal } : {}
      const send = (): Promise<Frame> => link.request(op, fields, { timeoutMs, ...signal })
      return withoutId(await this.#connection.pinned(send)) as Responses[Op]
    } catch (cause) {
      const code = cause instanceof LogloomError ? cause.code : ''
      if (code !== 'CONNECTION_CLOSED' && code !== 'TIMEOUT') throw cause
      const hint = 'check whether it took effect before retrying'
      const message = `${op} was sent, but no response arrived`
      throw new LogloomError('OUTCOME_UNKNOWN', message, {}, { cause, hint })
    }
  }
}

function withoutId(response: Frame): unknown {
  const { id: _, ...rest } = response
  return rest
}
