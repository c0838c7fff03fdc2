// Copies a JSON or NDJSON file as UTF-8, in a form that DuckDB reads without changing values.

import { appendFile } from 'node:fs/promises'
import type { SqlColumn } from '../../../../wire/sql.ts'
import { quoteName, quoteString } from '../../../applications/sql/session/lexer.ts'
import type { TargetTypes } from './insert-target.ts'
import { type FileTable, fileError, type TextFile } from './text-file.ts'

/** Without these, DuckDB infers types from a sample, guesses the order of dates, and merges sparse fields. */
const readOptions =
  'sample_size = -1, dateformat = chr(1), timestampformat = chr(1), ' +
  'map_inference_threshold = -1, field_appearance_threshold = 0'

/** Writes the copy. `describe` returns the columns of a query. */
export async function convertJson(
  file: TextFile,
  copy: string,
  targetTypes: TargetTypes,
  describe: (query: string) => Promise<readonly SqlColumn[]>,
): Promise<FileTable> {
  await writeCopy(file, copy)
  let table = `read_json(${quoteString(copy)}, ${readOptions})`
  const inferred = await describe(`from ${table}`)
  const names = inferred.map(({ name }) => name)
  const types = inferred.map(({ name, type }, i) => exactType(type, targetTypes(name, i)))
  if (names.some(name => isGenerated(name, names))) {
    const mixed = inferred.filter(({ type }) => type === 'JSON').map(({ name }) => quoteName(name))
    const list = mixed.map(name => `${name} ->> '$' as ${name}`).join()
    if (list !== '') table = `(select * replace (${list}) from ${table})`
  } else if (inferred.some(({ type }, i) => type !== types[i])) {
    const list = names.map((name, i) => `${quoteString(name)}: ${quoteString(types[i] as string)}`)
    table = `read_json(${quoteString(copy)}, format = 'auto', records = true, columns = {${list.join()}})`
  }
  return { table, names, suspicions: [] }
}

/** DuckDB keeps the quotes of a mixed field's strings, and rewrites strings that it takes for a UUID or a time. */
function exactType(inferred: string, target: string | undefined): string {
  if (target === 'VARCHAR' || target === 'JSON') return target
  if (inferred === 'JSON') return 'VARCHAR'
  return inferred.replace(
    /("[^"]*")|\b(?:UUID|TIME)(?=$|[,)[])/g,
    (_, name?: string) => name ?? 'VARCHAR',
  )
}

/** Whether DuckDB may have made the name up: for values that are no objects, or fields that differ only in case. */
function isGenerated(name: string, names: readonly string[]): boolean {
  if (name === 'json') return names.length === 1
  const isRenamed = (other: string): boolean =>
    !name.startsWith(other) && name.toLowerCase().startsWith(`${other.toLowerCase()}_`)
  return /_\d+$/.test(name) && names.some(isRenamed)
}

async function writeCopy(file: TextFile, copy: string): Promise<void> {
  let isInString = false
  const quoteLongNumbers = (text: string): string =>
    text.replace(/\\.|"|[-\d][\d.eE+-]{15,}/gs, token => {
      if (token === '"') isInString = !isInString
      return !isInString && isTooPrecise(token) ? `"${token}"` : token
    })
  let rest = ''
  let isEmpty = true
  for await (const chunk of file.chunks()) {
    const text = rest + chunk
    isEmpty &&= chunk.trim() === ''
    // A number or an escape may continue in the next chunk.
    let end = text.length
    while (end > 0 && /[\d.eE+\\-]/.test(text.charAt(end - 1))) end--
    await appendFile(copy, quoteLongNumbers(text.slice(0, end)))
    rest = text.slice(end)
  }
  if (isEmpty)
    throw fileError(`${file.path} is empty`, 'expected an array of objects, or one per line')
  await appendFile(copy, quoteLongNumbers(rest))
}

/** True for a number that a double may not hold. One fraction in a field makes DuckDB read all of it as doubles. */
const isTooPrecise = (token: string): boolean =>
  /^-?\d+$/.test(token)
    ? !Number.isSafeInteger(Number(token))
    : /^-?\d+\.\d+$/.test(token) && token.replace(/^[-0.]+|\./g, '').length > 17
