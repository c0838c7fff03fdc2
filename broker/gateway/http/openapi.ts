// Generates /openapi.json (OpenAPI 3.1) from the route table.

import type { Route } from './routes.ts'

const value = {
  description:
    'A string, {"base64": "…"} for bytes, or other JSON, which is stored verbatim; null is a tombstone',
}
const headerList = {
  type: 'array',
  items: { type: 'array', minItems: 2, maxItems: 2 },
  description: 'All headers as [name, value] pairs, for duplicate names or to preserve their order',
}
const record = {
  type: 'object',
  required: ['value'],
  additionalProperties: false,
  properties: {
    key: { description: 'Like value; records with the same key stay in order' },
    value,
    headers: { type: 'object' },
    headerList,
    partition: { type: 'integer', minimum: 0 },
    timestamp: { description: 'Milliseconds since 1970, or ISO 8601' },
    topic: { description: 'Ignored' },
    offset: { description: 'Ignored' },
  },
}
const position = { partition: { type: 'integer' }, offset: { type: 'integer' } }
const decodedWith = { type: 'object', description: 'With as=json: the type, and the id or guid' }
const decodeError = { type: 'string', description: 'With as=json: why it was not decoded' }
const rows = (properties: object): object => ({
  type: 'array',
  items: { type: 'object', properties },
})

const schemas: Readonly<Record<string, object>> = {
  Object: { type: 'object' },
  Record: record,
  Records: {
    oneOf: [
      { $ref: '#/components/schemas/Record' },
      { type: 'array', items: { $ref: '#/components/schemas/Record' } },
    ],
  },
  Written: {
    type: 'object',
    properties: { records: rows(position), timestamp: { type: 'integer' } },
  },
  Page: {
    type: 'object',
    properties: {
      partition: { type: 'integer' },
      next: { type: 'integer', description: 'The offset to continue from' },
      end: { type: 'integer', description: 'The offset of the next record to be written' },
      gaps: {
        ...rows({
          gap: { enum: ['trimmed', 'compacted', 'aborted', 'lost', 'corrupt'] },
          cause: { enum: ['power-cut'] },
          offset: { type: 'integer' },
          next: { type: 'integer' },
        }),
        description: 'Unreadable offset ranges [offset, next), if any, with the reason',
      },
      records: rows({
        ...position,
        timestamp: { type: 'integer' },
        key: {},
        value,
        headers: { type: 'object' },
        headerList,
        keySchema: decodedWith,
        keyError: decodeError,
        valueSchema: decodedWith,
        valueError: decodeError,
      }),
    },
  },
  NewTopic: {
    type: 'object',
    properties: { partitions: { type: 'integer', minimum: 1 }, config: { type: 'object' } },
  },
  Offsets: {
    type: 'object',
    properties: { offsets: rows({ topic: { type: 'string' }, ...position }) },
  },
  Error: {
    type: 'object',
    properties: {
      error: {
        type: 'object',
        properties: {
          code: { type: 'string' },
          message: { type: 'string' },
          retriable: { type: 'boolean' },
          hint: { type: 'string' },
        },
      },
    },
  },
}

const content = (schema: string): object =>
  schema === 'Bytes' || schema === 'Text'
    ? { [schema === 'Text' ? 'text/plain' : 'application/octet-stream']: {} }
    : { 'application/json': { schema: { $ref: `#/components/schemas/${schema}` } } }

/** `prefix` is the path under which clients reach the routes, or empty. */
export function openApi(
  version: string,
  routes: readonly Route[],
  moreSchemas: Readonly<Record<string, object>>,
  prefix: string,
): string {
  const paths: Record<string, Record<string, object>> = {}
  for (const route of routes) {
    // OpenAPI has no syntax for a parameter that spans segments. Clients encode its slashes, which is equivalent.
    const path = route.path.replace('+}', '}')
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf({ ...route, path }) }
  }
  const info = { title: 'Logloom', version }
  const securitySchemes = { token: { type: 'http', scheme: 'bearer' } }
  return JSON.stringify({
    openapi: '3.1.0',
    info,
    ...(prefix !== '' && { servers: [{ url: prefix }] }),
    paths,
    components: { schemas: { ...schemas, ...moreSchemas }, securitySchemes },
    security: [{}, { token: [] }],
  })
}

function operationOf(route: Route): object {
  const { path, summary, parameters = {}, headers = {}, body, responseSchema, statuses } = route
  const schema = { type: 'string' }
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)
  const described = (where: string, all: Readonly<Record<string, string>>): readonly object[] =>
    Object.entries(all).map(([name, description]) => ({ name, in: where, description, schema }))
  const responses = Object.entries({ 200: 'Success', ...statuses, default: 'Error' }).map(
    ([status, description]) => {
      const name = status.startsWith('2') ? responseSchema : 'Error'
      return [status, { description, ...(status === '304' ? {} : { content: content(name) }) }]
    },
  )
  return {
    summary,
    parameters: [
      ...names.map(name => ({ name, in: 'path', required: true, schema })),
      ...described('query', parameters),
      ...described('header', headers),
    ],
    ...(body === undefined ? {} : { requestBody: { content: content(body) } }),
    responses: Object.fromEntries(responses),
  }
}
