// Rejects a string with a fraction where an integer is expected. DuckDB would round it, so that `n = '1.5'` finds 2.
// PostgreSQL's drivers send numbers as such untyped strings.

import { sqlError } from '../errors.ts'

/** An operator or an expression of `json_serialize_plan`. */
interface Node {
  readonly type?: string
  readonly return_type?: { readonly id: string }
  readonly children?: readonly Node[]
  readonly value?: { readonly type?: { readonly id: string }; readonly value?: unknown }
  readonly query_location?: number
}

/** @throws SQL_ERROR */
export function rejectRoundedLiterals(plan: unknown): void {
  const nodes = [plan]
  for (const node of nodes) {
    if (typeof node !== 'object' || node === null) continue
    for (const child of Object.values(node)) if (typeof child === 'object') nodes.push(child)
    const { type, return_type, children, query_location } = node as Node
    if (type !== 'OPERATOR_CAST' || !/INT(EGER)?$/.test(return_type?.id ?? '')) continue
    const [{ value, query_location: operandLocation } = {}] = children ?? []
    // An implicit cast has the location of its operand.
    if (value?.type?.id !== 'VARCHAR' || query_location !== operandLocation) continue
    const text = String(value.value)
    if (Number(text) % 1 || /^\s*[+-]?\d*\.0*[1-9]\d*\s*$/.test(text))
      throw sqlError(
        'invalidTextRepresentation',
        `'${text.slice(0, 100)}' would be rounded to ${return_type?.id}`,
        'cast it with ::double to keep the fraction, or with ::bigint to round it',
      )
  }
}
