// Principal names in Kafka's format: `User:alice`. `User:*` means all principals.

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { everyone } from './acl.ts'

/** In characters, including `User:`. An OpenID subject has up to 255. */
export const principalLengthMax = 260
const namePattern = /^User:[^\p{Cc}\p{Cs}]+$/u

/** @throws INVALID_REQUEST, also for `User:*` unless `allowWildcard` is set */
export function checkPrincipal(text: string, allowWildcard = false): string {
  const shown = JSON.stringify(text.slice(0, 100))
  if (text.length > principalLengthMax || !namePattern.test(text))
    throw new LogloomError(
      'INVALID_REQUEST',
      `principal ${shown}: use User:NAME with at most ${principalLengthMax} characters (principalLengthMax) ` +
        'and no control characters',
      { field: 'principal', limit: principalLengthMax, actual: text.length },
    )
  if (text === everyone && !allowWildcard)
    throw invalidRequest(`principal ${shown} matches all principals: specify a single one`, {
      field: 'principal',
    })
  return text
}
