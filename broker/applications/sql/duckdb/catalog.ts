// DuckDB's catalog and transactions. An execution requires the tables, views and macros that it needs, and those that
// already exist with the same definition cost nothing.
//
// Each transaction is rolled back, so no row outlives it. Its objects are then created again, empty, for the next
// execution. Only a statement that cannot see the objects of others (self-contained.ts) runs beside them. Any other
// starts with an empty catalog, and leaves nothing.

import type { DuckDBConnection, DuckDBPreparedStatement } from '@duckdb/node-api'
import { quoteName } from '../session/lexer.ts'
import { connection, PreparedStatements, query, timeZone, withPrepared } from './duckdb.ts'
import { keyLengthMax } from './memo.ts'

export interface CatalogObject {
  readonly kind: 'schema' | 'table' | 'view' | 'macro'
  /** As in SQL: qualified, and spelled in one way apart from case. */
  readonly name: string
  /** The statements that create it. */
  readonly definition: string
}

/** By lower-case name. An object comes after its schema. */
type Objects = Map<string, CatalogObject>

interface Transaction {
  /** Its own objects, which hide the committed ones of the same name. */
  readonly created: Objects
  /** The names of the tables that may have rows. */
  readonly filled: Set<string>
}

/** Counts the characters of the definitions, and `objectLength` for each. A larger catalog is cleared. */
const catalogLengthMax = 256 << 10
const objectLength = 256

const committed: Objects = new Map()
const transactions = new Map<DuckDBConnection, Transaction>()
/** Those that were prepared on the committed objects. */
const statements = new PreparedStatements()
/** How the execution has first required each object. Undefined unless it is self-contained. */
let required: Objects | undefined
/** The empty tables of the execution's relations, which may not exist yet. */
let declared: CatalogObject[] = []

export const publicName = (name: string): string => `public.${quoteName(name)}`

export const isCommitted = (name: string): boolean => committed.has(name.toLowerCase())

/** Discards what the execution has done so far. Without `isSelfContained`, it also clears the catalog. */
export async function beginExecution(isSelfContained: boolean): Promise<void> {
  await rollBackExecution()
  required = isSelfContained ? new Map() : undefined
  if (isSelfContained) return
  await clearCatalog()
  await requireTransaction(connection)
}

/** Ends the statement that may still be running. The execution leaves nothing. */
export async function abortExecution(): Promise<void> {
  await requireTransaction(connection)
  await rollBackExecution()
}

/** Rolls the execution back, and keeps its objects. The sources of its views MUST still exist. */
export async function endExecution(): Promise<void> {
  const objects = [...(required?.values() ?? [])]
  await rollBackExecution()
  const changed = objects.filter(each => committed.get(keyOf(each))?.definition !== each.definition)
  statements.trim(changed.length > 0)
  if (changed.length === 0) return
  if (lengthOf([...committed.values(), ...changed]) > catalogLengthMax) return clearCatalog()
  await query(changed.map(each => replacing(committed.get(keyOf(each)), each)).join(';'))
  for (const each of changed) committed.set(keyOf(each), each)
}

/** Call it outside a transaction. */
export async function clearCatalog(): Promise<void> {
  if (committed.size === 0) return
  statements.trim(true)
  await query([...committed.values()].reverse().map(dropping).join(''))
  committed.clear()
}

/** Begins one unless the connection has one. A statement that changes nothing runs without. */
export async function requireTransaction(on: DuckDBConnection): Promise<Transaction> {
  if (!transactions.has(on)) await query('begin', [], on)
  return transactions.getOrInsertComputed(on, () => ({ created: new Map(), filled: new Set() }))
}

export async function rollBack(on: DuckDBConnection): Promise<void> {
  if (transactions.delete(on)) await query('rollback', [], on)
}

/** Creates or replaces an object until the connection's rollback, unless it exists like this. */
export async function requireObject(object: CatalogObject, on = connection): Promise<void> {
  const key = keyOf(object)
  const current = transactions.get(on)?.created.get(key) ?? committed.get(key)
  required?.getOrInsert(key, object)
  if (current?.definition === object.definition) return
  const { created } = await requireTransaction(on)
  await query(replacing(current, object), undefined, on)
  created.set(key, object)
}

/** Like {@link requireObject}, for a table that will get rows. It is empty even if it has been required before. */
export async function requireEmptyTable(
  name: string,
  columns: string,
  on: DuckDBConnection,
  index = '',
): Promise<void> {
  const { filled } = await requireTransaction(on)
  await requireObject(
    { kind: 'table', name, definition: `create table ${name} (${columns}\n);${index}` },
    on,
  )
  if (filled.has(name)) await query(`truncate ${name}`, undefined, on)
  filled.add(name)
}

/** The table is created only by {@link requireDeclaredTables}, unless the statement may list the catalog. */
export async function declareTable(table: CatalogObject): Promise<void> {
  declared.push(table)
  if (required === undefined) await requireObject(table)
}

/** Call it before DuckDB binds a statement whose relations are not yet views of the log. */
export async function requireDeclaredTables(): Promise<void> {
  for (const table of declared) await requireObject(table)
}

/** @throws the error of a statement that is invalid, in terms of tables and not of the views that replace them */
export async function checkBinding(text: string): Promise<void> {
  await requireDeclaredTables()
  await withPrepared(text, () => {})
}

/** The same for two texts only if they bind alike. Undefined if that is unknown, or if the text is too long to keep. */
export function bindingKeyOf(text: string): string | undefined {
  if (required === undefined || text.length > keyLengthMax) return undefined
  return [timeZone(), declared.length, ...declared.map(each => each.definition), text].join('\0')
}

/**
 * Like `withPrepared`, for a statement that is likely to recur. It stays prepared while the catalog is unchanged.
 * DuckDB binds it again for each run if it has a scan or calls a function such as now().
 */
export function withRecurring<T>(
  text: string,
  use: (prepared: DuckDBPreparedStatement) => T | Promise<T>,
  on: DuckDBConnection,
): Promise<T> {
  const isUnchanged = !transactions.get(on)?.created.size && declared.length > 0
  const key = isUnchanged ? bindingKeyOf(text) : undefined
  return key === undefined ? withPrepared(text, use, on) : statements.use(key, text, use, on)
}

async function rollBackExecution(): Promise<void> {
  await rollBack(connection)
  required = undefined
  declared = []
}

const keyOf = ({ name }: CatalogObject): string => name.toLowerCase()

const dropping = ({ kind, name }: CatalogObject): string => `drop ${kind} ${name};`

const replacing = (current: CatalogObject | undefined, { definition }: CatalogObject): string =>
  (current === undefined ? '' : dropping(current)) + definition

const lengthOf = (objects: readonly CatalogObject[]): number =>
  objects.reduce((sum, { definition }) => sum + objectLength + definition.length, 0)
