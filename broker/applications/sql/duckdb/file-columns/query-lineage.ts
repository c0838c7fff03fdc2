// Records what the clauses of a query use the columns of files for. ../lineage/ walks the statement and resolves its
// names.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import type { Analysis, Write } from '../lineage/analysis.ts'
import {
  alignOperands,
  findNamed,
  isUnknown,
  itemName,
  namesOf,
  resultColumn,
} from '../lineage/columns.ts'
import type { JoinKey } from '../lineage/joins.ts'
import { keptColumns, unpivotEntriesOf, valueNamesOf } from '../lineage/pivots.ts'
import { replacementsOf } from '../lineage/stars.ts'
import { LineageTracker } from '../lineage/tracker.ts'
import type { TypedRelation } from '../relations.ts'
import { columnRef, integerOf, type Node, nodesOf, replace, stringOf } from '../syntax/nodes.ts'
import { ExpressionLineage } from './expression-lineage.ts'
import {
  addEquality,
  addUse,
  type Lineage,
  type LineageColumn,
  type LineageColumns,
  type LineageScope,
  noLineage,
  starColumn,
  toUnknown,
  unify,
  withSite,
} from './lineage.ts'
import { positionLineage, starColumns } from './references.ts'
import { findTarget, recordAssignments } from './write-lineage.ts'

export class QueryLineage implements Analysis<LineageColumn> {
  readonly tracker: LineageTracker<LineageColumn>
  private readonly expressions: ExpressionLineage
  private readonly relations: readonly TypedRelation[]

  /** @param files the columns of the table references that are files */
  constructor(
    files: ReadonlyMap<Node, LineageColumns>,
    relations: readonly TypedRelation[],
    values: readonly SqlParameter[],
  ) {
    this.relations = relations
    this.tracker = new LineageTracker(this, relations, files)
    this.expressions = new ExpressionLineage(
      (query, scope) => this.tracker.query(query, scope),
      values,
    )
  }

  relation(relation: TypedRelation): LineageColumns {
    return relation.columns.map(({ name, type, field }) => {
      const isInferred = field !== undefined && relation.definition === undefined
      return {
        name,
        flows: [],
        type: type !== 'VARCHAR' ? undefined : isInferred ? 'inferredText' : 'text',
      }
    })
  }

  unknown(inputs: LineageColumns, names: readonly string[]): LineageColumns {
    const unknown = toUnknown(inputs)
    return [...names.map(name => ({ ...unknown, name })), unknown]
  }

  valuesList(
    rows: readonly (readonly Node[])[],
    names: readonly string[],
    scope: LineageScope,
  ): LineageColumns {
    return names.map((name, i) => ({
      ...asColumn(unify(rows.map(row => this.expressions.visitAll(row[i], scope)))),
      name,
    }))
  }

  tableFunction(
    call: Node,
    names: readonly string[] | undefined,
    scope: LineageScope,
  ): LineageColumns {
    const [name, second] = names ?? []
    const result = this.expressions.visit(call, scope)
    return [name !== undefined && second === undefined ? { ...result, name } : toUnknown([result])]
  }

  describe(_table: Node, visitQuery: () => LineageColumns): void {
    toUnknown(visitQuery())
  }

  pivot(pivot: Node, scope: LineageScope): LineageColumns {
    const pivots = pivot['pivots'] as Node[]
    const kept = keptColumns(pivot, scope)
    const [name, second] = valueNamesOf(pivot)
    if (name === undefined) {
      addUse(this.expressions.visitAll(pivots, scope), 'compute')
      return [...kept, toUnknown([this.expressions.visitAll(pivot['aggregates'], scope)])]
    }
    const values = unpivotEntriesOf(pivot).flatMap(
      entry => findNamed(scope.columns, stringOf(entry)) ?? this.item(entry, scope),
    )
    if (second !== undefined || values.some(isUnknown)) return [...kept, toUnknown(values)]
    const label: LineageColumn = {
      name: String(pivots[0]?.['unpivot_names']),
      flows: [],
      type: 'text',
    }
    return [...kept, label, { ...unify(values.map(value => withSite(value, undefined))), name }]
  }

  joinKeys(join: Node, keys: readonly JoinKey<LineageColumn>[]): (LineageColumn | undefined)[] {
    const type = String(join['join_type'])
    const isFull = /FULL|OUTER/.test(type)
    return keys.map(({ name, left, right }) => {
      const pair = [left, right].map(column => withSite(column ?? noLineage, undefined))
      addEquality(pair)
      if (isFull && left && right) return { ...unify(pair), name }
      return isFull || type === 'RIGHT' ? (right ?? left) : left
    })
  }

  item(item: Node, scope: LineageScope): LineageColumns {
    const { expressions } = this
    if (item.class === 'STAR') return this.star(item, scope)
    const nodes = [...nodesOf(item)]
    const hasOwnStars = !nodes.some(
      node => node.class === 'SUBQUERY' || node.type === 'OPERATOR_UNPACK',
    )
    const star = hasOwnStars ? nodes.find(node => node.class === 'STAR') : undefined
    if (star?.['columns'] === true) {
      return starColumns(star, scope).map(({ column }) => ({
        ...withSite(expressions.visitExpanded(item, scope, column), undefined),
        name: expandedName(item, column),
      }))
    }
    // As in `* LIKE 'a%'`.
    if (star !== undefined && /~~|regexp/.test(String(item['function_name']))) {
      return [toUnknown(starColumns(star, scope).map(({ column }) => column))]
    }
    const lineage = asColumn(expressions.visit(item, scope))
    const mayBeStruct =
      lineage.flows.length === 0 || lineage.flows.some(({ state }) => state === 'value')
    if (item['function_name'] === 'unnest' && !item.alias && mayBeStruct) {
      return [toUnknown([lineage])]
    }
    const reference = item.class === 'COLUMN_REF' ? columnRef(...namesOf(item)) : undefined
    return [{ ...lineage, name: itemName(item), reference }]
  }

  condition(condition: Node, scope: LineageScope): void {
    addUse(this.expressions.visit(condition, scope), 'compute')
  }

  groupBy(query: Node, keys: readonly Node[], columns: LineageColumns, scope: LineageScope): void {
    for (const key of keys) {
      // The item may get a conversion, and the others still need the column itself.
      const item = integerOf(key) === undefined ? undefined : resultColumn(columns, key)
      if (item?.reference && item.flows.some(({ source }) => source.isExact === false)) {
        replace(key, () => ({ ...item.reference }))
      }
      addUse(this.expressions.visit(key, scope), 'match')
    }
    const isGrouped =
      query['aggregate_handling'] === 'FORCE_AGGREGATES' ||
      keys.length > 0 ||
      ((query['modifiers'] ?? []) as Node[]).some(({ type }) => type === 'DISTINCT_MODIFIER')
    for (const column of isGrouped ? columns : []) addUse(column, 'match')
  }

  modifiers(query: Node, columns: LineageColumns, scope: LineageScope): void {
    for (const { orders = [], ...modifier } of (query['modifiers'] ?? []) as Node[]) {
      addUse(this.expressions.visitAll(modifier, scope), 'match')
      for (const { expression: key } of orders as { expression: Node }[]) {
        if (key.class === 'STAR') continue
        const [output, position] = [resultColumn(columns, key), integerOf(key)]
        const site = output?.reference && { node: key, operand: output.reference }
        if (output !== undefined) addUse(withSite(output, site), 'compare')
        else if (position !== undefined) addUse(positionLineage(columns, position), 'compare')
        else addUse(this.expressions.visit(key, scope), 'compare')
      }
    }
  }

  setOperation(query: Node, operands: readonly { columns: LineageColumns }[]): LineageColumns {
    const all = operands.map(({ columns }) => columns)
    const aligned = alignOperands(query, all)
    return (
      aligned?.map(({ name, inputs }) => ({ ...unify(inputs), name })) ?? [toUnknown(all.flat())]
    )
  }

  recursiveCte(
    query: Node,
    anchor: LineageColumns,
    visitStep: (step: Node, columns: LineageColumns) => LineageColumns,
  ): LineageColumns {
    const step = visitStep(query['right'] as Node, anchor)
    return this.setOperation(query, [{ columns: anchor }, { columns: step }])
  }

  write(write: Write<LineageColumn>): void {
    const target = findTarget(write.node, this.relations)
    if (target !== undefined) recordAssignments(write, target, this.expressions)
  }

  private star(star: Node, scope: LineageScope): LineageColumns {
    const replaced = new Map<Node | undefined, Lineage>(
      replacementsOf(star).map(({ value }) => [value, this.expressions.visit(value, scope)]),
    )
    return starColumns(star, scope).map(({ column, name, replacement }, _, all) => {
      const canReplace =
        star['expr'] === undefined &&
        name === column.name &&
        !isUnknown(column) &&
        all.filter(each => each.column.name === name).length === 1
      const site = canReplace ? { node: star, name } : undefined
      const own = { ...withSite(column, site), reference: site && starColumn(star, name) }
      return {
        ...(replaced.get(replacement) ?? own),
        name: expandedName(star, { ...column, name }),
      }
    })
  }
}

/** The alias of a `COLUMNS(…)` names its columns. `\0` in it stands for the original name. */
const expandedName = ({ alias }: Node, column: LineageColumn): string =>
  alias && !isUnknown(column) ? alias.replaceAll('\\0', () => column.name) : column.name

const asColumn = ({ flows, type }: Lineage): Lineage => ({
  flows,
  type: type === 'stringLiteral' ? 'text' : type,
})
