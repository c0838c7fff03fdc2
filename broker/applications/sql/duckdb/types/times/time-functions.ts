// The scalar functions with which a statement compares and converts times in strings.

import { defineTextFunction } from '../text-function.ts'
import {
  type DateOrder,
  type ParsedTime,
  parseAbbreviatedTime,
  parseTime,
  timeLengthMax,
  toIsoTime,
  toTimeKey,
} from './parse-time.ts'

export interface TimeOptions {
  readonly order?: DateOrder | undefined
  /** Whether the other operand is a time, so that an abbreviated one counts too. */
  readonly isCompared?: boolean
  /** Whether text that is not a time is an error, or null if it is empty. Otherwise it stays as it is. */
  readonly isRequired?: boolean
  /** Whether a time whose instant is unknown stays as it is. Otherwise it is an error. */
  readonly allowsAmbiguous?: boolean
}

/** DuckDB passes on only the message of a function's error, so that has the remedy. */
function timeError(text: string, problem: string): Error {
  return new Error(
    `'${text.slice(0, timeLengthMax)}' ${problem}: give the format, as in try_strptime(x, '%d/%m/%Y'), ` +
      'or compare text with x::text',
  )
}

function readTime(text: string, options: TimeOptions): ParsedTime | undefined {
  const time =
    parseTime(text, options.order) ?? (options.isCompared ? parseAbbreviatedTime(text) : undefined)
  if (time?.problem !== undefined) {
    if (options.allowsAmbiguous) return undefined
    throw timeError(text, time.problem)
  }
  // As text, these have the right order among times.
  if (
    time === undefined &&
    options.isRequired &&
    !/^(-?infinity|\d{4}|\d{4}-\d\d-\d\d([T ][\d:.]+Z?)?|)$/.test(text)
  ) {
    throw timeError(text, 'is compared with a time, but is not one')
  }
  return time
}

/** The sort key of a time. Other text is its own key. */
export function toStringKey(text: string, options: TimeOptions): string {
  const time = readTime(text, options)
  return time === undefined ? text : toTimeKey(time)
}

export const timeKeyCall = defineTextFunction<TimeOptions>(
  'logloom_time_key',
  options => text => (text === '' && options.isRequired ? null : toStringKey(text, options)),
)

export const isoTimeCall = defineTextFunction<TimeOptions>('logloom_iso_time', options => text => {
  const time = readTime(text, options)
  return time === undefined ? text : toIsoTime(time)
})

interface BoundOptions extends TimeOptions {
  readonly bound: string
  /** Whether a value that is not a time is compared with the key of `bound`, as in ORDER BY, or with its text. */
  readonly usesKey: boolean
}

/** Such as `2026/02`, `2026-02-31` for the end of a month, or `0` for a first page. */
const prefix = /^(\d{0,4}|\d{4}[-/.](\d\d([-/.][\dT :.]*)?)?)[~z\uffff]?$/

/** The start of a time in the notation of keys. Undefined for a whole time, and for other text. */
function toPrefixKey(text: string): string | undefined {
  if (!prefix.test(text) || parseTime(text) !== undefined) return undefined
  return text.slice(0, 8).replace(/[/.]/g, '-') + text.slice(8).replace(' ', 'T')
}

/** Gives -1, 0 or 1. A prefix is before the times that start with it. */
export const compareTimeCall = defineTextFunction<BoundOptions>('logloom_compare_time', options => {
  const { bound, usesKey } = options
  const prefixKey = toPrefixKey(bound)
  const limit = prefixKey === undefined ? readTime(bound, options) : undefined
  const key = limit ? toTimeKey(limit) : (prefixKey ?? bound)
  const compare = (a: string, b: string): string => (a < b ? '-1' : a > b ? '1' : '0')
  return text => {
    if (text === '' && options.isRequired) return null
    const start = prefixKey === undefined ? undefined : toPrefixKey(text)
    if (start !== undefined) return compare(start, key)
    const time = readTime(text, options)
    if (time === undefined) return compare(text, usesKey ? key : bound)
    if (limit !== undefined && (limit.date === '') !== (time.date === '')) {
      throw timeError(text, `cannot be compared with '${bound}', because only one has a date`)
    }
    return compare(toTimeKey(time), key)
  }
})
