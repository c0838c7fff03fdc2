// Converts string literals and untyped parameters from PostgreSQL's input syntax. What a string means depends on the
// type that the statement expects of it: `'\x6869'` is two bytes in a `bytea`, and six characters in a `text`.

import { sqlError } from '../../session/errors.ts'
import type { Execution } from '../../session/messages.ts'
import { isTypeDependent, toDuckDbInput } from '../../session/postgres-input.ts'
import { argumentsOf, cast, constant, type Node, nodesOf, replace } from '../syntax/nodes.ts'
import { rewrite } from '../syntax/tree.ts'
import { expectedTypesOf } from '../untyped.ts'
import {
  castTypeOf,
  type Declared,
  functionNameOf,
  substitute,
  Translation,
} from './translation.ts'

interface Candidates {
  readonly strings: readonly Node[]
  /** The operands of the operators that need a type. */
  readonly operands: ReadonlySet<Node>
  /** The casts to `bytea` of other expressions than strings. */
  readonly computed: Node[]
  /** Whether the statement has a column or an expression of type `bytea`. */
  readonly hasBytes: boolean
}

/** In any string, it matters only to `bytea`. */
const byteaEscape = /[\\\u0080-\uffff]/
/** Matches the names of the types and functions that yield bytes. */
const bytesName = /^(bytea|blob|unhex|from_(hex|base64)|encode)$/i
const hexFormat = String.raw`^\\x([0-9a-fA-F]{2})*$`

/**
 * Does nothing for other clients.
 * @param tree a statement that DuckDB can bind
 * @returns whether it has changed the tree
 * @throws SQL_ERROR
 */
export async function translateStrings(
  execution: Execution,
  tree: Node,
  relations: readonly Declared[],
): Promise<boolean> {
  if (execution.postgres === undefined) return false
  const translation = new Translation(execution, execution.postgres, tree, relations)
  const nodes = [...new Set(nodesOf(tree))]
  const hasBytes =
    translation.columns.some(({ type }) => type.includes('BLOB')) ||
    nodes.some(node => bytesName.test(String(node['type_name'] ?? node['function_name'])))
  const isString = (node: Node): boolean => /^(CONSTANT|PARAMETER)$/.test(node.class ?? '')
  // DuckDB makes `bytes || null` a null without a type, so a string beside it would stay text.
  const mayLoseType = nodes.some(
    node =>
      functionNameOf(node) === '||' &&
      argumentsOf(node).some(each => isString(each) && translation.textOf(each) === undefined),
  )
  const isAmbiguous = (text: string): boolean =>
    isTypeDependent(text) || (hasBytes && (mayLoseType || byteaEscape.test(text)))
  // DuckDB finds no single operator for `time + '1 day'`, and makes text of bytes that are concatenated with a string.
  const operands = new Set(
    nodes.flatMap(node => {
      const name = functionNameOf(node)
      return name === '+' || name === '-' || (name === '||' && hasBytes) ? argumentsOf(node) : []
    }),
  )
  const strings = nodes.filter(node => {
    const text = isString(node) ? translation.textOf(node) : undefined
    return text !== undefined && (isAmbiguous(text) || operands.has(node))
  })
  const computed = nodes.filter(
    node => castTypeOf(node) === 'bytea' && !isString(node['child'] as Node) && !node['try_cast'],
  )
  if (strings.length === 0 && computed.length === 0) return false
  return rewrite(tree, () => convert(translation, { strings, operands, computed, hasBytes }))
}

async function convert(translation: Translation, candidates: Candidates): Promise<void> {
  const { strings, operands, computed, hasBytes } = candidates
  const { execution, tree } = translation
  const casts = new Map<unknown, Node>()
  for (const node of nodesOf(tree))
    if (node.class === 'CAST') casts.set(node['child'], node['type_expr'] as Node)
  const untyped = new Map<Node, string>()
  for (const node of strings) {
    const text = translation.textOf(node) as string
    const type = casts.get(node)
    if (type === undefined) untyped.set(node, text)
    else await convertString(node, text, inputTypeOf(type))
  }
  // That tells them from implicit casts in the plan.
  for (const node of computed) node['try_cast'] = true
  const expected =
    untyped.size > 0
      ? await expectedTypesOf(tree, [...untyped.keys()], execution.values)
      : undefined
  for (const [node, text] of untyped) {
    const type = expected?.types.get(node)
    if (type !== undefined) await convertString(node, text, type)
    if (operands.has(node) && /^(DATE|TIME|INTERVAL)/.test(type ?? ''))
      replace(node, copy => cast(copy, type?.replace(' WITH TIME ZONE', 'TZ') ?? ''))
    if (
      type === undefined &&
      hasBytes &&
      expected?.hasOtherBlobCast &&
      /^\\x[\da-f]{4}/i.test(text)
    )
      rejectUntypedBytes(text)
  }
  for (const node of computed.reverse())
    await substitute(
      node,
      `case when typeof($1) = 'VARCHAR' and regexp_matches($1::text, '${hexFormat}')
        then unhex(($1::text)[3:]) else $1::blob end`,
      node['child'] as Node,
    )
}

async function convertString(node: Node, text: string, type: string): Promise<void> {
  const input = toDuckDbInput(text, type)
  if (type === 'BLOB') await substitute(node, '$1::blob', constant(input))
  else if (input !== text) replace(node, () => constant(input))
}

/** The name that DuckDB gives the type of a cast, as far as its input differs from PostgreSQL's. */
function inputTypeOf({ type_name, children = [] }: Node): string {
  const name = String(type_name).toUpperCase()
  if (/^(LIST|ARRAY)$/.test(name)) return `${inputTypeOf((children as Node[])[0] ?? {})}[]`
  return name.replace(/^BYTEA$/, 'BLOB').replace(/^INT[248]$/, 'INTEGER')
}

function rejectUntypedBytes(text: string): never {
  const reason = `cannot tell whether '${text.slice(0, 100)}' is text or bytes`
  throw sqlError('dataException', reason, 'cast it with ::bytea or ::text')
}
