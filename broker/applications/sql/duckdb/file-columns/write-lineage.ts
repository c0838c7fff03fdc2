// Records which columns of its target a write assigns the columns of files to.

import type { DuckDBType } from '@duckdb/node-api'
import { DuckDBTypeId } from '../duckdb-api.ts'
import type { Write } from '../lineage/analysis.ts'
import { findNamed, isUnknown } from '../lineage/columns.ts'
import type { TypedRelation } from '../relations.ts'
import { typeName } from '../results.ts'
import { type Node, pathOf } from '../syntax/nodes.ts'
import type { ExpressionLineage } from './expression-lineage.ts'
import {
  addConversion,
  addUse,
  isUntyped,
  type Lineage,
  type LineageColumn,
  type LineageColumns,
  toUnknown,
  withSite,
} from './lineage.ts'

export function findTarget(
  write: Node,
  relations: readonly TypedRelation[],
): TypedRelation | undefined {
  const table = (write['table_ref'] ?? write['target'] ?? write['table']) as Node | string
  return findNamed(relations, typeof table === 'string' ? table : pathOf(table).at(-1))
}

export function recordAssignments(
  { node, inputs, clauses }: Write<LineageColumn>,
  target: TypedRelation,
  expressions: ExpressionLineage,
): void {
  if (node['select_statement'] !== undefined) {
    assignAll(target, inputs, node['columns'], node['column_order'])
  }
  for (const { node: clause, update, scope } of clauses) {
    addUse(expressions.visitAll([clause['condition'], update?.['condition']], scope), 'compute')
    if (update === undefined && !/^MERGE_(INSERT|UPDATE)$/.test(String(clause['action_type'])))
      continue
    const values = (update ?? clause)['expressions'] as Node[]
    const copied = node['source'] === undefined || clause['default_values'] === true ? [] : inputs
    const columns =
      values.length > 0
        ? values.map(value => ({ ...expressions.visit(value, scope), name: '' }))
        : copied.map(column => ({ ...withSite(column, undefined), name: column.name }))
    assignAll(
      target,
      columns,
      update?.['columns'] ?? clause['insert_columns'],
      update ? undefined : clause['column_order'],
    )
  }
}

function assignAll(
  target: TypedRelation,
  columns: LineageColumns,
  listed: unknown,
  order: unknown,
): void {
  const names =
    (listed as string[]).length > 0 ? (listed as string[]) : target.columns.map(({ name }) => name)
  const [first, last] = [columns.findIndex(isUnknown), columns.findLastIndex(isUnknown)]
  const shift = names.length - columns.length
  for (const [i, column] of columns.entries()) {
    if (order === 'INSERT_BY_NAME') {
      const own = isUnknown(column)
        ? names.filter(name => !findNamed(columns, name))
        : [column.name]
      for (const name of own) assign(target, name, column)
    } else if (first < 0 || i < first) assign(target, names[i], column)
    else if (i > last) assign(target, names[i + shift], column)
    else {
      for (const name of names.slice(first, last + shift + 1)) {
        assign(target, name, toUnknown([column]))
      }
    }
  }
}

function assign(target: TypedRelation, name: string | undefined, lineage: Lineage): void {
  const column = findNamed(target.columns, name)
  if (column === undefined || (target.isTypedByQuery && column.field)) {
    return addUse(lineage, 'result')
  }
  const { field } = column
  for (const flow of lineage.flows) {
    const type =
      field === undefined ? column.type : typeName(flow.path.reduce(innerType, field.type))
    // An inferred VARCHAR may hold dates or decimals, which must not get a local notation.
    const isInferred = field !== undefined && target.definition === undefined
    const isLocal = !flow.source.isPlain && !isUntyped(flow.source)
    if (isInferred && type === 'VARCHAR' && isLocal) addUse({ flows: [flow] }, 'compute')
    else if (flow.state === 'value' && /\bVARCHAR\b/.test(type)) addUse({ flows: [flow] }, 'text')
    else if (type === 'JSON' && flow.source.isJsonString) addUse({ flows: [flow] }, 'json')
    else addConversion(flow, type)
  }
}

function innerType(type: DuckDBType, step: string): DuckDBType {
  if (type.typeId !== DuckDBTypeId.STRUCT) return 'valueType' in type ? type.valueType : type
  const index = type.entryNames.findIndex(
    (name, i) => step === `#${i}` || step === name.toLowerCase(),
  )
  return type.entryTypes[index] ?? type
}
