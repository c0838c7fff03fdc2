// Parses lists in frames, and fields that many operations share.

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import {
  array,
  map,
  optArray,
  optBool,
  optMap,
  optStr,
  str,
  uint,
} from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { OffsetSpec } from '../../core/engine/read/reader.ts'
import type { ProducerIdentity } from '../../core/state/producers/producer-identity.ts'
import { RecordFilter } from '../../service/read/filter/record-filter.ts'
import type { FormatOptions, Requests } from '../../service/requests.ts'

/**
 * Parses a list of maps. `read` should list its fields explicitly: an object literal that starts with a spread takes
 * about 2 µs, a hundred times longer than one without.
 * @throws INVALID_REQUEST
 */
export function rows<T>(
  frame: Frame,
  key: string,
  read: (row: Frame, index: number) => T,
): readonly T[] {
  return array(frame, key).map((row, i) => read(rowOf(frame, key, row, i), i))
}

export function optRows<T>(
  frame: Frame,
  key: string,
  read: (row: Frame, index: number) => T,
): readonly T[] | undefined {
  return optArray(frame, key) === undefined ? undefined : rows(frame, key, read)
}

function rowOf(frame: Frame, key: string, row: unknown, index: number): Frame {
  const isMap =
    typeof row === 'object' && row !== null && !Array.isArray(row) && !(row instanceof Uint8Array)
  if (isMap) return row as Frame
  throw invalid(frame, `${key}[${index}] must be a map`, key)
}

/** The strings in a list. @throws INVALID_REQUEST */
export function optStrings(frame: Frame, key: string): readonly string[] | undefined {
  return optArray(frame, key)?.map((text, i) => {
    if (typeof text === 'string') return text
    throw invalid(frame, `${key}[${i}] must be a string`, key)
  })
}

/** The parser of each service operation. */
export type Parsers = { readonly [Op in keyof Requests]: (frame: Frame) => Requests[Op] }

export function invalid({ op }: Frame, reason: string, field: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', `${String(op)}: ${reason}`, { field })
}

/** The `producer` field of a request on the command lane. */
export function producerOf(frame: Frame): ProducerIdentity | undefined {
  if (frame.producer === undefined || frame.producer === null) return undefined
  const producer = map(frame, 'producer')
  return {
    id: uint(producer, 'id'),
    epoch: uint(producer, 'epoch'),
    sequence: uint(producer, 'sequence'),
  }
}

export const topicPartitionOf = (frame: Frame) => ({
  topic: str(frame, 'topic'),
  partition: uint(frame, 'partition'),
})

export const groupOf = (frame: Frame) => ({ group: str(frame, 'group') })

export const memberOf = (frame: Frame) => ({
  group: str(frame, 'group'),
  memberId: str(frame, 'memberId'),
})

/** Parses the start position in `from` or `at` (protocol.md 6.1). @throws INVALID_REQUEST, NUMBER_OUT_OF_RANGE */
export function offsetSpec(frame: Frame, key: string): OffsetSpec {
  const value = frame[key]
  if (value === 'beginning' || value === 'end') return value
  if (typeof value === 'number') {
    if (value < 0)
      throw new LogloomError(
        'INVALID_REQUEST',
        `field ${key}: offset ${value} is negative; use { last: N } to count from the end`,
        { field: key, actual: value },
      )
    return uint(frame, key)
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    const spec = map(frame, key)
    if ('timestamp' in spec) return { timestamp: uint(spec, 'timestamp') }
    if ('last' in spec) return { last: uint(spec, 'last') }
  }
  throw invalidRequest(
    `field ${key} must be an offset, "beginning", "end", { timestamp } or { last }`,
    { field: key },
  )
}

/** The requested record format (protocol.md 6.2). @throws INVALID_REQUEST */
export function formatOf(frame: Frame): FormatOptions {
  const format = optStr(frame, 'format')
  if (format !== undefined && format !== 'batches' && format !== 'records')
    throw invalidRequest(
      `field format must be "batches" or "records", got ${JSON.stringify(format.slice(0, 40))}`,
      { field: 'format' },
    )
  return { format, codecs: optArray(frame, 'codecs'), stored: optBool(frame, 'stored') }
}

const filterFields = ['key', 'keyPrefix', 'headers']

/** The `filter` of a read (protocol.md 6.8). @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function filterOf(frame: Frame): RecordFilter | undefined {
  const fields = optMap(frame, 'filter')
  if (fields === undefined) return undefined
  // Ignoring a field or a nil value would return the records of other users.
  const unknown = Object.keys(fields).find(name => !filterFields.includes(name))
  if (unknown !== undefined) {
    const reason = `a filter has no field ${unknown.slice(0, 60)}: use ${filterFields.join(', ')}`
    throw invalid(frame, reason, 'filter')
  }
  const bytesOf = (value: unknown, name: string): Uint8Array => {
    if (value instanceof Uint8Array) return value
    if (typeof value === 'string') return Buffer.from(value)
    throw invalid(frame, `the filter's ${name} must be a string or bytes`, 'filter')
  }
  const optBytes = (name: string): Uint8Array | undefined =>
    name in fields ? bytesOf(fields[name], name) : undefined
  const headers = 'headers' in fields ? map({ ...fields, op: frame.op }, 'headers') : {}
  return new RecordFilter({
    key: optBytes('key'),
    keyPrefix: optBytes('keyPrefix'),
    headers: Object.entries(headers).map(([name, value]) => [
      name,
      bytesOf(value, `header ${name.slice(0, 60)}`),
    ]),
  })
}

/** For {@link FrameOperation.hasByteStrings}. */
export const hasFilter = ({ filter }: Frame): boolean => filter !== undefined
