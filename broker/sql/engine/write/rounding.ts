// Rejects a write that could round a fraction. An assignment rounds, which is expected of a declared type, but not of
// one that was inferred from whole numbers.

import { sqlError } from '../../errors.ts'
import { namesIn } from '../../lexer.ts'
import type { Job } from '../../messages.ts'
import type { Plan } from '../plan.ts'
import type { TypedRelation } from '../relations.ts'

/** An operator or an expression of `json_serialize_plan`. */
interface Node {
  readonly type?: string
  readonly return_type?: { readonly id: string }
  readonly arguments?: readonly { readonly id: string }[]
  readonly children?: readonly Node[]
  readonly expressions?: readonly (Node | readonly Node[])[]
  readonly value?: { readonly value?: unknown }
  readonly query_location?: number
}

/** @throws SQL_ERROR */
export function rejectRounding({ text }: Job, target: TypedRelation, plan: Plan): void {
  if (target.definition !== undefined) return
  const names = namesIn(text)
  for (const cast of assignedCasts(plan.root)) {
    const type = cast.return_type?.id ?? ''
    const isInferred = target.columns.some(column => column.field && column.type === type)
    if (!/^(BIG|HUGE)INT$/.test(type) || !isInferred || !canRound(cast)) continue
    // An implicit cast has the location of its operand, unless that is a column.
    const isImplicit = cast.query_location === cast.children?.[0]?.query_location
    if (names.has(type.toLowerCase()) && !isImplicit) continue
    throw sqlError(
      'dataException',
      `a fraction would be rounded, because a column of ${target.name} was inferred as ${type}`,
      `cast it with ::${type.toLowerCase()} to round it, write _value, or declare the columns`,
    )
  }
}

/** The casts whose result is a whole column. */
function* assignedCasts(node: unknown): Generator<Node> {
  if (typeof node !== 'object' || node === null) return
  yield* (node as Node).expressions?.flat().filter(({ type }) => type === 'OPERATOR_CAST') ?? []
  for (const child of Object.values(node)) yield* assignedCasts(child)
}

function canRound(cast: Node): boolean {
  const from = cast.arguments?.[0]?.id ?? ''
  if (from !== 'VARCHAR') return /^(DECIMAL|DOUBLE|FLOAT|JSON)$/.test(from)
  const constant = cast.children?.[0]?.value
  return constant === undefined || /\.\d*[1-9]|e-/i.test(String(constant.value))
}
