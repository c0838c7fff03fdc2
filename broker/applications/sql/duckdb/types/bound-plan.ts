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
  readonly qname?: { readonly path: readonly string[] }
  readonly query_location?: number
  readonly query_location_length?: number
  readonly orders?: readonly { readonly expression: Bound }[]
}

export const boundTypeOf = (node: Bound | undefined): BoundType | undefined =>
  node?.return_type ?? node?.value?.type

export const isBoundJson = (node: Bound | undefined): boolean =>
  boundTypeOf(node)?.type_info?.alias === 'JSON'

/** All of its objects. An expression is an operand if it is inside another, or in the condition of a join. */
export function boundNodesOf(plan: unknown): [node: Bound, isOperand: boolean][] {
  const nodes: [Bound, boolean][] = plan === undefined ? [] : [[plan as Bound, false]]
  for (const [node, isOperand] of nodes) {
    const hasOperands = isOperand || node.expression_class !== undefined || 'comparison' in node
    for (const child of Object.values(node))
      if (typeof child === 'object' && child !== null) nodes.push([child as Bound, hasOperands])
  }
  return nodes
}
