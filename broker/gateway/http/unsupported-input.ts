// Rejects the parts of a request that its route would ignore. A write must not take effect without its parameters,
// body fields or preconditions. A read may have unknown parameters, such as those that defeat a cache.

import { parseQuery } from '../query.ts'
import { invalid } from './http-error.ts'
import { parsePreconditions, preconditionFailed } from './preconditions.ts'
import type { HttpRequest } from './request.ts'
import { type Route, readJsonObject, rejectUnknownFields } from './routes.ts'

/** @returns a promise only if it has to read a body @throws INVALID_REQUEST, CONFLICT */
export function rejectUnsupportedInput(http: HttpRequest, route: Route): Promise<void> | undefined {
  checkPreconditions(http, route)
  if (route.method === 'GET') return undefined
  if (http.query !== '') parseQuery(http.query, Object.keys(route.parameters ?? {}))
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = http.message.headers
  if (route.body !== undefined || (length === '0' && encoding === undefined)) return undefined
  return readJsonObject(http).then(rejectUnknownFields)
}

/** A route that does not list a header has no entity tags, so no tag matches, and `*` matches what exists. */
function checkPreconditions({ message }: HttpRequest, { method, headers = {} }: Route): void {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = message.headers
  const given = parsePreconditions({
    'if-match': 'If-Match' in headers ? undefined : ifMatch,
    // A read may always send the whole response.
    'if-none-match': 'If-None-Match' in headers || method === 'GET' ? undefined : ifNoneMatch,
  })
  if (given === undefined) return
  if (given.ifMatch?.includes('*') === false)
    throw preconditionFailed('If-Match', 'it has no entity tag')
  const mustNotExist = given.ifNoneMatch?.includes('*') === true
  if (mustNotExist && method === 'DELETE')
    throw preconditionFailed('If-None-Match', 'only what exists can be deleted')
  // These two fail by themselves for what does not exist.
  if (method === 'GET' || method === 'DELETE') return
  if (mustNotExist || given.ifMatch !== undefined)
    throw invalid(
      `this route does not support ${mustNotExist ? 'If-None-Match' : 'If-Match'}: *`,
      'leave it out',
    )
}
