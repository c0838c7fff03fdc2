// One text for equal JSON values. DuckDB groups and compares JSON as text, in which spaces, the order of members and
// the spelling of numbers would count.

import { elementsOf, entriesOf, isJsonContainer } from '../../../../../wire/text/json-text.ts'
import { plainDecimal } from '../conversions.ts'
import { depthMax } from './checks.ts'

/** Members are in the order in which the job has first seen their names, so most objects stay as they are. */
const ranks = new Map<string, number>()
const ranksMax = 10_000
const digitsMax = 400

export const forgetMemberOrder = (): void => ranks.clear()

/** @returns undefined unless the text is an object or an array */
export const canonicalJson = (text: string): string | undefined =>
  isJsonContainer(text) ? canonical(text.trim(), 4 * depthMax) : undefined

function canonical(json: string, depth: number): string {
  if (depth === 0) return json
  if (json[0] === '"') return json.includes('\\') ? JSON.stringify(JSON.parse(json)) : json
  if (json[0] === '[')
    return `[${Array.from(elementsOf(json), item => canonical(item.trim(), depth - 1)).join()}]`
  if (json[0] !== '{') return plainDecimal(json, digitsMax, digitsMax) ?? json
  const members = [...new Map(entriesOf(json))]
  for (const [name] of members)
    if (!ranks.has(name) && ranks.size < ranksMax) ranks.set(name, ranks.size)
  const rankOf = (name: string): number => ranks.get(name) ?? ranksMax
  members.sort(([a], [b]) => rankOf(a) - rankOf(b) || (a < b ? -1 : 1))
  return `{${members.map(([name, value]) => `${JSON.stringify(name)}:${canonical(value, depth - 1)}`).join()}}`
}
