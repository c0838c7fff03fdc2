// Forms of numbers and dates that have one meaning if the target column has such a type. Without one, they are text.

import { cellKindOf } from '../../../../wire/sql.ts'

const months =
  'january february march april may june july august september october november december'.split(' ')
const dayFirst = /^(?<day>\d\d?)\.?[ -](?<month>[a-z]{3,})\.?,?[ -](?<year>\d{4})/i
const monthFirst = /^(?<month>[a-z]{3,})\.? (?<day>\d\d?)(?:st|nd|rd|th)?,? (?<year>\d{4})/i

/** What people and spreadsheets write for a missing number. */
export const isPlaceholder = (text: string): boolean =>
  /^(n\/?a|nan|null|none|nil|-+|—|\?|\\N|#[\w/]+[!?]?)$/i.test(text.trim())

export function nullHint(text: string): string {
  return `read it as null with --null '${text.trim().slice(0, 100).replaceAll("'", `'\\''`)}'`
}

export const isNumeric = (type: string): boolean => /integer|float|decimal/.test(cellKindOf(type))
export const isTemporal = (type: string): boolean => /^(DATE|TIMESTAMP[\w ]*)$/.test(type)

/** @returns a function from a cell of one column to a form that its notations know */
export function plainFormOf(type = ''): (text: string) => string {
  if (isTemporal(type)) return withNumericMonth
  if (!isNumeric(type)) return text => text
  /** Amounts in several currencies do not belong in one column. */
  let currency: string | undefined
  return text => {
    if (!/[^\d.,]|^0\d/.test(text)) return text
    let plain = text.trim().replace(/[！-～]/g, char => char.normalize('NFKC'))
    const symbol = /\p{Sc}/u.exec(plain)?.[0]
    currency ??= symbol
    if (symbol !== undefined && symbol === currency)
      plain = plain.replace(/^([-(]?)\p{Sc}\s?|\s?\p{Sc}(\)?)$/u, '$1$2')
    // As accountants write negative numbers.
    return plain
      .replace(/^\((\d[^()]*)\)$|^(\d[^-]*)-$/, '-$1$2')
      .replace(/^(?:\+|(-))?0*(?=\d)/, '$1')
  }
}

function withNumericMonth(text: string): string {
  const trimmed = text.trim()
  const match = dayFirst.exec(trimmed) ?? monthFirst.exec(trimmed)
  const { day, month = '?', year } = match?.groups ?? {}
  const number = months.findIndex(name => name.startsWith(month.toLowerCase())) + 1
  return number === 0 ? text : `${year}-${number}-${day}${trimmed.slice(match?.[0].length)}`
}
