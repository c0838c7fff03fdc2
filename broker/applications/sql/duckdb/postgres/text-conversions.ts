// Conversions to and from text, in PostgreSQL's notation: casts, `||` and `concat`.

import { sqlError } from '../../session/errors.ts'
import { quoteElement } from '../../session/postgres-input.ts'
import { intervalToText } from '../../session/postgres-interval.ts'
import {
  hasVaryingScale,
  unconstrainedType,
  withoutTrailingZeros,
} from '../../session/postgres-numeric.ts'
import { argumentsOf, functionCall, type Node, replace } from '../syntax/nodes.ts'
import { defineTextFunction } from '../types/text-function.ts'
import { concatenateArrays } from './arrays.ts'
import { failure } from './failure.ts'
import { digitsOf, type Operand, type Operation } from './operation.ts'
import { castTypeOf, functionNameOf, substitute } from './translation.ts'

/** Those whose items have the same text in JSON. */
const plainList = /^(VARCHAR|UUID|U?(TINY|SMALL|BIG)INT|U?INTEGER)\[\]$/

const textCall = defineTextFunction<{ type: string }>('logloom_postgres_text', ({ type }) => {
  if (type === 'INTERVAL') return intervalToText
  if (type === 'DOUBLE' || type === 'FLOAT')
    return text => floatText(text, type === 'FLOAT' ? 6 : 15)
  if (type.endsWith(']')) return arrayText
  const trim = hasVaryingScale(type) ? withoutTrailingZeros : String
  return text => trim(text.replace(/^(-?)\./, '$10.'))
})

export function textConversionOf(node: Node): Operation | undefined {
  const [name, type] = [functionNameOf(node), castTypeOf(node)]
  const operation = (
    operands: readonly Node[],
    translate: (all: readonly Operand[]) => Promise<unknown>,
  ): Operation => ({
    node,
    operands,
    translate: all => translate(all).then(() => false),
  })
  const child = [node['child'] as Node]
  if (/^(varchar|text)$/.test(type))
    return operation(child, ([operand]) => toText(operand as Operand))
  if (/^((small|big)?int|integer|int[248])$/.test(type) && node['try_cast'] !== true)
    return operation(child, ([operand]) => rejectFraction(operand as Operand))
  if (name === 'concat' || name === 'concat_ws')
    return operation(argumentsOf(node), async operands => {
      for (const operand of operands)
        await (operand.type === 'BOOLEAN'
          ? substitute(operand.node, 'left($1::varchar, 1)', operand.node)
          : toText(operand))
    })
  if (name !== '||') return undefined
  return operation(argumentsOf(node), async operands => {
    if (operands.some(each => each.type.endsWith(']'))) return concatenateArrays(node)
    for (const operand of operands) if (operand.type !== 'BLOB') await toText(operand)
  })
}

/** Leaves the types alone that have the same text in both dialects. */
async function toText({ node, type }: Operand): Promise<void> {
  const { width, scale } = digitsOf(type)
  if (type === 'BLOB') await substitute(node, String.raw`'\x' || lower(hex($1))`, node)
  else if (/^(DATE|TIMESTAMP[^[]*)$/.test(type))
    await substitute(node, String.raw`regexp_replace($1::varchar, ' \(BC\)(.*)', '\1 BC')`, node)
  else if (plainList.test(type))
    replace(node, copy => textCall(functionCall('to_json', copy), { type }))
  else if (type.endsWith(']'))
    throw sqlError(
      'featureNotSupported',
      `cannot convert ${type} to text`,
      'cast it to text[] first, or use to_json()',
    )
  else if (hasVaryingScale(type) && type !== unconstrainedType)
    throw sqlError(
      'featureNotSupported',
      'cannot convert a numeric quotient to text',
      'round() it first',
    )
  else if (/^(DOUBLE|FLOAT|INTERVAL)$/.test(type) || type === unconstrainedType || width === scale)
    replace(node, copy => textCall(copy, { type }))
}

/** DuckDB would round it. */
async function rejectFraction({ node, type }: Operand): Promise<void> {
  if (type !== 'VARCHAR') return
  const message = "'invalid input syntax for an integer: ' || left($1, 100)"
  await substitute(
    node,
    `case when regexp_matches($1, '[.eE]') then ${failure(message)} else $1 end`,
    node,
  )
}

/** Like C's `%g` with the shortest digits. */
function floatText(text: string, digitsMax: number): string {
  const value = Number(text.replace('inf', 'Infinity'))
  if (!Number.isFinite(value)) return String(value)
  const [mantissa, exponent] = value.toExponential().split('e') as [string, string]
  if (Number(exponent) >= -4 && Number(exponent) < digitsMax)
    return Object.is(value, -0) ? '-0' : String(value)
  return `${mantissa}e${exponent[0]}${exponent.slice(1).padStart(2, '0')}`
}

function arrayText(json: string): string {
  const items = (json.match(/"(?:[^"\\]|\\.)*"|[^\s[\],]+/g) ?? []).map(item => {
    if (!item.startsWith('"')) return item === 'null' ? 'NULL' : item
    const text = JSON.parse(item) as string
    return /^$|^null$|[ \t-\r{}",\\]/i.test(text) ? quoteElement(text) : text
  })
  return `{${items.join()}}`
}
