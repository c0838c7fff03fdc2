// Reads the input of `logloom produce --input csv` with the CSV reader of `logloom sql`.
//
// Guarantees: each row becomes a JSON object with the header's names, and with the types that SQL infers. Numbers keep
// their digits. The reader checks the whole file first, so a file that it rejects yields no record.

import { createWriteStream } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { matchChoice } from '../../../wire/text/choice.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { isNumeric } from '../sql/files/cell-forms.ts'
import { CsvSource } from '../sql/files/csv-source.ts'
import type { CsvOptions } from '../sql/files/csv-survey.ts'
import { unusualHeader } from '../sql/files/csv-suspicions.ts'
import { withoutLines } from '../sql/files/skipped-lines.ts'
import { type FileContext, fileError, openTextFile } from '../sql/files/text-file.ts'

interface RowOptions extends CsvOptions {
  /** The column of the key, in any letter case, as in SQL. */
  readonly keyField?: string
  /** The columns that stay text, whatever their values are. */
  readonly text?: readonly string[]
}

export interface CsvRecord {
  readonly key: string | null
  readonly value: Buffer
}

/** Yields the rows of a file, or of stdin for `-`. @throws INVALID_REQUEST, or the reason of the signal */
export async function* csvRecords(
  path: string,
  options: RowOptions,
  context: FileContext,
): AsyncGenerator<CsvRecord, void> {
  // The reader makes several passes, so it needs a copy of stdin.
  const directory = path === '-' ? await mkdtemp(join(tmpdir(), 'logloom-produce-')) : undefined
  try {
    if (directory === undefined) yield* rowsOf(path, path, options, context)
    else {
      const copy = join(directory, 'stdin')
      await pipeline(process.stdin, createWriteStream(copy), { signal: context.signal })
      yield* rowsOf(copy, 'stdin', options, context)
    }
  } catch (cause) {
    if (!(cause instanceof LogloomError) || cause.code !== 'SQL_ERROR') throw cause
    throw invalidRequest(cause.message, { cause, hint: cause.hint })
  } finally {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true })
  }
}

async function* rowsOf(
  path: string,
  name: string,
  options: RowOptions,
  context: FileContext,
): AsyncGenerator<CsvRecord, void> {
  const file = withoutLines(await openTextFile(path, context, name), options.skipLines ?? [])
  const source = await CsvSource.open(file, options)
  const columns = source.describe().map(column => column.name)
  const columnNamed = (given: string, flag: string): string => {
    const found = matchChoice(given, columns)
    if (columns.includes(found)) return found
    const hint = `pass one of its columns to ${flag}: ${columns
      .map(each => JSON.stringify(each))
      .join(', ')
      .slice(0, 500)}`
    throw fileError(`${name} has no column ${JSON.stringify(given)}`, hint)
  }
  const texts = (options.text ?? []).map(each => columnNamed(each, '--text'))
  const table = await source.convert(
    undefined,
    each => (texts.includes(each) ? 'VARCHAR' : undefined),
    [],
  )
  if (/^\s*(\[\s*$|\[?\s*\{)/.test(table.names[0] ?? ''))
    throw fileError(`${name} looks like JSON`, 'omit --input csv')
  for (const { message, hint, isCertain } of [...table.suspicions, ...unusualHeader(table)]) {
    if (isCertain) throw fileError(message, hint)
    context.warn(`${message}; ${hint}`)
  }
  const names = table.names.map(each => JSON.stringify(each))
  const { keyField } = options
  const keyAt = keyField === undefined ? -1 : columns.indexOf(columnNamed(keyField, '--key-field'))
  for (const each of columns)
    if (!texts.includes(each))
      source.rejectOddCell(each, `keep the text with ${shellCommand(['--text', each])}`)
  let row = 0
  let hasWarned = keyAt < 0
  for await (const rows of table.rows()) {
    for (const values of rows) {
      row++
      if (!hasWarned && values[keyAt] === undefined) {
        hasWarned = true
        context.warn(`data row ${row} of ${name} has no ${names[keyAt]}, so its key is null`)
      }
      const members = table.types.map((type, i) => `${names[i]}:${jsonOf(values[i], type)}`)
      yield { key: values[keyAt] ?? null, value: Buffer.from(`{${members.join()}}`) }
    }
  }
}

const jsonNumber = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i

function jsonOf(value: string | undefined, type: string): string {
  if (value === undefined) return 'null'
  if (type === 'BOOLEAN') return value.toLowerCase()
  return isNumeric(type) && jsonNumber.test(value) ? value : JSON.stringify(value)
}
