// Reads ./logloom.json as UTF-8 or UTF-16, with comments and trailing commas. A syntax error is reported with its
// position and cause.

import { readFileSync } from 'node:fs'
import { LogloomError } from '../../../wire/errors.ts'
import { explainJsonError } from '../../../wire/text/json-error.ts'
import { findRepeatedKey } from '../../../wire/text/repeated-key.ts'
import { decodeText } from '../../../wire/text/text-input.ts'

const settingsFile = 'logloom.json'

// Both patterns also match strings, so that they never match inside one.
const stringOrComment = /"(?:[^"\\\r\n]|\\.)*"?|\/\/[^\r\n]*|\/\*[^]*?\*\//g
const stringOrTrailingComma = /"(?:[^"\\\r\n]|\\.)*"?|,(?=\s*[}\]])(?<![[{,:]\s*,)/g

/** The content of the file; empty if there is none. @throws INVALID_CONFIG when it is not a JSON object */
export function readSettingsFile(): Record<string, unknown> {
  let bytes: Buffer
  try {
    bytes = readFileSync(settingsFile)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return {}
    throw invalid(`./${settingsFile} cannot be read: ${message}`, 'correct or remove the file')
  }
  return parseSettings(bytes)
}

/** @throws INVALID_CONFIG */
export function parseSettings(bytes: Uint8Array): Record<string, unknown> {
  const text = toStrictJson(textOf(bytes))
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    if (text.trim() === '')
      throw invalid(
        `./${settingsFile} is not a JSON object: it is empty, or has only comments`,
        'write {} or remove the file',
      )
    const { line, column, reason, hint } = explainJsonError(text)
    throw invalid(
      `./${settingsFile} is not a JSON object: line ${line}, column ${column}: ${reason}`,
      commentHint(text.split('\n')[line - 1]?.slice(column - 1)) ??
        hint ??
        'correct or remove the file',
      cause,
    )
  }
  const repeated = findRepeatedKey(text)
  if (repeated !== undefined)
    throw invalid(
      `./${settingsFile} has the key ${repeated.slice(0, 100)} twice`,
      'remove one of them',
    )
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return value as Record<string, unknown>
  throw invalid(
    `./${settingsFile} is not a JSON object: it contains a different type of JSON value`,
    'wrap the settings in braces: { "port": 5640 }',
  )
}

/** Replaces comments and trailing commas with spaces, so that errors keep their line and column. */
function toStrictJson(text: string): string {
  const blank = (match: string): string =>
    match.startsWith('"') ? match : match.replace(/[^\r\n]/g, ' ')
  return text.replace(stringOrComment, blank).replace(stringOrTrailingComma, blank)
}

/** `rest` is the line from the error on. */
function commentHint(rest = ''): string | undefined {
  if (rest.startsWith('/*')) return 'end the comment with */'
  return /^[#;]/.test(rest)
    ? 'start a comment with //, and separate settings with commas'
    : undefined
}

function textOf(bytes: Uint8Array): string {
  try {
    return decodeText(bytes, `./${settingsFile}`)
  } catch (error) {
    if (!(error instanceof LogloomError)) throw error
    throw invalid(error.message, error.hint, error)
  }
}

function invalid(message: string, hint: string, cause?: unknown): LogloomError {
  return new LogloomError('INVALID_CONFIG', message, {}, { cause, hint })
}
