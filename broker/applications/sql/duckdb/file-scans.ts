// DuckDB cannot serialize a plan that reads a file, so such a statement is planned with empty tables for its files.

import { namesIn, quoteName } from '../session/lexer.ts'
import { query, sideConnection, withPrepared } from './duckdb.ts'
import { columnsOf } from './results.ts'
import { type Node, nodesOf, pathOf, replace, selectOf, star, tableRef } from './syntax/nodes.ts'
import { parse, render } from './syntax/tree.ts'

const fileFunction = /^(read_(csv|json|ndjson|parquet)\w*|parquet_scan)$/i

export const isFileScan = (node: Node): boolean =>
  node.type === 'TABLE_FUNCTION' && fileFunction.test(pathOf(node['function'] as Node).at(-1) ?? '')

/** Creates those tables. `restore` puts the calls that read files back into a tree of the returned text. */
export async function withoutFileScans(
  text: string,
): Promise<{ text: string; restore: (tree: Node) => void }> {
  const calls = new Map<string | undefined, Node>()
  const restore = (tree: Node): void => {
    for (const node of [...nodesOf(tree)].filter(({ type }) => type === 'BASE_TABLE')) {
      const call = calls.get(pathOf(node)[0])
      if (call !== undefined) replace(node, () => call)
    }
  }
  const tree = [...namesIn(text)].some(name => fileFunction.test(name))
    ? await parse(text)
    : undefined
  for (const node of [...nodesOf(tree)].filter(isFileScan)) {
    // An error would abort the execution's transaction on the main connection. The statement itself reports it.
    const select = await render(selectOf([star()], node))
    const columns = await withPrepared(select, columnsOf, sideConnection).catch(() => undefined)
    if (columns === undefined) return { text, restore }
    const name = `logloom file ${calls.size}`
    const list = columns.map(column => `${quoteName(column.name)} ${column.type}`)
    await query(`create or replace table "${name}" (${list.join()})`)
    calls.set(name, { ...node })
    node.alias ||= pathOf(node['function'] as Node).at(-1) as string
    replace(node, ({ sample }) => ({ ...tableRef(name), sample }))
  }
  return { text: calls.size > 0 ? await render(tree as Node) : text, restore }
}
