// The name that PostgreSQL gives a result column without an alias. DuckDB would use the text of its expression.

import { type Node, nodesOf } from '../syntax/nodes.ts'

type SourceOf = (node: Node) => string

/** As in `pg_type`, by DuckDB's name in lower case. */
const typeNames: Partial<Record<string, string>> = {
  bigint: 'int8',
  boolean: 'bool',
  decimal: 'numeric',
  double: 'float8',
  float: 'float4',
  int: 'int4',
  integer: 'int4',
  real: 'float4',
  smallint: 'int2',
  'time with time zone': 'timetz',
  'timestamp with time zone': 'timestamptz',
}
/** The functions that the parser makes of operators. */
const operatorFunction = /like_escape$|^regexp_(full_match|matches)$|^to_\w+s$|^json_extract/

/** Empty if DuckDB's name is the same, or if the item stands for several columns. */
export function columnNameOf(item: Node, sourceOf: SourceOf): string {
  const hasStar =
    item.class !== 'SUBQUERY' &&
    nodesOf(item).some(node => node.class === 'STAR' && (node === item || node['columns'] === true))
  if (hasStar || item.class === 'COLUMN_REF') return ''
  return strongNameOf(item, sourceOf) ?? weakNameOf(item, sourceOf) ?? '?column?'
}

/** One that a cast or a `CASE` around the expression keeps. */
function strongNameOf(node: Node, sourceOf: SourceOf): string | undefined {
  const [first = {}] = (node['children'] ?? []) as Node[]
  if (node.class === 'COLUMN_REF') return (node['column_names'] as string[]).at(-1)
  if (node.class === 'CAST' || node.class === 'COLLATE')
    return strongNameOf(node['child'] as Node, sourceOf)
  if (node.class === 'CASE') return strongNameOf(node['else_expr'] as Node, sourceOf)
  if (node.type === 'ARRAY_EXTRACT' || node.type === 'ARRAY_SLICE')
    return strongNameOf(first, sourceOf)
  if (node.type === 'ARRAY_CONSTRUCTOR') return 'array'
  if (node.type === 'OPERATOR_COALESCE') return 'coalesce'
  if (node.class === 'SUBQUERY') return subqueryNameOf(node, sourceOf)
  if (node['function_name'] === undefined || node['is_operator'] === true) return undefined
  const name = (node['function_name'] as string).toLowerCase()
  const written = /^(?:pg_catalog\.)?(\w+)\s*\(/i.exec(sourceOf(node))?.[1]?.toLowerCase()
  if (name === 'count_star') return 'count'
  if (name === 'trim') return 'btrim'
  if (written === 'extract' || written?.startsWith('percentile_')) return written
  const isOperator = !/^\w+$/.test(name) || (operatorFunction.test(name) && written !== name)
  return isOperator ? undefined : name
}

function subqueryNameOf(node: Node, sourceOf: SourceOf): string | undefined {
  if (/^array\b/i.test(sourceOf(node))) return 'array'
  if (node['subquery_type'] === 'EXISTS') return 'exists'
  if (node['subquery_type'] !== 'SCALAR') return undefined
  const list = nodesOf(node['subquery']).find(each => each['select_list'] !== undefined)
  const [item = {}] = (list?.['select_list'] ?? []) as Node[]
  return item.alias || strongNameOf(item, sourceOf) || weakNameOf(item, sourceOf)
}

function weakNameOf(node: Node, sourceOf: SourceOf): string | undefined {
  if (node.class === 'CASE') return 'case'
  if (node.type === 'ARRAY_EXTRACT' || node.type === 'ARRAY_SLICE')
    return weakNameOf((node['children'] as Node[])[0] ?? {}, sourceOf)
  if (/^to_\w+s$/.test(String(node['function_name']))) return 'interval'
  if (node.class !== 'CAST') return undefined
  let type = node['type_expr'] as Node
  while (/^(list|array)$/i.test(String(type['type_name'])))
    type = (type['children'] as Node[])[0] ?? {}
  // The parser has added the cast.
  if (type.query_location === undefined) return undefined
  const source = sourceOf(type)
  if (/^float\b(?!\s*\(\s*(1?\d|2[0-4])\s*\))/i.test(source)) return 'float8'
  if (/^(n?char|character)\b(?!\s+varying)/i.test(source)) return 'bpchar'
  const name = String(type['type_name']).toLowerCase()
  return typeNames[name] ?? name.replace(/^timestamp_.*/, 'timestamp')
}
