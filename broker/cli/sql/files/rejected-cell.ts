// Finds the cell of a file that a statement has failed on. The engine knows only its value, its column, or both.

import { LogloomError } from '../../../../wire/errors.ts'
import { quoteName } from '../../../applications/sql/session/lexer.ts'
import { isPlaceholder, nullHint } from './cell-forms.ts'
import { type Cell, cellText, type FileCopy } from './text-file.ts'

const valuePatterns = [
  /(?:string|format:|out of range:) ["'](.*?)["'](?: to |,|$| when| in )/,
  /the value (.*?) would change/,
  /with value (\S+) can't/,
  /cast value (\S+) to/,
  /(?:duplicate key|with the key) "(?:\w+: )?(.*?)"/i,
]
const columnPattern =
  /from source column (.+)$|in column "(.+?)" of type|NOT NULL constraint failed: .*\.(.+)$/

/** @returns undefined unless the file has the cell that the error is about */
export async function withCell(
  error: LogloomError,
  file: FileCopy,
): Promise<LogloomError | undefined> {
  const [reason = ''] = error.message.split('\n')
  const column = columnPattern.exec(reason)?.slice(1).join('').toLowerCase()
  const isKnown = file.names.some(name => name.toLowerCase() === column)
  const test = testOf(reason, isKnown)
  if (test === undefined) return undefined
  // If two rows have the same key, the second is the duplicate.
  const count = /duplicate key/i.test(reason) ? 2 : 1
  let cell = await findCell(
    file,
    count,
    each => (!isKnown || each.name.toLowerCase() === column) && test(each),
  )
  let detail = reason.replace(/ when casting from source column .*/, '')
  if (cell?.causeLine !== undefined && count === 1) {
    const { causeLine, name } = cell
    cell = await findCell(file, 1, each => each.line === causeLine && each.name === name)
    detail = 'the others are numbers or dates'
  }
  if (cell === undefined) return undefined
  const message = `${cellText(file.path, cell)}: ${detail}`
  return LogloomError.fromWire({ ...error.toWire(), message, hint: hintFor(cell, reason, error) })
}

function testOf(reason: string, hasColumn: boolean): ((cell: Cell) => boolean) | undefined {
  if (hasColumn && reason.includes('NOT NULL')) return ({ value }) => value === null
  if (hasColumn && reason.startsWith('Unimplemented type for cast'))
    return ({ value }) => value !== null
  const wanted = valuePatterns
    .map(pattern => pattern.exec(reason)?.[1])
    .find(each => each !== undefined)
  if (wanted === undefined) return undefined
  // A time may have lost its seconds or its T, and a long value its end.
  const start = wanted.replace(/…$/, '').replace('T', ' ').slice(0, 16)
  return ({ value }) =>
    value !== null &&
    (value === wanted ||
      (wanted !== '' && Number(value) === Number(wanted)) ||
      (wanted.length >= 10 && value.replace('T', ' ').startsWith(start)) ||
      (/^[[{]/.test(value) && value.split(/["\s,:[\]{}]+/).includes(wanted)))
}

/** The last of the first `count` that pass the test, all in one column. */
async function findCell(
  file: FileCopy,
  count: number,
  test: (cell: Cell) => boolean,
): Promise<Cell | undefined> {
  const found: Cell[] = []
  for await (const cell of file.cells())
    if (test(cell) && cell.name === (found[0] ?? cell).name && found.push(cell) === count) break
  return found.at(-1)
}

function hintFor({ lines, name, text }: Cell, reason: string, { hint }: LogloomError): string {
  const column = quoteName(name)
  if (/INT -> (DATE|TIMESTAMP)/.test(reason))
    return (
      `convert it: select * replace (date '1899-12-30' + ${column}::int as ${column}) for a spreadsheet's days, ` +
      'or to_timestamp() for Unix time'
    )
  const skip = lines === undefined ? [] : [`leave the record out with --skip-lines ${lines}`]
  const remedies = /would change|with the key/.test(reason)
    ? [hint, ...skip]
    : isPlaceholder(text)
      ? [nullHint(text), ...skip]
      : [
          'correct the value',
          ...skip,
          ...(/NOT NULL|duplicate/i.test(reason) || /^[[{]/.test(text) ? [] : [nullHint(text)]),
        ]
  return remedies.join(', or ')
}
