// Converts string literals and untyped parameters from PostgreSQL's input syntax. What a string means depends on the
// type that the statement expects of it: `'\x6869'` is two bytes in a `bytea`, and six characters in a `text`.

import { sqlError } from '../../session/errors.ts'
import type { Job } from '../../session/messages.ts'
import { isTypeDependent, toDuckDbInput } from '../../session/postgres-input.ts'
import { constant, type Node, nodesOf, replace, rewrite } from '../syntax/tree.ts'
import { expectedTypesOf } from '../untyped.ts'
import { castTypeOf, type Declared, substitute, Translation } from './translation.ts'

/** In any string, it matters only to `bytea`. */
const byteaEscape = /[\\\u0080-\uffff]/
const hexFormat = String.raw`^\\x([0-9a-fA-F]{2})*$`

/**
 * Does nothing for other clients.
 * @param tree a statement that DuckDB can bind
 * @returns whether it has changed the tree
 * @throws SQL_ERROR
 */
export async function translateStrings(
  job: Job,
  tree: Node,
  relations: readonly Declared[],
): Promise<boolean> {
  if (job.postgres === undefined) return false
  const translation = new Translation(job, job.postgres, tree, relations)
  const nodes = [...new Set(nodesOf(tree))]
  const hasBytes =
    translation.columns.some(({ type }) => type.includes('BLOB')) ||
    nodes.some(({ type_name }) => /^(bytea|blob)$/i.test(String(type_name)))
  const isAmbiguous = (text: string): boolean =>
    isTypeDependent(text) || (hasBytes && byteaEscape.test(text))
  const isString = (node: Node): boolean => /^(CONSTANT|PARAMETER)$/.test(node.class ?? '')
  const strings = nodes.filter(
    node => isString(node) && isAmbiguous(translation.textOf(node) ?? ''),
  )
  const computed = nodes.filter(
    node => castTypeOf(node) === 'bytea' && !isString(node['child'] as Node) && !node['try_cast'],
  )
  if (strings.length === 0 && computed.length === 0) return false
  return rewrite(tree, () => convert(translation, strings, computed, hasBytes))
}

/** @param computed the casts to `bytea` of other expressions than strings */
async function convert(
  translation: Translation,
  strings: readonly Node[],
  computed: Node[],
  hasBytes: boolean,
): Promise<void> {
  const { job, tree } = translation
  // That tells them from implicit casts in the plan.
  for (const cast of computed) cast['try_cast'] = true
  const { types, hasOtherBlobCast } =
    strings.length > 0
      ? await expectedTypesOf(tree, strings, job.values)
      : { types: new Map<Node, string>(), hasOtherBlobCast: false }
  for (const node of strings) {
    const text = translation.textOf(node) as string
    const type = types.get(node)
    if (type === undefined && hasBytes && hasOtherBlobCast && /^\\x[\da-f]{4}/i.test(text))
      rejectUntypedBytes(text)
    const input = type === undefined ? text : toDuckDbInput(text, type)
    if (input === text) continue
    if (type === 'BLOB') await substitute(node, '$1::blob', constant(input))
    else replace(node, () => constant(input))
  }
  for (const cast of computed.reverse())
    await substitute(
      cast,
      `case when typeof($1) = 'VARCHAR' and regexp_matches($1::text, '${hexFormat}')
        then unhex(($1::text)[3:]) else $1::blob end`,
      cast['child'] as Node,
    )
}

function rejectUntypedBytes(text: string): never {
  const reason = `cannot tell whether '${text.slice(0, 100)}' is text or bytes`
  throw sqlError('dataException', reason, 'cast it with ::bytea or ::text')
}
