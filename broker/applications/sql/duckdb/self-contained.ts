// Decides whether a statement can run beside the tables and views that earlier ones have left in DuckDB's catalog. It
// can if it reaches nothing there but its own relations, whose entries it replaces as needed.

import { namesIn } from '../session/lexer.ts'
import type { Execution } from '../session/messages.ts'
import { isCommitted, publicName } from './catalog.ts'
import { ctesOf, type Node, nodesOf, pathOf } from './syntax/nodes.ts'

/** The views and functions that read the catalog or bind SQL, and our own objects. */
const catalogName = /^(pg_|duckdb_|sqlite_|pragma_|logloom_|json_\w*serialize)/
const pureTableFunction = /^(range|generate_series|unnest|json_each)$/

export function isSelfContained(
  { text, relations, postgres }: Execution,
  tree: Node | undefined,
): boolean {
  if (tree === undefined || postgres?.catalog !== undefined) return false
  if (
    namesIn(text)
      .values()
      .some(name => catalogName.test(name))
  )
    return false
  const nodes = [...nodesOf(tree)]
  const own = new Set(relations.map(({ name }) => name.toLowerCase()))
  const ctes = new Set(nodes.flatMap(ctesOf).map(({ name }) => name.toLowerCase()))
  const isOwn = (table: Node): boolean => {
    const path = pathOf(table).map(part => part.toLowerCase())
    const name = path.pop() ?? ''
    if (own.has(name)) return /^(public)?$/.test(path.join())
    // The name may be outside the scope of the CTE.
    return path.length === 0 && ctes.has(name) && !isCommitted(publicName(name))
  }
  // These clauses of an INSERT may run on the side connection, which sees only what is committed.
  const clauses = [tree['on_conflict_info'], tree['select_statement'] && tree['returning_list']]
  if (nodesOf(clauses).some(({ type }) => type === 'BASE_TABLE')) return false
  return nodes.every(node => {
    if (node.type === 'BASE_TABLE' || node.type === 'INSERT_QUERY_NODE') return isOwn(node)
    if (node.type !== 'TABLE_FUNCTION') return node['show_type'] === undefined
    return pureTableFunction.test(pathOf(node['function'] as Node).join())
  })
}
