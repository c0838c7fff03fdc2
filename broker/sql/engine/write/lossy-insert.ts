// Rejects an INSERT from a file if it would change a value. DuckDB's implicit casts round 1.7 to the INTEGER 2, drop
// the time of a timestamp, and read '01/02/26' as a date in the year 1.

import { cellKindOf, type SqlColumn } from '../../../../wire/sql.ts'
import { sqlError } from '../../errors.ts'
import { quoteName } from '../../lexer.ts'
import type { Job } from '../../messages.ts'
import { readAll } from '../read-all.ts'
import type { Write } from './parse-write.ts'

const readsFile = /\.parquet\b|\bread_(csv|json|ndjson|parquet)/i

/** Runs the statement's query once more, if it reads a file. @throws SQL_ERROR */
export async function rejectLossyInsert({ values }: Job, write: Write): Promise<void> {
  const { query, target, columnList, isByName } = write
  if (query === undefined || !readsFile.test(query)) return
  const run = (text: string) => readAll(text, values)
  const sources = (await run(`${query} limit 0`)).columns
  const targets = (
    await run(`select ${columnList ?? '*'} from public.${quoteName(target)} limit 0`)
  ).columns
  const targetOf = (i: number): SqlColumn | undefined =>
    isByName
      ? targets.find(({ name }) => name.toLowerCase() === sources[i]?.name.toLowerCase())
      : targets[i]
  const cases = sources.flatMap(({ type }, i) => {
    const condition = lossCondition(`#${i + 1}`, type, targetOf(i)?.type ?? type)
    return condition === undefined ? [] : [`when ${condition} then '${i} ' || #${i + 1}`]
  })
  if (cases.length === 0) return
  const losses = `select case ${cases.join(' ')} end as loss from (${query})`
  const { rows } = await run(`from (${losses}) where loss is not null limit 1`)
  const [, index, value] = /^(\d+) (.*)/s.exec(String(rows[0]?.[0])) ?? []
  const column = targetOf(Number(index))
  if (column === undefined) return
  throw sqlError(
    'dataException',
    `the value ${value} would change in column ${quoteName(column.name)} of type ${column.type}`,
    "correct the value or the column's type, or convert it in the SELECT with round(), strptime() or a cast",
  )
}

/** The condition is null if the cast fails, which the statement itself reports. */
function lossCondition(value: string, from: string, to: string): string | undefined {
  const isText = from === 'VARCHAR'
  const [fromKind, toKind] = [cellKindOf(from), cellKindOf(to)]
  const changes = (exact: string): string =>
    `try_cast(${value} as ${exact}) <> try_cast(try_cast(${value} as ${to}) as ${exact})`
  if (from === to) return undefined
  if (/^(DATE$|TIMESTAMP)/.test(to)) {
    if (!isText) return to === 'DATE' ? changes(from) : undefined
    const hasShortYear = `regexp_matches(${value}, '^\\s*\\d\\d?\\D')`
    return to === 'DATE' ? `(${hasShortYear} or ${changes('TIMESTAMP')})` : hasShortYear
  }
  if (toKind === 'integer' || toKind === 'decimal') {
    if (isText) return changes('DECIMAL(38,18)')
    return fromKind === 'decimal' || fromKind === 'float' ? changes(from) : undefined
  }
  return toKind === 'float' && fromKind === 'integer' ? changes(from) : undefined
}
