// Declares the topics and tables of an execution to DuckDB, as empty tables with their columns and constraints.

import type { DuckDBType } from '@duckdb/node-api'
import type { LogloomError } from '../../../../wire/errors.ts'
import { sqlError } from '../session/errors.ts'
import { nameOf, namesIn, quoteName, tokenize } from '../session/lexer.ts'
import type { Relation } from '../session/messages.ts'
import {
  beginExecution,
  type CatalogObject,
  declareTable,
  publicName,
  requireObject,
} from './catalog.ts'
import { query, withPrepared } from './duckdb.ts'
import { Memo } from './memo.ts'
import { typeName } from './results.ts'
import { columnsOf, type Inference } from './types/inference.ts'
import { isScalar } from './types/shape.ts'
import type { Widening } from './types/widening.ts'

export interface Column {
  readonly name: string
  /** As in SQL. */
  readonly type: string
  /** The JSON member that it is read from. Absent for a metadata column. */
  readonly field?: { readonly name: string; readonly type: DuckDBType }
  /** In a write: it is JSON because its values so far are all null, or of several types. */
  readonly isUntyped?: boolean
  /** The expression of its `DEFAULT`. */
  readonly fallback?: string | undefined
}

export interface TypedRelation extends Relation {
  readonly columns: readonly Column[]
  /** The empty table that stands for it while a statement is planned. */
  readonly table: CatalogObject
  /** The declared primary key of a table. It is read from the row's key. */
  readonly key: Column | undefined
  /** Undefined if its columns are declared, and none has JSON or text. */
  readonly inference?: Inference | undefined
}

export interface Declaration {
  /** The lower-case names in the statement. */
  readonly names: ReadonlySet<string>
  readonly widening: Widening
  /** Which of the inferred types `null` and `mixed` are JSON rather than VARCHAR, so that values keep their types. */
  readonly asJson: readonly string[]
}

const topicMetadata: readonly Column[] = [
  { name: '_partition', type: 'INTEGER' },
  { name: '_offset', type: 'BIGINT' },
  { name: '_timestamp', type: 'TIMESTAMP WITH TIME ZONE' },
  { name: '_key', type: 'VARCHAR' },
  { name: '_value', type: 'VARCHAR' },
  { name: '_headers', type: 'JSON' },
]
const tableMetadata: readonly Column[] = [
  { name: '_key', type: 'VARCHAR' },
  { name: '_value', type: 'VARCHAR' },
  { name: '_revision', type: 'BIGINT' },
]

/** A column as DuckDB has understood its declaration. */
interface TableColumn {
  readonly name: string
  readonly type: DuckDBType
  readonly isKey: boolean
  readonly fallback: string | undefined
}

const columnBytes = 512
const columnsByDefinition = new Memo<readonly TableColumn[]>(
  'columns',
  each => each.length * columnBytes,
)

/** The errors of the current execution's invalid definitions, by lower-case relation name. */
export const invalidDefinitions = new Map<string, LogloomError>()

/**
 * Declares the tables in the schema `public`. Any word of a statement may have brought a relation into the execution,
 * so an invalid definition only leaves that one out.
 */
export async function declareRelations(
  all: readonly Relation[],
  declaration: Declaration,
): Promise<TypedRelation[]> {
  const relations: TypedRelation[] = []
  // Those with a definition come first, so that starting over does not sample the others again.
  const pending = all
    .filter(({ name }) => !invalidDefinitions.has(name.toLowerCase()))
    .sort((a, b) => Number(a.definition === undefined) - Number(b.definition === undefined))
  for (const relation of pending)
    try {
      relations.push(await declare(relation, declaration))
    } catch (error) {
      if (relation.definition === undefined) throw error
      const [reason] = (error as Error).message
        .replace(/^(Failed to [a-z ]+: )?\w+ Error: /, '')
        .split('\n')
      const message = `the columns of ${quoteName(relation.name)} are invalid: ${reason}`
      invalidDefinitions.set(
        relation.name.toLowerCase(),
        sqlError('invalidTableDefinition', message, typeHint(message)),
      )
      // DuckDB has aborted the transaction. The statement must not find an earlier table of that name either.
      await beginExecution(false)
      return declareRelations(all, declaration)
    }
  return relations
}

function typeHint(message: string): string | undefined {
  if (/name jsonb /i.test(message)) return 'use JSON'
  return /name \w*serial\d? /i.test(message)
    ? 'there are no sequences: use UUID DEFAULT uuid()'
    : undefined
}

/**
 * Rejects a column list that could do more than declare columns, or that a scan could not honor. It comes from a topic
 * setting, so its author may not be the user whose files this process can read.
 */
function checkDefinition(definition: string): void {
  let depth = 0
  let previous = ''
  for (const token of tokenize(`${definition}\n`)) {
    depth += token.text === '(' ? 1 : token.text === ')' ? -1 : 0
    if (depth < 0 || token.kind === 'unterminated' || /^[;`]|\0/.test(token.text))
      throw new Error('not a column list')
    if (previous === 'collate' || (token.text === '(' && forbiddenCalls.test(previous)))
      throw new Error(`${previous} is not supported`)
    previous =
      token.kind === 'word' || token.kind === 'quotedName' ? nameOf(token).toLowerCase() : ''
    if (token.kind === 'quotedName' && previous === 'collate') previous = ''
  }
  if (depth > 0) throw new Error('not a column list')
}

/** DuckDB itself rejects subqueries in defaults and constraints. These bind SQL, or use the engine's state. */
const forbiddenCalls =
  /^(json_\w*serialize\w*|current_setting|current_query|getenv|getvariable|union|setseed)$/

async function declare(
  relation: Relation,
  { names, widening, asJson }: Declaration,
): Promise<TypedRelation> {
  const { definition, isTable, file } = relation
  if (definition !== undefined) checkDefinition(definition)
  const isNameOnly = [...names].join() === 'show,tables'
  let inference =
    definition === undefined && !isNameOnly ? widening.inferenceOf(relation) : undefined
  const inferred = (inference ? columnsOf(inference.record, file === undefined) : []).map(
    column => {
      const isUntyped = asJson.includes(column.type)
      const untyped = inference?.record.member(column.field).hasContainers ? 'JSON' : 'VARCHAR'
      const type = isScalar(column.type) ? column.type : untyped
      return { ...column, isUntyped, type: isUntyped || file?.isCopied ? 'JSON' : type }
    },
  )
  const isKeyedByText = isTable && !namesIn(definition ?? '').has('primary')
  const isDefault = (name: string): boolean =>
    (name === '_key' && isKeyedByText) ||
    (definition === undefined &&
      (name === '_value' ? inferred.length === 0 : name !== '_headers' && name !== '_revision'))
  const metadata = (file ? [] : isTable ? tableMetadata : topicMetadata).filter(
    ({ name }) => names.has(name) || isDefault(name),
  )
  const leading = metadata.filter(({ name }) => isTable && name === '_key' && isDefault(name))
  const list = [...leading, ...inferred, ...metadata.slice(leading.length)].map(
    ({ name, type }) => `${quoteName(name)} ${type}`,
  )
  if (definition !== undefined) list.unshift(`${definition}\n`)
  if (isKeyedByText) list.push('primary key (_key)')
  const tableName = publicName(relation.name)
  const table = {
    kind: 'table',
    name: tableName,
    definition: `create table ${tableName} (${list.join()})`,
  } as const
  const described = await columnsByDefinition.getOrCompute(table.definition, () =>
    describeTable(table),
  )
  await declareTable(table)

  const fields = new Map(inferred.map(column => [column.name, column]))
  const columns = described.map(({ name, type, fallback }): Column => {
    const { field = name, isUntyped = false } = fields.get(name) ?? {}
    const column = { name, type: typeName(type), field: { name: field, type }, isUntyped, fallback }
    return metadata.find(each => each.name === name) ?? column
  })
  const keys = columns.filter((_, i) => isTable && !isKeyedByText && described[i]?.isKey)
  const observed = columns.flatMap(({ name, type, field }) =>
    field && /JSON|VARCHAR/.test(type) ? name : [],
  )
  if (definition !== undefined && observed.length > 0) {
    inference = widening.inferenceOf(relation, observed)
  }
  return { ...relation, columns, table, inference, key: keys.length === 1 ? keys[0] : undefined }
}

async function describeTable(table: CatalogObject): Promise<TableColumn[]> {
  // Unlike `requireObject`, this rejects a definition that adds a second statement.
  await withPrepared(table.definition, () => {})
  await requireObject(table)
  const rows = await query(`describe ${table.name}`)
  return withPrepared(`from ${table.name}`, select =>
    Array.from({ length: select.columnCount }, (_, i) => ({
      name: select.columnName(i),
      type: select.columnType(i),
      isKey: rows[i]?.[3] === 'PRI',
      fallback: (rows[i]?.[4] ?? undefined) as string | undefined,
    })),
  )
}
