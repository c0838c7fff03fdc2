// Parses what the user types into a field. Each parser accepts what the console shows (format.ts), so that it can be
// pasted: `4,752`, `2026-01-31 08:00:00 UTC`, `5 min`, and the placeholder that stands for an empty field.
//
// All functions throw an Error with a message for the user.

import { explainSeconds, isoTimeExample, parseTime } from '../../wire/text/iso-time.ts'
import { quantities } from '../../wire/text/units.ts'

/** The trimmed value. It is empty if it repeats the placeholder, or its first choice, as `never` in `never, or 12h`. */
export function givenText({ value, placeholder }: HTMLInputElement): string {
  const text = value.trim()
  return [placeholder, placeholder.split(',')[0]].includes(text.toLowerCase()) ? '' : text
}

/** Removes the commas of `4,752`, but not those of `1,5`, which may be a fraction or a list. */
export const withoutSeparators = (text: string): string =>
  /^[+-]?[1-9]\d{0,2}(,\d{3})+(?![\d,])/.test(text) ? text.replaceAll(',', '') : text

export function nonNegativeInteger(text: string): number {
  const digits = withoutSeparators(text.trim())
  if (digits === '') throw new Error('Enter a number.')
  if (/^\d+$/.test(digits) && Number.isSafeInteger(Number(digits))) return Number(digits)
  throw new Error(`${text} is not a non-negative integer`)
}

/** @returns Unix time in ms */
export function timestampOf(text: string): number {
  const input = withoutSeparators(text.trim())
  const seconds = explainSeconds(input)
  if (seconds !== undefined) throw new Error(`${input} ${seconds}`)
  const timestamp = parseTime(input.replace(/\s*UTC$/i, 'Z'))
  // A year, or a time in microseconds, is a number too.
  if (timestamp === undefined || /^(\d{1,11}|\d{15,})$/.test(input))
    throw new Error(
      `"${input}" is not a valid time: use ${isoTimeExample}, -1h for an hour ago, or milliseconds`,
    )
  return timestamp
}

/** A duration or a size as the broker parses it: `5 min` becomes `5m`. */
export const compactQuantity = (text: string): string =>
  withoutSeparators(text.trim())
    .replace(/^([\d.]+) (?=[a-z]+$)/i, '$1')
    .replace(/(?<=\d)min$/, 'm')

/** Parses a size, or a duration, which needs a unit. @returns undefined if the input is empty */
export function quantityOf(control: HTMLInputElement, kind: 'ms' | 'bytes'): number | undefined {
  const text = compactQuantity(givenText(control))
  if (text === '') return undefined
  const { parse, examples } = quantities[kind]
  if (kind === 'ms' && /^[\d.]+$/.test(text))
    throw new Error(`${text} needs a unit, as in ${text}s, ${text}h or ${text}d`)
  const parsed = parse(text)
  if (parsed !== undefined) return parsed
  const name = kind === 'ms' ? 'duration' : 'size'
  throw new Error(`${control.value} is not a ${name} such as ${examples}`)
}

/** Parses a duration, or the time at which it ends. @returns ms; null for `never`; undefined if the input is empty */
export function ttlOf(control: HTMLInputElement): number | null | undefined {
  const text = control.value.trim()
  if (text.toLowerCase() === 'never') return null
  if (!/^\d{4}-\d\d-/.test(text)) return quantityOf(control, 'ms')
  const ttlMs = timestampOf(text) - Date.now()
  if (ttlMs > 0) return ttlMs
  throw new Error(`${text} has passed`)
}
