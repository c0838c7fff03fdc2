// Follows the fields of relations through the clauses of a statement, and gives each the type that its use needs.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { becomesNestedType } from '../file-objects.ts'
import type { TypedRelation } from '../relations.ts'
import {
  columnRef,
  ctesOf,
  functionCall,
  integerOf,
  isNull,
  isWrite,
  type Node,
  pathOf,
  replace,
  selectOf,
  star,
  stringOf,
} from '../syntax/nodes.ts'
import { addNeed } from './checks.ts'
import { type ExpressionContext, ExpressionVisitor } from './expressions.ts'
import {
  combined,
  commonNames,
  type Field,
  findColumn,
  findTable,
  innerScope,
  joined,
  noSources,
  renamed,
  resolve,
  type Scope,
  type ScopeColumn,
  type Sources,
  tableOf,
  unknownColumns,
} from './scope.ts'
import { FieldConverter, nameOf, typeOfField } from './typed-fields.ts'

type Columns = readonly ScopeColumn[]

const jsonEachColumns = ['key', 'value', 'type', 'atom', 'id', 'parent', 'fullkey', 'path']

export interface FieldOptions {
  readonly relations: readonly TypedRelation[]
  readonly values: readonly SqlParameter[]
  /** Whether the result's types are kept, as by Parquet. The objects and arrays of files are then structs and lists. */
  readonly keepsTypes: boolean
}

/** Rewrites the statement, and notes in each relation's inference what its scans must check. */
export function convertFields(statement: Node, options: FieldOptions): FieldConverter {
  const visitor = new StatementVisitor(options, new FieldConverter(statement))
  const columns = visitor.subquery(statement, { ...noSources, parent: undefined, ctes: new Map() })
  for (const { field } of columns) visitor.converter.output(field)
  if (options.keepsTypes && !isWrite(statement))
    visitor.convertResult(statement, columns, becomesNestedType)
  visitor.checkSpellings(isWrite(statement))
  return visitor.converter
}

class StatementVisitor implements ExpressionContext {
  readonly converter: FieldConverter
  readonly values: readonly SqlParameter[]
  private readonly relations: readonly TypedRelation[]
  private readonly expressions: ExpressionVisitor

  constructor({ relations, values }: FieldOptions, converter: FieldConverter) {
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
    if (query.type === 'RECURSIVE_CTE_NODE')
      ctes.set(String(query['cte_name']).toLowerCase(), [unknownColumns])
    const children = (query['children'] ?? [query['left'], query['right']]) as Node[]
    const operands = children.map(child => this.subquery(child, scope))
    const isByName = query['setop_type'] === 'UNION_BY_NAME'
    const columns =
      query.type === 'SET_OPERATION_NODE' ? combined(operands, isByName) : [unknownColumns]
    const isAll = query['setop_all'] === true && String(query['setop_type']).startsWith('UNION')
    for (const { name, field } of operands.flat()) {
      if (!isAll) this.converter.group(field)
      if (findColumn(columns, name)?.field === undefined) this.converter.output(field, true)
    }
    this.modifiers(query, innerScope(scope, noSources), columns)
    return columns
  }

  readsAll(columns: Columns): void {
    for (const { origin } of columns)
      if (origin !== undefined) addNeed(origin.inference.needs, origin.inference.record, 'members')
  }

  /** Wraps a query so that the chosen objects and arrays among its columns are structs and lists. */
  convertResult(query: Node, columns: Columns, isChosen: (field: Field) => boolean): void {
    const replace_list = columns.flatMap(column => {
      const { name, field } = column
      if (
        field === undefined ||
        field.declared === 'column' ||
        findColumn(columns, name) !== column
      )
        return []
      if (name === '' || !/^(object|array)$/.test(typeOfField(field)) || !isChosen(field)) return []
      const value = columnRef(name)
      this.converter.convert(value, field, 'keep')
      return { key: name, value }
    })
    if (replace_list.length === 0) return
    replace(query, node =>
      selectOf([{ ...star(), replace_list }], { type: 'SUBQUERY', subquery: { node } }),
    )
  }

  /** A field with several spellings has a column for each, and one alone misses the records with another. */
  checkSpellings(isError: boolean): void {
    const named = new Set(this.converter.named.map(({ shape }) => shape))
    for (const origin of this.converter.named) {
      const { name, parent = origin.shape } = origin.shape
      const spellings = parent.spellingsOf(name)
      if (spellings.every(spelling => named.has(parent.member(spelling)))) continue
      const list = spellings.map(each => JSON.stringify(each)).join(' and ')
      const message = `${nameOf([origin])} is read with only one of its spellings ${list}`
      const hint = 'combine them with coalesce(); DESCRIBE lists the columns'
      if (isError) throw sqlError('ambiguousColumn', message, hint)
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
        columns.push(...this.star(item, scope))
        continue
      }
      const name = item.alias || (item['column_names'] as string[] | undefined)?.at(-1) || ''
      const column = { name, isNull: isNull(item), field: expressions.visit(item, scope, 'copy') }
      columns.push(column)
      if (item.alias) aliases.push(column)
      if (hasManyColumns(item)) columns.push(unknownColumns)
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
    for (const column of columns) this.converter.group(column?.field)
  }

  private modifiers(query: Node, scope: Scope, columns: Columns): void {
    for (const modifier of (query['modifiers'] ?? []) as Node[]) {
      const keys = (modifier['distinct_on_targets'] ?? []) as Node[]
      if (modifier.type === 'DISTINCT_MODIFIER' && keys.length === 0) this.group(columns)
      for (const key of keys)
        if (columnAt(columns, key) === undefined) this.expressions.visit(key, scope, 'group')
        else this.group([columnAt(columns, key)])
      for (const { expression } of (modifier['orders'] ?? []) as { expression: Node }[]) {
        if (expression.class === 'STAR') continue
        const { name = '', field } = columnAt(columns, expression) ?? {}
        const isInput = field !== undefined && findColumn(scope.columns, name)?.field === field
        if (columnAt(columns, expression) === undefined)
          this.expressions.visit(expression, scope, 'order')
        else if (
          field !== undefined &&
          field.declared !== 'column' &&
          typeOfField(field) !== 'null'
        ) {
          // Only a column of the input can be converted here. The plan shows if another one is ordered as JSON.
          const key = columnRef(name)
          this.converter.convert(key, field, 'order')
          if (isInput) replace(expression, () => key)
        }
      }
      this.expressions.visitAll([modifier['limit'], modifier['offset']], scope, 'compute')
    }
  }

  star(star: Node, scope: Scope): Columns {
    const table = star['relation_name'] as string | undefined
    const columns = table ? findTable(scope, table) : scope.columns
    const replaced = (star['replace_list'] ?? []) as { key: string; value: Node }[]
    const excluded = (star['exclude_list'] ?? []) as string[]
    const isPlain = replaced.length + excluded.length === 0
    if (columns === undefined && isPlain && resolve(scope, [table ?? ''])?.column.field) {
      replace(star, () => functionCall('unnest', columnRef(table as string)))
      this.expressions.visit(star, scope, 'copy')
    }
    if (columns === undefined) return [unknownColumns]
    this.readsAll(columns)
    const replacements = replaced.map(({ key, value }) => ({
      name: key,
      field: this.expressions.visit(value, scope, 'copy'),
    }))
    const renames = (star['rename_list'] ?? []) as { key: { column: string }; value: string }[]
    const selected = columns
      .filter(({ name }) => !excluded.some(each => each.toLowerCase() === name.toLowerCase()))
      .map(column => {
        const rename = renames.find(
          ({ key }) => key.column.toLowerCase() === column.name.toLowerCase(),
        )
        return {
          ...(findColumn(replacements, column.name) ?? column),
          name: rename?.value ?? column.name,
        }
      })
      .map(column => (column.name === unknownColumns.name ? unknownColumns : column))
    if (star['columns'] !== true && !(star['qualified_exclude_list'] as Node[] | undefined)?.length)
      return selected
    // DuckDB chooses among these, and may apply any function to them.
    const pattern = stringOf((star['expr'] ?? {}) as Node) ?? ''
    const names = /^[\w|^$]*$/.test(pattern) ? new RegExp(pattern, 'i') : /^/
    for (const { name, field } of selected) if (names.test(name)) this.converter.output(field)
    return [unknownColumns]
  }

  private from(table: Node | undefined, scope: Scope): Sources {
    if (table === undefined || table.type === 'EMPTY') return noSources
    if (table.type !== 'JOIN') {
      const columns = renamed(this.columnsOf(table, scope), table['column_name_alias'])
      return tableOf(table.alias || pathOf(table).at(-1) || '', columns)
    }
    const left = this.from(table['left'] as Node, scope)
    const right = this.from(table['right'] as Node, innerScope(scope, left))
    this.join(table, left, right, scope, table['condition'])
    const sources = joined(table, left, right)
    return table.alias ? tableOf(table.alias, sources.columns) : sources
  }

  private join(join: Node, left: Sources, right: Sources, scope: Scope, condition: unknown): void {
    for (const name of commonNames(join, left, right))
      this.group([findColumn(left.columns, name), findColumn(right.columns, name)])
    this.expressions.visitAll(condition, innerScope(scope, joined({}, left, right)), 'compute')
  }

  private columnsOf(table: Node, scope: Scope): Columns {
    const { expressions } = this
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
        if (query !== undefined) this.convertResult(query, this.subquery(query, scope), () => true)
        if (table['show_type'] === 'DESCRIBE')
          for (const each of [...warnings].slice(count)) warnings.delete(each)
        return [unknownColumns]
      }
      case 'PIVOT': {
        const sources = this.from(table['source'] as Node, scope)
        const keys = (table['pivots'] as Node[]).map(pivot => pivot['pivot_expressions'])
        this.readsAll(sources.columns)
        expressions.visitAll([table['aggregates'], keys], innerScope(scope, sources), 'compute')
        return [unknownColumns]
      }
      default: {
        expressions.visitAll([table['function'], table['values']], scope, 'compute')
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
        return names?.map(each => ({ name: each })) ?? [unknownColumns]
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
    for (const table of [
      write['from_table'],
      write['source'],
      write['using_clauses'],
    ].flat() as Node[]) {
      const right = this.from(table, outer)
      if (table !== undefined && table === write['source']) {
        this.join(write, sources, right, outer, write['join_condition'])
        this.readsAll(right.columns)
      }
      sources = joined({}, sources, right)
    }
    // No scan checks the values of `excluded` and of RETURNING, so they stay JSON.
    const tables = [...sources.tables, ['excluded', [unknownColumns]] as const]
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
    expressions.visitAll(
      write['returning_list'],
      innerScope(outer, tableOf('', [unknownColumns])),
      'copy',
    )
    return []
  }
}

function scopeColumnsOf({ columns, definition, inference }: TypedRelation): Columns {
  return columns.map(({ name, type, field }): ScopeColumn => {
    if (field === undefined || inference === undefined) return { name, type }
    const origins = () => [{ inference, shape: inference.record.member(field.name) }]
    const isJson = type === 'JSON'
    if (definition !== undefined)
      return { name, type, field: isJson ? { origins, isJson, declared: 'column' } : undefined }
    const inferred = { origins, isJson }
    const isTyped = !isJson && /^[A-Z]/.test(typeOfField(inferred))
    return { name, type, origin: origins()[0], field: isTyped ? undefined : inferred }
  })
}

/** The column of the result that a position or a bare name stands for. */
function columnAt(columns: Columns, key: Node): ScopeColumn | undefined {
  const [name, ...rest] = (key['column_names'] ?? []) as string[]
  const position = integerOf(key)
  if (position === undefined)
    return name && rest.length === 0 ? findColumn(columns, name) : undefined
  return columns.slice(0, position).includes(unknownColumns) ? undefined : columns[position - 1]
}

/** `unnest` of a struct, and any expression with `COLUMNS(…)`. */
const hasManyColumns = (item: Node): boolean =>
  /"function_name":"un(nest|list)"|"columns":true/i.test(JSON.stringify(item))
