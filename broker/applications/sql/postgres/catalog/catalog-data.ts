// The rows behind the system catalogs, as the caller may see them. They are loaded for one statement, and only as far
// as its words can refer to them, since a topic's columns cost a sample of its records.

import { LogloomError } from '../../../../../wire/errors.ts'
import type { SqlCell, SqlParameter } from '../../../../../wire/sql.ts'
import { quoteName } from '../../session/lexer.ts'
import type { CatalogRows, PostgresClient, Relation } from '../../session/messages.ts'
import type { ExecuteOptions, SqlSession } from '../../session/session.ts'
import { postgresTypeOf, postgresTypes, typeModifierOf } from '../types/types.ts'

const catalogWord = /\b(pg_|information_schema|format_type|(to_)?reg(class|type)|obj_description)/i
const relationWord =
  /\b(pg_(class|attr|constraint|description|index|tables|get_)|information_schema|(to_)?regclass|obj_description)/i
const columnWord = /\b(pg_(attr|constraint|index|get_(constraint|index))|columns\b)/i

/** The names of the SQL standard, where they differ from those in `pg_type`. */
const sqlNames: Readonly<Record<string, string>> = {
  bool: 'boolean',
  char: '"char"',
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
const types = postgresTypes.flatMap(({ oid, arrayOid, name, size }) => {
  const sqlName = sqlNames[name] ?? name
  return [
    // JDBC takes the maximum length of a name from the size of its type.
    { oid, name, size: name === 'name' ? 250 : size, sqlName, elementOid: 0, arrayOid },
    {
      oid: arrayOid,
      name: `_${name}`,
      size: -1,
      sqlName: `${sqlName}[]`,
      elementOid: oid,
      arrayOid: 0,
    },
  ]
})

/** Above those of PostgreSQL's own objects. A table's index has the next one. New tables count down from the top. */
const oidOf = ({ topicId }: Relation): number => (topicId < 0 ? 2 ** 31 : 16384) + 2 * topicId

export interface CatalogRequest {
  readonly text: string
  /** Undefined when the statement is only described, which does not depend on the columns. */
  readonly values: readonly SqlParameter[] | undefined
  readonly client: PostgresClient
  readonly session: SqlSession
  readonly signal: AbortSignal
  readonly warn: (text: string) => void
}

/** @returns undefined if the statement cannot refer to a catalog */
export async function loadCatalog(request: CatalogRequest): Promise<CatalogRows | undefined> {
  const { text, values, session, signal } = request
  if (!catalogWord.test(text)) return undefined
  const isListed = relationWord.test(text)
  const listed = isListed ? await session.relations(signal) : []
  const relations = listed.map(each => ({
    oid: oidOf(each),
    name: each.name,
    isTable: each.isTable,
    estimate: each.recordsEstimate,
    remarks: each.isTable ? 'table' : `topic, partitions: ${each.partitions}`,
  }))
  const columns: object[] = []
  const catalog = { relations, types, columns }
  if (values === undefined || listed.length === 0 || !columnWord.test(text)) return catalog
  const postgres = { ...request.client, catalog: { ...catalog, scopeOf: text } }
  const scope = await rowsOf(session, 'select', { values, postgres, signal })
  // The statement itself reports its errors.
  const oids = new Set(scope instanceof Error ? listed.map(oidOf) : scope.flat().map(Number))
  for (const relation of listed)
    if (oids.has(oidOf(relation))) columns.push(...(await columnsOf(relation, request)))
  return catalog
}

/** @returns none, with a warning, if the relation cannot be described */
async function columnsOf(relation: Relation, { session, signal, warn }: CatalogRequest) {
  const rows = await rowsOf(session, `DESCRIBE ${quoteName(relation.name)}`, { signal })
  if (rows instanceof Error) {
    warn(`cannot describe the columns of "${relation.name}": ${rows.message}`)
    return []
  }
  return rows.map(([name, type, nullable, key, initial], i) => {
    const { oid: typeOid, size: typeSize } = postgresTypeOf(type ?? '')
    const isKey = key === 'PRI' || (relation.isTable && !relation.definition && name === '_key')
    const isRequired = isKey || nullable === 'NO'
    const typing = { typeOid, typeSize, typeModifier: typeModifierOf(type ?? '') }
    return { oid: oidOf(relation), number: i + 1, name, ...typing, isRequired, isKey, initial }
  })
}

/** Runs a query outside the client's transaction. @returns its error, unless a retry could succeed */
async function rowsOf(session: SqlSession, text: string, options: ExecuteOptions) {
  const rows: (readonly SqlCell[])[] = []
  try {
    for await (const event of session.fork().execute(text, options))
      if (event.type === 'rows') rows.push(...event.rows)
    return rows
  } catch (error) {
    if (options.signal?.aborted || !(error instanceof LogloomError) || error.retriable) throw error
    return error
  }
}
