// Expressions that both dialects have, with different meanings, and PostgreSQL's spellings of those that agree.

import { isUtf8 } from 'node:buffer'
import { sqlError } from '../../session/errors.ts'
import { invalidArray, parseArray } from '../../session/postgres-input.ts'
import { comparedArrayOf, conjunction } from '../syntax/expressions.ts'
import {
  argumentsOf,
  constant,
  functionCall,
  type Node,
  nodesOf,
  nullLiteral,
  replace,
  stringOf,
} from '../syntax/tree.ts'
import {
  castTypeOf,
  columnNamesOf,
  functionNameOf,
  substitute,
  type Translation,
  update,
} from './translation.ts'

const likeFunctions: Readonly<Record<string, string>> = {
  '~~': 'like_escape',
  '!~~': 'not_like_escape',
  '~~*': 'ilike_escape',
  '!~~*': 'not_ilike_escape',
}
const escapes: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }

export async function translateExpressions(translation: Translation): Promise<void> {
  // Operands come first.
  for (const node of [...nodesOf(translation.tree)].reverse()) {
    if (node.type === 'DESCENDING' && node['null_order'] === 'ORDER_DEFAULT')
      update(node, { null_order: 'NULLS FIRST' })
    else if (node.class === 'CONSTANT') translateEscapes(node, translation.sourceOf(node))
    else if (node.class === 'TYPE') translateType(node, translation.sourceOf(node))
    else if (node.class === 'SUBQUERY') await translateAny(node, translation)
    else if (node.type?.startsWith('COMPARE_')) translateRows(node)
    else if (node.class === 'FUNCTION') await translateCall(node, translation)
    else if (/^(pg_catalog\.)?default$/i.test(String(node['collation'])))
      replace(node, () => node['child'] as Node)
  }
}

/** DuckDB ignores `\u` in `E'…'`. */
function translateEscapes(node: Node, source: string): void {
  if (stringOf(node) === undefined || !/^e'.*\\u/is.test(source)) return
  const parts = source
    .slice(2, -1)
    .split(/(''|(?:\\u[\da-fA-F]{4})+|\\(?:U[\da-fA-F]{8}|x[\da-fA-F]{1,2}|[0-7]{1,3}|.))/su)
  const bytes = Buffer.concat(parts.map((part, i) => (i % 2 ? unescape(part) : Buffer.from(part))))
  if (!isUtf8(bytes) || bytes.includes(0)) throw invalidEscape(source)
  replace(node, () => constant(bytes.toString()))
}

function unescape(escape: string): Buffer {
  const body = escape.slice(1)
  if (/^[0-7]/.test(body)) return Buffer.of(Number.parseInt(body, 8))
  if (/^x./.test(body)) return Buffer.of(Number.parseInt(body.slice(1), 16))
  if (!/^u/i.test(body)) return Buffer.from(escapes[body] ?? body)
  const codes = body.split('\\').map(each => Number.parseInt(each.slice(1), 16))
  if (!codes.every(code => code <= 0x10ffff)) throw invalidEscape(escape)
  const text = String.fromCodePoint(...codes)
  if (/\p{Surrogate}/u.test(text)) throw invalidEscape(escape)
  return Buffer.from(text)
}

function invalidEscape(text: string): Error {
  const reason = `invalid Unicode escape in ${text.slice(0, 100)}`
  return sqlError('syntaxError', reason, 'write \\uXXXX or \\UXXXXXXXX')
}

function translateType(node: Node, source: string): void {
  const name = String(node['type_name'])
  const isQualified = String(node['schema']).toLowerCase() === 'pg_catalog'
  // The tree does not tell `float` from `real`.
  const own = /^float$/i.test(source) ? 'DOUBLE' : /^name$/i.test(name) ? 'VARCHAR' : name
  if (isQualified || own !== name)
    update(node, { schema: '', type_name: own, qualified_name: { path: [own] } })
}

/** `x = ANY('{1,2}')` becomes `x IN ('1', '2')`, whose strings take the type of `x`, and which can be pushed down. */
async function translateAny(node: Node, translation: Translation): Promise<void> {
  const array = comparedArrayOf(node)
  const [call] = (((node['subquery'] as Node)['node'] as Node)['select_list'] ?? []) as Node[]
  const isWritten = call?.query_location !== undefined
  // A `SELECT unnest(…)` that the client wrote has no rows for a null array in PostgreSQL either.
  if (array === undefined || isWritten) return
  const isEquality = node['comparison_type'] === 'COMPARE_EQUAL'
  const elements = elementsOf(array, translation)
  if (elements === undefined) {
    // DuckDB takes a null array for an empty one.
    if (array.class !== 'PARAMETER')
      await substitute(node, 'case when $2 is not null then $1 end', node, array)
  } else if (isEquality && elements.length > 0) {
    const children = [node['child'], ...elements]
    replace(node, () => ({ class: 'OPERATOR', type: 'COMPARE_IN', children }))
  } else replace(array, () => functionCall('list_value', ...elements))
}

function elementsOf(array: Node, translation: Translation): Node[] | undefined {
  if (array.type === 'ARRAY_CONSTRUCTOR') return array['children'] as Node[]
  if (castTypeOf(array) === 'list') {
    const [type = {}] = (array['type_expr'] as Node)['children'] as Node[]
    const elements = elementsOf(array['child'] as Node, translation)
    // Drivers declare strings as text, whatever they are compared with.
    if (/^(varchar|text)$/i.test(String(type['type_name']))) return elements
    return elements?.map(child => ({ ...array, child, type_expr: type }))
  }
  const { type, values } = translation.job
  if (array.class === 'PARAMETER' && translation.isUnbound(array))
    return type === 'execute' || values.length > 0 ? [nullLiteral()] : undefined
  const text = translation.textOf(array)
  // That is DuckDB's own syntax.
  if (text === undefined || text.startsWith('[')) return undefined
  const elements = parseArray(text)
  if (elements === undefined) throw invalidArray()
  return elements.map(each => (each === null ? nullLiteral() : constant(each)))
}

/** DuckDB compares rows as structs, in which null equals null, and is greater than any value. */
function translateRows(node: Node): void {
  const [left, ...rights] = (node['children'] ?? [node['left'], node['right']]) as Node[]
  const fields = functionNameOf(left) === 'row' ? argumentsOf(left as Node) : []
  const isRow = (each: Node) =>
    functionNameOf(each) === 'row' && argumentsOf(each).length === fields.length
  const operator = /^COMPARE_(IN|(NOT)?EQUAL|(LESS|GREATER)THAN)/.exec(node.type ?? '')?.[1]
  if (fields.length === 0 || operator === undefined || !rights.every(isRow)) return
  const compareRow = (right: Node): Node => {
    const compare = (name: string): Node[] =>
      argumentsOf(right).map((each, i) => ({
        class: 'COMPARISON',
        type: `COMPARE_${name}`,
        left: fields[i],
        right: each,
      }))
    const equalities = compare('EQUAL')
    if (operator === 'NOTEQUAL') return conjunction('OR', compare(operator))
    if (!operator.endsWith('THAN')) return conjunction('AND', equalities)
    // The first pair that is not equal decides, and makes the result null if it has a null.
    const pairs = compare(node.type?.slice('COMPARE_'.length) ?? '')
    return pairs.reduceRight((rest: Node, pair, i) => {
      const case_checks = [{ when_expr: equalities[i], then_expr: rest }]
      return { class: 'CASE', type: 'CASE_EXPR', case_checks, else_expr: pair }
    })
  }
  replace(node, () => conjunction('OR', rights.map(compareRow)))
}

/** Whether it is known to be an array without binding the statement. */
function isArray(node: Node, translation: Translation): boolean {
  const name = columnNamesOf(node).at(-1)
  const named = translation.columns.filter(column => column.name.toLowerCase() === name)
  return (
    node.type === 'ARRAY_CONSTRUCTOR' ||
    (node.type === 'ARRAY_SLICE' && isArray((node['children'] as Node[])[0] ?? {}, translation)) ||
    castTypeOf(node) === 'list' ||
    /^(array_(append|cat|prepend)|list_slice|string_to_array)$/.test(functionNameOf(node)) ||
    (named.length > 0 && named.every(({ type }) => type.endsWith(']')))
  )
}

async function translateCall(node: Node, translation: Translation): Promise<void> {
  const name = functionNameOf(node)
  const operands = argumentsOf(node)
  const [first = {}, second = {}] = operands
  const like = likeFunctions[name]
  // DuckDB's LIKE has no default escape character, and is faster without one.
  if (like !== undefined && translation.textOf(second)?.includes('\\') !== false)
    replace(node, () => functionCall(like, first, second, constant('\\')))
  else if (name === 'regexp_full_match' && /^(not\s+)?similar\b/i.test(translation.sourceOf(node)))
    translateSimilar(node, operands, translation)
  else if (name === 'cardinality' && isArray(first, translation))
    await substitute(node, 'len($1)', first)
  else if (name === '~') replace(node, () => functionCall('regexp_matches', ...operands))
  else if (
    name === 'array_cat' ||
    (name === '||' && operands.some(each => isArray(each, translation)))
  ) {
    // A null array counts as empty, unless both are null.
    const [a, b] = [first, second].map((each, i) =>
      translation.textOf(each) === undefined && !translation.isUnbound(each)
        ? each
        : functionCall('cast_to_type', each, i === 0 ? second : first),
    ) as [Node, Node]
    await substitute(
      node,
      'list_slice(list_concat($1, $2), 1, if($1 is not null or $2 is not null, -1, null))',
      a,
      b,
    )
  } else if (
    name === 'timezone' &&
    /^(utc|gmt)?[+-]0?[1-9]/i.test(translation.textOf(first) ?? '')
  ) {
    const reason = `the offset in the zone ${translation.textOf(first)} has opposite signs in PostgreSQL and DuckDB`
    throw sqlError('invalidParameterValue', reason, 'use a name such as Europe/Berlin or Etc/GMT-1')
  } else if (/^date_?part$/.test(name)) {
    // PostgreSQL's seconds and milliseconds have a fraction.
    const field = translation.textOf(first) ?? ''
    if (/^(s|secs?|seconds?)$/i.test(field))
      await substitute(node, "date_part('microsecond', $1) / 1e6", second)
    else if (/^(ms|msecs?|mseconds?|milliseconds?)$/i.test(field))
      await substitute(node, "date_part('microsecond', $1) / 1e3", second)
  }
}

/** DuckDB takes the pattern of `SIMILAR TO` for a regular expression. */
function translateSimilar(node: Node, operands: readonly Node[], translation: Translation): void {
  const [text = {}, patternNode, escapeNode] = operands
  if (translation.isUnbound(patternNode)) return
  const pattern = translation.textOf(patternNode)
  const escape = escapeNode === undefined ? '\\' : translation.textOf(escapeNode)
  if (pattern === undefined || escape === undefined) {
    const reason = 'the pattern of SIMILAR TO must be a literal or a parameter'
    throw sqlError('featureNotSupported', reason, 'use LIKE, or ~ with a regular expression')
  }
  let regex = ''
  let isEscaped = false
  /** Where the current bracket expression starts in `regex`. */
  let classAt = -1
  for (const char of pattern) {
    if (isEscaped) regex += char === '"' ? '' : `\\${char}`
    else if (char !== escape && classAt >= 0) {
      regex += char === '\\' ? '\\\\' : char
      if (/^\[\^?(\[:\w+:\]|\\.|(?!\[:).)+\]$/s.test(regex.slice(classAt)) && char === ']')
        classAt = -1
    } else if (char !== escape) {
      if (char === '[') classAt = regex.length
      regex += char === '%' ? '.*' : char === '_' ? '.' : char.replace(/[\\.^$]/, '\\$&')
    }
    isEscaped = !isEscaped && char === escape
  }
  replace(node, () => functionCall('regexp_full_match', text, constant(`(?s)${regex}`)))
}
