// A statement as a tree of its parentheses, with qualified names and operators as single nodes. That is enough
// structure to find function calls and the relations of a FROM clause.

import { sqlError } from '../../session/errors.ts'
import { nameOf, type Token, tokenize } from '../../session/lexer.ts'

export interface Node {
  readonly kind: Token['kind'] | 'group'
  /** The white space and comments before it. */
  readonly gap: string
  text: string
  /** For comparisons: `text` in lower case. A quoted name keeps its quotes, so it equals no keyword. */
  key: string
  /** Of a group, the nodes between its parentheses. */
  readonly children: Node[]
}

/** The nodes of a statement, or of a group. */
export type Block = readonly Node[]

/** As DuckDB's `max_expression_depth`. */
const depthMax = 1000
const operator = /^[:~!*<>=]+$/

/** @returns undefined if the parentheses are unbalanced, which is left for DuckDB to report */
export function parseTree(text: string): Node[] | undefined {
  const stack: Node[][] = [[]]
  let end = 0
  for (const token of tokenize(text)) {
    const nodes = stack.at(-1)
    if (nodes === undefined) return undefined
    const gap = text.slice(end, token.start)
    const key = token.text.toLowerCase()
    const last = nodes.at(-1)
    end = token.start + token.text.length
    if (key === ')') stack.pop()
    else if (last !== undefined && continues(last, token, gap)) {
      last.text += token.text
      last.key += key
    } else {
      const kind = key === '(' ? 'group' : token.kind
      const node: Node = { kind, gap, text: token.text, key, children: [] }
      nodes.push(node)
      if (kind === 'group' && stack.push(node.children) > depthMax)
        throw sqlError('syntaxError', `parentheses are nested more than ${depthMax} deep`)
    }
  }
  return stack.length === 1 ? stack[0] : undefined
}

function continues(last: Node, token: Token, gap: string): boolean {
  if (gap !== '') return false
  if (last.kind === 'symbol') return operator.test(last.key.slice(-1) + token.text)
  return isName(last) && (token.text === '.' || (last.text.at(-1) === '.' && isName(token)))
}

export const isName = (node: Pick<Node, 'kind'> | undefined): boolean =>
  node?.kind === 'word' || node?.kind === 'quotedName'

/** The names between the dots of a qualified name, without quotes. */
export function partsOf(text: string): string[] {
  return [...tokenize(text)].filter(isName).map(nameOf)
}

/** The value of a string, name or number. Of the escapes in `E'…'`, clients use only `\\` and `\'`. */
export function literalOf({ kind, text }: Node): string {
  if (kind !== 'string') return kind === 'quotedName' ? partsOf(text).join('.') : text
  if (text.startsWith('$')) return text.replace(/^(\$[^$]*\$)(.*)\1$/s, '$2')
  const escaped = text.startsWith("'") ? /'(')/g : /['\\](.)/gs
  return text.slice(text.indexOf("'") + 1, -1).replace(escaped, '$1')
}

export function splitAt(nodes: Block, key: string): Node[][] {
  const parts: Node[][] = [[]]
  for (const node of nodes)
    if (node.key === key) parts.push([])
    else parts.at(-1)?.push(node)
  return parts
}

/** The nodes of the statement, and of each group at any depth. */
export function blocksOf(nodes: Block): Block[] {
  const blocks = [nodes]
  for (const block of blocks)
    for (const node of block) if (node.kind === 'group') blocks.push(node.children)
  return blocks
}

/** The names that stand for relations in the FROM clauses of a block. */
export function sourcesOf(block: Block): Node[] {
  // Not the FROM of `extract(year FROM x)`.
  if (block[0]?.key !== 'from' && !block.some(node => node.key === 'select')) return []
  let isInFrom = false
  return block.filter((node, i) => {
    const previous = block[i - 1]?.key ?? ''
    if (/^(select|from|where|group|order|window|set|returning)$/.test(node.key))
      isInFrom = node.key === 'from' && previous !== 'distinct'
    const isCall = block[i + 1]?.kind === 'group'
    return isInFrom && /^(from|join|,)$/.test(previous) && isName(node) && !isCall
  })
}
