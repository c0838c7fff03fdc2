// Locates a JSON syntax error and suggests a fix. `JSON.parse` messages can be unclear and vary between Node versions.

import { runUnsliced } from '../async/time-slice.ts'
import { findJsonError } from './json-scanner.ts'

export interface JsonSyntaxError {
  /** 1-based. */
  readonly line: number
  readonly column: number
  readonly reason: string
  /** Undefined unless it is a common mistake. */
  readonly hint: string | undefined
}

/** Explains why `JSON.parse` rejects a text. It does not yield, so use it only for short texts. */
export function explainJsonError(text: string): JsonSyntaxError {
  const at = errorPosition(text)
  const before = text.slice(0, at)
  const found = text.slice(at)
  const position = { line: before.split('\n').length, column: at - before.lastIndexOf('\n') }
  const hint = 'add the missing closing brackets'
  if (found === '') return { ...position, reason: 'unexpected end of input', hint }
  const word = /^(?:[\p{L}\p{N}_.+-]{1,30}|.)/u.exec(found)?.[0] ?? ''
  const isComma = /^[}\]]/.test(found) && before.trimEnd().endsWith(',')
  return {
    ...position,
    reason: `unexpected ${JSON.stringify(word)}`,
    hint: isComma
      ? 'remove the comma before the bracket'
      : mistakes.find(([pattern]) => pattern.test(found))?.[1],
  }
}

const mistakes = [
  [/^[“”„‟″«»]/, 'use straight quotes: "'],
  [/^```/, 'remove the lines with ```'],
  [/^['‘’`]/, 'use double quotes: "'],
  [/^(\/[/*]|#)/, 'JSON does not allow comments: remove them'],
  [/^(True|False|None|NaN|-?Infinity|undefined)\b/, 'use true, false or a number'],
  [/^[\p{L}_]/u, 'put keys and strings in double quotes: "'],
  [/^"/, 'a comma may be missing before it, or a quote after it'],
] as const

function errorPosition(text: string): number {
  let at = runUnsliced(findJsonError(new TextEncoder().encode(text))) ?? text.length
  // Point at the start of a malformed number or literal, such as `5m`.
  if (/[\w.]/.test(text[at] ?? '')) while (/[\w.+-]/.test(text[at - 1] ?? '')) at--
  return at
}
