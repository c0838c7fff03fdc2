// Rejects a write whose implicit casts would change a value. DuckDB rounds 1.7 and '1.7' to the INTEGER 2, drops the
// time of a timestamp, and reads '01/02/26' as a date in the year 1.
//
// As in PostgreSQL, a number is rounded to a declared type, but text is not. Nothing is rounded to a type that was only
// inferred, or by a statement that reads a file.

import { cellKindOf, type SqlColumn } from '../../../../../wire/sql.ts'
import { quoteName, quoteString, tokenize } from '../../session/lexer.ts'
import type { Job } from '../../session/messages.ts'
import { readAll } from '../read-all.ts'
import type { TypedRelation } from '../relations.ts'
import type { Source } from './parse-write.ts'

const text = `trim(v::varchar, '"')`
const changes = (type: string, exact: string): string =>
  `try_cast(${text} as ${exact}) <> try_cast(try_cast(${text} as ${type}) as ${exact})`

/** A double finds it in a number with an exponent, and the pattern in one with many digits. */
const hasFraction = String.raw`typeof(v) not like '%INT%' and (
  try_cast(${text} as double) <> trunc(try_cast(${text} as double)) or regexp_matches(${text}, '\.\d*[1-9]\d*\s*$'))`

const wholeLiteral = /^('?-?\d+(\.0*)?'?|(cast\()?'?[-\d.]+'?(::|as)(\w*int\d?|integer)\)?)$/i

export class CastGuard {
  readonly readsFile: boolean
  private readonly job: Job
  private readonly target: TypedRelation

  constructor(job: Job, target: TypedRelation) {
    this.job = job
    this.target = target
    const words = Array.from(tokenize(job.text), token => token.text.toLowerCase())
    const fromAt = words.findIndex(word => word === 'from' || word === 'using')
    const isFile = (word: string): boolean =>
      /parquet['"]?$|^(read_(csv|json|ndjson)|parquet_scan)/.test(word)
    this.readsFile = fromAt >= 0 && words.slice(fromAt).some(isFile)
  }

  /** An expression that has the same value and type, and fails if the column would change that value. */
  guard(expression: string, column: string | number, type?: string): string {
    const found = this.target.columns.find(
      ({ name }, i) => i === column || name.toLowerCase() === column,
    )
    const condition = found && found.type !== type ? this.lossCondition(found.type) : undefined
    if (found === undefined || condition === undefined || this.isExact(expression))
      return expression
    const message =
      ` would change in column ${quoteName(found.name)} of type ${found.type}: ` +
      "correct the value or the column's type, or convert it with round(), strptime() or a cast"
    const error = `error('the value ' || left(${text}, 100) || ${quoteString(message)})`
    // The lambda evaluates the expression only once.
    return `list_transform([${expression}], lambda v: if(${condition}, ${error}, v))[1]`
  }

  /** Guards each of the columns that a source has. */
  guardAll({ columns }: Source, sourceColumns: readonly SqlColumn[]): string[] {
    return sourceColumns.map(({ name, type }, i) =>
      this.guard(
        quoteName(name),
        columns === 'byName' ? name.toLowerCase() : (columns?.[i] ?? i),
        type,
      ),
    )
  }

  /** Runs the source once more, unless its types are safe. @returns its columns */
  async check(source: Source): Promise<SqlColumn[]> {
    const run = (list: string, end = '') =>
      readAll(`select ${list} from (${source.query}) ${end}`, this.job.values)
    const { columns } = await run('*', 'limit 0')
    const guards = this.guardAll(source, columns).filter(each => !each.startsWith('"'))
    if (guards.length > 0) await run(guards.map(each => `count(${each})`).join())
    return columns
  }

  /** `DEFAULT` is no expression, and a long `VALUES` list would be slow to bind with a guard for each number. */
  private isExact(expression: string): boolean {
    const { job, readsFile, target } = this
    const bare = expression
      .replace(/\(\$(\d+)\)/g, (_, n) => {
        const value = job.values[Number(n) - 1]
        return typeof value === 'string' ? quoteString(value) : String(value)
      })
      .replace(/\s/g, '')
    if (/^\(*(null|default)\)*$/i.test(bare) || /^default\b/i.test(expression)) return true
    if (readsFile) return false
    return (
      wholeLiteral.test(bare) || (target.definition !== undefined && /^[-+*/%().\d]+$/.test(bare))
    )
  }

  /** In terms of the value `v`. It is null if the cast fails, which the statement itself reports. */
  private lossCondition(type: string): string | undefined {
    const kind = cellKindOf(type)
    if (kind === 'integer')
      return this.readsFile || this.target.definition === undefined
        ? hasFraction
        : `typeof(v) in ('VARCHAR', 'JSON') and ${hasFraction}`
    if (!this.readsFile) return undefined
    if (kind === 'decimal') return changes(type, 'DECIMAL(38,18)')
    if (kind === 'float') return `typeof(v) like '%INT%' and ${changes(type, 'HUGEINT')}`
    const hasShortYear = String.raw`regexp_matches(${text}, '^\s*\d\d?\D')`
    if (type === 'DATE') return `${hasShortYear} or ${changes(type, 'TIMESTAMP')}`
    return type.startsWith('TIMESTAMP') ? hasShortYear : undefined
  }
}
