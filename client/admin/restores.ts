// Starts and follows a restore of the past, which the broker runs (protocol.md 13.7).
//
// A restore is stored in the log, so following it continues across reconnects, on any broker of that log.

import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import type { RestoreSelection } from '../../wire/responses/history.ts'
import type { RestoreDescription, RestoreProgress } from '../../wire/responses/restores.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, type KnownOptions, trueOrFalse } from '../base/check-options.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import { timeOf } from '../base/start-position.ts'
import { type TopicOrName, unwrapTopic } from '../base/topic.ts'
import { formatValue, isDate, typeName } from '../base/values.ts'
import type { Connection } from '../connection/connection.ts'
import type { AdminSender } from './admin-sender.ts'

export interface FollowOptions {
  /** Called when the restore has started, and then at least every two seconds while the broker responds. */
  readonly onProgress?:
    | ((progress: RestoreProgress, restore: RestoreDescription) => void)
    | undefined
  /** Stops waiting. The restore continues. */
  readonly signal?: AbortSignal | undefined
  /** Stops waiting after this time, in ms. The restore continues. Default: no limit. */
  readonly timeoutMs?: number | undefined
}

/** The options of {@link Admin.restore}. Exactly one of `before` and `asOf` is required. */
export interface RestoreOptions extends Omit<RestoreSelection, 'topics'>, FollowOptions {
  /** The moment just before the event with this `id` in {@link Admin.describeHistory}. */
  readonly before?: number
  /** The moment as a time, or as a log position such as that of {@link Client.snapshot}. */
  readonly asOf?: Date | number
  /** Topics, tables and queues, and streams as `/NAME`. */
  readonly topics?: readonly TopicOrName[] | undefined
  /** Makes all checks, and reports what would return. It needs the same permission as a restore. */
  readonly dryRun?: boolean | undefined
}

export const restoreOptions: KnownOptions<RestoreOptions> = {
  call: 'restore',
  names: {
    before: true,
    asOf: true,
    topics: true,
    groups: true,
    rename: true,
    replaceOffsets: trueOrFalse,
    dryRun: trueOrFalse,
    onProgress: true,
    signal: true,
    timeoutMs: true,
  },
  // Without `rename`, it would change the live topics.
  selectors: ['before', 'asOf', 'topics', 'groups', 'rename'],
  aliases: { event: 'before', position: 'asOf', time: 'asOf', tables: 'topics', queues: 'topics' },
}

const waitMs = 2000

export async function restore(
  sender: AdminSender,
  connection: Connection,
  options: RestoreOptions,
): Promise<RestoreDescription> {
  checkOptions(restoreOptions, options)
  const { onProgress, signal, timeoutMs } = options
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalidRequest(`restore: onProgress must be a function, not ${typeName(onProgress)}`, {
      field: 'onProgress',
    })
  const startMs = connection.clock.nowMs()
  const response = await sender.query('startRestore', requestOf(options), { signal, timeoutMs })
  const leftMs = timeoutMs && timeoutMs - (connection.clock.nowMs() - startMs)
  return followRestore(connection, response.restore, { onProgress, signal, timeoutMs: leftMs })
}

/**
 * Resolves once the restore has succeeded. While no broker responds, that is reported as its progress.
 * @throws its error; CONFLICT if it was cancelled; TIMEOUT; OUTCOME_UNKNOWN if the log has lost it
 */
export async function followRestore(
  connection: Connection,
  started: RestoreDescription,
  { onProgress, signal, timeoutMs = Infinity }: FollowOptions = {},
): Promise<RestoreDescription> {
  const { clock } = connection
  const details = { restoreId: started.id }
  const deadlineMs = clock.nowMs() + timeoutMs
  let current = started
  while (current.outcome === 'running') {
    const leftMs = deadlineMs - clock.nowMs()
    if (leftMs <= 0) {
      const hint = 'it continues on the broker: repeat the call to follow it, or cancel it'
      throw new LogloomError('TIMEOUT', `restore ${started.id} has not ended yet`, details, {
        hint,
      })
    }
    if (current.progress !== undefined) onProgress?.(current.progress, current)
    current = await poll(connection, current, leftMs, signal)
  }
  if (current.error !== undefined) throw LogloomError.fromWire(current.error)
  if (current.outcome !== 'cancelled') return current
  const hint = 'start it again; what it had already made visible has stayed'
  throw new LogloomError('CONFLICT', `restore ${started.id} was cancelled`, details, { hint })
}

/** Waits for news of a running restore. */
async function poll(
  connection: Connection,
  last: RestoreDescription,
  leftMs: number,
  signal: AbortSignal | undefined,
): Promise<RestoreDescription> {
  const { id: restoreId, startedAt } = last
  const timeoutMs = Math.min(leftMs, waitMs + connection.requestTimeoutMs)
  try {
    const response = await connection.call(
      'listRestores',
      { restoreId, waitMs },
      { signal, timeoutMs },
    )
    const [found] = response['restores'] as readonly RestoreDescription[]
    // A log that has lost its tail issues the id again.
    if (found?.startedAt === startedAt) return found
  } catch (error) {
    signal?.throwIfAborted()
    const { details, message } = asLogloomError(error)
    if (isTransient(error) && connection.closedBy === undefined) {
      const reason = `the broker does not respond (${message})`
      return { ...last, progress: { stage: 'waiting', done: 0, total: 0, reason } }
    }
    if (details['field'] !== 'restoreId') throw error
  }
  const message = `the broker no longer knows restore ${restoreId}`
  const hint = 'repeat it, which changes nothing if it has succeeded'
  throw new LogloomError('OUTCOME_UNKNOWN', message, { restoreId }, { hint })
}

/** The broker checks the types of the selection. */
function requestOf(options: RestoreOptions): Frame {
  const { topics, groups, rename, replaceOffsets, dryRun } = options
  // The broker would take an empty selection for all that the event has changed.
  if ((topics ?? groups) !== undefined && !topics?.length && !groups?.length)
    throw invalidRequest('restore: topics and groups select nothing', { field: 'topics' })
  return withoutUndefined({
    asOf: momentOf(options),
    topics: Array.isArray(topics) ? topics.map(unwrapTopic<string>) : topics,
    groups,
    rename,
    replaceOffsets,
    dryRun,
  })
}

function momentOf({ before, asOf }: RestoreOptions): Frame {
  if ((before === undefined) === (asOf === undefined))
    throw invalidRequest('restore: pass either before or asOf', {
      field: 'asOf',
      hint: 'describeHistory() lists recent changes; pass the id of one as before',
    })
  if (isDate(asOf)) return { time: timeOf('asOf', asOf) }
  const value = before ?? asOf
  if (Number.isSafeInteger(value) && Number(value) >= 0)
    return before === undefined ? { position: asOf } : { event: before }
  const [field, expected] =
    before === undefined ? ['asOf', 'a Date or a log position'] : ['before', 'the id of an event']
  throw invalidRequest(`restore: ${field} must be ${expected}, not ${formatValue(value)}`, {
    field,
  })
}
