// CSV fields that a spreadsheet neither evaluates nor rounds.

import { isJsonContainer } from './json-text.ts'

/** A spreadsheet evaluates a cell that begins with one of these, unless the cell is a number. */
const formulaStart = '[=+\\-@＝＋－＠]'
/** One that splits at semicolons or tabs ignores the quotes, so a cell may also begin there, or after a line break. */
const cellStart = new RegExp(
  `((?:^|[;\\t\\r\\n])[\\s"]*)(?:(-\\d+(?:\\.\\d+)?(?=$|[;\\t\\r\\n]))|(${formulaStart}))?`,
  'g',
)
const apostropheBeforeFormula = new RegExp(
  `((?:^|[;\\t\\r\\n])[\\s"]*)('(?=${formulaStart}))?`,
  'g',
)
const semicolonBeforeFormula = new RegExp(`;(?=[\\s"]*${formulaStart})`, 'g')

/** Quotes a field, with an apostrophe before each formula, and before a number that would lose digits. */
export function csvField(text: string): string {
  // JSON needs no apostrophes: without line breaks and with escapes, it has the same value.
  const guarded = isJsonContainer(text)
    ? text.replace(/[\t\r\n]\s*/g, ' ').replace(semicolonBeforeFormula, '\\u003b')
    : text.replace(cellStart, (whole, start: string, _number, formula?: string) =>
        formula === undefined ? whole : `${start}'${formula}`,
      )
  // Spreadsheets keep 15 digits, and no leading zeros.
  const digits = /^-?\d+(\.\d+)?$/.test(text) ? text.replace(/\D/g, '').length : 0
  const isRounded = digits > 15 || (digits > 0 && /^-?0\d/.test(text))
  return rawCsvField(isRounded || /^[\t\r]/.test(guarded) ? `'${guarded}` : guarded)
}

/** The text for which {@link csvField} writes a field with this content, or else the content itself. */
export function withoutApostrophes(content: string): string {
  if (!content.includes("'")) return content
  const text = content.replace(/^'(?=[\d\t\r])/, '').replace(apostropheBeforeFormula, '$1')
  return csvField(text) === rawCsvField(content) ? text : content
}

/** Quotes a field without changing it (RFC 4180). */
export const rawCsvField = (text: string): string => `"${text.replaceAll('"', '""')}"`
