// Detects a CSV file that is well-formed, but whose first line is data, or whose last line is not.

import type { CsvRow } from './csv-rows.ts'
import type { FileTable, Suspicion } from './text-file.ts'

const totalLabel =
  /^((grand |sub-?)?totals?|totale|totaal|sum|suma|summe|somme|gesamt(summe|ergebnis)?|итого|合計|合计)\s*:?$/i

/** The value of a numeric column in the last row, and the sum of the rows above. */
interface ColumnSum {
  readonly last: number
  readonly above: number
}

export function totalsRow(
  path: string,
  { line, fields }: CsvRow,
  sums: readonly ColumnSum[],
): Suspicion | undefined {
  const hasLabel = totalLabel.test(fields.find(field => field?.trim())?.trim() ?? '')
  // A spreadsheet adds the exact values, and saves the rounded ones.
  const hasSum = sums.some(({ last, above }) => Math.abs(last - above) < Math.abs(last) / 1000)
  if (hasLabel ? sums.length === 0 : !hasSum || fields[0]?.trim()) return undefined
  return {
    message: `line ${line} of ${path} looks like a totals row`,
    hint: `leave it out with --skip-lines ${line}, or choose the rows with WHERE`,
    isCertain: hasLabel && hasSum,
  }
}

export const missingHeader = (path: string, reason: string): Suspicion => ({
  message: `the first line of ${path} was read as its header, but ${reason}`,
  hint: 'if it is data, give the names with --columns a,b,c',
})

const usualWords =
  'id key name type code title label value text status description comment note category e-?mail phone url ' +
  'address city country user product sku date year'
const usualName = new RegExp(`^[a-z]\\d?$|_|(^| )(${usualWords.replaceAll(' ', '|')})s?$`, 'i')

/** Whether a header is likelier to have this text than a row is. */
export const isUsualName = (name: string): boolean =>
  usualName.test(name.replace(/(?<=[a-z])[A-Z]/g, ' $&'))

/** Whether `name` is a code or an email address of the same form as `value`. */
export function looksLike(name: string, value = ''): boolean {
  const formOf = (text: string): string =>
    /^[^\s@]+@\S+$/.test(text) ? '@' : text.replace(/\p{L}+/gu, 'a').replace(/\d+/g, '0')
  return /[\d@]/.test(name) && formOf(name) === formOf(value)
}

/** For a file whose names are not compared with the columns of a table. */
export function unusualHeader({ mayLackHeader, names, path }: FileTable): Suspicion[] {
  if (!mayLackHeader || names.some(isUsualName)) return []
  return [missingHeader(path, `${JSON.stringify(names.join().slice(0, 100))} may be a row`)]
}
