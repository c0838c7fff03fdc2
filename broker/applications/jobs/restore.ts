// Restores one page of a topic's rows (state/snapshot.ts). An archive is not trusted, so each row is parsed and encoded
// again.

import { mapSliced } from '../../../wire/async/time-slice.ts'
import { invalidField, type LogloomError } from '../../../wire/errors.ts'
import { array, bool, optMap, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import type { jobLimits } from '../../../wire/jobs.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { mechanisms } from '../../core/security/principal.ts'
import { commandOf } from '../../core/state/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { checkedNextRun, parseRepeat } from './repeat.ts'
import {
  boundedText,
  errorLengthMax,
  optDuration,
  parseId,
  parsePosition,
  parseRecord,
  timeMax,
} from './requests.ts'
import { jobState } from './state/machine.ts'
import {
  cancellationKey,
  dueKey,
  idKey,
  parseDueKey,
  resolvedKey,
  rowStates,
  sections,
  skippedKey,
} from './state/rows.ts'
import { pageRowsMax } from './state/snapshot.ts'

export async function restorePage(context: ApplicationContext, page: Frame): Promise<void> {
  const items = array(page, 'items')
  if (items.length > pageRowsMax)
    throw invalidField('items', `a page has at most ${pageRowsMax} rows`)
  // A cron expression takes milliseconds to check.
  const rows = await mapSliced(items, item => {
    const [key, value] = Array.isArray(item) ? (item as readonly unknown[]) : []
    if (!(key instanceof Uint8Array && value instanceof Uint8Array)) throw malformed()
    const [expectedKey, row] = parseRow(Buffer.from(key), unpackRow(value))
    if (!expectedKey.equals(key)) throw malformed()
    return [key, packFrame(withoutUndefined(row))]
  })
  const command = { type: 'restoreJobs', topicId: uint(page, 'topicId'), rows }
  await proposeOrThrow(
    context,
    commandOf(jobState, command, { rows: 2 * rows.length, isBulk: true }),
  )
}

/** BAD_FRAME would say that the request itself cannot be decoded. */
function unpackRow(value: Uint8Array): Frame {
  try {
    return unpackFrame(value)
  } catch (error) {
    throw (error as LogloomError).code === 'BAD_FRAME' ? malformed() : error
  }
}

/** @returns the row, and the key that it must have */
function parseRow(key: Buffer, row: Frame): readonly [Buffer, Frame] {
  if (key[0] === sections.due && key.length === dueKey({ dueAt: 0, sequence: 0 }).length)
    return [dueKey(parseSlot(parseDueKey(key))), parseSchedule(row)]
  if (key[0] === sections.ids)
    return [idKey(parseId({ id: key.subarray(1).toString() })), parseJobRow(row)]
  if (key[0] === sections.cancelled) {
    const position = parsePosition(row)
    // Without `wasRunning`, a record that has finished since would be subtracted from the waiting jobs.
    const wasRunning = row['wasRunning'] === true || undefined
    return [
      cancellationKey(position),
      { ...position, expiresAt: optTime(row, 'expiresAt') ?? 0, wasRunning },
    ]
  }
  const range = { from: uint(row, 'from'), to: uint(row, 'to') }
  if (range.to <= range.from) throw malformed()
  if (key[0] !== sections.skipped) return [resolvedKey(range.from), range]
  const { partition } = parsePosition({ ...row, offset: range.to })
  return [skippedKey(partition, range.to), { partition, ...range }]
}

function parseSchedule(row: Frame): Frame {
  const [times, owner] = [optMap(row, 'repeat'), optMap(row, 'owner')]
  const repeat = times && parseRepeat(times, times['overlap'] === false)
  if ((repeat === undefined) !== (owner === undefined)) throw malformed()
  // The scheduler would fail at this row, and deliver none of the topic's jobs after it.
  if (repeat !== undefined) checkedNextRun(repeat, 0)
  return {
    ...parseRecord(row),
    id: (repeat ?? optStr(row, 'id')) === undefined ? undefined : parseId(row),
    repeat,
    isBlocked: row['isBlocked'] === true || undefined,
    burstStartedAt: optTime(row, 'burstStartedAt'),
    startAt: optTime(row, 'startAt'),
    owner: owner && {
      name: str(owner, 'name'),
      mechanism: oneOf(mechanisms, owner['mechanism']),
      superUser: bool(owner, 'superUser'),
      address: str(owner, 'address'),
    },
  }
}

function parseJobRow(row: Frame): Frame {
  const [slot, position] = [optMap(row, 'slot'), optMap(row, 'position')]
  const [previous, failedRecord] = [optMap(row, 'previous'), optMap(row, 'failedRecord')]
  return {
    state: oneOf(rowStates, row['state']),
    keepMs: optDuration(row, 'keepMs') ?? 0,
    slot: slot && parseSlot(slot),
    repeats: row['repeats'] === true || undefined,
    position: position && parsePosition(position),
    burstStartedAt: optTime(row, 'burstStartedAt'),
    previous: previous && parsePosition(previous),
    failedOffset: optUint(row, 'failedOffset'),
    failedRecord: failedRecord && parsePosition(failedRecord),
    finishedAt: optTime(row, 'finishedAt'),
    expiresAt: optTime(row, 'expiresAt') ?? optTime(row, 'keptUntil'),
    progress: optText(row, 'progress', 'jobProgressBytesMax'),
    result: optText(row, 'result', 'jobResultBytesMax'),
    error: optStr(row, 'error')?.slice(0, errorLengthMax),
  }
}

function parseSlot(slot: Frame): { dueAt: number; sequence: number } {
  return { dueAt: optTime(slot, 'dueAt') ?? 0, sequence: optTime(slot, 'sequence') ?? 0 }
}

/** A number that fits into a key. */
function optTime(row: Frame, field: string): number | undefined {
  const time = optUint(row, field)
  if (time !== undefined && time > timeMax) throw malformed()
  return time
}

function optText(row: Frame, field: string, limit: keyof typeof jobLimits): string | undefined {
  return optStr(row, field) === undefined ? undefined : boundedText(row, field, limit)
}

function oneOf(values: readonly unknown[], value: unknown): unknown {
  if (!values.includes(value)) throw malformed()
  return value
}

const malformed = (): LogloomError => invalidField('page', 'a row of the jobs is malformed')
