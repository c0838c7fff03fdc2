// Follows the fields of relations through the clauses of a statement, and gives each the type that its use needs.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { becomesNestedType, hasAbsentMembers } from '../file-objects.ts'
import type { TypedRelation } from '../relations.ts'
import {
  argumentsOf,
  columnRef,
  ctesOf,
  integerOf,
  isWrite,
  type Node,
  nodesOf,
  pathOf,
  replace,
  selectFrom,
  star,
} from '../syntax/nodes.ts'
import { type ExpressionContext, ExpressionVisitor } from './expressions.ts'
import {
  type Field,
  flattenLineage,
  type Lineage,
  lineageOf,
  mergeLineages,
  plainJson,
  type ScopeColumn,
  withLineage,
} from './lineage.ts'
import { columnAt, visitOrderBy } from './order-by.ts'
import {
  combined,
  commonNames,
  findColumn,
  innerScope,
  joined,
  noSources,
  renamed,
  type Scope,
  type Sources,
  someOf,
  tableOf,
  unknownColumns,
} from './scope.ts'
import { scopeColumnsOf } from './source-columns.ts'
import { expandItem, readAllColumns, visitStar } from './stars.ts'
import { convertToTime, needsTimeKey } from './times/time-fields.ts'
import { FieldConverter, isInside, nameOf, typeOfField } from './typed-fields.ts'
import { rewriteUsing } from './using-join.ts'

type Columns = readonly ScopeColumn[]

const jsonEachColumns = ['key', 'value', 'type', 'atom', 'id', 'parent', 'fullkey', 'path']

export interface FieldOptions {
  readonly relations: readonly TypedRelation[]
  readonly values: readonly SqlParameter[]
  /** Whether the result's types are kept, as by Parquet. The objects and arrays of files are then structs and lists. */
  readonly keepsTypes: boolean
  /** Whether it is the query of a `CREATE TABLE … AS`, described as it will be written. */
  readonly keepsJson: boolean
  /** Whether the result is written as text, as in CSV, so that the strings of a mix must have no quotes. */
  readonly isTextOutput: boolean
  /** By table reference, the columns of the files that DuckDB reads itself. */
  readonly fileColumns: ReadonlyMap<Node, Columns>
}

/** Rewrites the statement, and notes in each relation's inference what its scans must check. */
export function convertFields(statement: Node, options: FieldOptions): FieldConverter {
  const visitor = new StatementVisitor(options, new FieldConverter(statement, options.keepsJson))
  const columns = visitor.subquery(statement, { ...noSources, parent: undefined, ctes: new Map() })
  for (const { field } of columns) visitor.converter.output(field)
  if (options.keepsTypes && !isWrite(statement)) {
    visitor.convertResult(statement, columns, becomesNestedType)
    for (const { name, field } of columns) {
      if (
        name === '' ||
        !field ||
        field.declared ||
        !becomesNestedType(field) ||
        !hasAbsentMembers(field)
      )
        continue
      visitor.converter.warnings.add(
        `the objects of ${nameOf(field.origins())} become structs, in which an absent member is null; ` +
          `cast it with ::json to keep them`,
      )
    }
  }
  if (options.isTextOutput) {
    replaceColumns(statement, columns, (value, { field }) => {
      if (field && !field.declared && !isInside(field.origins())) {
        visitor.converter.mixedToText(value)
      }
    })
  }
  visitor.checkSpellings(isWrite(statement))
  return visitor.converter
}

class StatementVisitor implements ExpressionContext {
  readonly converter: FieldConverter
  readonly values: readonly SqlParameter[]
  private readonly relations: readonly TypedRelation[]
  private readonly expressions: ExpressionVisitor
  private readonly fileColumns: FieldOptions['fileColumns']
  private aliasCount = 0

  constructor({ relations, values, fileColumns }: FieldOptions, converter: FieldConverter) {
    this.fileColumns = fileColumns
    this.converter = converter
    this.relations = relations
    this.values = values
    this.expressions = new ExpressionVisitor(this)
  }

  subquery(query: Node, outer: Scope): Columns {
    const ctes = new Map(outer.ctes)
    const scope = { ...outer, ctes }
    for (const { name, aliases, query: cte } of ctesOf(query))
      ctes.set(name.toLowerCase(), renamed(this.subquery(cte, scope), aliases))
    if (query.type === 'SELECT_NODE') return this.select(query, scope)
    if (isWrite(query)) return this.write(query, scope)
    if (query.type === 'RECURSIVE_CTE_NODE') return this.recursive(query, scope)
    const children = (query['children'] ?? [query['left'], query['right']]) as Node[]
    const visited = children.map(child => this.subquery(child, scope))
    const isByName = query['setop_type'] === 'UNION_BY_NAME'
    const merged = combined(visited, isByName)
    // DuckDB would parse the text of the other operands as JSON.
    const operands = visited.map((own, i) =>
      replaceColumns(children[i] as Node, own, (value, column) => {
        const { field } =
          (isByName ? findColumn(merged, column.name) : merged[own.indexOf(column)]) ?? {}
        if (
          field === undefined &&
          column.field &&
          !column.field.declared &&
          !isInside(column.field.origins())
        ) {
          this.converter.mixedToText(value)
        }
      }),
    )
    const columns = combined(operands, isByName)
    const isAll = query['setop_all'] === true && String(query['setop_type']).startsWith('UNION')
    if (!isAll) this.group(operands.flat())
    for (const { name, field } of operands.flat()) {
      if (findColumn(columns, name)?.field === undefined) this.converter.output(field, true)
    }
    this.modifiers(query, innerScope(scope, noSources), columns)
    return columns
  }

  /** A column keeps the lineage of the first operand if the second one has the same fields in it. */
  private recursive(query: Node, scope: Scope): Columns {
    const anchor = renamed(this.subquery(query['left'] as Node, scope), query['aliases'])
    const visit = (step: Node, columns: Columns): Columns =>
      this.subquery(step, {
        ...scope,
        ctes: new Map(scope.ctes).set(String(query['cte_name']).toLowerCase(), columns),
      })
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
      return column === unknownColumns ? column : { ...(isKnown ? merged : {}), name: column.name }
    })
    visit(query['right'] as Node, columns)
    return columns
  }

  /** Wraps a query so that the chosen objects and arrays among its columns are structs and lists. */
  convertResult(query: Node, columns: Columns, isChosen: (field: Field) => boolean): void {
    replaceColumns(query, columns, (value, { field }) => {
      if (field === undefined || field.declared === 'column') return
      if (/^(object|array)$/.test(typeOfField(field)) && isChosen(field)) {
        this.converter.convert(value, field, 'keep')
      }
    })
  }

  /** A field with several spellings has a column for each, and one alone misses the records with another. */
  checkSpellings(writes: boolean): void {
    const named = new Set(this.converter.named.map(({ shape }) => shape))
    for (const origin of this.converter.named) {
      const { name, parent = origin.shape } = origin.shape
      const spellings = parent.spellingsOf(name)
      const { written = name } = origin
      const meansOther = written !== name && spellings.includes(written)
      if (spellings.every(spelling => named.has(parent.member(spelling)))) continue
      const list = spellings.map(each => JSON.stringify(each)).join(' and ')
      const message = `${nameOf([origin])} is read with only one of its spellings ${list}`
      const hint = 'combine them with coalesce(), or read one with ->>; DESCRIBE lists the columns'
      if (writes || meansOther || origin.shape.isSpelledDifferently) {
        throw sqlError('ambiguousColumn', message, hint)
      }
      this.converter.warnings.add(`${message}; ${hint}`)
    }
  }

  private select(query: Node, outer: Scope): Columns {
    const { expressions } = this
    const columns: ScopeColumn[] = []
    const aliases: ScopeColumn[] = []
    const scope = { ...innerScope(outer, this.from(query['from_table'] as Node, outer)), aliases }
    for (const item of query['select_list'] as Node[]) {
      if (item.class === 'STAR') {
        columns.push(...visitStar(expressions, item, scope))
        continue
      }
      const name = item.alias || (item['column_names'] as string[] | undefined)?.at(-1) || ''
      expressions.visit(item, scope, 'copy')
      const column = {
        ...lineageOf(item),
        name,
        expression: item,
        origin: undefined,
        joinKey: undefined,
        isCandidate: false,
      }
      columns.push(...expandItem(item, column))
      if (item.alias) aliases.push(column)
    }
    expressions.visitAll(query['where_clause'], scope, 'compute')
    for (const key of (query['group_expressions'] ?? []) as Node[])
      if (integerOf(key) === undefined) expressions.visit(key, scope, 'group')
      else this.group([columnAt(columns, key)])
    if (query['aggregate_handling'] === 'FORCE_AGGREGATES') this.group(columns)
    expressions.visitAll(
      [query['having'], query['qualify']],
      { ...scope, prefersAliases: true },
      'compute',
    )
    this.modifiers(query, scope, columns)
    return columns
  }

  private group(columns: readonly (ScopeColumn | undefined)[]): void {
    for (const column of columns) this.converter.group(column)
  }

  private modifiers(query: Node, scope: Scope, columns: Columns): void {
    for (const modifier of (query['modifiers'] ?? []) as Node[]) {
      const keys = (modifier['distinct_on_targets'] ?? []) as Node[]
      if (modifier.type === 'DISTINCT_MODIFIER' && keys.length === 0) this.group(columns)
      for (const key of keys)
        if (columnAt(columns, key) === undefined) this.expressions.visit(key, scope, 'group')
        else this.group([columnAt(columns, key)])
      this.expressions.visitAll([modifier['limit'], modifier['offset']], scope, 'compute')
    }
    visitOrderBy(this.expressions, query, scope, columns)
  }

  private from(table: Node | undefined, scope: Scope): Sources {
    if (table === undefined || table.type === 'EMPTY') return noSources
    if (table.type !== 'JOIN') {
      const columns = renamed(this.columnsOf(table, scope), table['column_name_alias'])
      return tableOf(table.alias || pathOf(table).at(-1) || '', columns)
    }
    // An ON condition in place of USING needs their names.
    for (const side of [table['left'], table['right']] as Node[]) {
      const hasUsing =
        table['ref_type'] === 'NATURAL' || (table['using_columns'] as string[] | undefined)?.length
      if (hasUsing && side.type === 'SUBQUERY') {
        side.alias ||= `logloom subquery ${this.aliasCount++}`
      }
    }
    const left = this.from(table['left'] as Node, scope)
    const right = this.from(table['right'] as Node, innerScope(scope, left))
    const sources = rewriteUsing(table, left, right)
    this.join(table, left, right, scope, table['condition'])
    return table.alias ? tableOf(table.alias, sources.columns) : sources
  }

  private join(join: Node, left: Sources, right: Sources, scope: Scope, condition: unknown): void {
    for (const name of commonNames(join, left, right))
      this.group([findColumn(left.columns, name), findColumn(right.columns, name)])
    this.expressions.visitAll(condition, innerScope(scope, joined({}, left, right)), 'compute')
  }

  private columnsOf(table: Node, scope: Scope): Columns {
    const { expressions } = this
    const file = this.fileColumns.get(table)
    if (file !== undefined) return file
    switch (table.type ?? '') {
      case 'BASE_TABLE': {
        const path = pathOf(table)
        const name = path.at(-1)?.toLowerCase() ?? ''
        const isOurs = path.slice(0, -1).every(each => /^(memory|public)$/i.test(each))
        const relation = this.relations.find(each => isOurs && each.name.toLowerCase() === name)
        const cte = path.length === 1 ? scope.ctes.get(name) : undefined
        return cte ?? (relation === undefined ? [unknownColumns] : scopeColumnsOf(relation))
      }
      case 'SUBQUERY':
        return this.subquery((table['subquery'] as Node)['node'] as Node, scope)
      case 'SHOW_REF': {
        const query = table['query'] as Node | undefined
        const { warnings } = this.converter
        const count = warnings.size
        if (query === undefined) return [unknownColumns]
        const columns = this.subquery(query, scope)
        this.convertResult(query, columns, () => true)
        if (table['show_type'] === 'SUMMARY') {
          replaceColumns(query, columns, (value, { strings }) => {
            if (needsTimeKey(strings)) convertToTime(value, strings)
          })
        }
        if (table['show_type'] === 'DESCRIBE')
          for (const each of [...warnings].slice(count)) warnings.delete(each)
        return [unknownColumns]
      }
      case 'PIVOT': {
        const sources = this.from(table['source'] as Node, scope)
        const keys = (table['pivots'] as Node[]).map(pivot => pivot['pivot_expressions'])
        readAllColumns(sources.columns)
        expressions.visitAll([table['aggregates'], keys], innerScope(scope, sources), 'compute')
        const [name] = (table['unpivot_names'] ?? []) as string[]
        if (name === undefined) return someOf(sources.columns)
        const unpivoted = [...nodesOf(table['pivots'])].flatMap(node => {
          if (node.class === 'STAR') return visitStar(expressions, node, innerScope(scope, sources))
          return findColumn(sources.columns, String(node['column_names'] ?? node['value'])) ?? []
        })
        const values = mergeLineages(unpivoted.filter(column => column !== unknownColumns))
        return someOf([{ ...values, name }, ...sources.columns])
      }
      default: {
        if (table['function'] !== undefined) expressions.fieldOf(table['function'] as Node, scope)
        expressions.visitAll(table['values'], scope, 'compute')
        const [row] = (table['values'] ?? []) as Node[][]
        const name = String(
          (table['function'] as Node | undefined)?.['function_name'],
        ).toLowerCase()
        const aliases = (table['column_name_alias'] ?? []) as string[]
        const names =
          row?.map((_, i) => `col${i}`) ??
          (/^json_(each|tree)$/.test(name) ? jsonEachColumns : undefined) ??
          (/^(unnest|range|generate_series)$/.test(name)
            ? [name, 'ordinality'].slice(0, Math.max(1, aliases.length))
            : undefined)
        const lineageAt = (i: number): Lineage | undefined => {
          if (row !== undefined) {
            return mergeLineages((table['values'] as Node[][]).map(each => lineageOf(each[i])))
          }
          if (name.startsWith('json')) return names?.[i] === 'value' ? plainJson : undefined
          return name === 'unnest' && i === 0
            ? lineageOf(argumentsOf(table['function'] as Node)[0]).items
            : undefined
        }
        return names?.map((each, i) => ({ ...lineageAt(i), name: each })) ?? [unknownColumns]
      }
    }
  }

  private write(write: Node, outer: Scope): Columns {
    const { expressions } = this
    const source = (write['select_statement'] as Node | undefined)?.['node'] as Node | undefined
    if (source !== undefined) this.subquery(source, outer)
    const target =
      write.type === 'INSERT_QUERY_NODE' ? write['table_ref'] : (write['target'] ?? write['table'])
    let sources = this.from(target as Node | undefined, outer)
    // No scan checks the values of `excluded` and of RETURNING, so their objects stay JSON.
    const written = [
      ...sources.columns.flatMap(({ name, strings }) =>
        strings ? { name, strings: { ...strings, isUnchecked: true } } : [],
      ),
      unknownColumns,
    ]
    for (const table of [
      write['from_table'],
      write['source'],
      write['using_clauses'],
    ].flat() as Node[]) {
      const right = this.from(table, outer)
      if (table !== undefined && table === write['source']) {
        rewriteUsing(write, sources, right)
        this.join(write, sources, right, outer, write['join_condition'])
        readAllColumns(right.columns)
      }
      sources = joined({}, sources, right)
    }
    const tables = [...sources.tables, ['excluded', written] as const]
    const scope = innerScope(outer, { ...sources, tables })
    const actions = ((write['actions'] ?? []) as { value: Node[] }[]).flatMap(({ value }) => value)
    const conflict = write['on_conflict_info'] as Node | undefined
    const updates = [write, conflict ?? {}, ...actions].map(
      each => each['set_info'] ?? each['update_info'] ?? {},
    )
    for (const clause of [write, conflict ?? {}, ...actions, ...(updates as Node[])]) {
      expressions.visitAll(clause['condition'], scope, 'compute')
      for (const value of (clause['expressions'] ?? []) as Node[])
        expressions.visitAssigned(value, scope)
    }
    expressions.visitAll(write['returning_list'], innerScope(outer, tableOf('', written)), 'copy')
    return []
  }
}

/** Wraps a query if `convert` rewrites a reference to one of its columns. @returns its columns afterwards */
function replaceColumns(
  query: Node,
  columns: Columns,
  convert: (value: Node, column: ScopeColumn) => void,
): Columns {
  const replace_list: { key: string; value: Node }[] = []
  const converted = columns.map(column => {
    const { name } = column
    if (name === '' || findColumn(columns, name) !== column || column.isCandidate) return column
    const value = withLineage(columnRef(name), column)
    convert(value, column)
    if (value.class === 'COLUMN_REF') return column
    replace_list.push({ key: name, value })
    return { ...lineageOf(value), name }
  })
  if (replace_list.length > 0) {
    replace(query, node => selectFrom([{ ...star(), replace_list }], node))
  }
  return converted
}
