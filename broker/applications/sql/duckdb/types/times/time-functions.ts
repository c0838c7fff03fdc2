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
    !/^(-?infinity|\d{4}-\d\d-\d\d([T ][\d:.]+Z?)?|)$/.test(text)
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

/** Gives -1, 0 or 1. Unlike with keys, a value that is not a time is compared with `bound` as that is written. */
export const compareTimeCall = defineTextFunction<TimeOptions & { readonly bound: string }>(
  'logloom_compare_time',
  options => {
    const { bound } = options
    // Such as `2026`, or `2026-02-31` for the end of a month.
    const isPrefix = /^(\d{4}([-/][-/\dT :.]*)?[~z\uffff]?)?$/.test(bound)
    const limit = readTime(bound, {
      ...options,
      isRequired: options.isRequired === true && !isPrefix,
    })
    const key = limit ? toTimeKey(limit) : bound.replaceAll('/', '-').replace(' ', 'T')
    const compare = (a: string, b: string): string => (a < b ? '-1' : a > b ? '1' : '0')
    return text => {
      const time = readTime(text, options)
      if (time === undefined) return text === '' && options.isRequired ? null : compare(text, bound)
      if (limit !== undefined && (limit.date === '') !== (time.date === '')) {
        throw timeError(text, `cannot be compared with '${bound}', because only one has a date`)
      }
      return compare(toTimeKey(time), key)
    }
  },
)
