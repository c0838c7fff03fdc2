// The scalar functions that compute with PostgreSQL's `numeric` where DuckDB would use a double, or overflow.

import {
  decimalDigitsMax,
  divide,
  hasVaryingScale,
  multiply,
  type Numeric,
  parseNumeric,
  toDecimalText,
  withoutTrailingZeros,
} from '../../session/postgres-numeric.ts'
import { cast, constant, functionCall, type Node } from '../syntax/nodes.ts'
import { defineTextFunction } from '../types/text-function.ts'
import type { Operand } from './operation.ts'

interface Options {
  /** Without one, the only operand is converted. */
  readonly operator?: '*' | '/'
  readonly types: readonly string[]
  readonly scale: number
  readonly mayRound: boolean
}

/** PostgreSQL converts a float to a `numeric` with so many significant digits. */
const floatDigits: Partial<Record<string, number>> = { FLOAT: 6, DOUBLE: 15 }

const call = defineTextFunction<Options>(
  'logloom_numeric',
  ({ operator, types, scale, mayRound }) => {
    const [first, second] = types.map(parserOf) as [Parser, Parser]
    if (operator === undefined) return text => toDecimalText(first(text), scale, mayRound)
    const compute = operator === '*' ? multiply : divide
    return text => {
      const at = text.indexOf(' ')
      return toDecimalText(
        compute(first(text.slice(0, at)), second(text.slice(at + 1))),
        scale,
        mayRound,
      )
    }
  },
)

/** An expression of type `DECIMAL(38, scale)`, which fails for a result that this cannot hold. */
export function numericCall(
  operands: readonly Pick<Operand, 'node' | 'type'>[],
  options: Omit<Options, 'types'>,
): Node {
  const concat = (left: Node, right: Node): Node => ({
    ...functionCall('||', left, right),
    is_operator: true,
  })
  const texts = operands.map(({ node }) => cast(node, 'VARCHAR'))
  const joined = texts.reduce((left, right) => concat(concat(left, constant(' ')), right))
  const types = operands.map(({ type }) => type)
  return cast(call(joined, { ...options, types }), `DECIMAL(${decimalDigitsMax},${options.scale})`)
}

type Parser = (text: string) => Numeric

function parserOf(type: string): Parser {
  const [digits, isTrimmed] = [floatDigits[type], hasVaryingScale(type)]
  return text => {
    const shortened = digits === undefined ? text : String(Number(Number(text).toPrecision(digits)))
    const value = parseNumeric(isTrimmed ? withoutTrailingZeros(text) : shortened)
    if (value === undefined)
      throw new Error(`'${text.slice(0, 100)}' is no finite numeric: use float8`)
    return value
  }
}
