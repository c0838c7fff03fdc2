// Entity tags, If-Match and If-None-Match (RFC 9110, 8.8.3 and 13).

import type { IncomingHttpHeaders } from 'node:http'
import { LogloomError } from '../../../wire/errors.ts'
import { invalid as badRequest } from './http-error.ts'

/** `*`, or entity tags with their quotes and any `W/`. */
type Tags = readonly string[]

export interface Preconditions {
  readonly ifMatch: Tags | undefined
  readonly ifNoneMatch: Tags | undefined
}

const tagPattern = /(?:W\/)?"[!#-~\x80-\xff]*"/g

/** Undefined for an unconditional request. @throws INVALID_REQUEST */
export function parsePreconditions(headers: IncomingHttpHeaders): Preconditions | undefined {
  const ifMatch = parseTags('If-Match', headers['if-match'])
  const ifNoneMatch = parseTags('If-None-Match', headers['if-none-match'])
  return (ifMatch ?? ifNoneMatch) && { ifMatch, ifNoneMatch }
}

/** The first precondition that is false for a resource with the tag `current`, which is undefined if there is none. */
export function failedPrecondition(
  { ifMatch, ifNoneMatch }: Preconditions,
  current: string | undefined,
): 'If-Match' | 'If-None-Match' | undefined {
  const matching = current === undefined ? [] : ['*', current]
  if (ifMatch?.some(tag => matching.includes(tag)) === false) return 'If-Match'
  // Only this header uses the weak comparison.
  if (ifNoneMatch?.some(tag => matching.includes(tag.replace(/^W\//, '')))) return 'If-None-Match'
  return undefined
}

/** The error with status 412. */
export function preconditionFailed(header: string, reason: string): LogloomError {
  const hint = 'nothing was changed: check the condition'
  return new LogloomError('CONFLICT', `${header} failed: ${reason}`, { header }, { hint })
}

/** The `headers` of a PUT that leaves an existing resource unchanged, and then calls {@link checkCreated}. */
export const createHeaders = { 'If-None-Match': '* if it must not exist' }

/** @throws CONFLICT if the resource existed although it must not */
export function checkCreated(headers: IncomingHttpHeaders, created: unknown): void {
  if (created !== true && headers['if-none-match'] === '*')
    throw preconditionFailed('If-None-Match', 'it exists')
}

/** For a read whose route lists If-Match. @throws CONFLICT */
export function checkIfMatch(headers: IncomingHttpHeaders, current: string): void {
  const ifMatch = parseTags('If-Match', headers['if-match'])
  if (failedPrecondition({ ifMatch, ifNoneMatch: undefined }, current))
    throw preconditionFailed('If-Match', `the ETag is ${current}`)
}

function parseTags(name: string, text: string | undefined): Tags | undefined {
  if (text === undefined) return undefined
  if (text === '*') return [text]
  const tags = text.match(tagPattern)
  if (tags !== null && /^[ \t,]*$/.test(text.replaceAll(tagPattern, ''))) return tags
  throw badRequest(
    `${name}: ${text.slice(0, 60)} is neither * nor a list of entity tags`,
    `send the ETag with its double quotes, as in ${name}: "3-17"`,
  )
}
