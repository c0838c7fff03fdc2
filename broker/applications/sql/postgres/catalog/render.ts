// Prints a statement, and replaces what is PostgreSQL's. Functions are replaced in any statement, but operators and
// casts only in catalog queries, so that users' queries keep DuckDB's dialect.

import { sqlError } from '../../session/errors.ts'
import { quoteName, quoteString } from '../../session/lexer.ts'
import type { Relation } from '../../session/messages.ts'
import type { ClientState } from './client-state.ts'
import { parameterNamed, serverVersion } from './settings.ts'
import { classOid, functions, oidOf } from './system-catalog.ts'
import { type Block, isName, literalOf, type Node, partsOf, splitAt } from './token-tree.ts'

export interface Context {
  readonly state: ClientState
  /** The references to system catalogs, and their names. */
  readonly catalogs: ReadonlyMap<Node, string>
  /** The lower-case columns of the statement's relations, which win over {@link niladicFunctions}. */
  readonly columns: ReadonlySet<string>
  /** For casts to `regclass`. */
  readonly classes: readonly Relation[]
}

/** The new text, and the number of nodes that it replaces. */
type Replacement = readonly [text: string, length: number] | undefined

/** The functions that need no parentheses. */
export const niladicFunctions = /^(current_(user|role|catalog|schema)|session_user)$/

/** Without a context, nothing is replaced. */
export function render(nodes: Block, context?: Context): string {
  let text = ''
  let isSelectList = false
  for (let i = 0; i < nodes.length; i++) {
    const node = nodes[i] as Node
    const previous = nodes[i - 1]?.key ?? ''
    if (/^(select|from|where|order|returning)$/.test(node.key))
      isSelectList = /^(select|returning)$/.test(node.key)
    const replacement =
      context &&
      (replaceCall(node, nodes[i + 1], previous, context) ??
        replaceDialect(nodes.slice(i, i + 3), previous, context))
    text += node.gap
    if (replacement === undefined) {
      text += node.kind === 'group' ? `(${render(node.children, context)})` : node.text
      continue
    }
    text += replacement[0]
    i += replacement[1] - 1
    // A result column is named after its function.
    const isItem =
      /^(select|returning|,)$/.test(previous) && /^(from|,|)$/.test(nodes[i + 1]?.key ?? '')
    if (isSelectList && isItem && isName(node))
      text += ` AS ${quoteName(partsOf(node.key).at(-1) ?? '')}`
  }
  return text
}

function replaceCall(
  node: Node,
  next: Node | undefined,
  previous: string,
  context: Context,
): Replacement {
  const name = unqualified(node)
  const args = next?.kind === 'group' ? next.children : undefined
  const isNiladic = niladicFunctions.test(node.key) && !context.columns.has(name)
  if ((args === undefined && !isNiladic) || /^(as|\.|into|with|recursive)$/.test(previous))
    return undefined
  const constant = constantOf(name, args ?? [], context.state)
  if (constant !== undefined) return [`(${quoteString(constant)}::text)`, args ? 2 : 1]
  if (args === undefined || !functions.has(name)) return undefined
  return [call(name, ...splitAt(args, ',').map(each => render(each, context))), 2]
}

function constantOf(name: string, [argument]: Block, state: ClientState): string | undefined {
  if (name === 'current_setting' && argument?.kind === 'string') {
    const parameter = parameterNamed(literalOf(argument))
    return parameter && state.settings.get(parameter)
  }
  if (argument !== undefined) return undefined
  if (/^(current_(user|role)|session_user)$/.test(name)) return state.user
  if (/^current_(database|catalog)$/.test(name)) return state.database
  if (name === 'current_schema') return 'public'
  return name === 'version'
    ? `PostgreSQL ${serverVersion} (Logloom, in DuckDB's dialect)`
    : undefined
}

function replaceDialect(
  [node, second, third]: Block,
  previous: string,
  context: Context,
): Replacement {
  const { catalogs } = context
  if (node === undefined || catalogs.size === 0) return undefined
  if (catalogs.has(node)) return [`"@${catalogs.get(node)}"`, 1]
  const [, table, column] = /^(?:pg_catalog\.)?(pg_\w+)(\..*)/.exec(node.key) ?? []
  if (table && [...catalogs.values()].includes(table)) return [`"@${table}"${column}`, 1]
  if (node.key === 'collate' && unqualified(second) === 'default') return ['', 2]

  if (node.key === 'operator' && render(second?.children ?? []) === 'pg_catalog.~') return ['~', 2]
  // DuckDB's LIKE has no default escape character.
  const isPattern = /^i?like$/.test(node.key) && /^(string|parameter)$/.test(second?.kind ?? '')
  if (isPattern && !/^(escape|\||::)$/.test(third?.key ?? ''))
    return [`${node.text} ${second?.text} ESCAPE '\\'`, 2]

  const type = second?.key === '::' && node.kind !== 'group' ? unqualified(third) : ''
  if (type === 'regproc') return [node.text, 3]
  if (type === 'regclass' && node.kind === 'string')
    return [String(classNamed(literalOf(node), context)), 3]
  if (/^reg(class|type)$/.test(type) && isName(node))
    return [call(type === 'regtype' ? 'format_type' : type, node.text), 3]
  const isQualified =
    node.key.startsWith('pg_catalog.') && (previous === '::' || second?.kind === 'group')
  return isQualified ? [unqualified(node), 1] : undefined
}

function classNamed(text: string, { classes }: Context): number {
  const name = partsOf(text).at(-1) ?? ''
  const relation =
    classes.find(each => each.name === name) ??
    classes.find(each => each.name.toLowerCase() === name.toLowerCase())
  if (name === 'pg_class') return classOid
  if (relation === undefined) throw sqlError('undefinedTable', `relation ${text} does not exist`)
  return oidOf(relation)
}

function call(name: string, ...args: string[]): string {
  return (functions.get(name) ?? '').replace(
    /%(\d)/g,
    (_, n) => `(${args[Number(n) - 1] ?? 'NULL::int'})`,
  )
}

const unqualified = (node: Node | undefined): string => node?.key.replace(/^pg_catalog\./, '') ?? ''
