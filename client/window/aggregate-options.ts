// The options of `aggregate`, their types and their defaults (docs/develop/windows.md).

import { invalidRequest } from '../../wire/errors.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { isTypedTopic, type Topic, type TopicOrName, topicName } from '../base/topic.ts'
import { numberOption } from '../base/validate-number.ts'
import { formatValue, typeName } from '../base/values.ts'
import {
  type ConsumerOptions,
  consumerOptions,
  consumerSettings,
} from '../consumer/consumer-options.ts'
import type { ReadAs } from '../reader/decoder.ts'
import type { RecordFields } from '../reader/read-record.ts'
import type { Table } from '../table/table.ts'
import type { Transaction } from '../transaction.ts'

/** Tumbling and hopping windows start at `offsetMs` (default 0) after the Unix epoch, and repeat from there. */
export type WindowDefinition =
  | { readonly type: 'tumbling'; readonly sizeMs: number; readonly offsetMs?: number | undefined }
  | {
      readonly type: 'hopping'
      readonly sizeMs: number
      readonly advanceMs: number
      readonly offsetMs?: number | undefined
    }
  | { readonly type: 'session'; readonly gapMs: number }

/** Unix times in ms. `end` is exclusive, except in a session, where it is the time of the last record. */
export interface WindowBounds {
  readonly start: number
  readonly end: number
}

/** The value of one key's window. */
export interface WindowResult<S> extends WindowBounds {
  readonly key: string
  readonly value: S
  /** In an update of a session: the earlier sessions that it has extended or merged, and that no longer exist. */
  readonly replaces?: readonly WindowBounds[]
}

/** An input record. It is never a tombstone. */
export type WindowRecord<V, K = string> = Omit<RecordFields<V, K>, 'value'> & { readonly value: V }

const consumerNames = [
  'groupId',
  'groupInstanceId',
  'sessionTimeoutMs',
  'autoOffsetReset',
  'maxBytes',
  'onInvalid',
  'onTrimmed',
  'onCorrupt',
  'onLost',
  'onGap',
] as const

/**
 * Options of {@link aggregate}, for a state `S`, records with values `V` and keys `K`, and looked-up values `R`. The
 * functions can run more than once for a record, so their only side effects should be those on `tx`.
 */
export interface AggregateOptions<S, V = string, K = string, R = never>
  extends Pick<ConsumerOptions, (typeof consumerNames)[number]> {
  readonly window: WindowDefinition
  /** How long a window stays open after its end, in ms of event time. */
  readonly graceMs: number
  /** Default: the record's key. With this option, or with several topics, only one worker is active at a time. */
  readonly key?:
    | ((record: WindowRecord<V, K>, row: R | undefined) => string | null | undefined)
    | undefined
  /** The event time, as Unix time in ms. Default: the record's timestamp. */
  readonly time?: ((record: WindowRecord<V, K>) => number) | undefined
  /** Reads a row for each record, and passes its value to `key` and `reduce`. */
  readonly lookup?:
    | {
        readonly table: Table<R, string, never>
        readonly key: (record: WindowRecord<V, K>) => string | null | undefined
      }
    | undefined
  /** Creates the state of a new window. */
  readonly initial: () => S
  /** Returns the new state, which must be plain JSON. It may change `state`, but not the record or the row. */
  readonly reduce: (state: NoInfer<S>, record: WindowRecord<V, K>, row: R | undefined) => NoInfer<S>
  /** Combines two sessions that a record connects. Sessions require it. */
  readonly merge?: ((earlier: NoInfer<S>, later: NoInfer<S>) => NoInfer<S>) | undefined
  /** Emits a window once when it closes (the default), or after each record. */
  readonly emit?: 'close' | 'update' | undefined
  /** The topic for the results, or a function that adds its own writes to the transaction. */
  readonly output:
    | string
    | Topic<unknown, WindowResult<NoInfer<S>>>
    | ((result: WindowResult<NoInfer<S>>, tx: Transaction) => unknown)
  /** Called for a record that is too late for all its windows. Default: one warning. */
  readonly onLate?: ((record: WindowRecord<V, K>, tx: Transaction) => unknown) | undefined
  /** Called for a record without a usable key, time or value, which is then skipped. Default: throws `error`. */
  readonly onRejected?:
    | ((record: RecordFields<V, K>, error: Error, tx: Transaction) => unknown)
    | undefined
  /** How far an event time may be ahead of the clock and of its record's timestamp, in ms. Default: an hour. */
  readonly maxAheadMs?: number | undefined
  /** A partition without records for this long follows the clock at that distance, in ms. Default: never. */
  readonly idleTimeoutMs?: number | undefined
  /** The table for the state, which is created if necessary. Default: `GROUP-windows`. */
  readonly table?: TopicOrName | undefined
  /** How much state stays in memory, in bytes as stored. Default: 16 MiB. */
  readonly cacheBytes?: number | undefined
  /** Stops this worker gracefully. */
  readonly signal?: AbortSignal | undefined
}

/** The topics of {@link aggregate} and how they are decoded, from which the records' types are inferred. */
export interface AggregateInput<T, As, KeyAs> {
  readonly topics: T | readonly T[]
  readonly as?: As
  readonly keyAs?: KeyAs
}

export type AnyAggregateOptions = AggregateOptions<unknown, unknown, unknown, unknown> &
  AggregateInput<TopicOrName, ReadAs, 'bytes' | 'text'>

/** Validated options, with their defaults. */
export interface AggregateSettings extends Omit<AnyAggregateOptions, 'topics' | 'table'> {
  readonly topics: readonly string[]
  readonly table: string
  readonly consumer: ConsumerOptions
  /** True if a key can occur in any partition, so that all partitions share one state. */
  readonly isShared: boolean
  readonly emit: 'close' | 'update'
  readonly maxAheadMs: number
  readonly cacheBytes: number
}

/** The most hopping windows that contain one record. */
export const windowsPerRecordMax = 2000
/** Ten thousand years. Sums of such durations and a time are safe integers. */
export const durationMsMax = 315_576_000_000_000

export const aggregateOptions: KnownOptions<AnyAggregateOptions> = {
  call: 'aggregate',
  names: {
    ...pick(consumerOptions.names, [...consumerNames, 'topics', 'as', 'keyAs']),
    window: true,
    graceMs: true,
    key: true,
    time: true,
    lookup: true,
    initial: true,
    reduce: true,
    merge: true,
    emit: ['close', 'update'],
    output: true,
    onLate: true,
    onRejected: true,
    maxAheadMs: true,
    idleTimeoutMs: true,
    table: true,
    cacheBytes: true,
    signal: true,
  },
  aliases: { to: 'output', groupby: 'key', timestamp: 'time', state: 'table', join: 'lookup' },
}

/** @throws INVALID_REQUEST */
export function aggregateSettings(o: AnyAggregateOptions): AggregateSettings {
  checkOptions(aggregateOptions, o)
  if (o.topics === undefined) throw invalidRequest('aggregate needs topics', { field: 'topics' })
  const consumer: ConsumerOptions = {
    ...(pick(o, [...consumerNames, 'topics', 'as', 'keyAs']) as ConsumerOptions),
    autoOffsetReset: o.autoOffsetReset ?? 'earliest',
    autoCommit: false,
  }
  const topics = [...new Set(consumerSettings(consumer).topics.map(topicName))].sort()
  const window = checkedWindow(o.window)
  checkFunctions(o)
  const { output, idleTimeoutMs } = o
  const outputName = typeof output === 'function' ? undefined : topicName(output)
  const table = topicName(o.table ?? `${o.groupId}-windows`)
  const names = [...topics, table, outputName]
  if (new Set(names).size < names.length)
    throw invalidRequest('aggregate: topics, output and table must all have different names')
  return {
    ...o,
    topics,
    table,
    consumer,
    window,
    isShared: o.key !== undefined || topics.length > 1,
    graceMs: duration(
      'graceMs',
      o.graceMs,
      0,
      'say how late a record may be, such as 60_000, or 0',
    ),
    emit: o.emit ?? 'close',
    maxAheadMs: numberOption('maxAheadMs', o.maxAheadMs, 3_600_000, 0),
    idleTimeoutMs:
      idleTimeoutMs === undefined ? undefined : duration('idleTimeoutMs', idleTimeoutMs, 1),
    cacheBytes: numberOption('cacheBytes', o.cacheBytes, 16 << 20, 0),
  }
}

/** The result has all fields of its type, in a fixed order. */
function checkedWindow(window: WindowDefinition): WindowDefinition {
  const check = (...fields: readonly string[]): void => {
    const names = Object.fromEntries(['type', ...fields].map(name => [name, true as const]))
    checkOptions({ call: `a ${window.type} window`, names }, window)
  }
  if (window?.type === 'session') {
    check('gapMs')
    return { type: 'session', gapMs: duration('gapMs', window.gapMs, 1) }
  }
  if (window?.type !== 'tumbling' && window?.type !== 'hopping') {
    const given = formatValue((window as { readonly type?: unknown } | undefined)?.type)
    throw invalidRequest(`window.type must be "tumbling", "hopping" or "session", not ${given}`, {
      field: 'window',
      hint: "for example, write window: { type: 'tumbling', sizeMs: 60_000 }",
    })
  }
  check('sizeMs', 'offsetMs', ...(window.type === 'hopping' ? ['advanceMs'] : []))
  const sizeMs = duration('sizeMs', window.sizeMs, 1)
  const offsetMs = numberOption('offsetMs', window.offsetMs, 0, -durationMsMax, durationMsMax)
  if (window.type === 'tumbling') return { type: 'tumbling', sizeMs, offsetMs }
  const advanceMs = duration('advanceMs', window.advanceMs, 1)
  const advanceMsMin = Math.ceil(sizeMs / windowsPerRecordMax)
  if (advanceMs >= advanceMsMin && advanceMs <= sizeMs)
    return { type: 'hopping', sizeMs, advanceMs, offsetMs }
  throw invalidRequest(
    `advanceMs must be from ${advanceMsMin} to ${sizeMs}, not ${advanceMs}, ` +
      `so that each record is in 1 to ${windowsPerRecordMax} windows (windowsPerRecordMax)`,
    { field: 'advanceMs' },
  )
}

function checkFunctions(o: AnyAggregateOptions): void {
  const check = (field: string, given: unknown): void => {
    if (typeof given !== 'function')
      throw invalidRequest(`aggregate: ${field} must be a function, not ${typeName(given)}`, {
        field,
      })
  }
  check('initial', o.initial)
  check('reduce', o.reduce)
  for (const name of ['key', 'time', 'onLate', 'onRejected'] as const)
    if (o[name] !== undefined) check(name, o[name])
  if (o.window.type === 'session') check('merge', o.merge)
  else if (o.merge !== undefined)
    throw invalidRequest('aggregate: only sessions use merge, so omit it', { field: 'merge' })
  if (!['string', 'function'].includes(typeof o.output) && !isTypedTopic(o.output))
    throw invalidRequest(
      `aggregate: output must be a topic or a function, not ${typeName(o.output)}`,
      { field: 'output' },
    )
  if (o.lookup === undefined) return
  checkOptions({ call: 'lookup', names: { table: true, key: true } }, o.lookup)
  check('lookup.key', o.lookup.key)
  if (typeof o.lookup.table?.get !== 'function')
    throw invalidRequest('aggregate: lookup.table must be the result of client.table()', {
      field: 'lookup.table',
    })
}

function duration(field: string, given: number | undefined, min: number, hint?: string): number {
  if (given === undefined) throw invalidRequest(`aggregate needs ${field}`, { field, hint })
  return numberOption(field, given, 0, min, durationMsMax)
}

function pick<T, K extends keyof T>(fields: T, names: readonly K[]): Pick<T, K> {
  return Object.fromEntries(names.map(name => [name, fields[name]])) as Pick<T, K>
}
