// What a catalog query needs, as far as its conditions show. DuckDB still applies them, so too much only costs time.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import type { Relation } from '../../session/messages.ts'
import { emptyCatalogs, firstOid, oidOf, views } from './system-catalog.ts'
import { type Block, blocksOf, literalOf, type Node, splitAt } from './token-tree.ts'

type Scope = (relation: Relation) => boolean

const all: Scope = () => true
const aggregates = /^(count|min|max|sum|avg|\w+_agg|bool_\w+|list)$/

/** Whether a query has no rows because it asks for a feature that does not exist here, such as foreign keys. */
export function isEmptyResult(nodes: Block, catalogs: ReadonlyMap<Node, string>): boolean {
  const [list = []] = splitAt(nodes, 'from')
  if (
    catalogs.size === 0 ||
    blocksOf(list)
      .flat()
      .some(({ key }) => key === '*' || aggregates.test(key))
  )
    return false
  return splitAt(nodes, 'union').every(branch => {
    if (
      branch[0]?.key !== 'select' ||
      branch.some(({ key }) => /^(left|right|full|anti|except|count)$/.test(key))
    )
      return false
    const isAbsentKind = (condition: Block): boolean =>
      /^(\w+\.)?contype='[fn]'$/.test(keysOf(condition))
    return branch.some(node => {
      const name = catalogs.get(node) ?? ''
      return (
        emptyCatalogs.test(name) ||
        (name === 'pg_constraint' && conjunctsOf(branch).some(isAbsentKind))
      )
    })
  })
}

/** The relations whose columns a query may need. */
export function scopeOf(
  blocks: readonly Block[],
  catalogs: ReadonlyMap<Node, string>,
  values: readonly SqlParameter[],
): Scope {
  const scopes = blocks.flatMap(block => {
    const names = block.flatMap(node => catalogs.get(node) ?? [])
    const readers = names.filter(name => views.get(name)?.includes('"@columns"'))
    const conditions = conjunctsOf(block)
    const isCorrelated =
      names.length === 1 &&
      conditions.some(each => /^[\w.]+relid=\w+\.\w+relid$/.test(keysOf(each)))
    if (readers.length === 0 || isCorrelated) return []
    // In a self-join, a condition restricts only one side.
    const tests =
      new Set(readers).size < readers.length ? [] : conditions.map(each => testOf(each, values))
    return (relation: Relation) => tests.every(test => test(relation))
  })
  return scopes.length === 0 ? all : relation => scopes.some(scope => scope(relation))
}

/** The conditions that a block's WHERE joins with AND. None if it has anything that could make them optional. */
function conjunctsOf(block: Block): Block[] {
  const [, where = []] = splitAt(block, 'where')
  const isCompound = block.some(({ key }) => /^(union|except|intersect)$/.test(key))
  if (isCompound || where.some(({ key }) => /^(or|case)$/.test(key))) return []
  const end = where.findIndex(({ key }) => /^(group|order|limit)$/.test(key))
  return splitAt(end < 0 ? where : where.slice(0, end), 'and')
}

function testOf(
  [column, operator, operand, ...rest]: Block,
  values: readonly SqlParameter[],
): Scope {
  if (!column || !operand || !/^(=|like)$/.test(operator?.key ?? '')) return all
  const value =
    operand.kind === 'parameter' ? values[Number(operand.text.slice(1)) - 1] : literalOf(operand)
  const isText = /^(string|parameter)$/.test(operand.kind) && typeof value === 'string'
  const isOid = /(^|\.)(oid|(att|con|ind)relid)$/.test(column.key)
  if (
    isOid &&
    isText &&
    /^::(pg_catalog\.)?regclass$/.test(keysOf(rest)) &&
    column.key.endsWith('relid')
  )
    return ({ name }) => value.toLowerCase().includes(name.toLowerCase())
  if (rest.length > 0) return all
  if (isOid && Number(value) >= firstOid)
    return relation => [0, 1].includes(Number(value) - oidOf(relation))
  if (!isText || !/(^|\.)(relname|table_name)$/.test(column.key)) return all
  return ({ name }) => mayMatch(name, value) || mayMatch(`${name}_pkey`, value)
}

/** Checks only the part of a LIKE pattern before its first `%`. */
function mayMatch(name: string, pattern: string): boolean {
  const [prefix = '', ...rest] = pattern.replaceAll('\\', '').split('%')
  if (rest.length === 0 && prefix.length !== name.length) return false
  return prefix.split('').every((char, i) => char === '_' || char === name[i])
}

const keysOf = (nodes: Block): string => nodes.map(node => node.key).join('')
