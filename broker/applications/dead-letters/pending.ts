// Finds the dead letters that a request selects and that have not been replayed, one page at a time.

import { createHash } from 'node:crypto'
import { invalidField } from '../../../wire/errors.ts'
import { optArray, optBin, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { isGroupName } from '../../../wire/group-name.ts'
import { failureHeaderPrefix } from '../../../wire/jobs.ts'
import { isTopicName } from '../../../wire/topic-name.ts'
import { lastStableOffset, type TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { headerOf, readSelected, type SelectedRecord } from '../../service/read/selected-records.ts'
import { deadLetterState } from './state/machine.ts'
import { type ReplayedRanges, targetIdBytes } from './state/replayed-ranges.ts'

/** Selects dead letters at the offsets `[from, to)` of one partition. All given fields must match. */
export interface LetterSelection {
  readonly topic: string
  readonly partition: number
  readonly from: number
  readonly to: number
  /** Ascending. */
  readonly offsets?: readonly number[] | undefined
  readonly group?: string | undefined
  readonly source?: string | undefined
  readonly key?: Uint8Array | undefined
  readonly error?: string | undefined
  readonly since?: number | undefined
  readonly until?: number | undefined
}

/** The group that a dead letter goes back to, and the topic that it came from. */
type ReplayTarget = readonly [group: string, source: string]

export interface Origin {
  readonly target: ReplayTarget
  readonly partition: number
  readonly offset: number
}

export interface PendingLetter {
  readonly record: SelectedRecord
  /** Undefined if its headers are missing, malformed or unreadable. */
  readonly origin: Origin | undefined
  /** True if one range can cover it and the previous selected letter of its target. */
  readonly extendsRange: boolean
}

export interface PendingPage {
  readonly letters: readonly PendingLetter[]
  /** Undefined after the last page. */
  readonly next: number | undefined
}

/** The records that one request reads, so that a command takes a few milliseconds to apply. */
export const pageRecordsMax = 200
/** A record of this size has a page to itself, so that a command stays below the size of an entry. */
const largeRecordBytes = 256 << 10
const offsetsMax = 10_000

export function parseSelection(frame: Frame): LetterSelection {
  const offsets = optArray(frame, 'offsets')?.map(offset => uint({ offsets: offset }, 'offsets'))
  if (offsets !== undefined && offsets.length > offsetsMax)
    throw invalidField('offsets', `select at most ${offsetsMax} offsets`)
  return {
    topic: str(frame, 'topic'),
    partition: uint(frame, 'partition'),
    from: uint(frame, 'from'),
    to: uint(frame, 'to'),
    offsets: offsets?.sort((a, b) => a - b),
    group: optStr(frame, 'group'),
    source: optStr(frame, 'source'),
    key: optBin(frame, 'key'),
    error: optStr(frame, 'error')?.toLowerCase(),
    since: optUint(frame, 'since'),
    until: optUint(frame, 'until'),
  }
}

/** Release 0.23.0 repeated the headers for each failure, so the last value counts. */
export const failureField = (record: SelectedRecord, field: string): string | undefined =>
  headerOf(record, failureHeaderPrefix + field)

export function numberField(record: SelectedRecord, field: string): number | undefined {
  const text = failureField(record, field) ?? ''
  return /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : undefined
}

/** Whether nothing in the record says that it has failed. In a dead-letter topic, it may have lost its headers. */
export function isOrdinary({ headers, omitted }: SelectedRecord): boolean {
  return omitted === undefined && !headers.some(([name]) => name.startsWith(failureHeaderPrefix))
}

/** The name of a group can be longer than the key of a row. */
export function targetIdOf(target: ReplayTarget): Uint8Array {
  return createHash('sha256').update(JSON.stringify(target)).digest().subarray(0, targetIdBytes)
}

export async function readPending(
  context: ApplicationContext,
  topic: TopicState,
  selection: LetterSelection,
): Promise<PendingPage> {
  const { records, next } = await readRecords(context, topic, selection)
  const machine = context.broker.machineOf(deadLetterState)
  const { start } = context.topics.partition(topic, selection.partition)
  /** `previous` is the offset of the target's latest letter, if that was selected. */
  const targets = new Map<string, { replayed: ReplayedRanges; previous?: number | undefined }>()
  const letters: PendingLetter[] = []
  for (const record of records) {
    const { offset } = record
    if (offset < start) continue
    const origin = originOf(record)
    // An unreadable letter may belong to any target, so no range may cover it.
    if (record.omitted === 'lost') for (const each of targets.values()) each.previous = undefined
    if (origin === undefined) {
      if (matches(record, selection)) letters.push({ record, origin, extendsRange: false })
      continue
    }
    const target = targets.getOrInsertComputed(JSON.stringify(origin.target), () => ({
      replayed: machine.replayed(topic.id, selection.partition, targetIdOf(origin.target)),
    }))
    const { previous, replayed } = target
    const isSelected = matches(record, selection) && !replayed.overlaps([offset, offset + 1])
    target.previous = isSelected ? offset : undefined
    if (!isSelected) continue
    // With `offsets`, the letters in between have not been read. Compaction may have removed a replayed one.
    const extendsRange =
      previous !== undefined &&
      (selection.offsets === undefined || previous === offset - 1) &&
      !replayed.overlaps([previous, offset])
    letters.push({ record, origin, extendsRange })
  }
  return { letters, next: next === Infinity ? undefined : next }
}

async function readRecords(
  { broker, settings, topics }: ApplicationContext,
  topic: TopicState,
  { from, offsets, partition, to }: LetterSelection,
): Promise<{ readonly records: readonly SelectedRecord[]; readonly next: number }> {
  const state = topics.partition(topic, partition)
  const end = Math.min(to, lastStableOffset(state))
  let index = 0
  const next = (offset: number): number => {
    while ((offsets?.[index] ?? Infinity) < offset) index++
    const selected = offsets === undefined ? offset : (offsets[index] ?? Infinity)
    return selected < end ? selected : Infinity
  }
  const page = await readSelected(
    broker,
    { topicId: topic.id, partition, next, recordBytesMax: settings.topicBatchBytesMax },
    Math.max(from, state.start),
    pageRecordsMax,
  )
  const last = page.records.at(-1)
  return last !== undefined && page.records.length > 1 && sizeOf(last) > largeRecordBytes
    ? { records: page.records.slice(0, -1), next: last.offset }
    : page
}

function sizeOf({ headers, key, value }: SelectedRecord): number {
  const headerBytes = headers.reduce((sum, [name, bytes]) => sum + name.length + bytes.length, 0)
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
}

function originOf(record: SelectedRecord): Origin | undefined {
  const [group = '', source = ''] = [failureField(record, 'group'), failureField(record, 'topic')]
  const [partition, offset] = [numberField(record, 'partition'), numberField(record, 'offset')]
  if (!isGroupName(group) || !isTopicName(source)) return undefined
  if (partition === undefined || offset === undefined) return undefined
  return { target: [group, source], partition, offset }
}

function matches(record: SelectedRecord, selection: LetterSelection): boolean {
  const { error, group, key, since = -Infinity, source, until = Infinity } = selection
  if (record.omitted === 'lost') return true
  if (record.timestamp < since || record.timestamp >= until) return false
  if (key !== undefined && (record.key === null || Buffer.compare(key, record.key) !== 0))
    return false
  // A letter that does not name its group or topic may be theirs, and must be reported.
  if (group !== undefined && (failureField(record, 'group') ?? group) !== group) return false
  if (source !== undefined && (failureField(record, 'topic') ?? source) !== source) return false
  return (
    error === undefined || (failureField(record, 'message') ?? '').toLowerCase().includes(error)
  )
}
