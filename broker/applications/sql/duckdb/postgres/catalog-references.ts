// Points a statement's references to PostgreSQL's system catalogs at common table expressions, and defines those.

import { sqlError } from '../../session/errors.ts'
import { quoteString } from '../../session/lexer.ts'
import type { CatalogRows, PostgresClient } from '../../session/messages.ts'
import {
  constant,
  ctesOf,
  literal,
  type Node,
  nodesOf,
  nullLiteral,
  pathOf,
  replace,
  selectOf,
} from '../syntax/nodes.ts'
import { parse } from '../syntax/tree.ts'
import { conjunctsOf } from './catalog-scope.ts'
import { catalogOids, emptyCatalogs, objectNames, tables, views } from './system-catalog.ts'
import {
  castTypeOf,
  columnNamesOf,
  functionNameOf,
  substitute,
  type Translation,
  update,
} from './translation.ts'

const aggregates = /^(count|count_star|min|max|sum|avg|\w+_agg|bool_\w+|list)$/

/** An unqualified name is a catalog only if no topic or CTE has it. @throws SQL_ERROR */
export function resolveCatalogs({ tree, execution, client }: Translation): void {
  const nodes = [...nodesOf(tree)]
  const relations = [...execution.relations, ...(client.catalog?.relations ?? [])]
  const taken = new Set(
    [...nodes.flatMap(ctesOf), ...relations].map(each => each.name.toLowerCase()),
  )
  for (const node of nodes) {
    const path = (node['column_names'] ?? []) as string[]
    if (path.length === 3 && /^(pg_catalog|information_schema)$/i.test(path[0] ?? '')) path.shift()
    if (node.type !== 'BASE_TABLE') continue
    const [table = '', schema = ''] = pathOf(node)
      .map(each => each.toLowerCase())
      .reverse()
    const isBare = schema === '' && table.startsWith('pg_') && !taken.has(table)
    if (!isBare && schema !== 'pg_catalog' && schema !== 'information_schema') continue
    const name = `@${schema === 'information_schema' ? `${schema}.` : ''}${table}`
    const names = { catalog_name: '', schema_name: '', qualified_name: { path: [name] } }
    update(node, { ...names, table_name: name, alias: node.alias || table })
  }
  if (!nodes.some(node => node.class === 'PARAMETER') && isEmpty(tree)) replaceByNothing(tree)
  const unknown = namesIn(tree).find(name => !views.has(name))
  if (unknown !== undefined)
    throw sqlError(
      'featureNotSupported',
      `the system catalog ${unknown} is not supported`,
      'browse with \\d, \\dt, \\di, \\dn and \\l, or query information_schema.tables and information_schema.columns',
    )
}

/** The catalogs and their tables that a tree refers to, without the `@`. */
function namesIn(tree: Node): string[] {
  return [...nodesOf(tree)].flatMap(node => /^@(.+)/.exec(String(node['table_name']))?.[1] ?? [])
}

/** Whether a query has no rows because it asks for a feature that does not exist here, such as foreign keys. */
function isEmpty(query: Node): boolean {
  if (query['setop_type'] === 'UNION') return (query['children'] as Node[]).every(isEmpty)
  const list = query['select_list'] as Node[] | undefined
  const isAggregate = (node: Node): boolean => aggregates.test(functionNameOf(node))
  const outer = (node: unknown): Node[] =>
    typeof node !== 'object' || node === null || (node as Node).class === 'SUBQUERY'
      ? []
      : [node as Node, ...Object.values(node).flatMap(outer)]
  if (!list || query['having'] || outer(list).some(n => n.class === 'STAR' || isAggregate(n)))
    return false
  const isAbsentKind = ({ type, left, right }: Node): boolean =>
    type === 'COMPARE_EQUAL' &&
    columnNamesOf(left as Node).at(-1) === 'contype' &&
    /^[fn]$/.test(String(((right as Node)['literal'] as Node | undefined)?.['text']))
  const hasNoRows = (source: Node): boolean => {
    const { join_type, left, right, table_name } = source
    if (join_type === 'INNER') return hasNoRows(left as Node) || hasNoRows(right as Node)
    if (join_type === 'LEFT') return hasNoRows(left as Node)
    if (table_name === '@pg_constraint')
      return conjunctsOf(query['where_clause']).some(isAbsentKind)
    return emptyCatalogs.test(String(table_name))
  }
  return hasNoRows(query['from_table'] as Node)
}

/** Such queries use columns and functions that are not defined here. */
function replaceByNothing(query: Node): void {
  const [items = []] = [...nodesOf(query)].flatMap(node =>
    node['select_list'] ? [node['select_list'] as Node[]] : [],
  )
  const list = items.map(item => {
    const alias = item.alias || columnNamesOf(item).at(-1) || functionNameOf(item) || '?column?'
    return { ...constant(''), alias }
  })
  replace(query, () => ({ ...selectOf(list), where_clause: literal('BOOLEAN', 'false') }))
}

/** A `regclass` or `regtype` is an OID here, and becomes a name where it is shown. @throws SQL_ERROR */
export async function translateObjectIds(
  translation: Translation,
  catalog: CatalogRows,
): Promise<void> {
  const nodes = [...nodesOf(translation.tree)]
  const shown = new Set(
    nodes.flatMap(node =>
      /^(text|varchar)$/.test(castTypeOf(node)) ? node['child'] : (node['select_list'] ?? []),
    ),
  )
  for (const node of nodes.reverse()) {
    if (node.class === 'TYPE' && /^oid$/i.test(String(node['type_name'])))
      update(node, { type_name: 'UINTEGER', qualified_name: { path: ['UINTEGER'] } })
    const lookup = /^to_(reg(?:class|type))$/.exec(functionNameOf(node))?.[1]
    const kind = lookup ?? castTypeOf(node)
    if (!/^reg(class|type|proc)$/.test(kind)) continue
    const operand = lookup
      ? ((node['arguments'] as Node[])[0]?.['expression'] as Node)
      : (node['child'] as Node)
    translation.nameItem(node, functionNameOf(node) || columnNamesOf(operand).at(-1) || kind)
    const text = translation.textOf(operand)
    if (kind === 'regproc') replace(node, () => operand)
    else if (text !== undefined) {
      const oid = kind === 'regclass' ? classNamed(text, catalog) : typeNamed(text, catalog)
      if (oid === undefined && lookup === undefined)
        throw kind === 'regclass'
          ? sqlError('undefinedTable', `relation ${text} does not exist`)
          : sqlError('undefinedObject', `type ${text} does not exist`)
      await substitute(node, '$1::bigint', oid ? constant(oid) : nullLiteral())
    } else await substitute(node, '($1::text)::bigint', operand)
    if (shown.has(node) && kind !== 'regproc')
      await substitute(node, objectNames[kind as keyof typeof objectNames], node)
  }
}

function classNamed(text: string, { relations }: CatalogRows): number | undefined {
  if (/^\d+$/.test(text)) return Number(text)
  const [, schema = '', quoted, bare = ''] =
    /^(?:"?(public|pg_catalog)"?\.)?(?:"(.*)"|(.*))$/is.exec(text) ?? []
  const name = quoted ?? bare.toLowerCase()
  const relation =
    relations.find(each => each.name === name) ??
    relations.find(each => each.name.toLowerCase() === name.toLowerCase())
  return (/^pg/i.test(schema) ? undefined : relation?.oid) ?? catalogOids.get(name)
}

function typeNamed(text: string, { types }: CatalogRows): number | undefined {
  const name = text.toLowerCase().replace(/^pg_catalog\.|"|\(.*\)/g, '')
  const wanted = name.replace(/^int\b/, 'integer')
  return types.find(each => [each.name, each.sqlName, String(each.oid)].includes(wanted))?.oid
}

/** Adds the common table expressions that the statement needs. */
export async function defineCatalogs(statement: Node, client: PostgresClient): Promise<void> {
  const needed = new Set(namesIn(statement))
  for (const name of needed)
    for (const [, each] of views.get(name)?.matchAll(/"@([\w.]+)"/g) ?? []) needed.add(each ?? '')
  const rows: Record<string, readonly object[]> = {
    relations: client.catalog?.relations ?? [],
    columns: client.catalog?.columns ?? [],
    types: client.catalog?.types ?? [],
    database: [{ name: client.database }],
    settings: Array.from(client.settings, ([name, setting]) => ({ name, setting })),
  }
  const definitions = [
    ...Array.from(tables, ([name, list]) => [name, () => tableOf(list, rows[name] ?? [])] as const),
    ...Array.from(views, ([name, query]) => [name, () => query] as const),
  ].flatMap(([name, query]) => (needed.has(name) ? `"@${name}" AS (${query()})` : []))
  if (definitions.length === 0) return
  const ctes = (node: Node | undefined): unknown[] =>
    ((node?.['cte_map'] as Node | undefined)?.['map'] ?? []) as unknown[]
  const own = ctes(await parse(`WITH ${definitions.join()} SELECT 1`))
  statement['cte_map'] = { map: [...own, ...ctes(statement)] }
}

/** All rows are in one string, which parses much faster than VALUES. */
function tableOf(columns: string, rows: readonly object[]): string {
  const items = columns.split(/,\s+/).map(column => {
    const [name, type, property = name] = column.split(' ')
    return `("@row"->>'${property}')::${type} AS ${name}`
  })
  return `SELECT ${items.join()} FROM unnest(${quoteString(JSON.stringify(rows))}::json::json[]) AS "@"("@row")`
}
