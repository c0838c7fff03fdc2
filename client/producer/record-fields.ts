// Checks a record's shape at run time, for JavaScript callers. Data that is not wrapped in `value` would otherwise be
// lost, or stored as a tombstone.
//
// A record that passes has a value or is a deliberate tombstone. `value: undefined` is rejected because it usually
// comes from a misspelled property. Records from readers, consumers and queues pass unchanged. Field values are checked
// elsewhere.

import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import { nearestName } from '../../wire/text/did-you-mean.ts'
import { type KnownOptions, unknownName } from '../base/check-options.ts'
import { classTag } from '../base/values.ts'
import { unsupportedRecordFields } from './unsupported-options.ts'

const recordFields: Readonly<Record<string, true>> = {
  key: true,
  value: true,
  headers: true,
  timestamp: true,
}
const knownFields: KnownOptions = {
  call: 'a record',
  names: recordFields,
  unsupported: [
    ...unsupportedRecordFields,
    [/^partition$/, 'use send(topic, record, { partition })'],
  ],
}
/** A record's position fields. A tombstone may have them only if it also has a key. */
const positionFields: Readonly<Record<string, true>> = {
  topic: true,
  partition: true,
  offset: true,
}
/** Other fields of delivered records. */
const deliveryFields: Readonly<Record<string, true>> = {
  header: true,
  signal: true,
  commit: true,
  deliveryCount: true,
  ack: true,
  nack: true,
  reject: true,
  extend: true,
  resumeToken: true,
}

/**
 * @param partition the destination that the call has chosen, which the record may repeat
 * @throws INVALID_REQUEST naming the fields, with a hint
 */
export function checkRecord(record: unknown, partition?: number): void {
  if (typeof record !== 'object' || record === null) throw notARecord(record)
  if (!('value' in record)) {
    checkTombstone(record)
    return
  }
  if (record.value === undefined)
    throw invalid(
      "the record's value is undefined",
      'a tombstone, which deletes the key in a compacted topic, is { key, value: null }',
    )
  for (const name in record) {
    if (recordFields[name] === true || deliveryFields[name] === true) continue
    if (name === 'topic' || (name === 'partition' && Reflect.get(record, name) === partition))
      continue
    // A forwarded record, row or job may have any other fields, but no second spelling of a record's own.
    const isForwarded = 'offset' in record || 'revision' in record || 'attempt' in record
    if (!isForwarded || recordFields[name.toLowerCase()] === true)
      throw unknownName(knownFields, 'field', name)
  }
}

function checkTombstone(record: object): void {
  const names = Object.keys(record)
  const hasKey = 'key' in record
  const unknown = names.filter(
    name => recordFields[name] !== true && !(hasKey && positionFields[name] === true),
  )
  if (unknown.length > 0) {
    const shown = unknown.slice(0, 5).join(', ')
    const more = unknown.length > 5 ? ', …' : ''
    const [first = ''] = unknown
    const isMisspelled = unknown.length === 1 && nearestName(first, ['value']) === 'value'
    throw invalid(
      `the record has no value, but has unknown fields: ${shown}${more}`,
      isMisspelled
        ? `write value instead of ${first}`
        : `send the data as { value: { ${shown}${more} } }`,
    )
  }
  // For example a Map, a Date or a promise that was not awaited.
  const isPlain = classTag(record) === 'Object'
  if (names.length === 0 && !isPlain) throw notARecord(record)
}

function notARecord(record: unknown): LogloomError {
  const tag = classTag(record)
  const isData = record !== null && record !== undefined && tag !== 'Promise'
  return invalid(
    `a record must be an object like { key, value, headers }, not ${record === null ? 'null' : `of type ${tag}`}`,
    isData
      ? 'send the data as { value: … }'
      : 'await the data first; a tombstone is { key, value: null }',
  )
}

function invalid(message: string, hint: string): LogloomError {
  return invalidRequest(message, { field: 'value', hint })
}
