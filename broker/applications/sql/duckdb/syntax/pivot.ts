// DuckDB serializes no PIVOT whose columns depend on the data. So it is parsed and planned with a placeholder for each
// list of values, and only the text that runs is without them.

import { tokenize } from '../../session/lexer.ts'
import { columnRef, type Node, nodesOf, replace, selectOf, star, tableRef } from './nodes.ts'
import { parse, render } from './tree.ts'

const placeholder = "'logloom values'"
const endsList = /^(using|group|order|limit|offset|union|except|intersect|returning|\))$/

/** @returns the same text if it has no such PIVOT */
export function withPivotLists(text: string): string {
  /** For each level of parentheses. */
  const levels: { state?: 'source' | 'item' | 'listed'; from?: number }[] = [{}]
  const insertions: [at: number, text: string][] = []
  for (const { text: word, start } of [...tokenize(text), { text: ')', start: text.length }]) {
    const keyword = word.toLowerCase()
    const level = levels.at(-1) ?? {}
    const isInList = level.state === 'item' || level.state === 'listed'
    if (isInList && (keyword === ',' || endsList.test(keyword))) {
      if (level.state === 'item')
        insertions.push([level.from ?? 0, ' ('], [start, `\n) IN (${placeholder}) `])
      levels[levels.length - 1] = keyword === ',' ? { state: 'item', from: start + 1 } : {}
    } else if (isInList && keyword === 'in') level.state = 'listed'
    else if (keyword === 'on' && level.state === 'source')
      Object.assign(level, { state: 'item', from: start + word.length })
    else if (/^pivot(_wider)?$/.test(keyword)) level.state = 'source'
    if (/^[([{]$/.test(keyword)) levels.push({})
    else if (/^[)\]}]$/.test(keyword)) levels.pop()
  }
  return insertions
    .sort(([a], [b]) => b - a)
    .reduce((result, [at, inserted]) => result.slice(0, at) + inserted + result.slice(at), text)
}

export async function withoutPivotLists(text: string): Promise<string> {
  const tree = (await parse(text)) as Node
  const pivots = new Map<string, string>()
  const withPivots = (sql: string): string =>
    sql.replace(/"logloom pivot \d+"/g, name => pivots.get(name) as string)
  // Inner ones first.
  for (const node of [...nodesOf(tree)].reverse()) {
    if (node.type !== 'PIVOT' || !(node['aggregates'] as Node[]).length) continue
    const keys: string[] = []
    for (const { pivot_expressions, entries } of node['pivots'] as Node[]) {
      const values = await listOf((entries as Node[]).map(entry => entry['star_expr'] as Node))
      const key = `(${await listOf(pivot_expressions as Node[])})`
      keys.push(values === placeholder ? key : `${key} IN (${values})`)
    }
    const source = (await render(selectOf([star()], node['source'] as Node))).slice(
      'SELECT * FROM '.length,
    )
    const aggregates = node['aggregates'] as Node[]
    const groups = await listOf((node['groups'] as string[]).map(name => columnRef(name)))
    const name = `logloom pivot ${pivots.size}`
    const rest = `USING ${await listOf(aggregates)}${groups && ` GROUP BY ${groups}`}`
    const pivot = `PIVOT ${source} ON ${keys.join()} ${rest}`
    pivots.set(`"${name}"`, `(${withPivots(pivot)})`)
    replace(node, ({ column_name_alias }) => ({ ...tableRef(name), column_name_alias }))
  }
  return withPivots(await render(tree))
}

const listOf = async (items: readonly Node[]): Promise<string> =>
  items.length === 0 ? '' : (await render(selectOf(items))).slice('SELECT '.length)
