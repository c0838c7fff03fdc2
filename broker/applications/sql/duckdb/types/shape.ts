// The type of the JSON values at one place of a relation's records, as far as they have been observed.

import type { FieldType } from '../../../../../wire/schemas.ts'
import { elementsOf, entriesOf } from '../../../../../wire/text/json-text.ts'
import { quoteName } from '../../session/lexer.ts'
import { StringFormats } from './times/string-formats.ts'

/** For each object. One with more is a map rather than a record. */
export const membersMax = 500
/** A map also lists the other spellings of its listed members, which a statement would otherwise miss. */
const spellingsMax = 2 * membersMax
/** DuckDB's limit. */
const decimalDigitsMax = 38
const doubleDigitsMax = 17
const zonedTimestamp = 'TIMESTAMP WITH TIME ZONE'

export class Shape {
  /** That of the member. It is empty for items and for the record itself. */
  readonly name: string
  readonly parent: Shape | undefined
  /**
   * SQL types, `object`, `array`, `integer` (one that a DOUBLE also holds), `number` (one that no type holds), and
   * `NaN` (a string that stands for a DOUBLE).
   */
  readonly kinds = new Set<string>()
  /** Whether any record has it, even as null. */
  isPresent = false
  /** Whether its schema says that it is JSON, whatever its values are. */
  isJson = false
  /** Whether a schema gives it a type. */
  hasSchema = false
  /** The number of observed values, and of the objects among them. */
  valueCount = 0
  objectCount = 0
  readonly keepsDigits: boolean
  private readonly memberShapes = new Map<string, Shape>()
  private readonly lowerNames = new Set<string>()
  private itemShape: Shape | undefined
  /** How many objects have had it as a member. */
  private count = 0
  /** By lower-case name, how many of its objects have had a member. */
  private readonly memberCounts = new Map<string, number>()
  /** Undefined until {@link formats} is first read. */
  stringFormats: StringFormats | undefined
  /** Strings are parsed only if a statement compares them. */
  private readonly unparsed: string[] = []
  private hasMoreMembers = false
  /** Objects and arrays are taken apart only if a statement looks inside. */
  private unexpanded: (readonly [json: string, declared: FieldType | undefined])[] | undefined = []

  /** With `keepsDigits`, a fraction that has more digits than a DOUBLE is no DOUBLE. */
  constructor(name: string, parent?: Shape, keepsDigits = parent?.keepsDigits ?? false) {
    this.name = name
    this.parent = parent
    this.keepsDigits = keepsDigits
  }

  /** A deep copy, which can observe further values independently. Call it before {@link formats} is read. */
  copy(parent?: Shape): Shape {
    const { name, keepsDigits, memberShapes } = this
    const copy = new Shape(name, parent, keepsDigits)
    return Object.assign(copy, this, {
      parent,
      kinds: new Set(this.kinds),
      memberShapes: new Map(Array.from(memberShapes, ([key, member]) => [key, member.copy(copy)])),
      lowerNames: new Set(this.lowerNames),
      itemShape: this.itemShape?.copy(copy),
      memberCounts: new Map(this.memberCounts),
      unparsed: this.unparsed.slice(),
      unexpanded: this.unexpanded?.slice(),
    })
  }

  /** As in SQL, such as `after.items[].price`. */
  get path(): string {
    const { name, parent } = this
    if (parent === undefined) return ''
    if (parent.itemShape === this) return `${parent.path}[]`
    return `${parent.path && `${parent.path}.`}${/^[a-z_]\w*$/i.test(name) ? name : quoteName(name)}`
  }

  /** Observes the source text of a valid JSON value. */
  add(json: string, declared?: FieldType): void {
    const type = declared?.[0] ?? null
    const nested = declared?.[1]
    this.isPresent = true
    this.valueCount++
    if (json[0] === '{') this.objectCount++
    this.hasSchema ||= type !== null
    if (type === 'JSON') this.isJson = true
    else if (type !== null) this.kinds.add(type === 'BIGINT' ? 'integer' : type)
    const kind = json === 'null' ? undefined : this.kindOf(json, type)
    if (kind !== undefined) this.kinds.add(kind)
    if (json[0] === '"') this.unparsed.push(json)
    if (nested !== undefined) this.kinds.add('items' in nested ? 'array' : 'object')
    if (nested === undefined && kind !== 'object' && kind !== 'array') return
    if (this.unexpanded === undefined) this.addContent(json, declared)
    else this.unexpanded.push([json, declared])
  }

  /** In the order of their first appearance, and then those that only a statement has named. */
  get members(): ReadonlyMap<string, Shape> {
    this.expand()
    return this.memberShapes
  }

  /** Whether its objects have other members than {@link members}, and too many to list. */
  get isMap(): boolean {
    this.expand()
    return this.hasMoreMembers
  }

  get formats(): StringFormats {
    this.stringFormats ??= new StringFormats()
    for (const json of this.unparsed.splice(0)) this.stringFormats.add(JSON.parse(json) as string)
    return this.stringFormats
  }

  /** Whether some of its values are objects or arrays. */
  get hasContainers(): boolean {
    return this.kinds.has('object') || this.kinds.has('array')
  }

  /** Whether an object lacks this member, but has one whose name differs only in case. */
  get isSpelledDifferently(): boolean {
    return this.count < (this.parent?.memberCounts.get(this.name.toLowerCase()) ?? 0)
  }

  member(name: string): Shape {
    const known = this.members.get(name)
    if (known !== undefined) return known
    const shape = new Shape(name, this)
    this.memberShapes.set(name, shape)
    this.lowerNames.add(name.toLowerCase())
    return shape
  }

  get items(): Shape {
    this.expand()
    return (this.itemShape ??= new Shape('', this))
  }

  /** The members that records have, and whose names are equal to `name` except for case. */
  spellingsOf(name: string): string[] {
    const lower = name.toLowerCase()
    return [...this.members].flatMap(([each, { isPresent }]) =>
      isPresent && each.toLowerCase() === lower ? each : [],
    )
  }

  private expand(): void {
    const values = this.unexpanded
    if (values === undefined) return
    this.unexpanded = undefined
    for (const [json, declared] of values) this.addContent(json, declared)
  }

  private addContent(json: string, [, nested]: FieldType = [null]): void {
    const items = nested !== undefined && 'items' in nested ? nested.items : undefined
    const values = nested !== undefined && 'values' in nested ? nested.values : undefined
    const fields = nested !== undefined && 'members' in nested ? nested.members : undefined
    const types = fields && new Map(fields.map(([name, ...type]) => [name, type]))
    if (items !== undefined) this.items.add('null', items)
    for (const [name, type] of types ?? []) this.addMember(name, 'null', type)
    if (json[0] === '[') for (const item of elementsOf(json)) this.items.add(item.trim(), items)
    if (json[0] !== '{') return
    const names = new Set<string>()
    for (const [name, value] of entriesOf(json)) {
      this.addMember(name, value, types?.get(name) ?? values)
      const member = this.memberShapes.get(name)
      if (member === undefined) continue
      member.count++
      names.add(name.toLowerCase())
    }
    for (const name of names) this.memberCounts.set(name, (this.memberCounts.get(name) ?? 0) + 1)
  }

  private addMember(name: string, json: string, declared: FieldType | undefined): void {
    const { size } = this.memberShapes
    const fits =
      size < membersMax ||
      this.memberShapes.has(name) ||
      (size < spellingsMax && this.lowerNames.has(name.toLowerCase()))
    if (fits) this.member(name).add(json, declared)
    else this.hasMoreMembers = true
  }

  /** What a value adds to the type that its schema declares. */
  private kindOf(json: string, declared: string | null): string | undefined {
    if (declared === zonedTimestamp && /\.\d{7}/.test(json)) return 'TIMESTAMP_NS'
    if (declared === 'DECIMAL')
      return `DECIMAL(${decimalDigitsMax},${/\.(\d+)/.exec(json)?.[1]?.length ?? 0})`
    const isOpen = declared === null || declared === 'JSON'
    if (!isOpen && (declared !== 'BIGINT' || json[0] === '"')) return undefined
    if (json === 'true' || json === 'false') return 'BOOLEAN'
    if (json[0] === '{') return 'object'
    if (json[0] === '[') return 'array'
    if (json[0] === '"') return /^"(NaN|-?Infinity)"$/.test(json) ? 'NaN' : 'VARCHAR'
    if (/[.eE]/.test(json))
      return Number.isFinite(Number(json)) && !(this.keepsDigits && exceedsDouble(json))
        ? 'DOUBLE'
        : 'number'
    if (Number.isSafeInteger(Number(json))) return 'integer'
    if (json.length > decimalDigitsMax) return 'number'
    return BigInt.asIntN(64, BigInt(json)) === BigInt(json) ? 'BIGINT' : 'HUGEINT'
  }
}

export const exceedsDouble = (fraction: string): boolean =>
  fraction.replace(/^[-0.]+|\.|[eE].*/g, '').length > doubleDigitsMax

/** The SQL type that holds the values of all shapes exactly, or else `null`, `object`, `array` or `mixed`. */
export function typeOf(...shapes: readonly Shape[]): string {
  const kinds = [...new Set(shapes.flatMap(shape => [...shape.kinds]))]
  const areIn = (...names: string[]): boolean => kinds.every(kind => names.includes(kind))
  if (kinds.length === 0) return 'null'
  if (areIn('integer', 'BIGINT')) return 'BIGINT'
  if (areIn('integer', 'BIGINT', 'HUGEINT')) return 'HUGEINT'
  if (areIn('VARCHAR', 'NaN')) return 'VARCHAR'
  if (areIn('integer', 'DOUBLE', 'NaN')) return 'DOUBLE'
  if (kinds.length > 1 && areIn(zonedTimestamp, 'TIMESTAMP_NS')) return 'TIMESTAMP_NS'
  if (kinds.some(kind => kind.startsWith('DECIMAL'))) return commonDecimal(kinds)
  return kinds.length === 1 && kinds[0] !== 'number' ? (kinds[0] as string) : 'mixed'
}

/** For a result of {@link typeOf}. */
export const isScalar = (type: string): boolean => /^[A-Z]/.test(type)

function commonDecimal(kinds: readonly string[]): string {
  if (!kinds.every(kind => kind.startsWith('DECIMAL') || kind === 'integer')) return 'mixed'
  let [whole, scale] = [0, 0]
  for (const kind of kinds) {
    const [, digits = decimalDigitsMax, fraction = 0] = /(\d+),(\d+)/.exec(kind) ?? []
    whole = Math.max(whole, Number(digits) - Number(fraction))
    scale = Math.max(scale, Number(fraction))
  }
  if (scale > decimalDigitsMax) return 'mixed'
  return `DECIMAL(${Math.min(whole + scale, decimalDigitsMax) || 1},${scale})`
}

/** What the values of a mixed shape are, as in "numbers and strings". */
export function describeKinds(...shapes: readonly Shape[]): string {
  const names: Record<string, string> = { VARCHAR: 'strings', NaN: 'strings', BOOLEAN: 'booleans' }
  const nameOf = (kind: string): string =>
    names[kind] ??
    (/^(integer|number|BIGINT|HUGEINT|DOUBLE|DECIMAL)/.test(kind)
      ? 'numbers'
      : `${kind.toLowerCase()}s`)
  const all = [...new Set(shapes.flatMap(shape => [...shape.kinds].map(nameOf)))].sort()
  return all.length === 1 ? `${all[0]} that no single type holds exactly` : all.join(' and ')
}
