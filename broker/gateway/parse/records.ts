// Parses produce and fetch requests (protocol.md 3, 4, 6).

import type { RecordInput } from '../../../wire/batches/batch-builder.ts'
import { earlyTimestampHint } from '../../../wire/batches/early-timestamp.ts'
import {
  bin,
  optArray,
  optBin,
  optBool,
  optInt,
  optMap,
  optStr,
  optUint,
  str,
  uint,
} from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  readersMax,
  recordsPerDecodeMax,
  type SchemaId,
  schemaIdHeaders,
} from '../../../wire/schemas.ts'
import { searchLimits } from '../../../wire/search.ts'
import { partitionsPerFetchMax } from '../../../wire/sweep.ts'
import type {
  FetchRequest,
  HeaderPairs,
  ListOffsetsRequest,
  ProduceRequest,
  PublishedRecord,
  PublishRequest,
  ReadRequest,
  Requests,
  SearchRequest,
} from '../../service/requests.ts'
import { invalidUtf8Key } from './byte-strings.ts'
import { filterOf, formatOf, invalid, offsetSpec, optRows, producerOf, rows } from './fields.ts'
import { commit } from './groups.ts'
import { acknowledge } from './share-groups.ts'

export function produce(frame: Frame): ProduceRequest {
  const expect = optMap(frame, 'expect')
  return {
    topic: str(frame, 'topic'),
    partition: uint(frame, 'partition'),
    batch: bin(frame, 'batch'),
    expect: expect === undefined ? undefined : uint(expect, 'offset'),
    partitions: optUint(frame, 'partitions'),
    autoCreate: optBool(frame, 'autoCreate'),
  }
}

export function publish(frame: Frame): PublishRequest {
  const fields = transactionFields(frame, 'publish')
  // Absent and nil mean the same. One of the two fields is required.
  return fields.batches === undefined
    ? Object.assign(fields, { records: recordsOf(frame) })
    : fields
}

/** The fields of a `publish` except `records`. Errors name the operation `op`. */
export function transactionFields(frame: Frame, op: string): PublishRequest {
  const commitFields = optMap(frame, 'commit')
  const ackFields = optMap(frame, 'ack')
  return {
    batches: optRows(frame, 'batches', row => ({
      topic: str(row, 'topic'),
      partition: uint(row, 'partition'),
      batch: bin(row, 'batch'),
      partitions: optUint(row, 'partitions'),
    })),
    expect: optRows(frame, 'expect', row => ({
      topic: str(row, 'topic'),
      partition: uint(row, 'partition'),
      offset: uint(row, 'offset'),
    })),
    commit: commitFields === undefined ? undefined : commit({ op, ...commitFields }),
    ack: ackFields === undefined ? undefined : acknowledge({ op, ...ackFields }),
    producer: producerOf(frame),
  }
}

export function publishIdempotent(frame: Frame): Requests['publishIdempotent'] {
  const records = rows(frame, 'records', (row, i) => ({
    idempotencyKey: str(row, 'idempotencyKey'),
    ...recordOf(frame, { ...row, headers: undefined }, i),
    headers: headerPairs(frame, row, 'headers', i),
    traceHeaders: headerPairs(frame, row, 'traceHeaders', i),
  }))
  if (records.length === 0) throw invalid(frame, 'field records is empty', 'records')
  return { records }
}

function headerPairs(frame: Frame, row: Frame, key: string, index: number): HeaderPairs {
  const pairs = optArray(row, key) ?? []
  const isPair = (pair: unknown): boolean =>
    Array.isArray(pair) &&
    pair.length === 2 &&
    typeof pair[0] === 'string' &&
    (typeof pair[1] === 'string' || pair[1] instanceof Uint8Array)
  if (pairs.every(isPair)) return pairs as HeaderPairs
  throw invalid(frame, `records[${index}].${key} must be a list of [name, value] pairs`, key)
}

function recordsOf(frame: Frame): readonly PublishedRecord[] {
  const records = optRows(frame, 'records', (row, i) => recordOf(frame, row, i))
  if (records !== undefined) return records
  throw invalid(frame, 'field records must be an array, got nothing', 'records')
}

function recordOf(frame: Frame, row: Frame, index: number): PublishedRecord {
  const headers = optMap(row, 'headers')
  if (headers !== undefined && Object.hasOwn(headers, invalidUtf8Key))
    throw invalid(
      frame,
      `records[${index}].headers has a name that is not valid UTF-8: names are text, values may be any bytes`,
      'headers',
    )
  const timestamp = optInt(row, 'timestamp')
  if (timestamp !== undefined && timestamp < 0)
    throw invalid(
      frame,
      `records[${index}].timestamp ${timestamp} is before 1970: ${earlyTimestampHint}`,
      'timestamp',
    )
  const record: RecordInput = {
    key: bytesOf(frame, row, 'key', index),
    value: bytesOf(frame, row, 'value', index),
    ...(headers === undefined
      ? {}
      : {
          headers: Object.keys(headers).map(
            name => [name, bytesOf(frame, headers, name, index) ?? ''] as const,
          ),
        }),
    ...(timestamp === undefined ? {} : { timestamp }),
  }
  return { topic: str(row, 'topic'), partition: optUint(row, 'partition'), ...record }
}

function bytesOf(frame: Frame, row: Frame, key: string, index: number): Uint8Array | string | null {
  const value = row[key]
  if (value === undefined || value === null) return null
  if (typeof value === 'string' || value instanceof Uint8Array) return value
  throw invalid(frame, `records[${index}].${key} must be text or binary, got ${typeof value}`, key)
}

export function read(frame: Frame): ReadRequest {
  return {
    topic: str(frame, 'topic'),
    partition: uint(frame, 'partition'),
    from: offsetSpec(frame, 'from'),
    asOf: optUint(frame, 'asOf'),
    filter: filterOf(frame),
    ...formatOf(frame),
  }
}

export function fetch(frame: Frame): FetchRequest {
  return {
    maxBytes: optUint(frame, 'maxBytes'),
    minBytes: optUint(frame, 'minBytes'),
    maxWaitMs: optUint(frame, 'maxWaitMs'),
    ...read(frame),
  }
}

export function fetchMany(frame: Frame): Requests['fetchMany'] {
  const [topic, partitions] = [str(frame, 'topic'), sweptRanges(frame)]
  return { topic, asOf: uint(frame, 'asOf'), partitions, maxBytes: optUint(frame, 'maxBytes') }
}

export function sweptRanges(frame: Frame): Requests['fetchMany']['partitions'] {
  const partitions = rows(frame, 'partitions', row => ({
    partition: uint(row, 'partition'),
    from: uint(row, 'from'),
    to: uint(row, 'to'),
  }))
  if (partitions.length > partitionsPerFetchMax) {
    const limit = `the limit is ${partitionsPerFetchMax} (partitionsPerFetchMax)`
    const message = `partitions has ${partitions.length} entries, ${limit}: send several requests`
    throw invalid(frame, message, 'partitions')
  }
  const seen = new Set<number>()
  for (const { partition } of partitions) {
    if (seen.has(partition))
      throw invalid(frame, `partitions lists partition ${partition} twice`, 'partitions')
    seen.add(partition)
  }
  return partitions
}

export function decodeRecords(frame: Frame): Requests['decodeRecords'] {
  const topic = str(frame, 'topic')
  const records = rows(frame, 'records', row => {
    const headers = optMap(row, 'headers') ?? {}
    const names = Object.values(schemaIdHeaders).filter(name => name in headers)
    return {
      key: optBin(row, 'key') ?? null,
      value: optBin(row, 'value') ?? null,
      headers: names.map(name => [name, bin(headers, name)] as const),
    }
  })
  const output = optStr(frame, 'output')
  if (output !== undefined && output !== 'json' && output !== 'types')
    throw invalid(frame, 'output must be "json" or "types"', 'output')
  const readers = frame['readers'] ?? undefined
  if (readers !== undefined && (output === undefined || !isSchemaIdList(readers)))
    throw invalid(
      frame,
      `readers needs output, and at most ${readersMax} schema ids or GUIDs (readersMax)`,
      'readers',
    )
  if (records.length <= recordsPerDecodeMax) return { topic, records, output, readers }
  const problem = `${records.length} records are more than ${recordsPerDecodeMax} (recordsPerDecodeMax)`
  throw invalid(frame, problem, 'records')
}

function isSchemaIdList(list: unknown): list is SchemaId[] {
  const isId = (id: unknown): boolean =>
    typeof id === 'string' ? /^[\da-f-]{36}$/.test(id) : typeof id === 'number' && id >>> 0 === id
  return Array.isArray(list) && list.length <= readersMax && list.every(isId)
}

export function searchRecords(frame: Frame): SearchRequest {
  const bounded = (key: string, name: keyof typeof searchLimits, fallback: number): number => {
    const value = optUint(frame, key) ?? fallback
    if (value >= 1 && value <= searchLimits[name]) return value
    throw invalid(frame, `${key} must be 1 to ${searchLimits[name]} (${name}), got ${value}`, key)
  }
  const text = optStr(frame, 'text') ?? ''
  const lengthMax = searchLimits.searchTextLengthMax
  if (text.length > lengthMax)
    throw invalid(
      frame,
      `text has ${text.length} characters, the limit is ${lengthMax} (searchTextLengthMax): search for a part`,
      'text',
    )
  const order = optStr(frame, 'order') ?? 'oldest'
  if (order !== 'oldest' && order !== 'newest')
    throw invalid(
      frame,
      `order must be "oldest" or "newest", got ${JSON.stringify(order.slice(0, 40))}`,
      'order',
    )
  return {
    topic: str(frame, 'topic'),
    text,
    filter: 'key' in frame ? filterOf({ op: frame.op, filter: { key: frame['key'] } }) : undefined,
    order,
    partition: optUint(frame, 'partition'),
    from: frame.from === undefined || frame.from === null ? 'beginning' : offsetSpec(frame, 'from'),
    after: optBin(frame, 'after'),
    cursor: optBin(frame, 'cursor'),
    limit: bounded('limit', 'searchRecordsMax', 100),
    recordBytesMax: bounded('recordBytesMax', 'searchBytesMax', searchLimits.searchBytesMax),
  }
}

export function listOffsets(frame: Frame): ListOffsetsRequest {
  return {
    topic: str(frame, 'topic'),
    partition: optUint(frame, 'partition'),
    at: offsetSpec(frame, 'at'),
    asOf: optUint(frame, 'asOf'),
  }
}
