// Makes comparisons with text exact. DuckDB casts the text to the type of the other operand, whatever that loses.
//
//                      DuckDB                      here
//   balance = 0        true for '0.40'             compared as DECIMAL(38,18)
//   at = current_date  true for any time of today  compared as TIMESTAMPTZ
//   d > '45.999'       rounds to the scale of d    d > 45.999
//   n = '1.5'          rounds to an integer        an error
//   n + '1'            finds no single operator    n + 1

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { plainDecimal } from '../../session/conversions.ts'
import { sqlError } from '../../session/errors.ts'
import {
  argumentsOf,
  cast,
  constant,
  functionCall,
  type Node,
  nodesOf,
  nullifAsCase,
  numberLiteral,
  replace,
  valueOf,
  withoutLocations,
} from '../syntax/nodes.ts'
import { template } from '../syntax/tree.ts'
import { type Bound, type BoundType, boundTypeOf, isBoundJson, type Role } from './bound-plan.ts'

/** A cast from text or JSON that may change the value. Only the statement's tree shows whether it is implicit. */
export interface SuspectCast {
  /** As {@link locationOf} gives it. An implicit cast has that of its operand. */
  readonly location: string
  readonly target: BoundType
  readonly isJson: boolean
  readonly isJoinKey: boolean
  /** If the operand is a literal. */
  readonly text: string | undefined
}

const integerType = /INT(EGER)?$/
const timeType = /^(DATE|TIMESTAMP(_\w?S)?)$/
const number = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i

const locationOf = (node: Bound): string => `${node.query_location},${node.query_location_length}`

/** A cast that is no operand is that of an assignment or a set operation. */
export function suspectCastOf(node: Bound, role: Role): SuspectCast | undefined {
  const { type, return_type: target, children: [operand] = [] } = node
  if (type !== 'OPERATOR_CAST' || target === undefined || boundTypeOf(operand)?.id !== 'VARCHAR')
    return undefined
  const isOperand = role !== 'other'
  const text = operand?.value === undefined ? undefined : String(operand.value.value).trim()
  const isInteger = integerType.test(target.id)
  const isSuspect =
    text === undefined
      ? isOperand && (isInteger || target.id === 'DECIMAL' || timeType.test(target.id))
      : ((isInteger || (isOperand && target.id === 'DECIMAL')) && losesDigits(text, target)) ||
        (isOperand && /^TIMESTAMP_M?S$/.test(target.id) && text.includes('.'))
  return isSuspect
    ? {
        location: locationOf(node),
        target,
        isJson: isBoundJson(operand),
        isJoinKey: role === 'joinKey',
        text,
      }
    : undefined
}

function losesDigits(text: string, { type_info }: BoundType): boolean {
  const plain = text
    .replace(/^\+/, '')
    .replace(/^(-?)\./, '$10.')
    .replace(/\.(?!\d)/, '')
  return number.test(text) && plainDecimal(plain, Infinity, type_info?.scale ?? 0) === undefined
}

/**
 * Rewrites the implicit ones among the casts of this statement's plan.
 * @throws SQL_ERROR, also for the key of a join that has no operand in the statement
 */
export async function makeExact(statement: Node, casts: readonly SuspectCast[]): Promise<void> {
  const expressions = new Map<string, Node>()
  const all = [...nodesOf(statement)]
  for (const node of all) if (node.class !== undefined) expressions.set(locationOf(node), node)
  const operands = new Map<Node, SuspectCast>()
  for (const each of casts) {
    const operand = expressions.get(each.location)
    if (operand !== undefined && !isExplicit(operand)) operands.set(operand, each)
    else if (operand === undefined && each.isJoinKey) {
      throw sqlError(
        'dataException',
        `text would be rounded to ${each.target.id} to be compared with it`,
        'cast it, or join with ON and =',
      )
    }
  }
  // It returns the operand that it compares.
  for (const node of all.filter(({ function_name }) => function_name === 'nullif'))
    if (operands.has(argumentsOf(node)[0] as Node)) replace(node, nullifAsCase)
  if (operands.size > 0) addRepetitions(operands, all)
  for (const [operand, each] of operands) replace(operand, await exactOperand(each))
}

/** The plan has a comparison only once if the statement also groups or orders by it. */
function addRepetitions(operands: Map<Node, SuspectCast>, nodes: readonly Node[]): void {
  const childrenOf = (node: Node): Node[] => Object.values(node).flat() as Node[]
  const comparisons = nodes.filter(({ type = '' }) => type.startsWith('COMPARE_'))
  const originals = new Map<string, Node>()
  for (const node of comparisons)
    if (childrenOf(node).some(child => operands.has(child)))
      originals.set(withoutLocations(node), node)
  for (const node of comparisons)
    for (const [i, child] of childrenOf(originals.get(withoutLocations(node)) ?? {}).entries()) {
      const suspect = operands.get(child)
      if (suspect !== undefined) operands.set(childrenOf(node)[i] as Node, suspect)
    }
}

/** A cast to text has an implicit one at the same location. */
const isExplicit = ({ type_expr }: Node): boolean =>
  type_expr !== undefined &&
  !/^(varchar|text|string|bpchar|char|json)$/i.test(String((type_expr as Node)['type_name']))

async function exactOperand({
  target,
  isJson,
  text,
}: SuspectCast): Promise<(operand: Node) => Node> {
  if (text !== undefined && target.id === 'DECIMAL') return () => numberLiteral(text)
  if (text !== undefined && !timeType.test(target.id))
    throw sqlError(
      'invalidTextRepresentation',
      `'${text.slice(0, 100)}' would be rounded to ${target.id}`,
      'cast it with ::double to keep the fraction, or to the type of the column to round it',
    )
  const textOf = (operand: Node): Node =>
    isJson ? functionCall('json_extract_string', operand, constant('$')) : operand
  // A literal without a time zone must not give one to the result of a CASE or of coalesce.
  if (text !== undefined && /\.\d+$/.test(text)) return operand => cast(operand, 'TIMESTAMP')
  if (timeType.test(target.id))
    return operand =>
      cast(textOf(operand), target.id === 'TIMESTAMP_NS' ? target.id : 'TIMESTAMPTZ')
  const { width = target.id.includes('HUGE') ? 38 : 20, scale = 0 } = target.type_info ?? {}
  // Rounding to 18 digits changes a comparison with fewer only if the result has no more.
  const isWidened = width - scale <= 20 && scale <= 10
  const digits = isWidened ? 18 : scale
  const value = `$1::decimal(38, ${digits})`
  const isRounded = isWidened
    ? String.raw`(regexp_matches($1, '\.\d{18,}[1-9]') and ${value} = round(${value}, 10))
        or (${value} = 0 and $1::double <> 0)`
    : `${value}::varchar::double <> $1::double or regexp_matches($1, '\\.\\d{${digits},}[1-9]\\d*\\s*$')`
  // The error is that of a cast, because error() is volatile, which some clauses reject.
  const exact = await template(String.raw`case
    when not regexp_matches($1, '\.\d{${digits},}[1-9]|[eE]') then ${value}
    when ${isRounded}
    then (left($1, 100) || ' (too many digits to compare exactly: cast it with ::double)')::decimal(38, ${digits})
    else ${value} end`)
  return operand => exact(textOf(operand))
}

/** The strings and string parameters that are numbers, and operands of arithmetic. */
export function numericOperands(
  statement: Node,
  values: readonly SqlParameter[],
): [Node, string][] {
  return [...nodesOf(statement)].flatMap(node =>
    /^[-+*/%]$/.test(String(node['function_name']))
      ? argumentsOf(node).flatMap((operand): [Node, string][] => {
          const text = valueOf(operand, values)
          return typeof text === 'string' && number.test(text.trim())
            ? [[operand, text.trim()]]
            : []
        })
      : [],
  )
}
