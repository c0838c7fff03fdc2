// An operation whose translation depends on the types of its operands (typed-operations.ts).

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { exactTypeOf, parseNumeric } from '../../session/postgres-numeric.ts'
import { integerOf, isNull, type Node, valueOf } from '../syntax/nodes.ts'

export interface Operand {
  readonly node: Node
  /** As DuckDB names it. Empty if it is unknown, or if the operand is a string or null, which takes any type. */
  readonly type: string
  /** Set for a string literal or a parameter: its text, or null. */
  readonly text?: string | null
}

export interface OperationContext {
  /** Whether the statement is only bound, so that the types of the operands may be out of date. */
  readonly isProbe: boolean
  /** Whether the statement rounds the result, so that its last digits do not matter. */
  readonly mayRound: boolean
}

export interface Operation {
  readonly node: Node
  readonly operands: readonly Node[]
  /** Whether the result could be wrong without the types. */
  readonly needsTypes?: boolean
  /** @returns whether the type of the result may have changed */
  translate(operands: readonly Operand[], context: OperationContext): Promise<boolean>
}

/** For a literal or a parameter, whose type needs no binding. */
export function operandOf(
  node: Node,
  values: readonly SqlParameter[],
): Omit<Operand, 'node'> | undefined {
  const value = valueOf(node, values)
  if (typeof value === 'string') return { type: '', text: value }
  if (isNull(node) || (node.class === 'PARAMETER' && value == null)) return { type: '', text: null }
  const integer = integerOf(node)
  if (integer !== undefined) return Math.abs(integer) < 2 ** 31 ? { type: 'INTEGER' } : undefined
  const { kind, text = '' } = (node['literal'] ?? {}) as { kind?: string; text?: string }
  const number = kind === 'NUMERIC' && !/e/i.test(text) ? parseNumeric(text) : undefined
  const type = number && exactTypeOf(number)
  return type === undefined ? undefined : { type }
}

/** PostgreSQL's category of a type. Its integers end at 64 bits with a sign. */
export function categoryOf(type: string): 'integer' | 'numeric' | 'float' | undefined {
  if (/^(U?(TINY|SMALL)INT|U?INTEGER|BIGINT)$/.test(type)) return 'integer'
  if (/^(DECIMAL\([\d,]+\)|UBIGINT|U?HUGEINT)$/.test(type)) return 'numeric'
  return type === 'DOUBLE' || type === 'FLOAT' ? 'float' : undefined
}

/** The precision and the scale of an integer or a decimal. */
export function digitsOf(type: string): { width: number; scale: number } {
  const [, width, scale = 0] = /^DECIMAL\((\d+),(\d+)\)$/.exec(type) ?? []
  const integerWidth = type.includes('HUGE') ? 38 : type.includes('BIG') ? 20 : 10
  return { width: Number(width ?? integerWidth), scale: Number(scale) }
}
