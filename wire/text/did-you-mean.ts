// Suggestions for unknown names, which plain JavaScript has no compiler to catch, and warnings that appear only once.
//
// Guarantees: at most `warningsMax` warnings are reported in total, and reporting never throws.

import { warn } from '#platform'

/** Maps lowercase names used by other libraries, such as KafkaJS, to ours. */
export type Aliases = Readonly<Record<string, string>>

/** Beyond this many, the unknown names are probably data rather than typos. */
const warningsMax = 200
const warned = new Set<string>()

/** Returns the closest known name, or undefined if none is similar. */
export function nearestName(
  name: string,
  known: Iterable<string>,
  aliases: Aliases = {},
): string | undefined {
  const input = normalize(name)
  const candidates = [
    ...[...known].map(each => [normalize(each), each] as const),
    ...Object.entries(aliases),
  ]
  let best: string | undefined
  let bestEdits = Math.floor(input.length / 3) + 1
  for (const [candidate, suggestion] of candidates) {
    const edits = editDistance(input, candidate, bestEdits)
    if (edits >= bestEdits) continue
    best = suggestion
    bestEdits = edits
  }
  if (best !== undefined || input.length < 4) return best
  return candidates.find(([each]) => each.startsWith(input) || input.startsWith(each))?.[1]
}

/** Like {@link nearestName}, but only for a typing error: one edit in a short name, and two in a longer one. */
export function misspelledName(name: string, known: Iterable<string>): string | undefined {
  const input = normalize(name)
  const nearest = nearestName(name, known)
  const limit = input.length < 8 ? 2 : 3
  return nearest && editDistance(input, normalize(nearest), limit) < limit ? nearest : undefined
}

/** Warns once about an unknown name in `call`. */
export function warnOnce(call: string, name: string, message: () => string): void {
  const key = `${call} ${name}`
  if (warned.has(key) || warned.size >= warningsMax) return
  warned.add(key)
  warn(message(), 'LOGLOOM_MISTAKE')
}

const normalize = (name: string): string => name.toLowerCase().replace(/[^a-z0-9]/g, '')

/** Edit distance with insertions, deletions, substitutions and swaps. May return `limit` if it is at least that. */
function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit
  let twoRowsAgo: readonly number[] = []
  let previousRow = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    for (let j = 1; j <= b.length; j++) {
      const replaced = (previousRow[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      const swapped = isSwap ? (twoRowsAgo[j - 2] ?? 0) + 1 : replaced
      row.push(Math.min(replaced, swapped, (previousRow[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1))
    }
    twoRowsAgo = previousRow
    previousRow = row
  }
  return previousRow[b.length] ?? limit
}
