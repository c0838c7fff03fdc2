// Applies the change of a column to the JSON text that is stored. What SQL did not change keeps its source text, and so
// do the members that a struct does not declare, which SQL never saw.

import type { DuckDBType } from '@duckdb/node-api'
import { elementsOf, entriesOf, membersOf } from '../../../../../wire/text/json-text.ts'
import { DuckDBTypeId } from '../duckdb-api.ts'
import { kindOf, memberNamed } from './converter.ts'

export interface PatchOptions {
  /** Whether the new value was computed from the old one. */
  readonly isDerived: boolean
  /** Whether that kept the items of its lists in their positions. */
  readonly isMapped: boolean
  /** Called if it is unclear which new item of a list should get the undeclared members of an old one. */
  readonly onAmbiguous: () => void
}

/** From the source text of a member, if it exists, to its new text, or to undefined to leave it absent. */
export type MemberPatch = (stored: string | undefined) => string | undefined

const depthMax = 100

/**
 * Changes members of an object in place, and appends those that it lacks.
 * @param declared the names that match without case if there is no exact match
 */
export function patchObject(
  object: string,
  patches: ReadonlyMap<string, MemberPatch>,
  declared: readonly string[] = [],
): string {
  const members = Array.from(membersOf(object), ({ nameFrom, nameTo, to }) => {
    const start = object.indexOf(':', nameTo) + 1
    const source = object.slice(start, to).trim()
    const name = JSON.parse(object.slice(nameFrom, nameTo)) as string
    return { name, source, from: object.indexOf(source, start) }
  })
  // If several members have the same name, a scan reads the last.
  const byName = new Map(members.map(member => [member.name, member]))
  const edits = new Map<string, string>()
  let appended = ''
  for (const [name, patch] of patches) {
    const member =
      byName.get(name) ??
      members.findLast(each => declared.length > 0 && memberNamed(declared, each.name) === name)
    const text = patch(member?.source)
    if (text === undefined || text === member?.source) continue
    if (member === undefined) appended += `,${JSON.stringify(name)}:${text}`
    else edits.set(member.name, text)
  }
  let [result, copied] = ['', 0]
  for (const { name, source, from } of members) {
    if (!edits.has(name)) continue
    result += object.slice(copied, from) + edits.get(name)
    copied = from + source.length
  }
  return `${result}${object.slice(copied, -1)}${appended.slice(members.length === 0 ? 1 : 0)}}`
}

/** `before` is what SQL read from `stored`. Both it and `after` have the forms of wire/sql.ts. */
export function patchValue(
  stored: string | undefined,
  before: string,
  after: string,
  type: DuckDBType,
  options: PatchOptions,
): string {
  if (stored === undefined) return after
  if (before === after) return stored
  if (before === 'null' || after === 'null') return after
  if (kindOf(type) === 'JSON') return options.isDerived ? withDigitsOf(stored, after, 0) : after
  if (type.typeId === DuckDBTypeId.LIST || type.typeId === DuckDBTypeId.ARRAY)
    return `[${patchItems(itemsOf(stored), itemsOf(before), itemsOf(after), type.valueType, options).join()}]`
  if (type.typeId !== DuckDBTypeId.STRUCT && type.typeId !== DuckDBTypeId.MAP) return after
  const old = new Map(entriesOf(before))
  if (type.typeId === DuckDBTypeId.MAP) {
    const sources = new Map(entriesOf(stored))
    const entries = Array.from(entriesOf(after), ([name, value]) => {
      const text = patchValue(
        sources.get(name),
        old.get(name) ?? 'null',
        value,
        type.valueType,
        options,
      )
      return `${JSON.stringify(name)}:${text}`
    })
    return `{${entries.join()}}`
  }
  const patches = new Map<string, MemberPatch>()
  for (const [name, value] of entriesOf(after)) {
    const previous = old.get(name) ?? 'null'
    if (value !== previous)
      patches.set(name, source =>
        patchValue(source, previous, value, type.typeForEntry(name), options),
      )
  }
  return patchObject(stored, patches, type.entryNames)
}

function patchItems(
  stored: readonly string[],
  before: readonly string[],
  after: readonly string[],
  type: DuckDBType,
  options: PatchOptions,
): string[] {
  if (options.isMapped && before.length === after.length)
    return after.map((item, i) => patchValue(stored[i], before[i] as string, item, type, options))
  const groups = new Map<string, { sources: string[]; used: number }>()
  for (const [i, item] of before.entries()) {
    if (!groups.has(item)) groups.set(item, { sources: [], used: 0 })
    groups.get(item)?.sources.push(stored[i] as string)
  }
  let hasNew = false
  const items = after.map(item => {
    const group = groups.get(item)
    const source = group?.sources[group.used++]
    hasNew ||= source === undefined
    return source ?? item
  })
  for (const { sources, used } of groups.values()) {
    // A missing item may have been changed into a new one, or may be any of those that look the same.
    const isUnclear = used < sources.length && (hasNew || (used > 0 && new Set(sources).size > 1))
    if (isUnclear && sources.some(source => hasUndeclared(source, type))) options.onAmbiguous()
  }
  return items
}

function hasUndeclared(json: string, type: DuckDBType): boolean {
  if (json === 'null') return false
  if (type.typeId === DuckDBTypeId.LIST || type.typeId === DuckDBTypeId.ARRAY)
    return itemsOf(json).some(item => hasUndeclared(item, type.valueType))
  if (type.typeId !== DuckDBTypeId.STRUCT && type.typeId !== DuckDBTypeId.MAP) return false
  return [...entriesOf(json)].some(([name, value]) => {
    if (type.typeId === DuckDBTypeId.MAP) return hasUndeclared(value, type.valueType)
    const member = memberNamed(type.entryNames, name)
    return member === undefined || hasUndeclared(value, type.typeForEntry(member))
  })
}

/** DuckDB's JSON functions turn each fraction into a double. This restores those that are otherwise unchanged. */
function withDigitsOf(stored: string, after: string, depth: number): string {
  if (stored === after || depth > depthMax) return after
  if (after.startsWith('[') && stored.startsWith('[')) {
    const sources = itemsOf(stored)
    return `[${itemsOf(after)
      .map((item, i) => withDigitsOf(sources[i] ?? item, item, depth + 1))
      .join()}]`
  }
  if (!after.startsWith('{') || !stored.startsWith('{'))
    return /^-?\d+[.eE]/.test(after) && Number(stored) === Number(after) ? stored : after
  const patches = new Map<string, MemberPatch>()
  for (const [name, source] of entriesOf(stored))
    patches.set(name, value => value && withDigitsOf(source, value, depth + 1))
  return patchObject(after, patches)
}

const itemsOf = (array: string): string[] => Array.from(elementsOf(array), item => item.trim())
