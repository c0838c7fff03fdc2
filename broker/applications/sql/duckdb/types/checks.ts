// Checks the values of a scan against the inferred types that the statement relies on.

import { conversionTo, quickCheckOf } from '../conversions.ts'
import { scalarTypeOf } from '../duckdb-api.ts'
import { forms, JsonFields } from '../json-fields.ts'
import { exceedsDouble, isScalar, Shape, typeOf } from './shape.ts'
import type { StringFormats } from './times/string-formats.ts'

/**
 * - `inside`: only the needs of its members and items
 * - `type`: also the type of the value itself
 * - `members`: also that an object has no unknown member
 * - `all`: all of that at any depth
 * - `columns`: like `inside`, for declared columns, whose names ignore case
 */
export type Need = 'inside' | 'type' | 'members' | 'all' | 'columns'
/** For the formats of strings, `type` stands for the traits of times, and `all` also for their layout. */
export type Needs = Map<Shape | StringFormats, Need>

export interface Misfit {
  readonly shape: Shape
  /** The source text of the value that does not fit, or else the name of the unknown member. */
  readonly json?: string
  readonly member?: string
  /** Whether the value is a time in a new format. */
  readonly isTime?: boolean
}

/** For a value other than null, whose source text is `[from, to)`. */
export type Check = (form: number, bytes: Buffer, from: number, to: number) => Misfit | undefined

/** Deeper values stay JSON. */
export const depthMax = 16
const order: readonly Need[] = ['inside', 'type', 'members', 'all']
const [openBracket, openBrace] = [0x5b, 0x7b]

export function addNeed(needs: Needs, shape: Shape, need: Need): void {
  if (order.indexOf(need) > order.indexOf(needs.get(shape) as Need)) needs.set(shape, need)
  if (shape.parent !== undefined) addNeed(needs, shape.parent, 'inside')
}

/** Whether the checks for `needs` include those for this one. */
export function covers(needs: Needs, shape: Shape | StringFormats, need: Need): boolean {
  for (
    let outer = shape instanceof Shape ? shape : undefined;
    outer !== undefined;
    outer = outer.parent
  )
    if (needs.get(outer) === 'all') return true
  return need === 'inside' || order.indexOf(needs.get(shape) as Need) >= order.indexOf(need)
}

/** @returns undefined if any value will do */
export function checkOf(shape: Shape, needs: Needs, inheritedDepth = 0): Check | undefined {
  const check = typeCheck(shape, needs, inheritedDepth)
  const need = shape.stringFormats && needs.get(shape.stringFormats)
  if (need === undefined) return check
  const { formats } = shape
  return (form, bytes, from, to) =>
    (form === forms.string || form === forms.escapedString) &&
    !formats.fits(bytes, from, to, need === 'all')
      ? { shape, json: bytes.toString('utf8', from, to), isTime: true }
      : check?.(form, bytes, from, to)
}

function typeCheck(shape: Shape, needs: Needs, inheritedDepth: number): Check | undefined {
  const need = inheritedDepth > 0 ? 'all' : needs.get(shape)
  if (need === undefined) return undefined
  const type = typeOf(shape)
  const isTyped = need !== 'inside' && need !== 'columns'
  if (isTyped && (isScalar(type) || type === 'null')) return scalarCheck(shape, type)
  // A mix of scalars is text, and an object or an array turns it into JSON.
  if (isTyped && type === 'mixed' && !shape.hasContainers)
    return (_, bytes, from, to) =>
      bytes[from] === openBrace || bytes[from] === openBracket
        ? { shape, json: bytes.toString('utf8', from, to) }
        : undefined
  const depth = needs.get(shape) === 'all' ? depthMax : Math.max(0, inheritedDepth - 1)
  const checkInside = (inner: Shape): Check | undefined =>
    checkOf(inner, needs, type === 'mixed' || shape.isMap ? 0 : depth)
  const object = objectCheck(shape, need, checkInside)
  const item = need === 'all' && type === 'object' ? undefined : checkInside(shape.items)
  const items = new JsonFields([])
  const expected = !isTyped || type === 'mixed' ? 0 : type === 'object' ? openBrace : openBracket
  return (form, bytes, from, to) => {
    const first = bytes[from]
    if (expected !== 0 && first !== expected)
      return shape.parent && { shape, json: bytes.toString('utf8', from, to) }
    if (first === openBracket) return item && items.findItem(bytes, from, to, item)
    return shape.parent === undefined || first === openBrace
      ? object(form, bytes, from, to)
      : undefined
  }
}

function objectCheck(
  shape: Shape,
  need: Need,
  checkInside: (member: Shape) => Check | undefined,
): Check {
  const checked = [...shape.members].flatMap(([name, member]) => {
    const check = checkInside(member)
    return check === undefined ? [] : { name, check }
  })
  const isClosed = (need === 'members' || need === 'all') && !shape.isMap
  const fields = new JsonFields(
    checked.map(({ name }) => name),
    need === 'columns' ? { ignoresCase: true } : { known: shape.members, isClosed },
  )
  return (_, bytes, from, to) => {
    if (!fields.parse(bytes, from, to)) return undefined
    for (let i = 0; i < checked.length; i++) {
      const form = fields.forms[i] as number
      const misfit =
        form === forms.absent
          ? undefined
          : checked[i]?.check(form, bytes, fields.from[i] as number, fields.to[i] as number)
      if (misfit !== undefined) return misfit
    }
    return fields.unknown === undefined ? undefined : { shape, member: fields.unknown }
  }
}

function scalarCheck(shape: Shape, type: string): Check {
  const fits = fitsOf(shape, type)
  return (form, bytes, from, to) =>
    fits(form, bytes, from, to) ? undefined : { shape, json: bytes.toString('utf8', from, to) }
}

function fitsOf(shape: Shape, type: string): ReturnType<typeof quickCheckOf> {
  if (type === 'null') return () => false
  if (type === 'VARCHAR') return form => form === forms.string || form === forms.escapedString
  const [isUsual, convert] = [quickCheckOf(scalarTypeOf(type)), conversionTo(scalarTypeOf(type))]
  if (type === 'DOUBLE' && shape.keepsDigits)
    return (form, bytes, from, to) =>
      (to - from <= 15 && isUsual(form, bytes, from, to)) ||
      isDouble(bytes.toString('latin1', from, to))
  return (form, bytes, from, to) => {
    if (isUsual(form, bytes, from, to)) return true
    const json = bytes.toString('utf8', from, to)
    // ProtoJSON quotes all 64-bit integers.
    return convert(shape.hasSchema ? json.replace(/^"(-?\d+)"$/, '$1') : json) !== undefined
  }
}

function isDouble(json: string): boolean {
  if (/^-?\d+$/.test(json)) return Number.isSafeInteger(Number(json))
  return (
    /^"(NaN|-?Infinity)"$/.test(json) || (Number.isFinite(Number(json)) && !exceedsDouble(json))
  )
}
