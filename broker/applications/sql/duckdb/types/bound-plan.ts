// The parts of `json_serialize_plan` that show how DuckDB has resolved the types of a statement.

export interface BoundType {
  readonly id: string
  readonly type_info?: { alias?: string; width?: number; scale?: number } | null
}

/** An operator, an expression, or a part of one. */
export interface Bound {
  readonly type?: string
  readonly expression_class?: string
  readonly return_type?: BoundType
  readonly children?: readonly Bound[]
  readonly value?: { readonly type?: BoundType; readonly value?: unknown }
  /** The number of a parameter. */
  readonly identifier?: string
  readonly qname?: { readonly path: readonly string[] }
  readonly query_location?: number
  readonly query_location_length?: number
  readonly orders?: readonly { readonly expression: Bound }[]
}

export const boundTypeOf = (node: Bound | undefined): BoundType | undefined =>
  node?.return_type ?? node?.value?.type

export const isBoundJson = (node: Bound | undefined): boolean =>
  boundTypeOf(node)?.type_info?.alias === 'JSON'

/** An operand is inside another expression. */
export type Role = 'joinKey' | 'operand' | 'other'

/** All of its objects. */
export function boundNodesOf(plan: unknown): [Bound, Role][] {
  const nodes: [Bound, Role][] = plan === undefined ? [] : [[plan as Bound, 'other']]
  for (const [node, role] of nodes) {
    const isExpression = role !== 'other' || node.expression_class !== undefined
    const inner = 'comparison' in node ? 'joinKey' : isExpression ? 'operand' : 'other'
    for (const child of Object.values(node))
      if (typeof child === 'object' && child !== null) nodes.push([child as Bound, inner])
  }
  return nodes
}
