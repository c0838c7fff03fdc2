// Follows the columns of files through the clauses of a query.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import type { TypedRelation } from '../relations.ts'
import {
  columnRef,
  ctesOf,
  integerOf,
  type Node,
  nodesOf,
  pathOf,
  replace,
  stringOf,
} from '../syntax/nodes.ts'
import { ExpressionLineage } from './expression-lineage.ts'
import { addEquality, addUse, type Lineage, noLineage, unify, withSite } from './lineage.ts'
import {
  expandStar,
  findNamed,
  isUnknown,
  type LineageColumn,
  type LineageColumns,
  type LineageScope,
  type LineageTables,
  starColumn,
  toUnknown,
  withAliases,
} from './scope.ts'

export class QueryLineage {
  readonly expressions: ExpressionLineage
  private readonly files: ReadonlyMap<Node, LineageColumns>
  private readonly relations: readonly TypedRelation[]

  /** @param files the columns of the table references that are files */
  constructor(
    files: ReadonlyMap<Node, LineageColumns>,
    relations: readonly TypedRelation[],
    values: readonly SqlParameter[],
  ) {
    this.files = files
    this.relations = relations
    this.expressions = new ExpressionLineage((query, scope) => this.visit(query, scope), values)
  }

  /** @returns its columns, whose use the caller records */
  visit(query: Node, outer: LineageScope): LineageColumns {
    let scope = this.withCtes(query, outer)
    if (query.type === 'SELECT_NODE') return this.select(query, scope)
    const operands: LineageColumns[] = []
    for (const child of (query['children'] ??
      [query['left'], query['right']].filter(Boolean)) as Node[]) {
      const columns = withAliases(this.visit(child, scope), query['aliases'])
      operands.push(columns)
      if (query.type === 'RECURSIVE_CTE_NODE') {
        scope = { ...scope, ctes: [{ name: String(query['cte_name']), columns }, ...scope.ctes] }
      }
    }
    const all = operands.flat()
    if (all.some(isUnknown)) return [toUnknown(all)]
    const isByName = query['setop_type'] === 'UNION_BY_NAME'
    const named = isByName
      ? all.filter(column => findNamed(all, column.name) === column)
      : operands[0]
    return (named ?? []).map(({ name }, i) => ({
      ...unify(
        operands.flatMap(columns => (isByName ? findNamed(columns, name) : columns[i]) ?? []),
      ),
      name,
    }))
  }

  withCtes(statement: Node, outer: LineageScope): LineageScope {
    return ctesOf(statement).reduce((scope, { name, aliases, query }) => {
      const columns = withAliases(this.visit(query, scope), aliases)
      return { ...scope, ctes: [{ name, columns }, ...scope.ctes] }
    }, outer)
  }

  from(table: Node | undefined, scope: LineageScope): LineageTables {
    if (table === undefined || table.type === 'EMPTY') return { tables: [], columns: [] }
    let all = this.files.get(table)
    if (table.type === 'JOIN') {
      const left = this.from(table['left'] as Node, scope)
      const right = this.from(table['right'] as Node, { ...scope, ...left, parent: scope })
      const joined = this.join(table, left, right, scope)
      if (!table.alias) return joined
      all = joined.columns
    }
    const columns = withAliases(all ?? this.table(table, scope), table['column_name_alias'])
    return { columns, tables: [{ name: table.alias || pathOf(table).at(-1) || '', columns }] }
  }

  join(join: Node, left: LineageTables, right: LineageTables, scope: LineageScope): LineageTables {
    const tables = [...left.tables, ...right.tables]
    let columns = [...left.columns, ...right.columns]
    addUse(
      this.expressions.visitAll(join['condition'], { ...scope, tables, columns, parent: scope }),
      'compute',
    )
    const isNatural = join['ref_type'] === 'NATURAL'
    const names = isNatural
      ? left.columns.map(({ name }) => name)
      : ((join['using_columns'] ?? []) as string[])
    const type = String(join['join_type'])
    for (const name of names) {
      const [own, other] = [findNamed(left.columns, name), findNamed(right.columns, name)]
      if (isNatural && other === undefined) continue
      const pair = [own, other].map(column => withSite(column ?? noLineage, undefined))
      addEquality(pair)
      if (own === undefined || other === undefined) continue
      const merged = /FULL|OUTER/.test(type)
        ? { ...unify(pair), name }
        : type === 'RIGHT'
          ? other
          : own
      columns = columns
        .toSpliced(columns.lastIndexOf(other), 1)
        .map(column => (column === own ? merged : column))
    }
    return /SEMI|ANTI/.test(type) ? left : { tables, columns }
  }

  private table(table: Node, scope: LineageScope): LineageColumns {
    const { expressions } = this
    switch (table.type ?? '') {
      case 'BASE_TABLE': {
        const relation = findNamed(this.relations, pathOf(table).at(-1))
        return findNamed(scope.ctes, pathOf(table).join('.'))?.columns ?? relationColumns(relation)
      }
      case 'SUBQUERY':
        return this.visit((table['subquery'] as Node)['node'] as Node, scope)
      case 'SHOW_REF':
        if (table['query'] !== undefined) toUnknown(this.visit(table['query'] as Node, scope))
        return [toUnknown([])]
      case 'PIVOT':
        return this.pivot(table, {
          ...scope,
          ...this.from(table['source'] as Node, scope),
          parent: scope,
        })
      case 'EXPRESSION_LIST': {
        const rows = table['values'] as Node[][]
        return (rows[0] ?? []).map((_, i) => ({
          ...asColumn(unify(rows.map(row => expressions.visitAll(row[i], scope)))),
          name: `col${i}`,
        }))
      }
      default: {
        const name = String((table['function'] as Node | undefined)?.['function_name'])
        const result = expressions.visitAll(table['function'], scope)
        const isSingle =
          /^(unnest|range|generate_series)$/i.test(name) &&
          table['with_ordinality'] !== 'WITH_ORDINALITY'
        return [isSingle ? { ...result, name } : toUnknown([result])]
      }
    }
  }

  private pivot(pivot: Node, scope: LineageScope): LineageColumns {
    const { aggregates, groups = [], unpivot_names = [] } = pivot
    const pivots = pivot['pivots'] as Node[]
    const inputs = [...nodesOf([pivots, aggregates])].flatMap(node =>
      node.class === 'STAR'
        ? expandStar(node, scope)
        : (findNamed(
            scope.columns,
            (node['column_names'] as string[] | undefined)?.at(-1) ?? stringOf(node),
          ) ?? []),
    )
    const listed = (groups as string[]).flatMap(name => findNamed(scope.columns, name) ?? [])
    const kept =
      listed.length > 0 ? listed : scope.columns.filter(column => !inputs.includes(column))
    const [name, second] = unpivot_names as string[]
    if (name === undefined) {
      addUse(this.expressions.visitAll(pivots, scope), 'compute')
      return [...kept, toUnknown([this.expressions.visitAll(aggregates, scope)])]
    }
    const entries = pivots.flatMap(each => each['entries'] as Node[])
    const values = entries.flatMap(({ star_expr }) => {
      const column = findNamed(scope.columns, stringOf((star_expr ?? {}) as Node))
      return column ?? (star_expr === undefined ? [] : this.item(star_expr as Node, scope))
    })
    if (second !== undefined || values.some(isUnknown)) return [...kept, toUnknown(values)]
    const label: LineageColumn = {
      name: String(pivots[0]?.['unpivot_names']),
      flows: [],
      type: 'text',
    }
    return [...kept, label, { ...unify(values.map(value => withSite(value, undefined))), name }]
  }

  private select(query: Node, outer: LineageScope): LineageColumns {
    const { expressions } = this
    const columns: LineageColumn[] = []
    const scope = {
      ...this.from(query['from_table'] as Node, outer),
      ctes: outer.ctes,
      parent: outer,
      aliases: columns,
    }
    for (const item of query['select_list'] as Node[]) columns.push(...this.item(item, scope))
    addUse(expressions.visitAll([query['where_clause'], query['qualify']], scope), 'compute')
    addUse(expressions.visitAll(query['having'], { ...scope, prefersAliases: true }), 'compute')
    for (const key of (query['group_expressions'] ?? []) as Node[]) {
      // The item may get a conversion, and the others still need the column itself.
      const { reference, flows = [] } = columns[(integerOf(key) ?? 0) - 1] ?? {}
      if (reference !== undefined && flows.some(({ source }) => source.isExact === false)) {
        replace(key, () => ({ ...reference }))
      }
      addUse(expressions.visit(key, scope), 'match')
    }
    const modifiers = (query['modifiers'] ?? []) as Node[]
    const isGrouped =
      query['aggregate_handling'] === 'FORCE_AGGREGATES' ||
      (query['group_expressions'] as Node[] | undefined)?.[0] !== undefined ||
      modifiers.some(({ type }) => type === 'DISTINCT_MODIFIER')
    for (const column of isGrouped ? columns : []) addUse(column, 'match')
    for (const { orders = [], ...modifier } of modifiers) {
      addUse(expressions.visitAll(modifier, scope), 'match')
      for (const { expression: key } of orders as { expression: Node }[]) {
        if (key.class === 'STAR') continue
        const output =
          columns[(integerOf(key) ?? 0) - 1] ?? findNamed(columns, String(key['column_names']))
        const site = output?.reference && { node: key, operand: output.reference }
        addUse(
          output === undefined ? expressions.visit(key, scope) : withSite(output, site),
          'compare',
        )
      }
    }
    return columns
  }

  /** The columns of an item of a select list. */
  private item(item: Node, scope: LineageScope): LineageColumns {
    const { expressions } = this
    if (item.class === 'STAR') {
      const replaced = ((item['replace_list'] ?? []) as { key: string; value: Node }[]).map(
        ({ key, value }) => ({
          ...expressions.visit(value, scope),
          name: key,
        }),
      )
      const renamed = (
        (item['rename_list'] ?? []) as { key: { column: string }; value: string }[]
      ).map(({ key, value }) => ({ name: key.column, value }))
      return expandStar(item, scope).map((column, _, all) => {
        const { name } = column
        const alias = findNamed(renamed, name)?.value
        const canReplace =
          (item['expr'] ?? alias) === undefined &&
          all.filter(each => each.name === name).length === 1
        const site = canReplace && name !== undefined ? { node: item, name } : undefined
        const own = { ...withSite(column, site), reference: site && starColumn(item, site.name) }
        return { ...(findNamed(replaced, name) ?? own), name: alias ?? name }
      })
    }
    const nodes = [...nodesOf(item)]
    const hasOwnStars = !nodes.some(
      node => node.class === 'SUBQUERY' || node.type === 'OPERATOR_UNPACK',
    )
    const star = hasOwnStars ? nodes.find(node => node.class === 'STAR') : undefined
    if (star?.['columns'] === true) {
      return expandStar(star, scope).map(expanded => ({
        ...withSite(expressions.visit(item, { ...scope, expanded }), undefined),
        name: expanded.name,
      }))
    }
    // As in `* LIKE 'a%'`.
    if (star !== undefined && /~~|regexp/.test(String(item['function_name']))) {
      return [toUnknown(expandStar(star, scope))]
    }
    const lineage = asColumn(expressions.visit(item, scope))
    const mayBeStruct =
      lineage.flows.length === 0 || lineage.flows.some(({ state }) => state === 'value')
    if (item['function_name'] === 'unnest' && !item.alias && mayBeStruct) {
      return [toUnknown([lineage])]
    }
    const names = item['column_names'] as string[] | undefined
    return [
      {
        ...lineage,
        name: item.alias || names?.at(-1) || '',
        reference: names && columnRef(...names),
      },
    ]
  }
}

const asColumn = ({ flows, type }: Lineage): Lineage => ({
  flows,
  type: type === 'stringLiteral' ? 'text' : type,
})

function relationColumns(relation: TypedRelation | undefined): LineageColumns {
  if (relation === undefined) return [toUnknown([])]
  return relation.columns.map(({ name, type, field }) => {
    const isInferred = field !== undefined && relation.definition === undefined
    return {
      name,
      flows: [],
      type: type !== 'VARCHAR' ? undefined : isInferred ? 'inferredText' : 'text',
    }
  })
}
