// The interface through which the rewrites of calls, comparisons and clauses visit their operands.

import type { Node } from '../syntax/nodes.ts'
import type { Field, FieldScope } from './lineage.ts'
import type { FieldConverter, Use } from './typed-fields.ts'

/** As expressions.ts implements it. */
export interface Visitor {
  readonly converter: FieldConverter
  readonly isAssigning: boolean
  visit(node: Node, scope: FieldScope, use: Use): Field | undefined
  visitAll(part: unknown, scope: FieldScope, use: Use): void
  visitJsonOperand(node: Node, scope: FieldScope, path: Node | undefined): void
  fieldOf(node: Node, scope: FieldScope): Field | undefined
  either(node: Node, branches: readonly Node[], scope: FieldScope): Field | undefined
  mayBeField(node: Node, scope: FieldScope): boolean
  isNonText(node: Node, field: Field | undefined, scope: FieldScope): boolean
  isAssigned(node: Node): boolean
  markAssigned(nodes: readonly Node[]): void
  textOf(node: Node): string | undefined
}
