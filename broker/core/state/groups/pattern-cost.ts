// Estimates the work of compiling an RE2 pattern from its text, in one pass. The estimates are upper bounds for valid
// patterns, and mean nothing for others, which the compiler rejects at their first error.

export interface PatternCost {
  /** Instructions of the program, with repetitions expanded. */
  readonly instructions: number
  /** Code points in case-insensitive ranges. The compiler visits each of them. */
  readonly foldedCodePoints: number
  /** Classes such as `\pL`, each of which the compiler copies and sorts. */
  readonly unicodeClasses: number
}

/** Only the code points from `A` to this one have other cases. A range that covers them all is not expanded. */
const [foldMin, foldMax] = [0x41, 0x1_e943]

const unicodeClass = String.raw`\\[pP](?:\{[^}]*\}?|.)`
const character = String.raw`\\x\{[^}]*\}?|\\x..|\\[0-7]{1,3}|\\.|.`
const range = String.raw`(?<low>${character})(?:-(?!\])(?<high>${character}))?`
const classItem = String.raw`\[:\^?[a-z]+:\]|\\[dDsSwW]|(?<unicode>${unicodeClass})|${range}`
const count = String.raw`0|[1-9]\d*`
const token = [
  String.raw`\\Q(?<quoted>.*?)(?:\\E|$)`,
  String.raw`\(\?(?<flags>[a-zA-Z-]*)\)`,
  String.raw`(?<open>\((?:\?(?<groupFlags>[a-zA-Z-]*):|\?P?<\w*>)?)`,
  String.raw`\{(?<min>${count})(?:,(?<max>${count})?)?\}`,
  String.raw`(?<classStart>\[\^?)`,
  `(?<unicode>${unicodeClass})`,
  character,
].join('|')

/** The instructions of a group so far, and of its last element, to which a repetition applies. */
interface Group {
  total: number
  last: number
}

export function estimateCost(pattern: string): PatternCost {
  const [tokens, classItems] = [new RegExp(token, 'suy'), new RegExp(classItem, 'suy')]
  const outer: Group[] = []
  let group: Group = { total: 0, last: 0 }
  let [foldedCodePoints, unicodeClasses, isFolded] = [0, 0, false]
  const add = (size: number, last = size): void => {
    group.total += size
    group.last = last
  }
  const skipClass = (start: number): number => {
    let at = start
    // A bracket at the start is a member.
    while (at < pattern.length && (at === start || pattern[at] !== ']')) {
      classItems.lastIndex = at
      const { unicode, low, high } = classItems.exec(pattern)?.groups ?? {}
      if (unicode !== undefined) unicodeClasses++
      if (isFolded && low !== undefined && high !== undefined)
        foldedCodePoints += countFolded(low, high)
      at = classItems.lastIndex
    }
    return Math.min(at + 1, pattern.length)
  }
  for (let match = tokens.exec(pattern); match !== null; match = tokens.exec(pattern)) {
    const [text] = match
    const { quoted, flags, open, groupFlags, min, max, classStart, unicode } = match.groups ?? {}
    // The end of the flag's scope is ignored, which can only raise the estimate.
    isFolded ||= /^[^-]*i/.test(flags ?? groupFlags ?? '')
    if (flags !== undefined || quoted === '') continue
    if (unicode !== undefined) unicodeClasses++
    if (classStart !== undefined) tokens.lastIndex = skipClass(tokens.lastIndex)
    if (quoted !== undefined) add(quoted.length, 1)
    else if (open !== undefined) {
      outer.push(group)
      group = { total: 0, last: 0 }
    } else if (text === ')' && outer.length > 0) {
      const { total } = group
      group = outer.pop() as Group
      add(total + 2)
    } else if (min !== undefined) {
      // Each optional copy needs a branch.
      const copies = Math.max(1, Number(min), Number(max ?? 0))
      const size = copies * group.last + copies - Number(min) + 1
      add(size - group.last, size)
    } else if ('*+?'.includes(text)) add(1, group.last + 1)
    else add(1)
  }
  const instructions = outer.reduce((sum, { total }) => sum + total, group.total)
  return { instructions, foldedCodePoints, unicodeClasses }
}

function countFolded(lowText: string, highText: string): number {
  const [low, high] = [codePointOf(lowText), codePointOf(highText)]
  if (low <= foldMin && high >= foldMax) return 0
  return Math.max(0, Math.min(high, foldMax) - Math.max(low, foldMin) + 1)
}

const controlEscapes: Readonly<Record<string, number>> = { a: 7, f: 12, n: 10, r: 13, t: 9, v: 11 }

function codePointOf(text: string): number {
  if (!text.startsWith('\\') || text.length === 1) return text.codePointAt(0) as number
  const rest = text.slice(1)
  if (rest.startsWith('x')) return Number.parseInt(rest.replace(/^x\{?/, ''), 16) || 0
  if (/^[0-7]/.test(rest)) return Number.parseInt(rest, 8)
  return controlEscapes[rest] ?? (rest.codePointAt(0) as number)
}
