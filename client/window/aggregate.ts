// Windowed aggregation on top of a consumer group, a table and transactions (docs/develop/windows.md).
//
// It is a function instead of a method of the client, so that a bundle which does not call it does not contain it.

import { hasCode, invalidRequest } from '../../wire/errors.ts'
import { isUndelivered } from '../base/pending-writes.ts'
import type { Topic, TopicOrName } from '../base/topic.ts'
import type { Client } from '../client.ts'
import type { ReadAs } from '../reader/decoder.ts'
import { type TableContext, tableContexts } from '../table/context.ts'
import type { Lock } from '../table/lock.ts'
import {
  type AggregateInput,
  type AggregateOptions,
  type AnyAggregateOptions,
  aggregateSettings,
} from './aggregate-options.ts'
import { Definition } from './definition.ts'
import { PageCache } from './page.ts'
import { windowKindOf } from './window-kinds.ts'
import { WindowWorker, type WorkerContext } from './window-worker.ts'

/** Nothing infers `Json`, so it is `unknown` in TypeScript and `any` in JavaScript. */
interface Decoded<Json> {
  readonly text: string
  readonly json: Json
  readonly bytes: Uint8Array
}
type ValueOf<T, As, Json> = As extends ReadAs
  ? Decoded<Json>[As]
  : T extends Topic<infer V, never>
    ? V
    : string
type KeyOf<As, KeyAs> = (KeyAs extends undefined ? As : KeyAs) extends 'bytes' ? Uint8Array : string

const lockKey = 'worker'
const lockTtlMs = 5000

/**
 * Aggregates a group's records by key in windows of event time. The state, the results and the offsets are committed
 * together, so each record counts exactly once. Start it in several processes to share the partitions.
 * @returns once `signal` has aborted or the client is closed
 * @throws the error of any function in the options, whose transaction is then not committed; INVALID_REQUEST for an
 * unusable option, record or state; UNKNOWN_TOPIC; the errors of a consumer and of a transaction
 */
export function aggregate<
  S,
  T extends TopicOrName,
  Json,
  As extends ReadAs | undefined = undefined,
  KeyAs extends 'bytes' | 'text' | undefined = undefined,
  R = never,
>(
  client: Client,
  options: AggregateInput<T, As, KeyAs> &
    AggregateOptions<S, ValueOf<T, As, Json>, KeyOf<As, KeyAs>, R>,
): Promise<void>
export async function aggregate(client: Client, options: object): Promise<void> {
  if (typeof client?.transaction !== 'function')
    throw invalidRequest('aggregate expects the result of connect() as its first argument')
  const settings = aggregateSettings(options as AnyAggregateOptions)
  const admin = client.admin()
  const table = client.table(settings.table, { as: 'bytes', keyAs: 'text' })
  const tableContext = tableContexts.get(table) as TableContext
  const { connection } = tableContext
  try {
    const partitions = new Map<string, number>()
    for (const topic of settings.topics)
      partitions.set(topic, (await admin.describeTopic(topic)).partitions.length)
    const count = [...partitions.values()].reduce((sum, each) => sum + each)
    const definition = new Definition(settings, table, count)
    await definition.store(client, admin)
    const context = (): WorkerContext => ({
      client,
      connection,
      clock: connection.clock,
      admin,
      settings,
      table,
      definition,
      partitions,
      kind: windowKindOf(settings),
      cache: new PageCache(),
    })
    if (settings.isShared && count > 1) await runAlone(context)
    else await new WindowWorker(context(), settings.consumer).run(settings.signal)
  } catch (error) {
    // The next worker continues at the last commit, whether or not the interrupted one has taken effect.
    if (!isUndelivered(error) || !isClosedByApplication(client, tableContext)) throw error
  }
}

/** True from the call of `client.close()` on, but not if an error has closed the connection. */
function isClosedByApplication(client: Client, { connection, committer }: TableContext): boolean {
  try {
    client.admin()
    return false
  } catch {
    return connection.closedBy === undefined || committer.closed.aborted
  }
}

/**
 * Several workers on a shared state would be correct, but a busy one could make all commits of the others conflict. So
 * only the holder of a lock joins the group. Its static ID lets it take over without waiting for a session timeout.
 */
async function runAlone(newContext: () => WorkerContext): Promise<void> {
  for (;;) {
    const context = newContext()
    const { signal, consumer } = context.settings
    let hasEndedWithLock = false
    const work = async (lock: Lock): Promise<void> => {
      try {
        const worker = new WindowWorker(context, { ...consumer, groupInstanceId: lockKey })
        await worker.run(signal, lock.signal)
      } finally {
        hasEndedWithLock = !lock.signal.aborted
      }
    }
    try {
      return await context.table.lock(lockKey, work, { ttlMs: lockTtlMs, signal })
    } catch (error) {
      if (signal?.aborted && error === signal.reason) return
      const isLost = hasCode(error, ['LEASE_EXPIRED', 'CONFLICT', 'MEMBER_FENCED'])
      if (hasEndedWithLock || !isLost) throw error
    }
  }
}
