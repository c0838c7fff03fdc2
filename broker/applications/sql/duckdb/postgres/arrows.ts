// In PostgreSQL, `->` has the precedence of `->>` and `||`. In DuckDB its right operand extends over the rest of the
// expression, as the body of a lambda did. So it is parsed as an undefined operator, which has that precedence in both.

import { tokenize } from '../../session/lexer.ts'
import { argumentsOf, type Node, nodesOf, replace } from '../syntax/nodes.ts'
import { parse, renderExpression } from '../syntax/tree.ts'

/** As long as `->`, so that locations stay valid. */
const placeholder = '+>'

export const precedenceHint =
  "-> takes the rest of the expression as its operand, so put it in parentheses: (a->'b') is null"

/** The text with the undefined operator for each `->`. */
export function maskArrows(text: string): string {
  if (!text.includes('->')) return text
  let masked = ''
  for (const { start } of tokenize(text)) {
    if (text.startsWith('->', start) && text[start + 2] !== '>' && text[start - 1] !== '<') {
      masked += text.slice(masked.length, start) + placeholder
    }
  }
  return masked + text.slice(masked.length)
}

/** Like `parse`, with PostgreSQL's precedence. Rendering the tree adds the parentheses. */
export async function parseWithArrows(text: string): Promise<Node | undefined> {
  const masked = maskArrows(text)
  const tree = await parse(masked)
  for (const node of masked === text ? [] : nodesOf(tree)) {
    if (node['function_name'] !== placeholder) continue
    const [lhs, expr] = argumentsOf(node)
    if (expr === undefined) return undefined
    replace(node, () => ({
      class: 'LAMBDA',
      type: 'LAMBDA',
      lhs,
      expr,
      syntax_type: 'SINGLE_ARROW',
    }))
  }
  return tree
}

/** Adds the parentheses to the `CHECK` constraints of a column list, which is stored in DuckDB's dialect. */
export async function parenthesizeChecks(definition: string): Promise<string> {
  let [result, copied, depth, previous] = ['', 0, 0, '']
  let from = 0
  for (const { text, start } of tokenize(definition)) {
    if (text === '(' && (depth > 0 || previous === 'check') && depth++ === 0) from = start + 1
    previous = text.toLowerCase()
    if (text !== ')' || depth === 0 || --depth > 0) continue
    const check = definition.slice(from, start)
    const tree = maskArrows(check) === check ? undefined : await parseWithArrows(`select ${check}`)
    const [expression] = (tree?.['select_list'] ?? []) as Node[]
    if (expression === undefined) continue
    result += definition.slice(copied, from) + (await renderExpression(expression))
    copied = start
  }
  return result + definition.slice(copied)
}
