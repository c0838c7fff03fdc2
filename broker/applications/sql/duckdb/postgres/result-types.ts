// Operations that DuckDB gives another type, or computes in another one. Even the width of an integer matters, because
// the sum of 64-bit integers is a `numeric`, and divides like one.

import { argumentsOf, cast, columnRef, type Node, replace, selectOf } from '../syntax/nodes.ts'
import { categoryOf, type Operand, type Operation } from './operation.ts'
import { functionNameOf, substitute } from './translation.ts'

const zoned = 'TIMESTAMP WITH TIME ZONE'

export function retypingOf(node: Node): Operation | undefined {
  const [name, operands] = [functionNameOf(node), argumentsOf(node)]
  if (name === '-' && operands.length === 2 && operands.every(each => !isNumber(each)))
    return { node, operands, translate: typed => difference(node, typed) }
  if (name === 'date_trunc')
    return castOf(node, operands[1], type => type === 'DATE', 'TIMESTAMPTZ')
  if (name === 'quantile_cont') {
    // DuckDB would interpolate within the scale of a decimal.
    const [order] = ((node['order_bys'] as Node)['orders'] ?? []) as Node[]
    return castOf(
      node,
      order?.['expression'] as Node | undefined,
      type => categoryOf(type) === 'numeric',
      'DOUBLE',
    )
  }
  const call = node.type === 'TABLE_FUNCTION' ? (node['function'] as Node) : undefined
  if (functionNameOf(call) !== 'generate_series' || node['with_ordinality'] === 'WITH_ORDINALITY')
    return undefined
  return {
    node,
    operands: argumentsOf(call as Node),
    translate: async typed => series(node, typed),
  }
}

const isNumber = ({ literal }: Node): boolean =>
  /INTEGER|NUMERIC/.test(String((literal as Node | undefined)?.['kind']))

function castOf(
  node: Node,
  operand: Node | undefined,
  isCast: (type: string) => boolean,
  to: string,
): Operation | undefined {
  const translate = async ([typed]: readonly Operand[]): Promise<boolean> => {
    if (typed === undefined || !isCast(typed.type)) return false
    replace(typed.node, copy => cast(copy, to))
    return true
  }
  return operand && { node, operands: [operand], translate }
}

async function difference(node: Node, operands: readonly Operand[]): Promise<boolean> {
  const types = operands.map(({ type }) => type)
  if (types.every(type => type === 'DATE')) {
    replace(node, copy => cast(copy, 'INTEGER'))
    return true
  }
  // DuckDB counts the calendar days of the session's zone, and PostgreSQL days of 24 hours.
  if (types.includes(zoned) && types.every(type => /^(TIMESTAMP|DATE)/.test(type)))
    await substitute(
      node,
      "timezone('UTC', $1::timestamptz) - timezone('UTC', $2::timestamptz)",
      ...argumentsOf(node),
    )
  return false
}

function series(source: Node, operands: readonly Operand[]): boolean {
  const isShort = ({ type }: Operand): boolean => /^(TINYINT|SMALLINT|INTEGER)$/.test(type)
  if (!operands.some(isShort) || !operands.every(each => isShort(each) || each.text !== undefined))
    return false
  const name = 'generate_series'
  const { column_name_alias } = source
  replace(source, copy => {
    const item = { ...cast(columnRef(name), 'INTEGER'), alias: name }
    return {
      type: 'SUBQUERY',
      subquery: { node: selectOf([item], { ...copy, column_name_alias: [] }) },
      column_name_alias,
    }
  })
  source.alias ||= name
  return true
}
