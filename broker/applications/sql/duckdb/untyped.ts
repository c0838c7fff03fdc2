// Finds the types that a statement expects of its parameters and string literals.
//
// DuckDB stops binding at the first parameter whose type it cannot tell. So each is replaced by a string literal with a
// unique text, and the bound plan shows what that is cast to. An operand of arithmetic gets the type of the other one.

import type { SqlParameter } from '../../../../wire/sql.ts'
import { castsIn, markerPrefix, type PlanNode } from './marker-casts.ts'
import { boundPlanJson } from './serialized-plan.ts'
import {
  argumentsOf,
  cast,
  comparedArrayOf,
  constant,
  functionCall,
  literal,
  mapTree,
  type Node,
  nodesOf,
  nullLiteral,
  numberLiteral,
  parameterIndexOf,
  stringOf,
} from './syntax/nodes.ts'
import { render } from './syntax/tree.ts'

export interface ExpectedTypes {
  /** Has no entry for a node that stays text. */
  readonly types: ReadonlyMap<Node, string>
  /** Whether any other text is implicitly cast to bytes. */
  readonly hasOtherBlobCast: boolean
}

interface ProbeOptions {
  /** Keeps constants from being folded. Some clauses and functions reject that. */
  readonly isVolatile?: boolean
  /** Makes the markers valid as lists instead of numbers. */
  readonly isList?: boolean
}

/** If the statement does not bind with all markers, this many are tried one at a time. */
const attemptsMax = 32
const number = /^\s*[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?\s*$/i

/** @param values those of the parameters that are not in `untyped`; a missing one is null */
export async function expectedTypesOf(
  statement: Node,
  untyped: readonly Node[],
  values: readonly SqlParameter[],
): Promise<ExpectedTypes> {
  // The plan of an upsert converts the new rows far from their expressions.
  const { on_conflict_info: clause, ...insert } = statement
  if (clause === undefined) return probeAll(statement, untyped, values)
  const inClause = new Set(nodesOf(clause))
  const inRows = untyped.filter(node => !inClause.has(node))
  const { types, hasOtherBlobCast } = await probeAll(insert, inRows, values)
  const isComplete = inRows.length === untyped.length
  const added = isComplete ? [] : (await probeAll(statement, untyped, values)).types
  return { types: new Map([...added, ...types]), hasOtherBlobCast }
}

async function probeAll(
  statement: Node,
  untyped: readonly Node[],
  values: readonly SqlParameter[],
): Promise<ExpectedTypes> {
  const attempt = async (marked: readonly Node[], options: readonly ProbeOptions[]) => {
    for (const each of options) {
      const found = await new Probe(untyped, marked, values, each).run(statement)
      if (found !== undefined) return found
    }
    return undefined
  }
  const all = await attempt(untyped, [{ isVolatile: true }, {}])
  if (all !== undefined) return all
  const types = new Map<Node, string>()
  for (const node of untyped.slice(0, attemptsMax))
    for (const entry of (await attempt([node], [{}, { isList: true }]))?.types ?? [])
      types.set(...entry)
  // Nothing is known about the rest of the statement.
  return { types, hasOtherBlobCast: true }
}

/** One attempt to bind a statement with markers. */
class Probe {
  private readonly untyped: ReadonlySet<Node>
  private readonly markers: ReadonlyMap<Node, Node>
  private readonly values: readonly SqlParameter[]
  private readonly options: ProbeOptions
  /** From the type of a marker to that of the node that it stands for. */
  private readonly adjustments = new Map<Node, (type: string) => string>()

  /** The nodes that are `untyped` but not `marked` become null. */
  constructor(
    untyped: readonly Node[],
    marked: readonly Node[],
    values: readonly SqlParameter[],
    options: ProbeOptions,
  ) {
    const textOf = (i: number): string =>
      options.isList ? `[${markerPrefix}${i}]` : markerPrefix + i
    this.untyped = new Set(untyped)
    this.markers = new Map(marked.map((node, i) => [node, constant(textOf(i))]))
    this.values = values
    this.options = options
  }

  /** @returns undefined if the statement does not bind */
  async run(statement: Node): Promise<ExpectedTypes | undefined> {
    const copy = mapTree(statement, (node, copyOf) => this.replacementOf(node, copyOf))
    const json = await boundPlanJson(await render(copy))
    const valid = json.replace(/("value":)-?(nan|inf\w*)/gi, '$1null')
    const { plans } = JSON.parse(valid) as { plans?: PlanNode[] }
    if (plans === undefined) return undefined
    const { casts, hasOtherBlobCast } = castsIn(plans)
    const types = new Map<Node, string>()
    for (const [i, node] of [...this.markers.keys()].entries()) {
      const found = casts.get(i)
      const type = found && (this.adjustments.get(node) ?? String)(found)
      if (type && type !== 'VARCHAR') types.set(node, type)
    }
    return { types, hasOtherBlobCast }
  }

  private replacementOf(node: Node, copyOf: (node: Node) => Node): Node | undefined {
    if (this.untyped.has(node)) return this.markers.get(node) ?? nullLiteral()
    if (node.class === 'PARAMETER') return literalNode(this.valueOf(node) ?? null)
    const array = comparedArrayOf(node)
    if (array !== undefined && this.markers.has(array)) {
      this.adjustments.set(array, type => `${type}[]`)
      const children = [copyOf(node['child'] as Node), copyOf(array)]
      return { class: 'OPERATOR', type: 'COMPARE_IN', children }
    }
    const operands = argumentsOf(node)
    const name = String(node['function_name'])
    if (node.class === 'CAST' && /^(CONSTANT|PARAMETER)$/.test((node['child'] as Node).class ?? ''))
      return this.unfolded({ ...node, alias: '', child: copyOf(node['child'] as Node) })
    if (name === 'cast_to_type') return this.unfolded(functionCall(name, ...operands.map(copyOf)))
    const isBinary = operands.length === 2 && /^([-+*/%]|\/\/|\|\|)$/.test(name)
    return isBinary ? this.operation(name, operands, copyOf) : undefined
  }

  private operation(operator: string, operands: Node[], copyOf: (node: Node) => Node): Node {
    // DuckDB would replace the whole operation by a null without a type.
    const isNull = (node: Node): boolean =>
      !this.markers.has(node) &&
      (node.class === 'PARAMETER'
        ? this.valueOf(node) == null
        : (node['literal'] as Node | undefined)?.['kind'] === 'NULL_LITERAL')
    if (operator === '||' && operands.some(isNull)) {
      const rest = operands.find(each => !isNull(each)) ?? nullLiteral()
      // In a chain, the inner operation already has the type of the result.
      if (rest['function_name'] === operator) return copyOf(rest)
      return { ...functionCall(operator, copyOf(rest), copyOf(rest)), is_operator: true }
    }
    const [marker, second] = operands.filter(each => this.markers.has(each))
    const other = operands.find(each => each !== marker) as Node
    const withOperands = (map: (operand: Node) => Node): Node => ({
      ...functionCall(operator, ...operands.map(map)),
      is_operator: true,
    })
    if (marker === undefined || second !== undefined || typeof this.valueOf(other) === 'string')
      return withOperands(each => {
        const value = this.markers.has(each) || operator === '||' ? undefined : this.valueOf(each)
        const isNumber = typeof value === 'string' && number.test(value)
        return isNumber ? numberLiteral(value.trim()) : copyOf(each)
      })
    this.adjustments.set(marker, type => operandType(operator, type))
    // The result of these has the type of the other operand, which `timestamp + timestamp` would not show.
    if (operator !== '-' && operator !== '||') return this.unfolded(coalesce(operands.map(copyOf)))
    // Copying the whole chain for each of its markers would take exponential time.
    let sample = other
    while (sample['function_name'] === operator && argumentsOf(sample).length === 2)
      sample = argumentsOf(sample).find(each => !this.markers.has(each)) ?? constant('')
    const typed = this.unfolded(coalesce([copyOf(sample), copyOf(marker)]))
    return withOperands(each => (each === marker ? typed : copyOf(each)))
  }

  /** DuckDB replaces a constant argument of a function by its value, and the casts in it are then gone. */
  private unfolded(expression: Node): Node {
    if (this.options.isVolatile !== true) return expression
    const when_expr = cast(functionCall('random'), 'BOOLEAN')
    const case_checks = [{ when_expr, then_expr: expression }]
    return { class: 'CASE', type: 'CASE_EXPR', case_checks, else_expr: nullLiteral() }
  }

  private valueOf(node: Node): SqlParameter | undefined {
    return stringOf(node) ?? this.values[parameterIndexOf(node) ?? -1]
  }
}

const coalesce = (children: Node[]): Node => ({
  class: 'OPERATOR',
  type: 'OPERATOR_COALESCE',
  children,
})

function operandType(operator: string, other: string): string {
  if (operator === '||') return /^BLOB$|\]$/.test(other) ? other : 'VARCHAR'
  if (operator === '+' && other === 'DATE') return 'INTEGER'
  if (operator === '+' && other.startsWith('TIME')) return 'INTERVAL'
  // The precision of one operand does not round the other.
  if (/^TIMESTAMP_M?S$/.test(other)) return 'TIMESTAMP'
  return other === 'INTERVAL' && /[*/]/.test(operator) ? 'DOUBLE' : other
}

function literalNode(value: SqlParameter): Node {
  if (value === null) return nullLiteral()
  if (typeof value === 'string') return constant(value.replaceAll('\0', ''))
  if (value instanceof Uint8Array) return literal('HEX', '00')
  return typeof value === 'boolean' ? literal('BOOLEAN', `${value}`) : numberLiteral(`${value}`)
}
