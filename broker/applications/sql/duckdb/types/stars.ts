// The lineage of the columns that `*`, `COLUMNS(…)` and `unnest` of a struct expand to.

import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import { findNamed, isUnknown, namesOf } from '../lineage/columns.ts'
import { resolveColumn } from '../lineage/scope.ts'
import { expandStar, qualifierOf, replacementsOf, starInputs } from '../lineage/stars.ts'
import {
  argumentsOf,
  columnRef,
  constant,
  functionCall,
  type Node,
  nodesOf,
  replace,
} from '../syntax/nodes.ts'
import { addNeed } from './checks.ts'
import { type FieldScope, lineageOf, type ScopeColumn, someOf, unknownColumns } from './lineage.ts'
import { referenceTo } from './using-join.ts'
import type { Visitor } from './visitor.ts'

type Columns = readonly ScopeColumn[]

/** The statement reads all columns of a table, as with `*`. */
export function readAllColumns(columns: Columns): void {
  for (const { origin } of columns) {
    if (origin !== undefined) addNeed(origin.inference.needs, origin.inference.record, 'members')
  }
}

/** @returns its columns */
export function visitStar(visitor: Visitor, star: Node, scope: FieldScope): Columns {
  const [table, replacements] = [qualifierOf(star), replacementsOf(star)]
  const excluded = ((star['exclude_list'] ?? []) as string[]).map(name => ({ name }))
  const own = starInputs(star, scope)
  const struct = own ? undefined : resolveColumn(scope, [table])?.column
  if (struct?.field !== undefined && replacements.length + excluded.length === 0) {
    replace(star, () => functionCall('unnest', columnRef(table)))
    visitor.visit(star, scope, 'copy')
    return expandItem(star, { name: '' })
  }
  const inputs = own ?? struct?.members
  if (inputs === undefined) return [unknownColumns]
  readAllColumns(inputs)
  for (const { value } of replacements) visitor.visit(value, scope, 'copy')
  const { columns } = expandStar(star, scope, inputs)
  const selected = columns.map(({ column, name, replacement }): ScopeColumn => {
    if (isUnknown(column) || name === '') return { ...column, expression: undefined }
    const reference = table ? columnRef(table, column.name) : referenceTo(scope, column)
    const lineage = replacement ? lineageOf(replacement) : column
    return { ...lineage, name, expression: replacement ?? reference, joinKey: undefined }
  })
  const qualified = (star['qualified_exclude_list'] ?? []) as Node[]
  for (const column of inputs) checkKeyExclusion(column, qualified)
  const hidden = inputs.flatMap(({ name, joinKey }) =>
    findNamed(excluded, name) ? [] : (joinKey?.hidden ?? []),
  )
  star['qualified_exclude_list'] = [
    ...qualified,
    ...hidden
      .map(namesOf)
      .map(([name, column]) => ({ catalog: '', schema: '', table: name, column })),
  ]
  if (star['columns'] !== true) {
    return qualified.length > 0 && hidden.length > 0 ? someOf(selected) : selected
  }
  for (const { field } of selected) visitor.converter.output(field)
  return someOf(selected)
}

/** After USING has become ON, excluding the left side's key would not bring back the right side's. @throws SQL_ERROR */
function checkKeyExclusion({ name, joinKey }: ScopeColumn, qualified: readonly Node[]): void {
  const isExcluded = (reference: Node): boolean =>
    qualified.some(
      ({ table, column }) =>
        [table, column].join('.').toLowerCase() === namesOf(reference).join('.').toLowerCase(),
    )
  if (joinKey === undefined || !isExcluded(joinKey.reference) || joinKey.hidden.every(isExcluded))
    return
  throw sqlError(
    'dataException',
    `cannot exclude only one side of the USING key ${quoteName(name)}, because its values are converted`,
    'join with ON and =',
  )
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
