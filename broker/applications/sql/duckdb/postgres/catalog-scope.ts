// Finds the relations whose columns a catalog query may need, since describing a topic costs a sample of its records.
//
// The query's conditions on the names and OIDs of relations are evaluated on the list of relations. The query itself
// still applies them, so a scope that is too wide only costs time.

import { columnRef, conjunction, literal, mapTree, type Node, nodesOf } from '../syntax/nodes.ts'
import { parse } from '../syntax/tree.ts'
import { views } from './system-catalog.ts'
import { columnNamesOf, functionNameOf } from './translation.ts'

/** A `SELECT` with its tables by alias. The name of a catalog has no `@`, and that of anything else is empty. */
interface Block {
  readonly sources: ReadonlyMap<string, string>
  readonly where: readonly Node[]
  readonly joinConditions: readonly Node[]
  readonly hasOuterJoin: boolean
  readonly parent: Block | undefined
}

/** A column that identifies a relation: `alias.column` in a block. */
type Key = readonly [block: Block, name: string]

/** For the catalogs that list relations or their columns, the column with the relation's OID or name. */
const keyColumns: Readonly<Record<string, string>> = {
  pg_class: 'oid',
  pg_attribute: 'attrelid',
  pg_attrdef: 'adrelid',
  pg_constraint: 'conrelid',
  pg_index: 'indrelid',
  'information_schema.columns': 'table_name',
}
/** Each relation, and its index. */
const candidates = `SELECT DISTINCT relid FROM (
  SELECT relid, relid + n AS id, topicname || if(n = 1, '_pkey', '') AS table_name, 'public' AS table_schema
  FROM "@relations", range(2) AS "@"(n))`

export function conjunctsOf(condition: unknown): Node[] {
  const node = condition as Node | undefined
  if (node?.type === 'CONJUNCTION_AND') return (node['children'] as Node[]).flatMap(conjunctsOf)
  return node === undefined ? [] : [node]
}

/** @param statement one whose catalogs are resolved @returns a query for the OIDs of those relations */
export async function scopeQueryOf(statement: Node): Promise<Node> {
  const blocks = blocksOf(statement, undefined)
  const scopes = blocks.flatMap(block =>
    [...block.sources]
      .filter(([, name]) => views.get(name)?.includes('"@columns"'))
      .map(([alias, name]) =>
        conjunction('AND', [
          literal('BOOLEAN', 'true'),
          ...conditionsOn([block, `${alias}.${keyColumns[name]}`]),
        ]),
      ),
  )
  const query = (await parse(candidates)) as Node
  // Then only a function reads columns.
  return scopes.length === 0 ? query : { ...query, where_clause: conjunction('OR', scopes) }
}

function blocksOf(value: unknown, parent: Block | undefined): Block[] {
  if (typeof value !== 'object' || value === null) return []
  const node = value as Node
  if (node.type !== 'SELECT_NODE')
    return Object.values(node).flatMap(each => blocksOf(each, parent))
  const parts = [node['from_table'] as Node]
  for (const { type, left, right } of parts)
    if (type === 'JOIN') parts.push(left as Node, right as Node)
  const joins = parts.filter(({ type }) => type === 'JOIN')
  const block: Block = {
    sources: new Map(
      parts
        .filter(({ alias }) => alias)
        .map(({ alias = '', table_name }) => [
          alias.toLowerCase(),
          /^@(.+)/.exec(String(table_name))?.[1] ?? '',
        ]),
    ),
    where: conjunctsOf(node['where_clause']),
    joinConditions: joins.flatMap(each => conjunctsOf(each['condition'])),
    hasOuterJoin: joins.some(each => each['join_type'] !== 'INNER'),
    parent,
  }
  return [block, ...Object.values(node).flatMap(each => blocksOf(each, block))]
}

/** The conditions on a key and on those that it is joined with, in terms of {@link candidates}. */
function conditionsOn(start: Key): Node[] {
  const keys = [start]
  const isKnown = (key: Key | undefined): boolean =>
    keys.some(([block, name]) => block === key?.[0] && name === key[1])
  const conditions: Node[] = []
  for (const [block, name] of keys) {
    const isOwn = (key: Key | undefined): boolean => key?.[0] === block && key[1] === name
    for (const condition of [...block.where, ...block.joinConditions]) {
      const { type, left, right } = condition
      if (type !== 'COMPARE_EQUAL') continue
      const sides = [left, right].map(each => resolve(each as Node, block))
      // No relation has a row type.
      const isRequiredJoin =
        block.where.includes(condition) &&
        [left, right].every(each => (each as Node).class === 'COLUMN_REF')
      if (isRequiredJoin && sides.some(each => each?.column === 'reltype' && isOwn(each.key)))
        return [literal('BOOLEAN', 'false')]
      const joined = sides.map(each => (each?.column === 'id' ? each.key : undefined))
      if (joined.some(isOwn)) for (const key of joined) if (key && !isKnown(key)) keys.push(key)
    }
    for (const condition of block.where) {
      // Any other could be true of the nulls that stand for a missing row.
      const isStrict =
        /^COMPARE_(EQUAL|IN)$/.test(condition.type ?? '') ||
        /^(~~|like_escape|regexp_matches)$/.test(functionNameOf(condition))
      const hasFallback = [...nodesOf(condition)].some(({ type = '' }) =>
        /CASE|COALESCE|_NULL/.test(type),
      )
      if (block.hasOuterJoin && (!isStrict || hasFallback)) continue
      let isRelevant = true
      const renamed = mapTree(condition, node => {
        if (node.class === 'SUBQUERY') {
          const child = resolve(node['child'] as Node, block)
          return child && isOwn(child.key) ? { ...node, child: columnRef(child.column) } : node
        }
        // `@` is the variable of a function's template.
        if (node.class !== 'COLUMN_REF' || columnNamesOf(node)[0] === '@') return undefined
        const found = resolve(node, block)
        isRelevant &&= isOwn(found?.key) && found?.column !== 'reltype'
        return columnRef(found?.column ?? '')
      })
      if (isRelevant) conditions.push(renamed)
    }
  }
  return conditions
}

/** The key that a column describes, and the column's name in {@link candidates}. */
function resolve(node: Node | undefined, from: Block): { key: Key; column: string } | undefined {
  const [name = '', qualifier] = columnNamesOf(node).reverse()
  const owns = (catalog: string): boolean =>
    keyColumns[catalog] === name ||
    (catalog === 'pg_class' && /^rel(name|type)$/.test(name)) ||
    (catalog === 'information_schema.columns' && name === 'table_schema')
  for (let block: Block | undefined = from; block !== undefined; block = block.parent) {
    const [alias, catalog = ''] =
      [...block.sources].find(([each, source]) =>
        qualifier ? each === qualifier : owns(source),
      ) ?? []
    if (alias === undefined) continue
    if (!owns(catalog))
      return catalog === '' && name.endsWith('relid')
        ? { key: [block, `${alias}.${name}`], column: 'id' }
        : undefined
    const column = name === 'relname' ? 'table_name' : name.endsWith('id') ? 'id' : name
    return { key: [block, `${alias}.${keyColumns[catalog]}`], column }
  }
  return undefined
}
