// DuckDB cannot serialize a plan that reads a file, so such a statement is planned with placeholders for its files.

import { quoteName, tokenize } from '../session/lexer.ts'
import { sideConnection, withPrepared } from './duckdb.ts'
import { columnsOf } from './results.ts'

const fileFunction = /^(read_(csv|json|ndjson|parquet)\w*|parquet_scan)$/i

/** Replaces each call that reads files by a subquery with the same columns, about which the optimizer knows nothing. */
export async function withoutFileScans(text: string): Promise<string> {
  let result = ''
  let copied = 0
  for (const [from, to] of fileCallsIn(text)) {
    // An error would abort the job's transaction on the main connection. The statement itself reports it.
    const columns = await withPrepared(
      `from ${text.slice(from, to)}`,
      columnsOf,
      sideConnection,
    ).catch(() => undefined)
    if (columns === undefined) return text
    const list = columns.map(({ name, type }) => `${quoteName(name)} ${type}`)
    result += `${text.slice(copied, from)}(select unnest(r) from unnest([]::struct(${list.join()})[]) t(r))`
    copied = to
  }
  return result + text.slice(copied)
}

function* fileCallsIn(text: string): Generator<readonly [from: number, to: number]> {
  let from = -1
  let depth = 0
  for (const token of tokenize(text))
    if (token.text === '(' && from >= 0) depth++
    else if (depth === 0) from = fileFunction.test(token.text) ? token.start : -1
    else if (token.text === ')' && --depth === 0) {
      yield [from, token.start + 1]
      from = -1
    }
}
