// Explains why a CSV column is text, when a statement uses it as a number or a time.

import { quoteName } from '../../../applications/sql/session/lexer.ts'
import { nullHint, plainFormOf } from './cell-forms.ts'
import { CsvColumn, isValue } from './csv-column.ts'
import { cellText, type Example, type Suspicion } from './text-file.ts'

/** `isCertain` is set if all of its values are numbers or times, whose order differs from that of their text. */
export async function explainTextColumn(
  path: string,
  name: string,
  { first, misfit, placeholder }: CsvColumn,
  cells: AsyncIterable<readonly Example[]>,
): Promise<Suspicion> {
  const column = quoteName(name)
  const cause = misfit ?? placeholder ?? first
  if (cause === undefined) {
    return {
      message: `${path} has no values below its header in column ${column}, so that column is text`,
      hint: `check that the file is complete, or cast the column, as in ${column}::double or ${column}::date`,
    }
  }
  const message = `${cellText(path, { ...cause, name })}, so that column is text`
  const type = await findHiddenType(cells)
  if (type === undefined) {
    return {
      message,
      hint: `correct the value, ${nullHint(cause.text)}, or convert the column with try_cast() or strptime()`,
    }
  }
  const cast = cause === placeholder ? [] : [`cast it with ${column}::${type}`]
  const remedies = [...(placeholder === undefined ? [] : [nullHint(placeholder.text)]), ...cast]
  return {
    message,
    hint: `${remedies.join(', and ')}; ${column}::text compares the text`,
    isCertain: true,
  }
}

async function findHiddenType(
  cells: AsyncIterable<readonly Example[]>,
): Promise<string | undefined> {
  const [number, time] = [plainFormOf('DOUBLE'), plainFormOf('DATE')]
  const column = new CsvColumn()
  let isIsoDate = true
  for await (const chunk of cells) {
    for (const { text, line } of chunk) {
      // These are codes and phone numbers.
      if (/^\s*(\+|0\d+[.,]?\d*\s*$)/.test(text)) return undefined
      isIsoDate &&= /^(\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\dZ)?|\D*)$/.test(text)
      const plain = number(text)
      column.add(isValue(plain) ? plain : time(text), line)
      if (column.misfit !== undefined) return undefined
    }
  }
  const [candidate] = column.candidates
  if (candidate === undefined || isIsoDate) return undefined
  return candidate.type ?? (/dmy|mdy/.test(candidate.notation.name) ? 'TIMESTAMPTZ' : undefined)
}
