// `LIKE`, `SIMILAR TO` and regular expressions.

import { sqlError } from '../../session/errors.ts'
import { argumentsOf, constant, functionCall, type Node, replace } from '../syntax/nodes.ts'
import { functionNameOf, type Translation } from './translation.ts'

const likeFunctions: Readonly<Record<string, string>> = {
  '~~': 'like_escape',
  '!~~': 'not_like_escape',
  '~~*': 'ilike_escape',
  '!~~*': 'not_ilike_escape',
}

/** @returns whether the call matches a pattern */
export function translatePattern(node: Node, translation: Translation): boolean {
  const name = functionNameOf(node)
  const operands = argumentsOf(node)
  const [text = {}, pattern = {}] = operands
  const value = translation.textOf(pattern)
  const like = likeFunctions[name]
  if (like !== undefined) {
    // DuckDB's LIKE has no default escape character, and is faster without one.
    if (value?.includes('\\') !== false)
      replace(node, () => functionCall(like, text, pattern, constant('\\')))
  } else if (name === 'regexp_full_match') {
    if (/^(not\s+)?similar\b/i.test(translation.sourceOf(node)))
      translateSimilar(node, operands, translation)
  } else if (/^(~|regexp_(matches|replace))$/.test(name)) {
    // In PostgreSQL a dot also matches a line break, unless a flag says otherwise.
    const flags = operands[name === 'regexp_replace' ? 3 : 2]
    if (
      value?.includes('.') &&
      (flags === undefined || /^[gi]*$/.test(translation.textOf(flags) ?? '?'))
    )
      replace(pattern, () => constant(`(?s)${value}`))
    // That is `OPERATOR(pg_catalog.~)`.
    if (name === '~') replace(node, () => functionCall('regexp_matches', ...operands))
  } else return false
  return true
}

/** DuckDB takes the pattern of `SIMILAR TO` for a regular expression. */
function translateSimilar(node: Node, operands: readonly Node[], translation: Translation): void {
  const [text = {}, patternNode, escapeNode] = operands
  if (translation.isUnbound(patternNode)) return
  const pattern = translation.textOf(patternNode)
  const escape = escapeNode === undefined ? '\\' : translation.textOf(escapeNode)
  if (pattern === undefined || escape === undefined) {
    const reason = 'the pattern of SIMILAR TO must be a literal or a parameter'
    throw sqlError('featureNotSupported', reason, 'use LIKE, or ~ with a regular expression')
  }
  let regex = ''
  let isEscaped = false
  /** Where the current bracket expression starts in `regex`. */
  let classAt = -1
  for (const char of pattern) {
    if (isEscaped) regex += char === '"' ? '' : `\\${char}`
    else if (char !== escape && classAt >= 0) {
      regex += char === '\\' ? '\\\\' : char
      if (/^\[\^?(\[:\w+:\]|\\.|(?!\[:).)+\]$/s.test(regex.slice(classAt)) && char === ']')
        classAt = -1
    } else if (char !== escape) {
      if (char === '[') classAt = regex.length
      regex += char === '%' ? '.*' : char === '_' ? '.' : char.replace(/[\\.^$]/, '\\$&')
    }
    isEscaped = !isEscaped && char === escape
  }
  replace(node, () => functionCall('regexp_full_match', text, constant(`(?s)${regex}`)))
}
