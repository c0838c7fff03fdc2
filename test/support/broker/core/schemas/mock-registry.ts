// An in-memory schema registry with the part of Confluent's REST API that serializers and the broker use.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import avro from 'avsc'

export interface NewSchema {
  readonly schema: string
  readonly schemaType?: string
  readonly references?: readonly { name: string; subject: string; version: number }[]
}

export interface StoredSchema extends NewSchema {
  readonly id: number
  readonly guid: string
  readonly subject: string
  readonly version: number
}

export interface MockRegistry {
  readonly url: string
  readonly schemas: readonly StoredSchema[]
  readonly requests: IncomingMessage[]
  /** Runs before each request, and returns true if it has taken the request over. */
  intercept: ((request: IncomingMessage, response: ServerResponse) => boolean) | undefined
  /** `id` is for an import. @returns the schema's id */
  register(schema: NewSchema, subject?: string, id?: number): number
  close(): Promise<void>
}

export async function startMockRegistry(port = 0): Promise<MockRegistry> {
  const schemas: StoredSchema[] = []
  const find = (subject: string, { schema }: NewSchema): StoredSchema | undefined =>
    schemas.find(each => each.subject === subject && each.schema === schema)

  async function lookUp(request: IncomingMessage): Promise<object | undefined> {
    const { pathname, searchParams } = new URL(request.url ?? '', registry.url)
    const [, root, name = '', last, version] = pathname.split('/').map(decodeURIComponent)
    if (root === 'schemas') {
      const all = schemas.filter(({ id, guid }) => [`${id}`, guid].includes(`${last}`))
      // An id is unique only within a context, which is a prefix of the subject.
      const found =
        all.find(({ subject }) => subject.endsWith(`:${searchParams.get('subject')}`)) ?? all[0]
      return found && (version === undefined ? found : [found])
    }
    if (root !== 'subjects') return undefined
    if (request.method === 'GET')
      return schemas.findLast(
        each => each.subject === name && (version === 'latest' || `${each.version}` === version),
      )
    const body = (await json(request)) as NewSchema
    if (last === 'versions') registry.register(body, name)
    return find(name, body)
  }

  const server = createServer((request, response) => {
    registry.requests.push(request)
    if (registry.intercept?.(request, response) === true) return
    void lookUp(request).then(found => {
      response.writeHead(found ? 200 : 404, {
        'content-type': 'application/vnd.schemaregistry.v1+json',
      })
      response.end(JSON.stringify(found ?? { error_code: 40403, message: 'Schema not found' }))
    })
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const registry: MockRegistry = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    schemas,
    requests: [],
    intercept: undefined,
    register(schema, subject = 'test-value', id = schemas.length + 1) {
      const version = schemas.filter(each => each.subject === subject).length + 1
      const added = { ...schema, id, guid: randomUUID(), subject, version }
      if (find(subject, schema) === undefined) schemas.push(added)
      return (find(subject, schema) as StoredSchema).id
    },
    async close() {
      server.closeAllConnections()
      await new Promise(resolve => server.close(resolve))
    },
  }
  return registry
}

/** A key or value in Confluent's wire format. */
export function framed(id: number, payload: Uint8Array | readonly number[] | string): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(id, 1)
  return Buffer.concat([prefix, Buffer.from(payload)])
}

const avroTypes = new Map<string, avro.Type>()

/** Registers an Avro schema, and encodes a value with it. */
export function avroRecord(registry: MockRegistry, schema: unknown, value: unknown): Buffer {
  const text = JSON.stringify(schema)
  const type = avroTypes.get(text) ?? avro.Type.forSchema(schema as avro.Schema)
  avroTypes.set(text, type)
  return framed(registry.register({ schema: text }), type.toBuffer(value))
}
