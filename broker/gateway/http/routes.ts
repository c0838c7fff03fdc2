// The route table of the HTTP API, used both to dispatch requests and to generate /openapi.json.

import type { IncomingMessage } from 'node:http'
import { dryDeleteGroup, dryDeleteTopic, type Query } from '../../../wire/dry-runs.ts'
import { invalidRequest } from '../../../wire/errors.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { measureJson } from '../../../wire/text/json-text.ts'
import { findRepeatedKey } from '../../../wire/text/repeated-key.ts'
import { decodeText } from '../../../wire/text/text-input.ts'
import type { GeneralOperation } from '../../service/operations.ts'
import type { Requests } from '../../service/requests.ts'
import type { PublishJoiner } from '../../service/write/publish-joiner.ts'
import { parsers } from '../parse/parsers.ts'
import { parseQuery, parseUintParam } from '../query.ts'
import { type ErrorFormat, invalid } from './http-error.ts'
import { checkCreated, createHeaders } from './preconditions.ts'
import { readRecords } from './read-records.ts'
import type { HttpRequest } from './request.ts'
import { openSession } from './session.ts'
import { streamRecords } from './stream-records.ts'
import { writeRecords } from './write-records.ts'

export interface RouteContext {
  /** True if clients use TLS, to the broker or to a proxy in front of it. */
  readonly isSecure: boolean
  readonly publishes: PublishJoiner
}

/** For the routes of another product's API, whose clients have their own conventions. A path may end with a slash. */
export interface Dialect {
  /** The token of a request that has no bearer token. */
  tokenOf(message: IncomingMessage): string | undefined
  readonly formatError: ErrorFormat
}

export interface Route<Request = HttpRequest> {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE'
  /** `{name}` matches one path segment. `{name+}` matches the rest of the path, and `run` gets it undecoded. */
  readonly path: string
  readonly summary: string
  readonly parameters?: Readonly<Record<string, string>>
  /** Request headers, with their descriptions. Other origins may send them. */
  readonly headers?: Readonly<Record<string, string>>
  /** Sent with each response, also with errors. */
  readonly responseHeaders?: Readonly<Record<string, string>>
  /** The response headers that other origins may read, besides the common ones. */
  readonly exposedHeaders?: readonly string[]
  /** Name of the body's schema in openapi.ts. `Bytes` is not JSON. */
  readonly body?: string
  readonly responseSchema: string
  /** Notable statuses besides 200, with their descriptions. */
  readonly statuses?: Readonly<Record<number, string>>
  readonly dialect?: Dialect
  readonly run: (
    http: Request,
    names: readonly string[],
    context: RouteContext,
  ) => Promise<void> | void
}

/** Array elements and members in a JSON body. Records are not parsed, so they do not count. */
export const bodyElementsMax = 200_000

export const dryRunParameters = { dryRun: 'true: only check the request, and delete nothing' }

const from = 'beginning, end, an offset, -N for the last N, or @TIME in ISO 8601'
const as = 'json: embed JSON values instead of quoting them, and decode records that have a schema'

export const routes: readonly Route[] = [
  {
    method: 'POST',
    path: '/topics/{topic}/records',
    summary: 'Write one record, an array, or one line of JSON per record',
    parameters: { atomic: 'false: write NDJSON in parts, with one response line per part' },
    body: 'Records',
    responseSchema: 'Written',
    run: (http, [topic = ''], { publishes }) => writeRecords(http, topic, publishes),
  },
  {
    method: 'GET',
    path: '/topics/{topic}/records',
    summary: 'Read records; with Accept: text/event-stream as they arrive',
    parameters: {
      from,
      partition: 'required if the topic has several partitions; a stream reads all by default',
      max: 'maximum number of records, up to 10000',
      wait: 'ms to wait for records if there are none',
      key: 'only records with this key; header.NAME=VALUE filters by a header',
      keyPrefix: 'only records whose key starts with this',
      as,
    },
    responseSchema: 'Page',
    run: (http, [topic = '']) =>
      /text\/event-stream/.test(http.message.headers.accept ?? '')
        ? streamRecords(http, topic)
        : readRecords(http, topic),
  },
  objectRoute('GET', '/topics', 'List topics', http => reply(http, 'listTopics', undefined)),
  objectRoute('GET', '/topics/{topic}', 'Describe a topic', (http, [topic = '']) =>
    reply(http, 'describeTopic', { topic }),
  ),
  {
    method: 'PUT',
    path: '/topics/{topic}',
    summary: 'Create a topic; an existing one is left unchanged',
    headers: createHeaders,
    body: 'NewTopic',
    responseSchema: 'Object',
    run: async (http, [topic]) => {
      const { partitions, config, ...others } = await readJsonObject(http)
      rejectUnknownFields(others)
      const fields = { op: 'createTopic', topic, partitions, config, ifNotExists: true }
      const response = await http.call('createTopic', parsers.createTopic(fields))
      checkCreated(http.message.headers, response['created'])
      http.json(200, JSON.stringify(response))
    },
  },
  deleteRoute('/topics/{topic}', 'Delete a topic and its records', dryDeleteTopic, (http, topic) =>
    http.call('deleteTopic', { topic }),
  ),
  objectRoute('GET', '/groups', 'List consumer groups', http => reply(http, 'listGroups', {})),
  objectRoute('GET', '/groups/{group}', 'Describe a consumer group', (http, [group = '']) =>
    reply(http, 'describeGroup', { group }),
  ),
  deleteRoute(
    '/groups/{group}',
    'Delete a consumer group without members',
    dryDeleteGroup,
    (http, group) => http.call('deleteGroup', { group }),
  ),
  {
    method: 'GET',
    path: '/groups/{group}/offsets',
    summary: 'Committed offsets of a group',
    parameters: { topic: 'only this topic', partition: 'only this partition' },
    responseSchema: 'Offsets',
    run: async (http, [group = '']) => {
      const query = parseQuery(http.query, ['topic', 'partition'])
      const requested = parseUintParam('partition', query['partition'])
      const { offsets } = (await http.call('fetchOffsets', { group })) as unknown as {
        readonly offsets: readonly { readonly topic: string; readonly partition: number }[]
      }
      const chosen = offsets.filter(
        ({ topic, partition }) =>
          (query['topic'] ?? topic) === topic && (requested ?? partition) === partition,
      )
      http.json(200, JSON.stringify({ offsets: chosen }))
    },
  },
  {
    method: 'POST',
    path: '/groups/{group}/offsets',
    summary: 'Commit offsets for a group',
    body: 'Offsets',
    responseSchema: 'Object',
    run: async (http, [group]) => {
      const { offsets, ...others } = await readJsonObject(http)
      rejectUnknownFields(others)
      const request = parsers.commitOffsets({ op: 'commitOffsets', group, offsets })
      // `committedAt` is in the response of GET.
      const known = ['topic', 'partition', 'offset', 'metadata', 'generation', 'committedAt']
      for (const row of offsets as readonly object[]) rejectUnknownFields(row, known)
      await reply(http, 'commitOffsets', request)
    },
  },
  {
    method: 'DELETE',
    path: '/groups/{group}/offsets',
    summary: "Delete a group's offsets in a topic that it no longer reads",
    parameters: { topic: 'the topic (required)', ...dryRunParameters },
    responseSchema: 'Object',
    run: async (http, [group = '']) => {
      const { topic } = parseQuery(http.query, ['topic', ...Object.keys(dryRunParameters)])
      if (topic === undefined)
        throw invalidRequest('name the topic: add ?topic=NAME', { field: 'topic' })
      const { isDryRun: dryRun } = http
      const response = await http.call('deleteOffsets', { group, topics: [topic], dryRun })
      http.json(200, JSON.stringify({ ...response, ...(dryRun && { dryRun }) }))
    },
  },
  objectRoute(
    'POST',
    '/session',
    'Exchange a token for a read-only cookie, for EventSource',
    (http, _, { isSecure }) => openSession(http, isSecure),
  ),
]

/** A route without parameters or a body, which responds with a JSON object. */
function objectRoute(
  method: Route['method'],
  path: string,
  summary: string,
  run: Route['run'],
): Route {
  return { method, path, summary, responseSchema: 'Object', run }
}

function deleteRoute(
  path: string,
  summary: string,
  dryRun: (query: Query, name: string) => Promise<object>,
  remove: (http: HttpRequest, name: string) => Promise<object>,
): Route {
  const run: Route['run'] = async (http, [name = '']) => {
    const query = ((op, fields) => http.call(op as GeneralOperation, fields)) as Query
    const result = http.isDryRun
      ? { ...(await dryRun(query, name)), dryRun: true }
      : await remove(http, name)
    http.json(200, JSON.stringify(result))
  }
  return { ...objectRoute('DELETE', path, summary, run), parameters: dryRunParameters }
}

async function reply<Op extends GeneralOperation>(
  http: HttpRequest,
  op: Op,
  request: Requests[Op],
): Promise<void> {
  http.json(200, JSON.stringify(await http.call(op, request)))
}

/** The JSON object in the body; an empty body counts as an empty object. @throws INVALID_REQUEST */
export async function readJsonObject(http: HttpRequest): Promise<Record<string, unknown>> {
  return parseJsonObject(decodeText(await http.body(), 'the body'))
}

/** Like {@link readJsonObject}, for a body that has been read. */
export function parseJsonObject(body: string): Record<string, unknown> {
  const text = body.trim()
  if (text === '') return {}
  checkShape(text)
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    throw invalid(`the body is not JSON: ${(error as Error).message.slice(0, 200)}`)
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalid('the body is not a JSON object')
  const repeated = findRepeatedKey(text)
  if (repeated !== undefined) throw invalid(`the body has the field ${repeated.slice(0, 60)} twice`)
  return value as Record<string, unknown>
}

/** Runs before `JSON.parse`, which would allocate all values in one step. @throws INVALID_REQUEST */
function checkShape(text: string): void {
  const { depth, elements } = measureJson(text)
  const { depthMax } = wireLimits
  if (depth > depthMax)
    throw invalid(
      `the body is nested ${depth} levels deep, the limit is ${depthMax} (depthMax)`,
      'send settings and values as strings or numbers',
    )
  if (elements > bodyElementsMax)
    throw invalid(
      `the body has ${elements} elements, the limit is ${bodyElementsMax} (bodyElementsMax)`,
      'split it into several requests',
    )
}

/** @throws INVALID_REQUEST */
export function rejectUnknownFields(fields: object, known: readonly string[] = []): void {
  const name = Object.keys(fields).find(each => !known.includes(each))
  if (name !== undefined) throw invalid(`unknown field ${name.slice(0, 60)}`)
}
