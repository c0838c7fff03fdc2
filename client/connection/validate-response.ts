// Validates pushes and responses before the SDK acts on them.
//
// The fields of a validated frame have the types that protocol.md specifies. A broken or malicious server can only lose
// its connection; it cannot crash the client's process.

import { type Frame, LogloomError, type WireError } from '../../wire/index.ts'
import type {
  Delivered,
  ExpiredRecords,
  RejectedRange,
  Suspect,
} from '../../wire/responses/groups.ts'
import type { PartitionEpoch } from '../../wire/responses/topics.ts'
import { tableLimits } from '../../wire/tables.ts'

/** The highest partition count that any broker allows for a topic. */
const topicPartitionsMax = 200_000

/**
 * Validates a push, ignoring unknown types. A member validates its own, so that readers need no code for them.
 * @throws BAD_FRAME
 */
export function checkPush(frame: Frame): void {
  const { op } = frame
  if (op === 'deliver') {
    uintOf(frame, 'sub')
    checkDelivery(frame)
  } else if (op === 'deliverMany') checkDeliveries(frame)
  else if (op === 'changes') checkChanges(frame)
  else if (op === 'end') {
    uintOf(frame, 'sub')
    wireErrorOf(frame)
  }
}

/** Validates a member's assignment, or the error that ended its membership. @throws BAD_FRAME */
export function checkAssignment(frame: Frame): void {
  if (frame['error'] !== undefined) {
    wireErrorOf(frame)
    return
  }
  for (const key of ['revision', 'after']) if (frame[key] !== undefined) uintOf(frame, key)
  for (const key of ['assigned', 'revoking', 'gone']) {
    for (const row of rowsOf(frame, key)) {
      if (typeof row['topic'] !== 'string') throw badField('topic', 'a string')
      uintOf(row, 'partition')
      uintOf(row, 'generation')
      for (const field of ['offset', 'until', 'partitions'])
        if (row[field] !== undefined && row[field] !== null) uintOf(row, field)
    }
  }
}

/** @throws BAD_FRAME */
export function uintOf(frame: Frame, key: string): number {
  const value = frame[key]
  if (isUint(value)) return value
  throw badField(key, 'a non-negative integer below 2^53')
}

/** An item of a list. @throws BAD_FRAME */
export function uintAt(frame: Frame, key: string, index: number): number {
  const list = frame[key]
  const value: unknown = Array.isArray(list) ? list[index] : undefined
  if (isUint(value)) return value
  throw badField(key, `a list with a non-negative integer at index ${index}`)
}

/** @throws BAD_FRAME */
export function binOf(frame: Frame, key: string): Uint8Array {
  const value = frame[key]
  if (value instanceof Uint8Array) return value
  throw badField(key, 'bytes')
}

/** @throws BAD_FRAME */
export function u32Of(frame: Frame, key: string): number {
  const value = uintOf(frame, key)
  if (value < 2 ** 32) return value
  throw badField(key, 'a non-negative integer below 2^32')
}

function isUint(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}

/** The count is bounded because the client allocates arrays of this length. */
export function isPartitionCount(value: unknown): value is number {
  return (
    Number.isSafeInteger(value) && (value as number) > 0 && (value as number) <= topicPartitionsMax
  )
}

/** A topic's partition count, given as a number or a list. @throws BAD_FRAME */
export function partitionCount({ partitions }: Frame): number {
  const count: unknown = Array.isArray(partitions) ? partitions.length : partitions
  if (isPartitionCount(count)) return count
  throw badField('partitions', `1 to ${topicPartitionsMax} partitions`)
}

/** A topic's partition epochs, or undefined if the frame has none. @throws BAD_FRAME */
export function epochsOf(frame: Frame): readonly PartitionEpoch[] | undefined {
  if (frame['epochs'] === undefined) return undefined
  return rowsOf(frame, 'epochs').map(row => {
    const { ends } = row
    const areOffsets =
      Array.isArray(ends) && ends.every(end => Number.isSafeInteger(end) && end >= 0)
    if (!areOffsets) throw badField('ends', 'a list of offsets')
    return { partitions: partitionCount(row), lsn: uintOf(row, 'lsn'), ends: ends as number[] }
  })
}

/** The records in a `shareFetch` response, which must not exceed `recordsMax`. @throws BAD_FRAME */
export function deliveredOf(response: Frame, recordsMax: number): readonly Delivered[] {
  uintOf(response, 'waitedMs')
  let remaining = recordsMax
  for (const row of rowsOf(response, 'records')) {
    if (typeof row['topic'] !== 'string') throw badField('topic', 'a string')
    uintOf(row, 'partition')
    itemsEnd(row)
    const { acquired } = row
    if (!Array.isArray(acquired)) throw badField('acquired', 'a list')
    for (const run of acquired as readonly unknown[]) {
      const isRun = Array.isArray(run) && run.length === 3 && run.every(isUint)
      const count = isRun ? Number(run[1]) : 0
      if (count < 1) throw badField('acquired', 'runs: [offset, count, deliveryCount]')
      remaining -= count
    }
    if (remaining < 0) throw badField('acquired', `within the ${recordsMax} records requested`)
  }
  return rowsOf(response, 'records') as readonly unknown[] as readonly Delivered[]
}

/** The lost ranges that a share group skipped. @throws BAD_FRAME */
export function skippedOf(response: Frame): readonly Frame[] {
  if (response['skipped'] === undefined) return []
  const rows = rowsOf(response, 'skipped')
  for (const row of rows) {
    if (typeof row['topic'] !== 'string') throw badField('topic', 'a string')
    for (const key of ['partition', 'offset', 'next']) uintOf(row, key)
  }
  return rows
}

/** The unfinished records that a `shareFetch` found to be trimmed. @throws BAD_FRAME */
export function expiredOf(response: Frame): readonly ExpiredRecords[] {
  if (response['expired'] === undefined) return []
  const rows = rowsOf(response, 'expired')
  for (const row of rows) {
    if (typeof row['topic'] !== 'string') throw badField('topic', 'a string')
    for (const key of ['partition', 'offset', 'next', 'count']) uintOf(row, key)
  }
  return rows as unknown as readonly ExpiredRecords[]
}

/** The record that a `shareFetch` does not get because its topic is paused, if any. @throws BAD_FRAME */
export function pausedOf(
  response: Frame,
): { topic: string; partition: number; offset: number } | undefined {
  const row = response['paused'] as Frame | undefined
  if (row === undefined) return undefined
  if (typeof row?.['topic'] !== 'string') throw badField('paused', 'a map with a topic')
  return { topic: row['topic'], partition: uintOf(row, 'partition'), offset: uintOf(row, 'offset') }
}

/** Undefined unless the record of a `shareFetch` is a suspect. @throws BAD_FRAME */
export function suspectOf(response: Frame): Suspect | undefined {
  const { suspect } = response
  if (suspect === undefined) return undefined
  if (typeof suspect !== 'object' || suspect === null) throw badField('suspect', 'a map')
  return {
    expiredLocks: uintOf(suspect as Frame, 'expiredLocks'),
    isDead: (suspect as Frame)['isDead'] === true,
  }
}

/** The ranges whose acknowledgment was rejected, which must not exceed `recordsMax` records. @throws BAD_FRAME */
export function rejectedRangesOf(response: Frame, recordsMax: number): readonly RejectedRange[] {
  let remaining = recordsMax
  const rows = rowsOf(response, 'refused')
  for (const row of rows) {
    if (typeof row['topic'] !== 'string') throw badField('topic', 'a string')
    uintOf(row, 'partition')
    uintOf(row, 'offset')
    remaining -= uintOf(row, 'count')
    if (remaining < 0) throw badField('refused', `within the ${recordsMax} records acknowledged`)
    for (const key of ['code', 'message'])
      if (row[key] !== undefined && typeof row[key] !== 'string') throw badField(key, 'a string')
    if (row['limit'] !== undefined) uintOf(row, 'limit')
  }
  return rows as readonly unknown[] as readonly RejectedRange[]
}

/** Validates a response to `sql` or `sqlFetch`. @throws BAD_FRAME */
export function checkSqlPage(frame: Frame): Frame {
  const isListOf = (list: unknown, isItem: (item: unknown) => boolean): boolean =>
    Array.isArray(list) && list.every(isItem)
  const isText = (value: unknown): boolean => typeof value === 'string'
  const isCell = (value: unknown): boolean => value === null || isText(value)
  if (!rowsOf(frame, 'columns').every(({ name, type }) => isText(name) && isText(type)))
    throw badField('columns', 'a list of names and types')
  if (!isListOf(frame['rows'], row => isListOf(row, isCell)))
    throw badField('rows', 'a list of lists of text')
  // Without a summary, a result may be incomplete.
  const summary = frame['summary'] as Frame | null | undefined
  if (summary === undefined) uintOf(frame, 'cursor')
  else if (!isListOf(summary?.['warnings'], isText)) throw badField('summary', 'a summary')
  return frame
}

/** Checks that the items are in offset order, and that `next` is after them. */
function checkDelivery(frame: Frame): void {
  if (frame['partitions'] !== undefined) partitionCount(frame)
  const from = itemsEnd(frame)
  if (from === 0) return
  uintOf(frame, 'bytes')
  uintOf(frame, 'end')
  if (uintOf(frame, 'next') < from) throw badField('next', 'after all items')
}

function checkDeliveries(frame: Frame): void {
  uintOf(frame, 'sub')
  if (!Array.isArray(frame['deliveries'])) throw badField('deliveries', 'a list')
  for (const delivery of rowsOf(frame, 'deliveries')) {
    uintOf(delivery, 'slot')
    if (delivery['error'] !== undefined) wireErrorOf(delivery)
    if (delivery['offset'] !== undefined)
      for (const key of ['offset', 'end', 'topicId']) uintOf(delivery, key)
    if (delivery['items'] !== undefined) checkDelivery(delivery)
    else if (delivery['partitions'] !== undefined) partitionCount(delivery)
  }
}

function checkChanges(frame: Frame): void {
  uintOf(frame, 'sub')
  uintOf(frame, 'bytes')
  if (typeof (frame['position'] ?? '') !== 'string') throw badField('position', 'a string')
  for (const change of rowsOf(frame, 'changes')) {
    const { key, value } = change
    if (!(key instanceof Uint8Array) || key.length > tableLimits.rowKeyBytesMax)
      throw badField('key', `up to ${tableLimits.rowKeyBytesMax} bytes`)
    if (value !== null && !(value instanceof Uint8Array)) throw badField('value', 'bytes or nil')
    uintOf(change, 'revision')
  }
}

/** The offset after the last item, or 0. @throws BAD_FRAME unless the items are batches and gaps in order */
function itemsEnd(frame: Frame): number {
  if (!Array.isArray(frame['items'])) throw badField('items', 'a list')
  const items = rowsOf(frame, 'items')
  let from = 0
  for (const item of items) {
    const offset = uintOf(item, 'offset')
    if (offset < from) throw badField('items', 'in offset order')
    const { gap, next } = item
    if (gap === undefined ? !(item['batch'] instanceof Uint8Array) : typeof gap !== 'string')
      throw badField('items', 'batches and gaps')
    from = next === undefined ? offset + 1 : uintOf(item, 'next')
    if (from <= offset) throw badField('next', 'after the offset of its item')
  }
  return from
}

/** The `error` field of a frame. @throws BAD_FRAME */
export function wireErrorOf(frame: Frame): WireError {
  const error = frame['error'] as Partial<WireError> | null | undefined
  const isError = typeof error?.code === 'string' && typeof error.message === 'string'
  if (!isError) throw badField('error', 'an error with code and message')
  return error as WireError
}

/** A list of maps; empty if the field is absent. @throws BAD_FRAME */
export function rowsOf(frame: Frame, key: string): readonly Frame[] {
  const rows = frame[key] ?? []
  const areMaps = Array.isArray(rows) && rows.every(row => typeof row === 'object' && row !== null)
  if (!areMaps) throw badField(key, 'a list of maps')
  return rows as readonly Frame[]
}

function badField(field: string, expected: string): LogloomError {
  return new LogloomError(
    'BAD_FRAME',
    `the broker sent a frame whose field ${field} is not ${expected}`,
    { rule: 'push', field },
    { hint: 'the server does not speak this protocol, or speaks a different version of it' },
  )
}
