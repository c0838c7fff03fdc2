// Finds the literal prefix shared by all names that a regular expression matches. The result is conservative: it may be
// too short, but never too long.

const letter = /[A-Za-z0-9_-]/
/** Characters that are literal when escaped, as in `\.`. */
const punctuation = /[^A-Za-z0-9]/

/** Empty constructs. A quantifier after one, as in `a(?)*`, `a(?i)?` or `a\Q\E?`, applies to the preceding element. */
const emptyConstruct = /\(\?|\\[QE]/

/** `pattern` matches whole names (broker/core/state/groups/pattern.ts). */
export function literalPrefix(pattern: string): string {
  // The alternatives could have different prefixes.
  if (pattern.includes('|')) return ''
  const prefix = leadingLiterals(pattern)
  return emptyConstruct.test(pattern) ? prefix.slice(0, -1) : prefix
}

/** The leading literal characters. The last is mandatory unless a quantifier follows an empty construct. */
function leadingLiterals(pattern: string): string {
  let prefix = ''
  let at = pattern.startsWith('^') ? 1 : 0
  while (at < pattern.length) {
    const char = pattern.charAt(at)
    const next = pattern.charAt(at + 1)
    if (char === '\\' && next !== '' && punctuation.test(next)) {
      prefix += next
      at += 2
    } else if (letter.test(char)) {
      prefix += char
      at++
    } else break
    const quantifier = pattern.charAt(at)
    if (quantifier === '*' || quantifier === '?' || quantifier === '{') return prefix.slice(0, -1)
    if (quantifier === '+') break
  }
  return prefix
}
