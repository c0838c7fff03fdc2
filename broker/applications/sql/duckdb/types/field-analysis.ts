// Follows the fields of relations through the clauses of a statement, and gives each the type that its use needs.
// ../lineage/ walks the statement and resolves its names.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import type { Analysis, Write } from '../lineage/analysis.ts'
import { alignOperands, findNamed, isUnknown, itemName, resultColumn } from '../lineage/columns.ts'
import type { JoinKey } from '../lineage/joins.ts'
import { pivotInputs, valueNamesOf } from '../lineage/pivots.ts'
import { innerScope, type Sources, tableOf } from '../lineage/scope.ts'
import { LineageTracker } from '../lineage/tracker.ts'
import type { TypedRelation } from '../relations.ts'
import { argumentsOf, integerOf, type Node } from '../syntax/nodes.ts'
import { type ExpressionContext, ExpressionVisitor } from './expressions.ts'
import {
  type FieldScope,
  flattenLineage,
  type Lineage,
  lineageOf,
  mergeLineages,
  plainJson,
  type ScopeColumn,
  someOf,
  unknownColumns,
} from './lineage.ts'
import { visitOrderBy } from './order-by.ts'
import { convertResult, replaceColumns } from './replace-columns.ts'
import { scopeColumnsOf } from './source-columns.ts'
import { expandItem, readAllColumns, visitStar } from './stars.ts'
import { convertToTime, needsTimeKey } from './times/time-fields.ts'
import { type FieldConverter, isInside } from './typed-fields.ts'
import { rewriteUsing } from './using-join.ts'

type Columns = readonly ScopeColumn[]

export interface FieldInputs {
  readonly relations: readonly TypedRelation[]
  readonly values: readonly SqlParameter[]
  /** By table reference, the columns of the files that DuckDB reads itself. */
  readonly fileColumns: ReadonlyMap<Node, Columns>
}

export class FieldAnalysis implements Analysis<ScopeColumn>, ExpressionContext {
  readonly converter: FieldConverter
  readonly values: readonly SqlParameter[]
  private readonly tracker: LineageTracker<ScopeColumn>
  private readonly expressions: ExpressionVisitor
  private aliasCount = 0

  constructor({ relations, values, fileColumns }: FieldInputs, converter: FieldConverter) {
    this.converter = converter
    this.values = values
    this.tracker = new LineageTracker(this, relations, fileColumns)
    this.expressions = new ExpressionVisitor(this)
  }

  subquery(query: Node, scope: FieldScope): Columns {
    return this.tracker.query(query, scope)
  }

  relation(relation: TypedRelation): Columns {
    return scopeColumnsOf(relation)
  }

  unknown(): Columns {
    return [unknownColumns]
  }

  valuesList(
    rows: readonly (readonly Node[])[],
    names: readonly string[],
    scope: FieldScope,
  ): Columns {
    this.expressions.visitAll(rows, scope, 'compute')
    return names.map((name, i) => ({ ...mergeLineages(rows.map(row => lineageOf(row[i]))), name }))
  }

  tableFunction(call: Node, names: readonly string[] | undefined, scope: FieldScope): Columns {
    this.expressions.fieldOf(call, scope)
    const { items } = lineageOf(argumentsOf(call)[0])
    const toColumn = (name: string): ScopeColumn => ({
      ...(name === 'unnest' ? items : name === 'value' ? plainJson : undefined),
      name,
    })
    return names?.map(toColumn) ?? [unknownColumns]
  }

  describe(table: Node, visitQuery: () => Columns): void {
    const { warnings } = this.converter
    const [query, count] = [table['query'] as Node, warnings.size]
    const columns = visitQuery()
    convertResult(this.converter, query, columns, () => true)
    if (table['show_type'] === 'SUMMARY') {
      replaceColumns(query, columns, (value, { strings }) => {
        if (needsTimeKey(strings)) convertToTime(value, strings)
      })
    }
    if (table['show_type'] === 'DESCRIBE') {
      for (const each of [...warnings].slice(count)) warnings.delete(each)
    }
  }

  pivot(pivot: Node, scope: FieldScope): Columns {
    const { expressions } = this
    const keys = (pivot['pivots'] as Node[]).map(each => each['pivot_expressions'])
    readAllColumns(scope.columns)
    expressions.visitAll([pivot['aggregates'], keys], scope, 'compute')
    const values = valueNamesOf(pivot)
      .slice(0, 1)
      .map(name => ({
        ...mergeLineages(pivotInputs(pivot, scope, star => visitStar(expressions, star, scope))),
        name,
      }))
    return someOf([...values, ...scope.columns])
  }

  /** The key of a join is an ordinary column outside that join. */
  tableColumn(column: ScopeColumn): ScopeColumn {
    return column.joinKey ? { ...column, joinKey: undefined } : column
  }

  /** An ON condition in place of USING needs the names of both sides. */
  enterJoin(join: Node): void {
    const hasKeys =
      join['ref_type'] === 'NATURAL' || (join['using_columns'] as string[] | undefined)?.length
    for (const side of [join['left'], join['right']] as Node[]) {
      if (hasKeys && side.type === 'SUBQUERY')
        side.alias ||= `logloom subquery ${this.aliasCount++}`
    }
  }

  joinKeys(
    join: Node,
    keys: readonly JoinKey<ScopeColumn>[],
    leftSide: Sources<ScopeColumn>,
    rightSide: Sources<ScopeColumn>,
  ): (ScopeColumn | undefined)[] {
    return (
      rewriteUsing(join, keys, leftSide, rightSide) ??
      keys.map(({ left, right }) => {
        this.group([left, right])
        return left && { ...mergeLineages([left, right]), name: left.name, origin: left.origin }
      })
    )
  }

  item(item: Node, scope: FieldScope): Columns {
    if (item.class === 'STAR') return visitStar(this.expressions, item, scope)
    const name = itemName(item)
    this.expressions.visit(item, scope, 'copy')
    return expandItem(item, {
      ...lineageOf(item),
      name,
      expression: item,
      origin: undefined,
      joinKey: undefined,
      isCandidate: false,
    })
  }

  condition(condition: Node, scope: FieldScope): void {
    this.expressions.visit(condition, scope, 'compute')
  }

  groupBy(query: Node, keys: readonly Node[], columns: Columns, scope: FieldScope): void {
    for (const key of keys) {
      if (integerOf(key) === undefined) this.expressions.visit(key, scope, 'group')
      else this.group([resultColumn(columns, key)])
    }
    if (query['aggregate_handling'] === 'FORCE_AGGREGATES') this.group(columns)
  }

  modifiers(query: Node, columns: Columns, scope: FieldScope): void {
    for (const modifier of (query['modifiers'] ?? []) as Node[]) {
      const keys = (modifier['distinct_on_targets'] ?? []) as Node[]
      if (modifier.type === 'DISTINCT_MODIFIER' && keys.length === 0) this.group(columns)
      for (const key of keys) {
        const column = resultColumn(columns, key)
        if (column === undefined) this.expressions.visit(key, scope, 'group')
        else this.group([column])
      }
      this.expressions.visitAll([modifier['limit'], modifier['offset']], scope, 'compute')
    }
    visitOrderBy(this.expressions, query, scope, columns)
  }

  setOperation(
    query: Node,
    visited: readonly { node: Node; columns: Columns }[],
    scope: FieldScope,
  ): Columns {
    const aligned =
      alignOperands(
        query,
        visited.map(({ columns }) => columns),
      ) ?? []
    const typed = new Set(
      aligned.flatMap(({ inputs }) => (mergeLineages(inputs).field ? inputs : [])),
    )
    // DuckDB would parse the text of the other operands as JSON.
    const operands = visited.map(({ node, columns }) =>
      replaceColumns(node, columns, (value, column) => {
        const { field } = column
        if (field && !typed.has(column) && !field.declared && !isInside(field.origins())) {
          this.converter.mixedToText(value)
        }
      }),
    )
    const columns = alignOperands(query, operands)?.map(
      ({ name, inputs }): ScopeColumn => ({
        ...mergeLineages(inputs),
        name,
        origin: inputs.find(({ origin }) => origin)?.origin,
      }),
    ) ?? [unknownColumns]
    const isAll = query['setop_all'] === true && String(query['setop_type']).startsWith('UNION')
    if (!isAll) this.group(operands.flat())
    for (const { name, field } of operands.flat()) {
      if (findNamed(columns, name)?.field === undefined) this.converter.output(field, true)
    }
    this.modifiers(query, columns, scope)
    return columns
  }

  /** A column keeps the lineage of the first operand if the second one has the same fields in it. */
  recursiveCte(
    query: Node,
    anchor: Columns,
    visit: (step: Node, columns: Columns) => Columns,
  ): Columns {
    const shapes = (lineage: Lineage | undefined) =>
      flattenLineage(lineage).flatMap(
        ({ field }) => field?.origins().map(({ shape }) => shape) ?? [],
      )
    const next = visit(structuredClone(query['right'] as Node), anchor)
    const isStable = anchor.every((column, i) =>
      shapes(next[i]).every(shape => shapes(column).includes(shape)),
    )
    const columns = anchor.map((column, i) => {
      const merged = mergeLineages([column, next[i]])
      const isKnown = (isStable && !column.isNull) || column.strings !== undefined
      return isUnknown(column) ? column : { ...(isKnown ? merged : {}), name: column.name }
    })
    visit(query['right'] as Node, columns)
    return columns
  }

  write({ node, outer, target, inputs, clauses }: Write<ScopeColumn>): void {
    const { expressions } = this
    if (node['source'] !== undefined) readAllColumns(inputs)
    // No scan checks the values of `excluded` and of RETURNING, so their objects stay JSON.
    const written = [
      ...target.columns.flatMap(({ name, strings }) =>
        strings ? { name, strings: { ...strings, isUnchecked: true } } : [],
      ),
      unknownColumns,
    ]
    const updates = clauses.map(({ update = {}, scope }) => ({ node: update, scope }))
    for (const { node: clause, scope: own } of [...clauses, ...updates]) {
      const scope = { ...own, tables: [...own.tables, { name: 'excluded', columns: written }] }
      expressions.visitAll(clause['condition'], scope, 'compute')
      for (const value of (clause['expressions'] ?? []) as Node[]) {
        expressions.visitAssigned(value, scope)
      }
    }
    expressions.visitAll(node['returning_list'], innerScope(outer, tableOf('', written)), 'copy')
  }

  private group(columns: readonly (ScopeColumn | undefined)[]): void {
    for (const column of columns) this.converter.group(column)
  }
}
