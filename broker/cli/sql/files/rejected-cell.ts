// Finds the cell of a file that a failed conversion was about. The engine knows only its value, and often its column.

import { LogloomError } from '../../../../wire/errors.ts'
import { quoteName, quoteString } from '../../../applications/sql/session/lexer.ts'
import { type Cell, cellText, type FileCopy } from './text-file.ts'

const valuePattern =
  /(?:string|format:|out of range:) ["'](.*?)["'](?: to |,|$| when)|the value (.*?) would change|with value (\S+) can't|cast value (\S+) to/
const columnPattern = /from source column (.+)$|in column "(.+?)" of type/
const nullLike = /^(n\/?a|nan|null|none|nil|-+|—|\?|\\N|#[\w/]+[!?]?)$/i

/** @returns undefined unless the file has the value that the error names */
export async function withCell(
  error: LogloomError,
  file: FileCopy,
): Promise<LogloomError | undefined> {
  const [reason = ''] = error.message.split('\n')
  const value = valuePattern.exec(reason)?.slice(1).join('')
  const column = columnPattern.exec(reason)?.slice(1).join('').toLowerCase()
  const isKnown = file.names.some(name => name.toLowerCase() === column)
  if (value === undefined && !(isKnown && reason.startsWith('Unimplemented type for cast')))
    return undefined
  const matches = (text: string): boolean =>
    value === undefined ||
    text === value ||
    (value !== '' && Number(text) === Number(value)) ||
    // A time may have lost its seconds or its T, and a long value its end.
    (value.length >= 10 &&
      text.replace('T', ' ').startsWith(value.replace(/…$/, '').replace('T', ' ').slice(0, 16)))
  for await (const cell of file.cells())
    if ((!isKnown || cell.name.toLowerCase() === column) && matches(cell.value)) {
      const cause = cell.cause ?? cell
      const detail =
        cause === cell
          ? reason.replace(/ when casting from source column .*/, '')
          : 'the others are numbers or dates'
      const message = `${cellText(file.path, cause)}: ${detail}`
      return LogloomError.fromWire({
        ...error.toWire(),
        message,
        hint: hintFor(cause, reason, error),
      })
    }
  return undefined
}

function hintFor(
  { line, name, text }: Pick<Cell, 'line' | 'name' | 'text'>,
  reason: string,
  { hint }: LogloomError,
): string {
  const skip = `leave the line out with --skip-lines ${line}`
  if (/INT -> (DATE|TIMESTAMP)/.test(reason))
    return `convert it: select * replace (date '1899-12-30' + ${quoteName(name)}::int as ${quoteName(name)}) for a spreadsheet's days, or to_timestamp() for Unix time`
  if (reason.includes('would change')) return `${hint}, or ${skip}`
  const asNull = `read it as null with --null ${quoteString(text.trim().slice(0, 100))}`
  return nullLike.test(text.trim())
    ? `${asNull}, or ${skip}`
    : `correct the value, ${skip}, or ${asNull}`
}
