// The least that a durable HTTP broker in Node must do: one JSON.parse, and a group commit to a preallocated O_DSYNC
// file. It has no index, checksums, permissions or recovery. It serves reads from memory, and formats an event once for
// all subscribers. Usage: node floor.js DIRECTORY; it prints its port.

import { constants, openSync, write, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'

interface PostedRecord {
  readonly partition?: number
  readonly key?: string
  readonly value: unknown
}

interface Topic {
  end: number
  /** How many of its first records it keeps for reads. */
  readonly retained: number
  readonly records: unknown[]
  readonly subscribers: ServerResponse[]
}

const fileBytes = 64 << 20
const path = join(process.argv[2] ?? '', 'log')
writeFileSync(path, Buffer.alloc(fileBytes), { flush: true })
const file = openSync(path, constants.O_WRONLY | constants.O_DSYNC)
const topics = new Map<string, Topic>()
const waiting: { readonly bytes: Buffer; readonly onSynced: () => void }[] = []
let isWriting = false
let position = 0

const server = createServer(route).listen(0, '127.0.0.1', () => {
  process.stdout.write(`${(server.address() as AddressInfo).port}\n`)
})

function route(request: IncomingMessage, response: ServerResponse): void {
  const [resource = '', query] = (request.url ?? '').split('?')
  const name = resource.split('/')[2] ?? ''
  const topic = topics.get(name)
  if (request.method === 'PUT') {
    const retained = Number(request.headers['x-retained-records'])
    topics.set(name, { end: 0, retained, records: [], subscribers: [] })
    respond(response, {})
  } else if (topic === undefined) {
    response.writeHead(404).end()
  } else if (request.method === 'POST') {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => append(topic, Buffer.concat(chunks), response))
  } else if (request.headers.accept === 'text/event-stream') {
    topic.subscribers.push(response)
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write(':\n\n')
  } else {
    const parameters = new URLSearchParams(query)
    const from = Number(parameters.get('from'))
    const records = topic.records.slice(from, from + Number(parameters.get('max')))
    respond(response, { partition: 0, next: from + records.length, end: topic.end, records })
  }
}

function respond(response: ServerResponse, body: unknown): void {
  response.setHeader('content-type', 'application/json').end(JSON.stringify(body))
}

function append(topic: Topic, bytes: Buffer, response: ServerResponse): void {
  const posted = JSON.parse(bytes.toString()) as readonly PostedRecord[]
  waiting.push({ bytes, onSynced: () => publish(topic, posted, response) })
  if (!isWriting) setImmediate(commit)
  isWriting = true
}

function commit(): void {
  const group = waiting.splice(0)
  isWriting = group.length > 0
  if (!isWriting) return
  const bytes = Buffer.concat(group.map(each => each.bytes))
  if (position + bytes.length > fileBytes) position = 0
  write(file, bytes, 0, bytes.length, position, (error, written) => {
    if (written !== bytes.length) throw error ?? new Error('a write was short')
    position += written
    commit()
    for (const each of group) each.onSynced()
  })
}

function publish(topic: Topic, posted: readonly PostedRecord[], response: ServerResponse): void {
  const timestamp = Date.now()
  const records = posted.map(({ partition = 0, key, value }) => {
    return { partition, offset: topic.end++, timestamp, key, headers: {}, value }
  })
  if (topic.records.length < topic.retained) topic.records.push(...records)
  const positions = records.map(({ partition, offset }) => ({ partition, offset }))
  respond(response, { records: positions, timestamp })
  if (topic.subscribers.length === 0) return
  const events = records.map(record => `id: ${record.offset}\ndata: ${JSON.stringify(record)}\n\n`)
  const text = Buffer.from(events.join(''))
  for (const subscriber of topic.subscribers) subscriber.write(text)
}
