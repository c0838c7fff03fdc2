// What brokers and clients share about SQL (docs/develop/sql.md): the shape of results, and the forms of their
// values.

/** `type` is DuckDB's name of it, such as `BIGINT`, `DECIMAL(10,2)` or `VARCHAR[]`. */
export interface SqlColumn {
  readonly name: string
  readonly type: string
}

/**
 * A value as text, so that no digit is lost on its way to a client.
 *
 *   BOOLEAN                           `true`, `false`
 *   numbers                           all digits; `NaN`, `Infinity`, `-Infinity`
 *   TIMESTAMP, TIMESTAMP WITH TIME ZONE   ISO 8601: `2026-01-02T03:04:05.678`, the latter in UTC with `Z`
 *   BLOB                              base64
 *   JSON, lists, structs and maps     JSON text
 *   all others                        as DuckDB casts them to VARCHAR
 */
export type SqlCell = string | null

/** A bound parameter. A string is cast like a string literal, so it can also stand for a date or a decimal. */
export type SqlParameter = null | boolean | number | bigint | string | Uint8Array

/** How a statement ended. */
export interface SqlSummary {
  /** As in PostgreSQL's command tags: `SELECT`, `INSERT`, `CREATE TABLE`, `BEGIN` and so on. */
  readonly command: string
  /** The rows that it returned, changed or exported. */
  readonly rowCount: number
  /** The log position at which it read. Absent if it had no need to read. */
  readonly position?: number
  /** Records and rows that it read from the log. */
  readonly recordsRead: number
  /** Records whose key or value it needed but could not decode. They count as rows of nulls. */
  readonly recordsUnreadable: number
  /** Not empty if there are unreadable records. */
  readonly warnings: readonly string[]
}

/** How the cells of a type map to JSON and JavaScript values. */
export type CellKind = 'boolean' | 'integer' | 'float' | 'decimal' | 'json' | 'bytes' | 'text'

export function cellKindOf(type: string): CellKind {
  if (/^(JSON$|STRUCT\(|TUPLE\(|MAP\(|UNION\(|VARIANT$)|\]$/.test(type)) return 'json'
  if (/^(U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|BIGNUM)$/.test(type)) return 'integer'
  if (type === 'DOUBLE' || type === 'FLOAT') return 'float'
  if (type.startsWith('DECIMAL(')) return 'decimal'
  return type === 'BOOLEAN' ? 'boolean' : type === 'BLOB' ? 'bytes' : 'text'
}

/** A cell as JSON text. Numbers that `JSON.parse` would change become strings, as in docs/reference/schemas.md. */
export function cellJson(kind: CellKind, cell: SqlCell): string {
  if (cell === null) return 'null'
  const isLiteral =
    kind === 'boolean' ||
    kind === 'json' ||
    (kind === 'integer' && Number.isSafeInteger(Number(cell))) ||
    (kind === 'float' && Number.isFinite(Number(cell)))
  return isLiteral ? cell : JSON.stringify(cell)
}

/** The names of the columns as keys of a row: a repeated name `a` becomes `a_1`, `a_2` and so on. */
export function uniqueNames(columns: readonly SqlColumn[]): string[] {
  const taken = new Set(columns.map(({ name }) => name))
  const suffixes = new Map<string, number>()
  return columns.map(({ name }) => {
    let suffix = suffixes.get(name)
    if (suffix === undefined) suffix = 0
    else
      do suffix++
      while (taken.has(`${name}_${suffix}`))
    suffixes.set(name, suffix)
    return suffix === 0 ? name : `${name}_${suffix}`
  })
}

/** False if the text certainly only reads. */
export const mayWrite = (text: string): boolean =>
  /\b(insert|update|delete|merge|truncate|create|drop|alter|copy)\b/i.test(text)

/** The topic setting that holds the column list of a `CREATE TABLE`. */
export const sqlColumnsKey = 'logloom.sql.columns'
/** It fits in a string of Kafka's protocol. */
export const sqlColumnsBytesMax = 32_000
