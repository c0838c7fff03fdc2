// Gives numbers in untyped strings the meaning that they have in PostgreSQL, whose drivers send parameters that way.
//
//                 DuckDB                      here
//   n + '1'       finds no single operator    n + (1)
//   d > '45.999'  rounds to the scale of d    d > (45.999)
//   n = '1.5'     rounds to an integer        an error

import { sqlError } from '../session/errors.ts'
import { tokenize } from '../session/lexer.ts'
import type { Job } from '../session/messages.ts'
import { query } from './duckdb.ts'
import { withLiterals } from './parameters.ts'

type Statement = Pick<Job, 'text' | 'values'>

/** An operator or an expression of `json_serialize_plan`. */
interface Node {
  readonly type?: string
  readonly expression_class?: string
  readonly return_type?: { readonly id: string; readonly type_info?: { readonly scale?: number } }
  readonly children?: readonly Node[]
  readonly value?: { readonly type?: { readonly id: string }; readonly value?: unknown }
  readonly query_location?: number
}

const number = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const operator = /^[-+*/%]$/

/** If DuckDB cannot choose an operator, returns the text with numbers for the strings that are operands. */
export async function withNumericOperands(statement: Statement): Promise<string> {
  const text = unquoteNumbers(
    statement,
    (_, before, after, second) =>
      operator.test(before) || (operator.test(after) && after + second !== '->'),
  )
  if (text === statement.text) return text
  const rows = await query("select json_serialize_plan($1::varchar) ->> 'error_message'", [
    withLiterals(statement.text, statement.values),
  ])
  return /best candidate/.test(String(rows[0]?.[0])) ? text : statement.text
}

/** Returns the text with numbers for the strings that `plan` rounds to a decimal. @throws SQL_ERROR */
export function withoutRoundedStrings(statement: Statement, plan: unknown): string {
  const uses = new Map<string, number>()
  const decimalUses = new Map<string, number>()
  // A cast that is no operand is that of an assignment, which rounds in PostgreSQL too.
  const nodes: [node: unknown, isOperand: boolean][] = [[plan, false]]
  for (const [node, isOperand] of nodes) {
    if (typeof node !== 'object' || node === null) continue
    const hasOperands = isOperand || (node as Node).expression_class !== undefined
    for (const child of Object.values(node))
      if (typeof child === 'object') nodes.push([child, hasOperands])
    const { type, return_type, children: [operand] = [], query_location } = node as Node
    const own = stringOf(node)
    if (own !== undefined) uses.set(own, (uses.get(own) ?? 0) + 1)
    const text = type === 'OPERATOR_CAST' ? stringOf(operand) : undefined
    // An implicit cast has the location of its operand.
    if (text === undefined || query_location !== operand?.query_location) continue
    const { id = '', type_info } = return_type ?? {}
    if (/INT(EGER)?$/.test(id) && scaleOf(text) > 0) throw roundingError(text, id)
    if (id === 'DECIMAL' && isOperand && scaleOf(text) > (type_info?.scale ?? 0))
      decimalUses.set(text, (decimalUses.get(text) ?? 0) + 1)
  }
  // The plan does not say which token a string came from.
  for (const [text, count] of decimalUses)
    if (count !== uses.get(text)) throw roundingError(text, 'DECIMAL')
  if (decimalUses.size === 0) return statement.text
  return unquoteNumbers(statement, text => decimalUses.has(text))
}

function stringOf(node: Node | undefined): string | undefined {
  return node?.value?.type?.id === 'VARCHAR' ? String(node.value.value).trim() : undefined
}

/** The number of significant digits after the point, or 0 if the text is not a number. */
function scaleOf(text: string): number {
  const [, digits = '', exponent = 0] = /^[+-]?(\d*(?:\.\d*)?)(?:e([+-]?\d+))?$/i.exec(text) ?? []
  const point = digits.includes('.') ? digits.indexOf('.') : digits.length
  const last = Array.from(digits.replace('.', '')).findLastIndex(digit => digit !== '0')
  return last < 0 ? 0 : Math.max(0, last + 1 - point - Number(exponent))
}

/** `isChosen` gets a number's text, and the tokens around it. Strings with a cast stay. */
function unquoteNumbers(
  { text, values }: Statement,
  isChosen: (number: string, before: string, after: string, second: string) => boolean,
): string {
  const tokens = [...tokenize(text)]
  let [result, copied, highest, isChanged] = ['', 0, 0, false]
  for (const [i, token] of tokens.entries()) {
    if (token.kind !== 'parameter' && token.kind !== 'string') continue
    const position = token.text === '?' ? highest + 1 : Number(token.text.slice(1))
    const isParameter = token.kind === 'parameter'
    if (isParameter) highest = Math.max(highest, position)
    const value = isParameter ? values[position - 1] : token.text.slice(1, -1)
    const [before = '', after = '', second = ''] = [-1, 1, 2].map(by => tokens[i + by]?.text)
    const digits = typeof value === 'string' ? value.trim() : ''
    const isUnquoted =
      number.test(digits) && after !== ':' && isChosen(digits, before, after, second)
    isChanged ||= isUnquoted
    // Removing a `?` would renumber the later ones.
    const kept = isParameter ? `$${position}` : token.text
    result += text.slice(copied, token.start) + (isUnquoted ? `(${digits})` : kept)
    copied = token.start + token.text.length
  }
  return isChanged ? result + text.slice(copied) : text
}

function roundingError(text: string, type: string): Error {
  return sqlError(
    'invalidTextRepresentation',
    `'${text.slice(0, 100)}' would be rounded to ${type}`,
    'cast it with ::double to keep the fraction, or to the type of the column to round it',
  )
}
