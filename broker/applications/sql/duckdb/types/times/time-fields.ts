// Decides from the observed formats whether the strings of an expression are times, and has the scan check the rest.

import { sqlError } from '../../../session/errors.ts'
import { quoteName } from '../../../session/lexer.ts'
import { cast, type Node, replace } from '../../syntax/nodes.ts'
import { addNeed } from '../checks.ts'
import type { Lineage, Strings } from '../lineage.ts'
import type { DateOrder } from './parse-time.ts'
import type { StringFormats, TimeTrait } from './string-formats.ts'
import { isoTimeCall } from './time-functions.ts'

export const formatsOf = (strings: Strings | undefined): StringFormats[] =>
  strings
    ?.origins()
    .map(({ shape }) => shape.formats)
    .concat(strings.sampled ?? []) ?? []

export const hasTimes = (strings: Strings | undefined): boolean =>
  formatsOf(strings).some(formats => formats.hasTimes)

export const hasTrait = (strings: Strings | undefined, trait: TimeTrait): boolean =>
  formatsOf(strings).some(formats => formats.hasTimes && formats.traits.has(trait))

export function isText(strings: Strings): boolean {
  const formats = formatsOf(strings)
  return formats.length > 0 && formats.every(each => each.isText)
}

/** Has the scan report a time with a new trait, or for `all`, also one with a new layout. */
function checkFormats({ origins }: Strings, need: 'type' | 'all'): void {
  for (const { inference, shape } of origins()) {
    if (shape.formats.isText || inference.needs.get(shape.formats) === 'all') continue
    addNeed(inference.needs, shape, 'inside')
    inference.needs.set(shape.formats, need)
  }
}

/** Undefined if the values show neither order, or both. */
export function findDateOrder(strings: Strings | undefined): DateOrder | undefined {
  const [order, other] = (['dmy', 'mdy'] as const).filter(each => hasTrait(strings, each))
  if (strings !== undefined && order === undefined && hasTrait(strings, 'either')) {
    checkFormats(strings, 'type')
    for (const { inference } of strings.origins()) inference.needsSearch = true
  }
  return other === undefined ? order : undefined
}

/** Whether they may be times. If not, a record with a time makes the statement start over. */
export function mayBeTimes(strings: Strings | undefined): boolean {
  if (strings === undefined) return false
  if (hasTimes(strings) || formatsOf(strings).length === 0) return true
  checkFormats(strings, 'type')
  return false
}

/** Whether their order as text may be wrong. If not, a record that changes that makes the statement start over. */
export function needsTimeKey(strings: Strings | undefined): boolean {
  if (strings === undefined || (strings.isKey && !hasTimes(strings))) return false
  if (strings.isUnchecked) return mayBeTimes(strings)
  const layouts = new Set(formatsOf(strings).flatMap(each => (each.hasTimes ? [each.layout] : [])))
  if (layouts.size > 1 || layouts.has('')) return true
  checkFormats(strings, 'all')
  return false
}

/** One column of `COLUMNS(…)` cannot be rewritten. @throws SQL_ERROR if it has times for which `isAffected` holds */
export function rejectTimesInColumns(
  { columns }: Lineage,
  isAffected: (strings: Strings | undefined) => boolean,
): void {
  const column = columns?.find(({ strings }) => isAffected(strings) && hasTimes(strings))
  if (column === undefined) return
  throw sqlError(
    'dataException',
    `COLUMNS() would compare the times in ${quoteName(column.name)} as text`,
    'name that column by itself',
  )
}

/** Rewrites the operand of a cast to a format that DuckDB reads correctly. */
export function convertToIso(node: Node, strings: Strings): void {
  if (hasTrait(strings, 'nonIso')) {
    replace(node, text => isoTimeCall(text, { order: findDateOrder(strings) }))
  }
}

/** Rewrites strings that are times to the narrowest type that holds them all. */
export function convertToTime(node: Node, strings: Strings | undefined): void {
  if (strings === undefined || !mayBeTimes(strings) || !hasTimes(strings)) return
  checkFormats(strings, 'type')
  convertToIso(node, strings)
  let type = hasTrait(strings, 'clock') ? 'TIMESTAMP' : 'DATE'
  if (strings.isUnchecked || hasTrait(strings, 'zone')) type = 'TIMESTAMPTZ'
  replace(node, text => cast(text, hasTrait(strings, 'date') ? type : 'TIME'))
}
