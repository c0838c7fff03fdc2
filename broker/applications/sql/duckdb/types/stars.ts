// The columns that `*`, `COLUMNS(…)` and `unnest` of a struct expand to.

import {
  argumentsOf,
  columnRef,
  constant,
  functionCall,
  type Node,
  nodesOf,
  replace,
  stringOf,
} from '../syntax/nodes.ts'
import { addNeed } from './checks.ts'
import { lineageOf, type ScopeColumn } from './lineage.ts'
import {
  findColumn,
  findTable,
  referenceTo,
  resolve,
  type Scope,
  someOf,
  unknownColumns,
} from './scope.ts'
import type { Visitor } from './visitor.ts'

type Columns = readonly ScopeColumn[]

/** The statement reads all columns of a table, as with `*`. */
export function readAllColumns(columns: Columns): void {
  for (const { origin } of columns) {
    if (origin !== undefined) addNeed(origin.inference.needs, origin.inference.record, 'members')
  }
}

/** @returns its columns */
export function visitStar(visitor: Visitor, star: Node, scope: Scope): Columns {
  const table = (star['relation_name'] ?? '') as string
  const replaced = (star['replace_list'] ?? []) as { key: string; value: Node }[]
  const excluded = ((star['exclude_list'] ?? []) as string[]).map(name => ({ name }))
  const qualified = (star['qualified_exclude_list'] ?? []) as { table: string; column: string }[]
  const struct = table && !findTable(scope, table) ? resolve(scope, [table])?.column : undefined
  if (struct?.field !== undefined && replaced.length + excluded.length === 0) {
    replace(star, () => functionCall('unnest', columnRef(table)))
    visitor.visit(star, scope, 'copy')
    return expandItem(star, { name: '' })
  }
  const columns = table ? (findTable(scope, table) ?? struct?.members) : scope.columns
  if (columns === undefined) return [unknownColumns]
  readAllColumns(columns)
  const replacements = replaced.map(({ key, value }) => {
    visitor.visit(value, scope, 'copy')
    return { ...lineageOf(value), name: key, expression: value }
  })
  const renames = ((star['rename_list'] ?? []) as { key: { column: string }; value: string }[]).map(
    ({ key, value }) => [key.column.toLowerCase(), value] as const,
  )
  const omitted = qualified.map(each => findColumn(findTable(scope, each.table) ?? [], each.column))
  const selected = columns
    .filter(column => !findColumn(excluded, column.name) && !omitted.includes(column))
    .map((column): ScopeColumn => {
      if (column === unknownColumns) return column
      if (column.name === '') return { ...column, expression: undefined }
      const expression = table ? columnRef(table, column.name) : referenceTo(scope, column)
      const name = new Map(renames).get(column.name.toLowerCase()) ?? column.name
      return { ...(findColumn(replacements, column.name) ?? { ...column, expression }), name }
    })
  const hidden = columns.flatMap(({ name, joinKey }) =>
    findColumn(excluded, name) ? [] : (joinKey?.hidden ?? []),
  )
  star['qualified_exclude_list'] = [
    ...qualified,
    ...hidden
      .map(each => each['column_names'] as string[])
      .map(([name, column]) => ({ catalog: '', schema: '', table: name, column })),
  ]
  if (star['columns'] !== true) {
    return omitted.every(each => each && columns.includes(each)) ? selected : someOf(selected)
  }
  const pattern = stringOf((star['expr'] ?? {}) as Node) ?? ''
  const names = /^[\w|^$]*$/.test(pattern) ? new RegExp(pattern, 'i') : /^/
  const candidates = selected.filter(({ name }) => names.test(name))
  for (const { field } of candidates) visitor.converter.output(field)
  return someOf(candidates)
}

/** The columns of a visited item of a select list, which would otherwise be the one `column`. */
export function expandItem(item: Node, column: ScopeColumn): Columns {
  if ([...nodesOf(item)].some(node => node['columns'] === true)) return [column, unknownColumns]
  if (!/^un(nest|list)$/i.test(String(item['function_name']))) return [column]
  const [operand = {}, option] = argumentsOf(item)
  const { items, members } = lineageOf(operand)
  if (option !== undefined) {
    const isRecursive = (item['arguments'] as Node[])
      .slice(1)
      .every(({ name }) => name === 'recursive')
    let inner = lineageOf(operand)
    while (inner.items !== undefined) inner = inner.items
    const leaves = (each: ScopeColumn): Columns =>
      each.members?.flatMap(leaves) ?? [{ ...each, expression: undefined }]
    return someOf(isRecursive ? leaves({ ...inner, name: column.name }) : [column])
  }
  if (members === undefined) return items === undefined ? [column, unknownColumns] : [column]
  return members.map((member, i) => ({
    ...member,
    expression: functionCall('struct_extract_at', operand, constant(i + 1)),
  }))
}
