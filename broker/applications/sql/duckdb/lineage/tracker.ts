// Tracks column lineage: walks the queries, tables and clauses of a statement, and builds the scope of each expression.
// Two analyses (analysis.ts) run on it: ../file-columns/ before the files of a statement are read, and ../types/ once
// all its tables have types.

import type { TypedRelation } from '../relations.ts'
import { ctesOf, isWrite, type Node, pathOf } from '../syntax/nodes.ts'
import { SelectList } from './aliases.ts'
import type { Analysis, WriteClause } from './analysis.ts'
import { findNamed, isUnknown, type Named } from './columns.ts'
import { crossJoin, joinKeysOf, mergeKeys } from './joins.ts'
import { innerScope, isOwnSchema, noSources, type Scope, type Sources, tableOf } from './scope.ts'

const jsonEachColumns = ['key', 'value', 'type', 'atom', 'id', 'parent', 'fullkey', 'path']

export class LineageTracker<C extends Named> {
  private readonly analysis: Analysis<C>
  private readonly relations: readonly TypedRelation[]
  private readonly files: ReadonlyMap<Node, readonly C[]>

  /** @param files the columns of the table references that are files */
  constructor(
    analysis: Analysis<C>,
    relations: readonly TypedRelation[],
    files: ReadonlyMap<Node, readonly C[]>,
  ) {
    this.analysis = analysis
    this.relations = relations
    this.files = files
  }

  /** Visits a query or a write. @returns the columns of a query's result */
  query(query: Node, outer: Scope<C>): readonly C[] {
    const scope = this.withCtes(query, outer)
    if (query.type === 'SELECT_NODE') return this.select(query, scope)
    if (isWrite(query)) return this.write(query, scope)
    if (query.type === 'RECURSIVE_CTE_NODE') {
      const anchor = this.rename(this.query(query['left'] as Node, scope), query['aliases'])
      return this.analysis.recursiveCte(query, anchor, (step, columns) =>
        this.query(step, withCte(scope, String(query['cte_name']), columns)),
      )
    }
    const children = (query['children'] ?? [query['left'], query['right']]) as Node[]
    const operands = children.map(node => ({ node, columns: this.query(node, scope) }))
    return this.analysis.setOperation(query, operands, innerScope(scope, noSources))
  }

  /** Visits the CTEs of a query or a write. */
  withCtes(statement: Node, outer: Scope<C>): Scope<C> {
    return ctesOf(statement).reduce(
      (scope, { name, aliases, query }) =>
        withCte(scope, name, this.rename(this.query(query, scope), aliases)),
      outer,
    )
  }

  /** Visits a table reference. The parser turns a join with an alias into a subquery. */
  from(table: Node | undefined, scope: Scope<C>): Sources<C> {
    if (table === undefined || table.type === 'EMPTY') return noSources
    if (table.type !== 'JOIN') {
      const columns = (this.files.get(table) ?? this.table(table, scope)).map(
        column => this.analysis.tableColumn?.(column) ?? column,
      )
      const name = table.alias || pathOf(table).at(-1) || ''
      return tableOf(name, this.rename(columns, table['column_name_alias']))
    }
    this.analysis.enterJoin?.(table)
    const left = this.from(table['left'] as Node, scope)
    const right = this.from(table['right'] as Node, innerScope(scope, left))
    const joined = this.join(table, left, right, scope)
    return /SEMI|ANTI/.test(String(table['join_type'])) ? left : joined
  }

  private join(join: Node, left: Sources<C>, right: Sources<C>, scope: Scope<C>): Sources<C> {
    const [both, keys] = [crossJoin(left, right), joinKeysOf(join, left, right)]
    const merged = this.analysis.joinKeys(join, keys, left, right)
    this.condition(join['condition'] ?? join['join_condition'], innerScope(scope, both))
    return mergeKeys(both, keys, merged)
  }

  private table(table: Node, scope: Scope<C>): readonly C[] {
    const { analysis } = this
    switch (table.type ?? '') {
      case 'BASE_TABLE': {
        const [schema, name] = [pathOf(table).slice(0, -1), pathOf(table).at(-1)]
        const cte = schema.length === 0 ? findNamed(scope.ctes, name) : undefined
        const relation = isOwnSchema(schema) ? findNamed(this.relations, name) : undefined
        return cte?.columns ?? (relation ? analysis.relation(relation) : analysis.unknown([], []))
      }
      case 'SUBQUERY':
        return this.query((table['subquery'] as Node)['node'] as Node, scope)
      case 'EXPRESSION_LIST': {
        const rows = table['values'] as Node[][]
        return analysis.valuesList(rows, rows[0]?.map((_, i) => `col${i}`) ?? [], scope)
      }
      case 'TABLE_FUNCTION':
        return analysis.tableFunction(table['function'] as Node, functionColumns(table), scope)
      case 'PIVOT': {
        const sources = this.from(table['source'] as Node, scope)
        return analysis.pivot(table, innerScope(scope, sources))
      }
      default: {
        const query = table.type === 'SHOW_REF' ? (table['query'] as Node | undefined) : undefined
        if (query !== undefined) analysis.describe(table, () => this.query(query, scope))
        return analysis.unknown([], [])
      }
    }
  }

  private select(query: Node, outer: Scope<C>): readonly C[] {
    const { analysis } = this
    const list = new SelectList(innerScope(outer, this.from(query['from_table'] as Node, outer)))
    const { scope, columns } = list
    for (const item of query['select_list'] as Node[]) {
      list.add(item, () => analysis.item(item, scope))
    }
    const keys = (query['group_expressions'] ?? []) as Node[]
    const havingScope = query['having'] === undefined ? scope : list.havingScope(keys)
    this.condition(query['where_clause'], scope)
    analysis.groupBy(query, keys, columns, scope)
    this.condition(query['having'], havingScope)
    this.condition(query['qualify'], list.qualifyScope())
    analysis.modifiers(query, columns, scope)
    return columns
  }

  private write(node: Node, outer: Scope<C>): readonly C[] {
    const { select_statement, source, from_table, using_clauses, on_conflict_info } = node
    const query = (select_statement as Node | undefined)?.['node'] as Node | undefined
    const inserted = query && this.query(query, outer)
    const reference = typeof node['table'] === 'string' ? node['table_ref'] : node['table']
    const target = this.from((node['target'] ?? reference) as Node | undefined, outer)
    const others = ([source, from_table, using_clauses].flat() as (Node | undefined)[])
      .map(table => this.from(table, outer))
      .reduce(crossJoin)
    if (source !== undefined) this.join(node, target, others, outer)
    const clause = (own: Node, sources: Sources<C>): WriteClause<C> => ({
      node: own,
      update: (own['set_info'] ?? own['update_info']) as Node | undefined,
      scope: innerScope(outer, sources),
    })
    const all = crossJoin(target, others)
    const clauses = [
      ...([node, on_conflict_info ?? []].flat() as Node[]).map(each => clause(each, all)),
      // A row that is not matched has only the columns of the source.
      ...((node['actions'] ?? []) as { key: string; value: Node[] }[]).flatMap(({ key, value }) =>
        value.map(action => clause(action, key === 'WHEN_NOT_MATCHED_BY_TARGET' ? others : all)),
      ),
    ]
    this.analysis.write({ node, outer, target, inputs: inserted ?? others.columns, clauses })
    return []
  }

  private condition(condition: unknown, scope: Scope<C>): void {
    if (condition !== undefined) this.analysis.condition(condition as Node, scope)
  }

  /** As in `t(a, b)`. */
  private rename(columns: readonly C[], aliases: unknown = []): readonly C[] {
    const names = aliases as readonly string[]
    if (columns.slice(0, names.length).some(isUnknown)) return this.analysis.unknown(columns, names)
    return columns.map((column, i) => (i < names.length ? { ...column, name: names[i] } : column))
  }
}

const withCte = <C>(scope: Scope<C>, name: string, columns: readonly C[]): Scope<C> => ({
  ...scope,
  ctes: [{ name, columns }, ...scope.ctes],
})

function functionColumns(table: Node): string[] | undefined {
  const name = String((table['function'] as Node)['function_name']).toLowerCase()
  const ordinality = table['with_ordinality'] === 'WITH_ORDINALITY' ? ['ordinality'] : []
  if (/^json_(each|tree)$/.test(name)) return [...jsonEachColumns, ...ordinality]
  return /^(unnest|range|generate_series)$/.test(name) ? [name, ...ordinality] : undefined
}
