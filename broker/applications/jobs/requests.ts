// The `jobs` field of `commitJobs`, and the fields that the other operations share (protocol.md 17).

import { invalidField, LogloomError } from '../../../wire/errors.ts'
import { bin, optArray, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { type JobRepeat, jobLimits } from '../../../wire/jobs.ts'
import { parseRepeat } from './repeat.ts'
import { type Headers, type Position, recordBytes } from './state/rows.ts'

interface NewJob {
  readonly topic: string
  readonly value: Uint8Array
  readonly headers: Headers
  readonly keepMs: number
}

interface HeldJob {
  readonly topic: string
  readonly id: string
  readonly position: Position
}

interface AddedJob extends NewJob {
  readonly id: string | undefined
  readonly delayMs: number | undefined
  readonly at: number | undefined
  readonly maxDelayMs: number | undefined
}

export type RequestedAction =
  | (AddedJob & { readonly type: 'add' })
  | (AddedJob & { readonly type: 'replace' })
  | (NewJob & { readonly type: 'repeat'; readonly id: string; readonly repeat: JobRepeat })
  | { readonly type: 'cancel'; readonly topic: string; readonly id: string }
  | { readonly type: 'runNow'; readonly topic: string; readonly id: string }
  | (HeldJob & { readonly type: 'start' })
  | (HeldJob & { readonly type: 'progress'; readonly progress: string })
  | (HeldJob & {
      readonly type: 'complete'
      readonly result: string | undefined
      readonly error: string | undefined
    })
  | (HeldJob & { readonly type: 'fail'; readonly error: string })

const keepMsDefault = 86_400_000
export const errorLengthMax = 1024
const headersMax = 64
/** The year 8900. A delay added to it still fits into a key. */
export const timeMax = 2 ** 47 + 2 ** 46

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function parseAction(row: Frame): RequestedAction {
  const type = str(row, 'type')
  const topic = str(row, 'topic')
  switch (type) {
    case 'add':
    case 'replace':
    case 'replaceWithMaxDelay': {
      const id = type === 'add' && optStr(row, 'id') === undefined ? undefined : parseId(row)
      const [delayMs, at] = [optDuration(row, 'delayMs'), optUint(row, 'at')]
      if (delayMs !== undefined && at !== undefined)
        throw invalidField('at', 'use either at or delayMs')
      if (at !== undefined && at > timeMax)
        throw invalidField('at', `${at} is not a Unix time in ms`)
      const maxDelayMs = optDuration(row, 'maxDelayMs')
      if ((maxDelayMs !== undefined) !== (type === 'replaceWithMaxDelay'))
        throw invalidField('maxDelayMs', 'replaceWithMaxDelay needs it, and no other type has it')
      const { value, headers } = parseRecord(row)
      return {
        type: type === 'add' ? type : 'replace',
        topic,
        id,
        delayMs,
        at,
        maxDelayMs,
        value,
        headers,
        keepMs: parseKeepMs(row),
      }
    }
    case 'repeat':
    case 'repeatExclusive': {
      const repeat = parseRepeat(row, type === 'repeatExclusive')
      return {
        type: 'repeat',
        id: parseId(row),
        repeat,
        topic,
        keepMs: parseKeepMs(row),
        ...parseRecord(row),
      }
    }
    case 'cancel':
    case 'runNow':
      return { type, topic, id: parseId(row) }
    case 'start':
      return { type, ...parseHeldJob(row) }
    case 'progress':
      return {
        type,
        progress: boundedText(row, 'progress', 'jobProgressBytesMax'),
        ...parseHeldJob(row),
      }
    case 'complete': {
      const hasResult = optStr(row, 'result') !== undefined
      const result = hasResult ? boundedText(row, 'result', 'jobResultBytesMax') : undefined
      const error = optStr(row, 'error')?.slice(0, errorLengthMax)
      return { type, result, error, ...parseHeldJob(row) }
    }
    case 'fail':
      return { type, error: str(row, 'error').slice(0, errorLengthMax), ...parseHeldJob(row) }
    default:
      throw invalidField(
        'type',
        `${JSON.stringify(type.slice(0, 40))} is not one of ` +
          `add, replace, replaceWithMaxDelay, repeat, repeatExclusive, cancel, runNow, start, progress, complete, fail`,
      )
  }
}

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function parseId(frame: Frame, field = 'id'): string {
  const id = boundedText(frame, field, 'jobIdBytesMax')
  if (id === '') throw invalidField(field, 'the id of a job cannot be empty')
  return id
}

/** @throws INVALID_REQUEST */
export function parsePosition(frame: Frame): Position {
  const partition = uint(frame, 'partition')
  if (partition >= 2 ** 31) throw invalidField('partition', `${partition} is not a partition`)
  return { partition, offset: uint(frame, 'offset') }
}

/** The value and headers of a job. @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function parseRecord(frame: Frame): Pick<NewJob, 'value' | 'headers'> {
  const value = bin(frame, 'value')
  const pairs = optArray(frame, 'headers') ?? []
  const isHeader = (pair: unknown): pair is Headers[number] =>
    Array.isArray(pair) &&
    pair.length === 2 &&
    typeof pair[0] === 'string' &&
    pair[1] instanceof Uint8Array
  if (pairs.length > headersMax || !pairs.every(isHeader))
    throw invalidField('headers', `use at most ${headersMax} pairs of a string and binary`)
  checkJobLimit(
    recordBytes({ value, headers: pairs }),
    'bytes in a job that is scheduled, has an id or is added in a transaction',
    'jobBytesMax',
  )
  return { value, headers: pairs }
}

/** @throws INVALID_REQUEST */
export function optDuration(frame: Frame, field: string): number | undefined {
  const ms = optUint(frame, field)
  const { jobDelayMsMax: max } = jobLimits
  if (ms !== undefined && ms > max)
    throw invalidField(field, `${ms}: use 0 to ${max} (jobDelayMsMax)`)
  return ms
}

/** @throws LIMIT_EXCEEDED */
export function checkJobLimit(actual: number, unit: string, name: keyof typeof jobLimits): void {
  const limit = jobLimits[name]
  if (actual <= limit) return
  const message = `${actual} ${unit}, the limit is ${limit} (${name})`
  const hint = name.endsWith('BytesMax')
    ? 'store large data elsewhere, and refer to it by a key'
    : 'split it into several requests or transactions'
  throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual }, { hint })
}

const parseKeepMs = (row: Frame): number => optDuration(row, 'keepMs') ?? keepMsDefault

function parseHeldJob(row: Frame): HeldJob {
  return { topic: str(row, 'topic'), id: parseId(row), position: parsePosition(row) }
}

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function boundedText(frame: Frame, field: string, limit: keyof typeof jobLimits): string {
  const text = str(frame, field)
  checkJobLimit(Buffer.byteLength(text), `bytes in a job's ${field}`, limit)
  return text
}
