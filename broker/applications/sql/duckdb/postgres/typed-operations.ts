// Translates the operations whose meaning depends on the types of their operands, such as `/`.
//
// A translation can change the type of its result, and so that of another operation's operand. The statement is
// therefore translated with the types found so far and bound again, until they stay the same.

import { sqlError } from '../../session/errors.ts'
import type { Execution } from '../../session/messages.ts'
import { checkBinding } from '../catalog.ts'
import { type Node, nodesOf } from '../syntax/nodes.ts'
import { render, rewrite } from '../syntax/tree.ts'
import { arithmeticOf, roundedNodesOf } from './arithmetic.ts'
import { subscriptOf } from './arrays.ts'
import { OperandProbe } from './operand-types.ts'
import { type Operand, type Operation, operandOf } from './operation.ts'
import { retypingOf } from './result-types.ts'
import { textConversionOf } from './text-conversions.ts'

const roundsMax = 32

/** Does nothing for other clients. @returns whether it has changed the tree @throws SQL_ERROR */
export async function translateTypedOperations(execution: Execution, tree: Node): Promise<boolean> {
  const operations = execution.postgres === undefined ? [] : operationsOf(tree)
  if (operations.length === 0) return false
  const operands = operations.flatMap(each => each.operands)
  const known = operands.map(node => operandOf(node, execution.values))
  const unknown = known.flatMap((each, id) => (each === undefined ? id : []))
  const shapes = unknown.map(id => shapeOf(operands[id] as Node))
  let types = new Map<number, string>()

  /** @returns whether the type of any result may have changed */
  const translate = async (root: Node, probe?: OperandProbe): Promise<boolean> => {
    const rounded = roundedNodesOf(root)
    let isRetyped = false
    let nextId = 0
    for (const operation of root === tree ? operations : operationsOf(root)) {
      const typed = operation.operands.map((node): Operand => {
        const id = nextId++
        if (known[id] === undefined) probe?.add(id, node)
        // The first probe has no types to rely on, so it must not change any.
        const isFirst = probe !== undefined && types.size === 0
        const own = isFirst && known[id]?.text === undefined ? undefined : known[id]
        return { type: types.get(id) ?? '', ...own, node }
      })
      const context = { isProbe: probe !== undefined, mayRound: rounded.has(operation.node) }
      isRetyped = (await operation.translate(typed, context)) || isRetyped
    }
    return isRetyped
  }

  for (let round = 0; unknown.length > 0; round++) {
    if (round === roundsMax)
      throw sqlError(
        'statementTooComplex',
        `more than ${roundsMax} numeric operations are nested`,
        'cast some operands to float8',
      )
    const [copy, probe] = [structuredClone(tree), new OperandProbe(execution.values)]
    if (!(await translate(copy, probe)) && round > 0) break
    const found = await probe.run(copy)
    if (found === undefined) {
      if (round === 0) await rejectUntyped(tree, operations)
      break
    }
    // The plan has only one of several equal expressions.
    const byShape = new Map(
      unknown.flatMap((id, i) => (found.has(id) ? [[shapes[i], found.get(id)]] : [])),
    )
    const next = new Map(
      unknown.map((id, i) => [id, found.get(id) ?? byShape.get(shapes[i]) ?? '']),
    )
    if (unknown.every(id => next.get(id) === types.get(id))) break
    types = next
  }
  return rewrite(tree, () => translate(tree))
}

/** Call it before any translation. The parser gives a location only to the last operator of a chain. */
export function markWrittenOperations(tree: Node): void {
  for (const node of nodesOf(tree)) {
    const isCast = (node['type_expr'] as Node | undefined)?.query_location !== undefined
    if (isCast || node['is_operator'] === true || /^(ARRAY_|TABLE_FUNCTION)/.test(node.type ?? ''))
      node.query_location ??= 0
  }
}

/** Those that the client has written, operands first. Our own expressions have no location. */
function operationsOf(tree: Node): Operation[] {
  return [...new Set(nodesOf(tree))]
    .reverse()
    .filter(node => node.query_location !== undefined)
    .flatMap(
      node =>
        arithmeticOf(node) ?? textConversionOf(node) ?? subscriptOf(node) ?? retypingOf(node) ?? [],
    )
}

function shapeOf(operand: Node): string {
  return JSON.stringify(operand, (name, value: unknown) => {
    if (name === 'column_names') return (value as string[]).at(-1)?.toLowerCase()
    return name.startsWith('query_location') || name === 'alias' ? undefined : value
  })
}

/** An invalid statement gets its own error. */
async function rejectUntyped(tree: Node, operations: readonly Operation[]): Promise<void> {
  if (!operations.some(({ needsTypes }) => needsTypes)) return
  await checkBinding(await render(tree))
  throw sqlError(
    'featureNotSupported',
    'cannot find the types of the operands of a division or a numeric function in this statement',
    'cast its parameters, or run it with `logloom sql`',
  )
}
