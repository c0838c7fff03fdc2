// Expressions that both dialects have, with different meanings, and PostgreSQL's spellings of those that agree.

import { isUtf8 } from 'node:buffer'
import { sqlError } from '../../session/errors.ts'
import {
  decimalDigitsMax,
  exactTypeOf,
  numericText,
  parseNumeric,
  tooManyDigits,
} from '../../session/postgres-numeric.ts'
import {
  argumentsOf,
  cast,
  conjunction,
  constant,
  integerOf,
  type Node,
  nodesOf,
  replace,
  stringOf,
} from '../syntax/nodes.ts'
import { translateAny, translateArrayCall } from './arrays.ts'
import { failure } from './failure.ts'
import { translatePattern } from './patterns.ts'
import { castTypeOf, functionNameOf, substitute, type Translation, update } from './translation.ts'

const escapes: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }

export async function translateExpressions(translation: Translation): Promise<void> {
  // Operands come first.
  for (const node of [...nodesOf(translation.tree)].reverse()) {
    if (node.type === 'DESCENDING' && node['null_order'] === 'ORDER_DEFAULT')
      update(node, { null_order: 'NULLS FIRST' })
    else if (node.class === 'CONSTANT') {
      translateEscapes(node, translation.sourceOf(node))
      translateNumber(node)
    } else if (node.class === 'CAST') await translateLength(node, translation)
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

/** A literal with an exponent or with many digits is a double in DuckDB, and a `numeric` in PostgreSQL. */
function translateNumber(node: Node): void {
  const { kind, text = '' } = (node['literal'] ?? {}) as { kind?: string; text?: string }
  const hasExponent = kind === 'NUMERIC' && /e/i.test(text)
  if (!hasExponent && (text.length <= decimalDigitsMax || !/^(NUMERIC|INTEGER)$/.test(kind ?? '')))
    return
  const number = parseNumeric(text)
  const type = number && exactTypeOf(number)
  // A literal like 1e100 can only be meant as a float.
  if (number === undefined || (type === undefined && hasExponent)) return
  if (type === undefined) throw tooManyDigits(text)
  replace(node, () => cast(constant(numericText(number)), type))
}

/** DuckDB ignores the length of a text type. */
async function translateLength(node: Node, translation: Translation): Promise<void> {
  const type = node['type_expr'] as Node
  const isPadded = /^(n?char|character)\b(?!\s+varying)|^bpchar\s*\(/i.test(
    translation.sourceOf(type),
  )
  const [length = isPadded ? constant(1) : undefined] = (type['children'] ?? []) as Node[]
  if (length === undefined || !/^(varchar|bpchar)$/.test(castTypeOf(node))) return
  const text = { ...node, alias: '', type_expr: cast(node, 'VARCHAR')['type_expr'] }
  const padding = failure("'char(n) does not pad a shorter value: use varchar(n) or rpad()'")
  const sql = isPadded
    ? `case when length($1) < $2 then ${padding} else left($1, $2) end`
    : 'left($1, $2)'
  await substitute(node, sql, text, length)
}

function translateType(node: Node, source: string): void {
  const name = String(node['type_name'])
  const isQualified = String(node['schema']).toLowerCase() === 'pg_catalog'
  // The tree does not tell `float` from `real`.
  const own = /^float$/i.test(source) ? 'DOUBLE' : /^name$/i.test(name) ? 'VARCHAR' : name
  if (isQualified || own !== name)
    update(node, { schema: '', type_name: own, qualified_name: { path: [own] } })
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

async function translateCall(node: Node, translation: Translation): Promise<void> {
  const name = functionNameOf(node)
  const [first, second = {}] = argumentsOf(node)
  if (name === 'timezone' && /^(utc|gmt)?[+-]0?[1-9]/i.test(translation.textOf(first) ?? '')) {
    const reason = `the offset in the zone ${translation.textOf(first)} has opposite signs in PostgreSQL and DuckDB`
    throw sqlError('invalidParameterValue', reason, 'use a name such as Europe/Berlin or Etc/GMT-1')
  } else if (/^date_?part$/.test(name)) {
    // PostgreSQL's seconds and milliseconds have a fraction.
    const field = translation.textOf(first) ?? ''
    const isExtract = /^extract\b/i.test(translation.sourceOf(node))
    const isSeconds = /^(s|secs?|seconds?)$/i.test(field)
    const isMilliseconds = /^(ms|msecs?|mseconds?|milliseconds?)$/i.test(field)
    const scale = isSeconds || /^(epoch|julian)$/i.test(field) ? 6 : isMilliseconds ? 3 : 0
    if (isSeconds || isMilliseconds)
      await substitute(node, `date_part('microsecond', $1) / 1e${scale}`, second)
    replace(node, copy => cast(copy, isExtract ? `DECIMAL(${20 + scale},${scale})` : 'DOUBLE'))
  } else if (/^((char|character|octet|bit)_)?length$|^(position|strpos)$/.test(name)) {
    // A sum of DuckDB's 64-bit results would be a `numeric`.
    replace(node, copy => cast(copy, 'INTEGER'))
  } else if (/^substr(ing)?$/.test(name) && first !== undefined) {
    await translateSubstring(node)
  } else if (!translatePattern(node, translation)) await translateArrayCall(node, translation)
}

/** DuckDB counts a negative start from the end, and a negative length backward. */
async function translateSubstring(node: Node): Promise<void> {
  const [text = {}, ...bounds] = argumentsOf(node)
  if (bounds.every(bound => (integerOf(bound) ?? -1) >= 0)) return
  const start = 'if($2::int < 1, 1, $2::int)'
  const length = `case when $3::int < 0 then ${failure("'negative substring length not allowed'")}
    when $2::int >= 1 then $3::int when $2::int + $3::int < 1 then 0 else $2::int + $3::int - 1 end`
  await substitute(
    node,
    `substr($1, ${start}${bounds.length > 1 ? `, ${length}` : ''})`,
    text,
    ...bounds,
  )
}
