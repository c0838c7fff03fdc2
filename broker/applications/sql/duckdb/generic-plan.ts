// One bound plan for all statements that differ only in the values which they compare with a column or assign to one,
// like a generic plan of PostgreSQL. Those values become parameters, whether the statement has literals or parameters.
//
// The plan only says what the statement reads and writes. The statement itself runs with its own text and values.

import { cellKindOf, type SqlParameter } from '../../../../wire/sql.ts'
import { quoteString } from '../session/lexer.ts'
import { bindingKeyOf } from './catalog.ts'
import { Memo } from './memo.ts'
import { replaceParameters, withLiterals, withoutGaps } from './parameters.ts'
import { type BoundPlan, boundPlanOf } from './serialized-plan.ts'
import { type Node, nodesOf, parameterIndexOf } from './syntax/nodes.ts'
import { parse } from './syntax/tree.ts'
import { type Bound, isBoundJson } from './types/bound-plan.ts'
import { suspectCastOf } from './types/implicit-casts.ts'
import { rowsOf } from './write/parse-write.ts'

export interface GenericPlan extends BoundPlan {
  /** The statement's own tree. */
  readonly tree: Node
  /** The text of each of the plan's parameters. */
  readonly values: readonly string[]
}

/** A value that becomes a parameter of the plan. */
interface Slot {
  /** `[from, to)` in the UTF-8 bytes of the statement. */
  readonly from: number
  readonly to: number
  readonly text: string
  readonly isString: boolean
  readonly isCompared: boolean
}

const nodeBytes = 256
/** Undefined if the statement needs a plan for its own values. */
const plans = new Memo<BoundPlan | undefined>(
  'generic plans',
  plan => (plan?.nodes.length ?? 0) * nodeBytes,
)

/** @returns undefined if the statement's values could change how it binds, or need a cast that may round */
export async function genericPlanOf(
  statement: string,
  values: readonly SqlParameter[],
): Promise<GenericPlan | undefined> {
  // The number of a `?` would change with the parameters before it.
  const text = statement.includes('?') ? replaceParameters(statement, i => `$${i + 1}`) : statement
  const tree = bindingKeyOf(text) === undefined ? undefined : await parse(text)
  if (tree === undefined) return undefined
  const nodes = [...nodesOf(tree)]
  const isUnbound = (node: Node): boolean =>
    node.class === 'PARAMETER' && values[parameterIndexOf(node) as number] === undefined
  if (nodes.some(isUnbound)) return undefined
  const bytes = Buffer.from(text)
  const slots = slotsOf(nodes, bytes, values)
  const marked = slots.map(
    ({ from }, i) =>
      `${bytes.toString('utf8', slots[i - 1]?.to ?? 0, from)} $${values.length + i + 1} `,
  )
  const rest = bytes.toString('utf8', slots.at(-1)?.to ?? 0)
  const generic = withoutGaps(withLiterals(marked.join('') + rest, values)).renumbered
  const plan = await plans.getOrCompute(bindingKeyOf(generic), async () => {
    const bound = await boundPlanOf(generic)
    return bound?.nodes.some(([node, role]) => suspectCastOf(node, role)) ? undefined : bound
  })
  const isFit = (node: Bound): boolean =>
    node.identifier === undefined || fits(slots[Number(node.identifier) - 1] as Slot, node)
  if (!plan?.nodes.every(([node]) => isFit(node))) return undefined
  return { ...plan, tree, values: slots.map(slot => slot.text) }
}

/** In the order of the text. `nodes` starts with the statement. */
function slotsOf(nodes: readonly Node[], bytes: Buffer, values: readonly SqlParameter[]): Slot[] {
  const byStart = new Map<number, Slot>()
  const add = (operand: Node, isCompared: boolean): void => {
    const node = operand.class === 'CAST' ? (operand['child'] as Node) : operand
    const { query_location: from = 0, query_location_length: length = 0 } = node
    const value = valueOf(node, bytes.toString('utf8', from, from + length), values)
    if (value !== undefined) byStart.set(from, { ...value, from, to: from + length, isCompared })
  }
  const [{ select_statement: source, set_info: update } = {}] = nodes
  const rows = source === undefined ? [] : rowsOf((source as Node)['node'] as Node)
  for (const value of rows?.flat() ?? []) add(value, false)
  for (const value of ((update as Node | undefined)?.['expressions'] ?? []) as Node[])
    add(value, false)
  for (const { class: kind, type, left, right, children } of nodes) {
    const operands = (
      kind === 'COMPARISON' ? [left, right] : type === 'COMPARE_IN' ? children : []
    ) as Node[]
    if (operands[0]?.class === 'COLUMN_REF') for (const each of operands) add(each, true)
  }
  return [...byStart.values()].sort((a, b) => a.from - b.from)
}

/** Undefined unless the node is a string or a number, and `source` is exactly its text. */
function valueOf(
  node: Node,
  source: string,
  values: readonly SqlParameter[],
): Pick<Slot, 'text' | 'isString'> | undefined {
  if (node.class === 'PARAMETER') {
    const value = source.startsWith('$') ? values[parameterIndexOf(node) as number] : undefined
    if (typeof value === 'number' || typeof value === 'bigint')
      return { text: String(value), isString: false }
    return typeof value === 'string' && !value.includes('\0')
      ? { text: value, isString: true }
      : undefined
  }
  const { kind = '', text = '' } = (node['literal'] ?? {}) as { kind?: string; text?: string }
  const isString = kind === 'STRING'
  const isExact = isString
    ? source === quoteString(text)
    : /^(INTEGER|NUMERIC)$/.test(kind) && source === text
  return isExact ? { text, isString } : undefined
}

/** Whether the plan for this value would only cast it to the type of the parameter, and lose nothing unnoticed. */
function fits({ text, isString, isCompared }: Slot, parameter: Bound): boolean {
  const { return_type: type = { id: '' } } = parameter
  if (isCompared && isBoundJson(parameter)) return false
  if (!isString)
    return (
      !isCompared || cellKindOf(type.id) === 'integer' || /^(DECIMAL|DOUBLE|FLOAT)$/.test(type.id)
    )
  const constant = { value: { type: { id: 'VARCHAR' }, value: text } }
  const cast = { type: 'OPERATOR_CAST', return_type: type, children: [constant] }
  return suspectCastOf(cast, isCompared ? 'operand' : 'other') === undefined
}
