// Finds the key, the event time and the looked-up row of input records, and rejects those that have no usable ones.

import { LogloomError } from '../../wire/errors.ts'
import { formatValue, typeName } from '../base/values.ts'
import type { GroupRecord } from '../consumer/group-record.ts'
import type { AggregateSettings, WindowRecord } from './aggregate-options.ts'

export type InputRecord = GroupRecord<unknown, unknown>

export interface Input {
  readonly record: WindowRecord<unknown, unknown>
  readonly row: unknown
  readonly key: string
  readonly time: number
}

/** In UTF-16 code units. */
export const windowKeyLengthMax = 1024

const skipHint = 'to skip such records, pass onRejected'

/** @returns the value of each record's row, or nothing without the option `lookup` */
export async function lookUpRows(
  { lookup }: AggregateSettings,
  records: readonly InputRecord[],
): Promise<readonly unknown[]> {
  if (lookup === undefined) return []
  const keys = records.map(record => (record.value === null ? undefined : lookup.key(record)))
  // A table has no empty key.
  const distinct = [...new Set(keys)].filter(key => (key ?? '') !== '') as string[]
  const read = async (key: string) => [key, (await lookup.table.get(key))?.value] as const
  const values = new Map<unknown, unknown>(await Promise.all(distinct.map(read)))
  return keys.map(key => values.get(key))
}

/** @returns the reason if the record cannot be aggregated @throws the errors of `key` and `time` */
export function inputOf(
  settings: AggregateSettings,
  record: InputRecord,
  row: unknown,
  wallMs: number,
): Input | LogloomError {
  if (record.value === null) return recordError(record, 'is a tombstone', skipHint)
  const key: unknown = settings.key ? settings.key(record, row) : record.key
  if (typeof key !== 'string') {
    const hint = `let the option key return a string; ${skipHint}`
    return recordError(record, `has no string as its key, but ${typeName(key)}`, hint)
  }
  if (key.length > windowKeyLengthMax) {
    const problem = `has a key of ${key.length} characters, the limit is ${windowKeyLengthMax} (windowKeyLengthMax)`
    return recordError(record, problem, skipHint)
  }
  const { timestamp } = record
  const time = settings.time ? settings.time(record) : timestamp
  if (typeof time !== 'number' || !(time >= 0 && time <= Number.MAX_SAFE_INTEGER / 2)) {
    const hint = `let the option time return a Unix time in ms, such as date.getTime(); ${skipHint}`
    return recordError(record, `has the event time ${formatValue(time)}`, hint)
  }
  // Unlike the clock, the timestamp gives the same answer in a replay.
  const isByTimestamp = settings.time !== undefined && timestamp >= 0 && timestamp < wallMs
  const aheadMs = time - (isByTimestamp ? timestamp : wallMs)
  if (aheadMs <= settings.maxAheadMs) return { record, row, key, time: Math.floor(time) }
  return recordError(
    record,
    `has the event time ${time}, which is ${aheadMs} ms ahead of ${isByTimestamp ? 'its timestamp' : 'the clock'}; ` +
      `the limit is ${settings.maxAheadMs} (maxAheadMs)`,
    `it would close the windows of all keys; ${skipHint}`,
  )
}

export function recordError(
  { topic, partition, offset }: Pick<InputRecord, 'topic' | 'partition' | 'offset'>,
  problem: string,
  hint: string,
): LogloomError {
  const message = `the record at offset ${offset} of ${topic}[${partition}] ${problem}`
  return new LogloomError('INVALID_REQUEST', message, { topic, partition, offset }, { hint })
}
