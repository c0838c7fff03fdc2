// The interface through which the rewrites of calls, comparisons and clauses visit their operands.

import type { Node } from '../syntax/nodes.ts'
import type { Field } from './lineage.ts'
import type { Scope } from './scope.ts'
import type { FieldConverter, Use } from './typed-fields.ts'

/** As expressions.ts implements it. */
export interface Visitor {
  readonly converter: FieldConverter
  readonly isAssigning: boolean
  visit(node: Node, scope: Scope, use: Use): Field | undefined
  visitAll(part: unknown, scope: Scope, use: Use): void
  visitJsonOperand(node: Node, scope: Scope, path: Node | undefined): void
  fieldOf(node: Node, scope: Scope): Field | undefined
  either(node: Node, branches: readonly Node[], scope: Scope): Field | undefined
  mayBeField(node: Node, scope: Scope): boolean
  isNonText(node: Node, field: Field | undefined, scope: Scope): boolean
  isAssigned(node: Node): boolean
  markAssigned(nodes: readonly Node[]): void
  textOf(node: Node): string | undefined
}
