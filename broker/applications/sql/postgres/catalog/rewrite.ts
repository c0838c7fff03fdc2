// Rewrites PostgreSQL's system catalogs and functions into DuckDB's SQL.
//
// No query is recognized by its text: DuckDB evaluates each one, with the catalogs that it names as common table
// expressions. Other versions of a client, and users' own catalog queries, therefore get right answers or an error.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { namesIn } from '../../session/lexer.ts'
import { CatalogData } from './catalog-data.ts'
import type { ClientState, Interception } from './client-state.ts'
import { result } from './commands.ts'
import { niladicFunctions, render } from './render.ts'
import { isEmptyResult, scopeOf } from './scope.ts'
import { views } from './system-catalog.ts'
import { type Block, blocksOf, type Node, partsOf, sourcesOf, splitAt } from './token-tree.ts'

/** @returns undefined if the statement uses nothing of PostgreSQL's */
export async function rewrite(
  text: string,
  nodes: Block,
  values: readonly SqlParameter[] | undefined,
  state: ClientState,
  signal: AbortSignal | undefined,
): Promise<Interception | undefined> {
  const data = new CatalogData(state, signal)
  const blocks = blocksOf(nodes)
  const has = (pattern: RegExp): boolean =>
    blocks.some(block => block.some(({ key }) => pattern.test(key)))
  const catalogs = await catalogsIn(blocks, data)
  if (!has(/^\$\d/) && isEmptyResult(nodes, catalogs)) {
    const items = splitAt(splitAt(nodes.slice(1), 'from')[0] ?? [], ',')
    const names = items.map(item => partsOf(item.at(-1)?.text ?? '').at(-1) ?? '?column?')
    return result('SELECT 0', names, () => [])
  }
  const unknown = [...catalogs.values()].find(name => !views.has(name))
  if (unknown !== undefined)
    throw sqlError(
      'featureNotSupported',
      `the system catalog ${unknown} is not supported`,
      'browse with \\d, \\dt, \\di, \\dn and \\l, or query information_schema.tables and information_schema.columns',
    )
  const needsColumns = has(niladicFunctions) && has(/^(from|update|into)$/)
  const columns = needsColumns ? await data.columnNames(namesIn(text)) : new Set<string>()
  const classes = catalogs.size > 0 && has(/regclass$/) ? await data.relations() : []
  const body = render(nodes, { state, catalogs, columns, classes })
  if (body === render(nodes)) return undefined

  const used = [...views].filter(([name]) => body.includes(`"@${name}"`))
  const isUsed = (table: string): boolean =>
    [body, ...used.map(([, query]) => query)].some(each => each.includes(`"@${table}"`))
  // A description does not depend on the data.
  const listed = values && (isUsed('relations') || isUsed('columns')) ? await data.relations() : []
  const described = isUsed('columns') ? listed.filter(scopeOf(blocks, catalogs, values ?? [])) : []
  const tables = (await data.tables(listed, described)).filter(([name]) => isUsed(name))
  const list = [...tables, ...used].map(([name, query]) => `"@${name}" AS (${query})`).join(', ')
  const prepend = (head: string): string => (head ? `${head} ${list},` : `WITH ${list} `)
  const rewritten = list === '' ? body : body.trim().replace(/^with(\s+recursive)?\b|^/i, prepend)
  const isSelfContained =
    catalogs.size > 0 &&
    nodes[0]?.key === 'select' &&
    blocks.flatMap(sourcesOf).every(node => catalogs.has(node))
  return { type: 'rewritten', text: rewritten, isSelfContained, warnings: data.warnings }
}

/** The references to system catalogs, and their names. An unqualified name is one only if no topic or CTE has it. */
async function catalogsIn(blocks: readonly Block[], data: CatalogData): Promise<Map<Node, string>> {
  const nameOf = (node: Node): string =>
    partsOf(node.key)
      .join('.')
      .replace(/^pg_catalog\./, '')
  const defined = new Set(blocks.flatMap(block => block.filter(isCteName).map(nameOf)))
  const catalogs = new Map<Node, string>()
  for (const node of blocks.flatMap(sourcesOf)) {
    const [name = '', ...rest] = partsOf(node.key)
    const isCatalog =
      rest.length > 0
        ? /^(pg_catalog|information_schema)$/.test(name)
        : /^pg_\w+$/.test(name) &&
          !defined.has(name) &&
          !(await data.relations()).some(each => each.name.toLowerCase() === name)
    if (isCatalog) catalogs.set(node, nameOf(node))
  }
  return catalogs
}

/** `name [(columns)] AS [[NOT] MATERIALIZED] (query)` */
function isCteName({ key }: Node, at: number, block: Block): boolean {
  const rest = key.includes('pg_') ? block.slice(at + 1, at + 6) : []
  return /^\(?as(not)?(materialized)?\(/.test(rest.map(node => node.key).join(''))
}
