// The data behind the system catalogs, as the caller may see it. It is loaded on demand for one statement, since a
// topic's columns cost a sample of its records.

import { LogloomError } from '../../../../../wire/errors.ts'
import type { SqlCell } from '../../../../../wire/sql.ts'
import { quoteName, quoteString } from '../../session/lexer.ts'
import type { Relation } from '../../session/messages.ts'
import { postgresTypeOf, postgresTypes, typeModifierOf } from '../types/types.ts'
import type { ClientState } from './client-state.ts'
import { parameterNames } from './settings.ts'
import { oidOf } from './system-catalog.ts'

/** The names of the SQL standard, where they differ from those in `pg_type`. */
const sqlNames: Readonly<Record<string, string>> = {
  bool: 'boolean',
  float4: 'real',
  float8: 'double precision',
  int2: 'smallint',
  int4: 'integer',
  int8: 'bigint',
  time: 'time without time zone',
  timestamp: 'timestamp without time zone',
  timestamptz: 'timestamp with time zone',
  varchar: 'character varying',
}

export class CatalogData {
  readonly warnings: string[] = []
  private readonly state: ClientState
  private readonly signal: AbortSignal | undefined
  private listing: Promise<readonly Relation[]> | undefined

  constructor(state: ClientState, signal: AbortSignal | undefined) {
    this.state = state
    this.signal = signal
  }

  relations(): Promise<readonly Relation[]> {
    this.listing ??= this.state.session.relations(this.signal)
    return this.listing
  }

  /** The columns of the relations with these names, all in lower case. */
  async columnNames(names: ReadonlySet<string>): Promise<Set<string>> {
    const columns = new Set<string>()
    for (const relation of await this.relations())
      if (names.has(relation.name.toLowerCase()))
        for (const [name] of await this.describe(relation)) columns.add(name?.toLowerCase() ?? '')
    return columns
  }

  /**
   * The rows of `DESCRIBE`: name, type, nullability, key and default. It runs outside the client's transaction.
   * @returns none, with a warning, if the relation cannot be described
   */
  private async describe({ name }: Relation): Promise<(readonly SqlCell[])[]> {
    const rows: (readonly SqlCell[])[] = []
    const options = { signal: this.signal }
    try {
      for await (const event of this.state.session
        .fork()
        .execute(`DESCRIBE ${quoteName(name)}`, options))
        if (event.type === 'rows') rows.push(...event.rows)
    } catch (error) {
      if (this.signal?.aborted || !(error instanceof LogloomError) || error.retriable) throw error
      this.warnings.push(`cannot describe the columns of "${name}": ${error.message}`)
    }
    return rows
  }

  /** The queries that yield the tables, by name. `@columns` has only the columns of `described`. */
  async tables(
    listed: readonly Relation[],
    described: readonly Relation[],
  ): Promise<[string, string][]> {
    const { settings, database } = this.state
    const columns: unknown[][] = []
    for (const relation of described)
      for (const [i, [name, type, nullable, key, initial]] of (
        await this.describe(relation)
      ).entries()) {
        const { oid, size } = postgresTypeOf(type ?? '')
        const isKey = key === 'PRI' || (relation.isTable && !relation.definition && name === '_key')
        const isRequired = isKey || nullable === 'NO'
        columns.push([
          oidOf(relation),
          i + 1,
          name,
          oid,
          size,
          typeModifierOf(type ?? ''),
          isRequired,
          isKey,
          initial,
        ])
      }
    const relations = listed.map(each => {
      const remarks = each.isTable ? 'table' : `topic, partitions: ${each.partitions}`
      return [oidOf(each), each.name, each.isTable, each.recordsEstimate, remarks]
    })
    return Object.entries({
      columns: table(
        'relid bigint, num smallint, colname text, typid bigint, typsize int, typmod int, required bool, iskey bool, ' +
          'initial text',
        columns,
      ),
      database: table('setting text', [[database]]),
      relations: table(
        'relid bigint, topicname text, istable bool, estimate bigint, remarks text',
        relations,
      ),
      settings: table(
        'name text, setting text',
        parameterNames.map(name => [name, settings.get(name)]),
      ),
      types: table(
        'typid bigint, typname text, typsize int, sqlname text',
        // JDBC takes the maximum length of a name from the size of its type.
        postgresTypes.map(({ oid, name, size }) => [
          oid,
          name,
          name === 'name' ? 250 : size,
          sqlNames[name] ?? name,
        ]),
      ),
    })
  }
}

/** All rows are in one string, which parses much faster than VALUES. */
function table(columns: string, rows: readonly (readonly unknown[])[]): string {
  const items = columns.split(', ').map((column, i) => {
    const [name, type] = column.split(' ')
    return `("@row"->>${i})::${type} AS ${name}`
  })
  return `SELECT ${items.join(', ')} FROM unnest(${quoteString(JSON.stringify(rows))}::json::json[]) AS "@"("@row")`
}
