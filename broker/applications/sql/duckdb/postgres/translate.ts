// Gives the statement of a PostgreSQL client the meaning that it has in PostgreSQL, where DuckDB would silently read it
// otherwise, and adds PostgreSQL's catalogs and functions. The rest of the statement stays in DuckDB's dialect.
//
// No query is recognized by its text. Other versions of a client, and users' own catalog queries, therefore get right
// answers or an error.

import type { Execution } from '../../session/messages.ts'
import { type Node, nodesOf } from '../syntax/nodes.ts'
import { parse, render, rewrite } from '../syntax/tree.ts'
import { maskArrows } from './arrows.ts'
import { defineCatalogs, resolveCatalogs, translateObjectIds } from './catalog-references.ts'
import { scopeQueryOf } from './catalog-scope.ts'
import { translateExpressions } from './expressions.ts'
import { translateFunctions } from './functions.ts'
import { type Declared, Translation } from './translation.ts'
import { markWrittenOperations } from './typed-operations.ts'

/**
 * Call it before the relations are declared.
 * @returns the execution without the relations that only happen to be named like a word of a catalog query, so that
 * none is sampled; or if it asks for the scope of a catalog query, an execution for that
 */
export async function narrowCatalogExecution(execution: Execution): Promise<Execution> {
  const { postgres: client } = execution
  if (client?.catalog === undefined) return execution
  const { scopeOf } = client.catalog
  if (scopeOf !== undefined) {
    const tree = (await parse(scopeOf)) ?? {}
    await translateNodes(new Translation({ ...execution, text: scopeOf }, client, tree, []))
    const scope = await scopeQueryOf(tree)
    await defineCatalogs(scope, client)
    return { ...execution, text: await render(scope), relations: [], postgres: undefined }
  }
  const tree = execution.relations.length > 0 ? await parse(execution.text) : undefined
  const tables = [...nodesOf(tree)].filter(({ type }) => type === 'BASE_TABLE')
  const isCatalogOnly =
    tree?.type === 'SELECT_NODE' &&
    tables.length > 0 &&
    tables.every(each => /^(pg_catalog|information_schema)$/i.test(String(each['schema_name'])))
  return isCatalogOnly ? { ...execution, relations: [] } : execution
}

/**
 * Translates all but strings, which need a statement that binds. Does nothing for other clients.
 * @param tree that of `execution.text` from `parseWithArrows`, unchanged so far
 * @returns whether DuckDB would parse the text to another tree
 * @throws SQL_ERROR
 */
export async function translateSyntax(
  execution: Execution,
  tree: Node,
  relations: readonly Declared[],
): Promise<boolean> {
  const { postgres: client } = execution
  if (client === undefined) return false
  const translation = new Translation(execution, client, tree, relations)
  markWrittenOperations(tree)
  const isChanged = await rewrite(tree, () => translateNodes(translation))
  const named = [...translation.itemNames].filter(([, name]) => name !== '')
  for (const [item, name] of named) item.alias = name
  if (isChanged) unshare(tree)
  if (client.catalog !== undefined) await defineCatalogs(tree, client)
  return isChanged || named.length > 0 || maskArrows(execution.text) !== execution.text
}

/** Copies the operands that a translation uses several times, since later steps change each node that they meet. */
function unshare(tree: Node): void {
  const seen = new Set<object>([tree])
  for (const parent of seen)
    for (const [key, child] of Object.entries(parent) as [string, unknown][]) {
      if (typeof child !== 'object' || child === null) continue
      const own = seen.has(child) ? structuredClone(child) : child
      seen.add(((parent as Node)[key] = own))
    }
}

async function translateNodes(translation: Translation): Promise<void> {
  const { catalog } = translation.client
  if (catalog !== undefined) resolveCatalogs(translation)
  await translateExpressions(translation)
  await translateFunctions(translation)
  if (catalog !== undefined) await translateObjectIds(translation, catalog)
}
