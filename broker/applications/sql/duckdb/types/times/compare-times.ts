// Rewrites comparisons so that strings that are times are compared by their instants.

import {
  argumentsOf,
  cast,
  comparison,
  conjunction,
  constant,
  functionCall,
  isNull,
  type Node,
  replace,
} from '../../syntax/nodes.ts'
import { lineageOf, mergeLineages, type Strings } from '../lineage.ts'
import { parseAbbreviatedTime, parseTime, toTimeKey } from './parse-time.ts'
import {
  findDateOrder,
  formatsOf,
  hasTimes,
  hasTrait,
  isText,
  mayBeTimes,
  rejectTimesInColumns,
} from './time-fields.ts'
import { compareTimeCall, timeKeyCall } from './time-functions.ts'

/** The value of a string literal or a string parameter. */
type TextOf = (node: Node) => string | undefined

const utcTime = String.raw`\d{4}-\d\d-\d\dT([01]\d|2[0-3]):\d\d:\d\d(\.\d+)?(Z|\+00:00)?`
const secondLength = 'YYYY-MM-DDTHH:MM:SS'.length

export const isEquality = (type: unknown): boolean => !/LESS|GREATER|BETWEEN/.test(String(type))

const isRequired = (strings: Strings | undefined): boolean =>
  strings?.isComputed !== true && formatsOf(strings).some(formats => formats.isMostlyTimes)

/** For a comparison, `BETWEEN` or `IN`, whose operands have been visited. */
export function compareTimes(node: Node, operands: readonly Node[], textOf: TextOf): void {
  const [value, other] = operands.filter(operand => textOf(operand) === undefined)
  const { strings } = lineageOf(value)
  const bounds = operands.flatMap(operand => textOf(operand) ?? [])
  rejectTimesInColumns(lineageOf(value), () => bounds.some(bound => parseTime(bound)))
  if (
    isEquality(node.type) ||
    other !== undefined ||
    value === undefined ||
    strings === undefined
  ) {
    replaceByTimeKeys(operands, isEquality(node.type), textOf)
    return
  }
  const usesKey = hasTimes(strings) && !strings.isComputed && !isRequired(strings)
  const hasMonth = hasTimes(strings) && bounds.some(bound => /^\d{4}[-/.]\d\d$/.test(bound))
  const isTime = bounds.some(bound => parseTime(bound))
    ? !isText(strings) || strings.isPart === true
    : bounds.join('') !== '' && (isRequired(strings) || usesKey || hasMonth)
  if (!isTime) return
  const options = {
    order: findDateOrder(strings),
    isCompared: true,
    isRequired: isRequired(strings),
  }
  const compare = (type: string, left: Node, right: Node): Node => {
    if (left !== value && right !== value) {
      return comparison(type, timeKeyCall(left, options), timeKeyCall(right, options))
    }
    const bound = textOf(left === value ? right : left) as string
    const sign = cast(
      compareTimeCall(structuredClone(value), { ...options, bound, usesKey }),
      'DOUBLE',
    )
    const ordered = (a: Node, b: Node): Node =>
      left === value ? comparison(type, a, b) : comparison(type, b, a)
    const time = parseTime(bound)
    const isCheap = value.class === 'COLUMN_REF' || value['function_name'] === 'json_extract_string'
    if (!isCheap || !time?.date || time.problem !== undefined) return ordered(sign, constant(0))
    // DuckDB compares the most common format by itself, which is several times as fast.
    const second = toTimeKey(time).slice(0, secondLength)
    const start = (): Node => functionCall('left', structuredClone(value), constant(secondLength))
    const when_expr = conjunction('AND', [
      functionCall('regexp_full_match', structuredClone(value), constant(utcTime)),
      comparison('COMPARE_NOTEQUAL', start(), constant(second)),
    ])
    const case_checks = [{ when_expr, then_expr: ordered(start(), constant(second)) }]
    return { class: 'CASE', type: 'CASE_EXPR', case_checks, else_expr: ordered(sign, constant(0)) }
  }
  const [first, second, third] = operands as [Node, Node, Node?]
  replace(node, ({ type = '' }) =>
    third === undefined
      ? compare(type, first, second)
      : conjunction('AND', [
          compare('COMPARE_GREATERTHANOREQUALTO', first, second),
          compare('COMPARE_LESSTHANOREQUALTO', first, third),
        ]),
  )
}

/** Replaces operands that are compared with each other, if one may be a time in a string. @returns whether it has */
export function replaceByTimeKeys(all: readonly Node[], isEqual: boolean, textOf: TextOf): boolean {
  const operands = all.filter(operand => !isNull(operand))
  if (operands.length > 0 && operands.every(({ function_name }) => function_name === 'row')) {
    const rows = operands.map(argumentsOf)
    const columns = (rows[0] ?? []).map((_, i) => rows.flatMap(row => row.slice(i, i + 1)))
    return columns.map(column => replaceByTimeKeys(column, isEqual, textOf)).includes(true)
  }
  const lineages = operands.map(lineageOf)
  const fields = lineages.flatMap(({ strings }) => strings ?? [])
  // A key is an identifier, and its lookup needs the exact text.
  if (fields.length === 0 || (isEqual && fields.some(({ isKey }) => isKey))) return false
  const texts = operands.flatMap(operand => textOf(operand) ?? [])
  const times = texts.flatMap(text => {
    const isAbbreviated =
      /^[\d.]{8,}$/.test(text) && parseAbbreviatedTime(text) && fields.some(isRequired)
    return (isAbbreviated ? parseAbbreviatedTime(text) : parseTime(text)) ?? []
  })
  if (texts.length === operands.length - 1) {
    if (times.length === 0 || fields.some(isText)) return false
  } else {
    // Parts of a time, and strings of unknown content, may be compared with a number.
    const areStrings = fields.length + texts.length === operands.length
    const isTime = (each: Strings): boolean =>
      mayBeTimes(each) && (areStrings || (hasTimes(each) && !each.isComputed))
    if (
      lineages.some(each => each.isText || each.isJson) ||
      !fields.some(isTime) ||
      fields.some(isText)
    ) {
      return false
    }
  }
  const merged = mergeLineages(lineages).strings
  const isStoredName = (text: string): boolean =>
    /\p{L}{3}/u.test(text) && formatsOf(merged).some(formats => formats.times.has(text))
  // Ambiguous times in the same format are equal if their text is.
  const allowsAmbiguous =
    isEqual &&
    !lineages.some(({ isNonText }) => isNonText) &&
    (times.length === 0
      ? new Set(fields.map(each => hasTrait(each, 'unambiguous'))).size === 1
      : texts.every(isStoredName) ||
        (!hasTrait(merged, 'unambiguous') && times.every(({ order, problem }) => order ?? problem)))
  for (const operand of operands) {
    const order = findDateOrder(lineageOf(operand).strings) ?? findDateOrder(merged)
    const isCompared = times.length > 0 || hasTimes(merged)
    const options = {
      order,
      allowsAmbiguous,
      isCompared,
      isRequired: !isEqual && textOf(operand) !== '' && isRequired(merged),
    }
    replace(operand, value => timeKeyCall(value, options))
  }
  return true
}
