// The HTTP API of c2sp.org/tlog-tiles, with the prefix /topics/T/partitions/P (docs/reference/http.md).

import { hash } from 'node:crypto'
import type { ApplicationRequest, ApplicationRoute } from '../../gateway/application.ts'
import { invalid as badRequest } from '../../gateway/http/http-error.ts'
import { checkIfMatch } from '../../gateway/http/preconditions.ts'
import { respond } from '../../gateway/http/request.ts'
import { parseQuery, parseUintParam, percentDecode } from '../../gateway/query.ts'
import type { VerifiableOperations } from './operations.ts'
import { parseTilePath } from './tlog/tiles.ts'

const prefix = '/topics/{topic}/partitions/{partition}'

export function verifiableRoutes({
  fetchCheckpoint,
  fetchTile,
}: VerifiableOperations): readonly ApplicationRoute[] {
  return [
    {
      method: 'GET',
      path: `${prefix}/checkpoint`,
      summary: 'The signed checkpoint of a partition of a verifiable topic',
      responseSchema: 'Text',
      run: async (http, names) => {
        const { checkpoint } = await http.send(
          'fetchCheckpoint',
          fetchCheckpoint,
          targetOf(http, names),
        )
        respond(http.response, 200, 'text/plain; charset=utf-8', checkpoint as string)
      },
    },
    {
      method: 'GET',
      path: `${prefix}/tile/{tile+}`,
      summary: 'A tile (L/N[.p/W]) or an entry bundle (entries/N[.p/W]) of a verifiable topic',
      headers: { 'If-Match': 'entity tags', 'If-None-Match': 'the entity tag of a cached copy' },
      responseSchema: 'Bytes',
      statuses: { 304: 'The cached copy is valid' },
      run: async (http, names) => {
        const path = percentDecode(names[2] ?? '').toString()
        const tile = parseTilePath(path)
        if (tile === undefined)
          throw badRequest(
            `${path.slice(0, 60)} is not a tile path such as 0/x001/234 or entries/000.p/17`,
          )
        const reply = await http.send('fetchTile', fetchTile, { ...targetOf(http, names), ...tile })
        const data = reply['data'] as Uint8Array
        // A new topic or origin reuses the URL, so caches must revalidate although a tile never changes.
        const headers = {
          etag: `"${hash('sha256', data, 'base64url')}"`,
          'cache-control': 'private, no-cache',
        }
        checkIfMatch(http.message.headers, headers.etag)
        if (http.message.headers['if-none-match']?.includes(headers.etag) === true)
          http.response.writeHead(304, headers).end()
        else respond(http.response, 200, 'application/octet-stream', data, headers)
      },
    },
  ]
}

function targetOf(http: ApplicationRequest, [topic, partition]: readonly string[]): object {
  parseQuery(http.query, [])
  return { topic, partition: parseUintParam('partition', partition) }
}
