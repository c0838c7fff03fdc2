// DuckDB groups and compares JSON as text, in which spaces, the order of members and the spelling of numbers count.
// These give equal values the same text.

import { elementsOf, entriesOf, isJsonContainer } from '../../../../../wire/text/json-text.ts'
import { plainDecimal } from '../../session/conversions.ts'
import { defineTextFunction } from './text-function.ts'

const depthMax = 64
const digitsMax = 400
/** By canonical text, the first spelling that the execution has read of each object and array. */
const spellings = new Map<string, string>()
const spellingsLengthMax = 16 << 20
let spellingsLength = 0

export function forgetSpellings(): void {
  spellings.clear()
  spellingsLength = 0
}

/** For grouping, whose result should have values as they are stored. The text must be valid JSON. */
export const firstSpellingOf = (json: string): string => formsOf(json, depthMax, true).spelled

/** Converts JSON objects and arrays to their canonical form, so that they can be compared as text. */
export const canonicalCall = defineTextFunction<object>(
  'logloom_canonical',
  () => text => (isJsonContainer(text) ? formsOf(text.trim(), depthMax, false).canonical : text),
)

function formsOf(
  json: string,
  depth: number,
  isKept: boolean,
): { canonical: string; spelled: string } {
  const isArray = json[0] === '['
  if (depth === 0 || (!isArray && json[0] !== '{'))
    return { canonical: scalarOf(json), spelled: json }
  const entries = isArray
    ? Array.from(elementsOf(json), item => ['', item.trim()] as const)
    : Array.from(
        new Map(entriesOf(json)),
        ([name, value]) => [`${JSON.stringify(name)}:`, value] as const,
      )
  const parts = entries.map(([name, value]) => ({ name, ...formsOf(value, depth - 1, isKept) }))
  const enclosed = (texts: string[]): string =>
    isArray ? `[${texts.join()}]` : `{${texts.join()}}`
  const members = parts.map(part => part.name + part.canonical)
  const canonical = enclosed(isArray ? members : members.sort())
  if (isKept && spellingsLength < spellingsLengthMax && !spellings.has(canonical)) {
    spellings.set(canonical, enclosed(parts.map(part => part.name + part.spelled)))
    spellingsLength += 2 * canonical.length + 64
  }
  return { canonical, spelled: spellings.get(canonical) ?? canonical }
}

function scalarOf(json: string): string {
  if (json[0] === '"') return json.includes('\\') ? JSON.stringify(JSON.parse(json)) : json
  return plainDecimal(json, digitsMax, digitsMax) ?? json
}
