// The HTTP API. The operations are the routes of the broker's /openapi.json, and the status routes.

import { Connection, type Decoder } from '../connection.ts'
import { largeSchema, namesFor, payloadBytes, rowKey, scratch, verifiableTopic } from '../names.ts'
import type { Fields, Operation, Protocol } from '../protocol.ts'
import { expandNesting } from '../shapes.ts'
import { readHttpResponse } from './http-response.ts'

interface Schema {
  readonly $ref?: string
  readonly oneOf?: readonly Schema[]
  readonly type?: string | readonly string[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
}

interface Route {
  readonly parameters: readonly { readonly name: string; readonly in: string }[]
  readonly requestBody?: {
    readonly content: Readonly<Record<string, { readonly schema?: Schema }>>
  }
}

interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Route>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

const statusPaths = ['/', '/health', '/ready', '/metrics', '/openapi.json', '/console/']

export const http: Protocol = {
  name: 'http',
  elementsMax: 9900,
  listLengths: [1000, 100_000],
  requestBytes: [2_000_000, 8_000_000],
  closesSilently: false,

  open: ({ port }) => Promise.resolve(new Connection(port, decodeHttp)),

  async operations({ port, token }) {
    const api = await fetchOpenApi(port)
    const routes = Object.entries(api.paths).flatMap(([path, methods]) =>
      Object.entries(methods).flatMap(([method, route]) => {
        const operation = describe(method.toUpperCase(), path, route, api, token)
        return [operation, ...streamingForms(operation, route)]
      }),
    )
    const status = statusPaths.map(path => describe('GET', path, { parameters: [] }, api, token))
    return [...routes, ...status.map(operation => ({ ...operation, isLogin: true }))]
  },

  upload(bytes, { token }) {
    const body = Buffer.from(JSON.stringify({ value: 'x'.repeat(bytes) }))
    return httpRequest('POST', `/topics/${scratch.topic}/records`, token, [], body)
  },
}

export function httpRequest(
  method: string,
  url: string,
  token: string | undefined,
  headers: readonly string[] = [],
  body: Uint8Array = Buffer.alloc(0),
): Buffer {
  const lines = [
    `${method} ${url} HTTP/1.1`,
    'host: 127.0.0.1',
    `content-length: ${body.length}`,
    ...(token === undefined ? [] : [`authorization: Bearer ${token}`]),
    ...headers,
  ]
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), body])
}

function* decodeHttp(connection: Connection): Decoder {
  for (;;) connection.settle(yield* readHttpResponse(outcome => connection.settle(outcome)))
}

async function fetchOpenApi(port: number): Promise<OpenApi> {
  const response = await fetch(`http://127.0.0.1:${port}/openapi.json`)
  if (!response.ok) throw new Error(`/openapi.json has the status ${response.status}`)
  return (await response.json()) as OpenApi
}

function describe(
  method: string,
  path: string,
  route: Route,
  api: OpenApi,
  token: string | undefined,
): Operation {
  const name = `${method} ${path}`
  const values = sampleValues(name)
  const sample: Record<string, unknown> = {}
  const optional: Record<string, unknown> = { Accept: 'x', 'Idempotency-Key': 'x' }
  for (const parameter of route.parameters) {
    const value = values[parameter.name]
    if (value !== undefined || parameter.in === 'path') sample[parameter.name] = value ?? 'x'
    else optional[parameter.name] = 'x'
  }
  const [content] = Object.values(route.requestBody?.content ?? {})
  if (content !== undefined)
    sample['body'] = content.schema
      ? generate(content.schema, api, values)
      : Buffer.from(JSON.stringify(['x'.repeat(200_000)]))
  const encode = ({ body, ...fields }: Fields): Buffer => {
    const headers = ['content-type: application/json']
    const query = new URLSearchParams()
    let url = path
    for (const [field, value] of Object.entries(fields)) {
      const where = route.parameters.find(parameter => parameter.name === field)?.in
      if (where === 'path') url = url.replace(`{${field}}`, encodeURI(String(value)))
      else if (where === 'query') query.set(field, String(value))
      else headers.push(`${field}: ${String(value)}`)
    }
    const json = (): Buffer => expandNesting(Buffer.from(JSON.stringify(body) ?? ''), 'json')
    const bytes = body instanceof Uint8Array ? body : json()
    return httpRequest(
      method,
      query.size > 0 ? `${url}?${query.toString()}` : url,
      token,
      headers,
      bytes,
    )
  }
  return { name, sample, optional, encode }
}

/** A read with a start position can also be an event stream, without the parameters of a page. */
function streamingForms(operation: Operation, { parameters }: Route): readonly Operation[] {
  if (!parameters.some(({ name }) => name === 'from' || name === 'live')) return []
  const { max: _max, limit: _limit, ...fields } = operation.sample
  const live = parameters.some(({ name }) => name === 'live') && { live: 'sse' }
  const sample = { ...fields, ...live, Accept: 'text/event-stream' }
  return [{ ...operation, name: `${operation.name} (event stream)`, sample }]
}

/** Values for parameters and body fields, by name. */
function sampleValues(operation: string): Fields {
  const names = namesFor(operation.replace(/^POST (\/groups|\/sql)/, 'read $1'))
  const isTable = operation.includes('/tables')
  return {
    topic: operation.includes('/partitions/') ? verifiableTopic : names.topic,
    group: names.group,
    table: names.table,
    name: names.stream,
    partition: 0,
    tile: 'entries/000',
    subject: `${names.topic}-value`,
    version: 'latest',
    schemaId: 1,
    guid: 'none',
    schema: largeSchema,
    compatibility: 'FULL',
    mode: 'READWRITE',
    key: operation.includes('{key}') || !operation.startsWith('GET') ? rowKey : undefined,
    from: isTable ? undefined : 'beginning',
    offset: operation.includes('/stream/') ? '-1' : 0,
    max: 10_000,
    limit: 1000,
    value: 'x'.repeat(payloadBytes),
    headers: { a: 'b' },
    config: { [isTable ? 'segment.ms' : 'retention.ms']: '86400000' },
    sql: `select * from ${names.table} where $1 <> '' limit 50`,
    values: ['x'],
  }
}

/** Takes the last alternative, which is the list. An object gets its lists and the fields that have a value. */
function generate(schema: Schema, api: OpenApi, values: Fields): unknown {
  const referenced = api.components.schemas[schema.$ref?.split('/').at(-1) ?? '']
  const inner = referenced ?? schema.oneOf?.at(-1)
  if (inner !== undefined) return generate(inner, api, values)
  if (schema.items !== undefined) return [generate(schema.items, api, values)]
  const fields = Object.entries(schema.properties ?? {}).map(([name, property]) => {
    const hasRows = property.items?.properties !== undefined
    return [name, values[name] ?? (hasRows ? generate(property, api, values) : undefined)]
  })
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined))
}
