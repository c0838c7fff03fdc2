// An HTTP proxy that delays each request to a local S3 server, and counts requests and body bytes. Bodies are streamed.
// Prints its port. Each line on stdin sets the delay in ms, and is answered with the Traffic since the previous line.
// Usage: node proxy-server.js TARGET-PORT

import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import type { RequestKind, Traffic } from './proxy.ts'

const target = {
  host: '127.0.0.1',
  port: Number(process.argv[2]),
  agent: new Agent({ keepAlive: true, timeout: 10_000 }),
}
let delayMs = 0
let traffic = noTraffic()

const server = createServer({ keepAliveTimeout: 60_000 }, (incoming, response) => {
  traffic.requests[kindOf(incoming)]++
  if (delayMs === 0) forward(incoming, response)
  else setTimeout(forward, delayMs, incoming, response)
})
server.listen(0, '127.0.0.1', () => {
  process.stdout.write(`${(server.address() as AddressInfo).port}\n`)
})
createInterface({ input: process.stdin }).on('line', line => {
  delayMs = Number(line)
  process.stdout.write(`${JSON.stringify(traffic satisfies Traffic)}\n`)
  traffic = noTraffic()
})

function forward(incoming: IncomingMessage, response: ServerResponse): void {
  if (response.destroyed) return
  // Node has already answered `Expect: 100-continue`. The host header is signed, so it stays.
  const { expect: _, ...headers } = incoming.headers
  const outgoing = request({ ...target, method: incoming.method, path: incoming.url, headers })
  outgoing.on('error', () => response.destroy())
  response.on('close', () => response.writableFinished || outgoing.destroy())
  outgoing.on('response', upstream => {
    response.writeHead(upstream.statusCode ?? 502, upstream.headers)
    upstream.on('error', () => response.destroy())
    upstream.on('data', (chunk: Buffer) => (traffic.downloadedBytes += chunk.length)).pipe(response)
  })
  incoming.on('data', (chunk: Buffer) => (traffic.uploadedBytes += chunk.length)).pipe(outgoing)
}

/** The only POST that brokers send is DeleteObjects. */
function kindOf({ method, url = '' }: IncomingMessage): RequestKind {
  if (method === 'PUT') return 'put'
  if (method === 'DELETE' || method === 'POST') return 'delete'
  return /[?&]list-type=/.test(url) ? 'list' : 'get'
}

function noTraffic(): { -readonly [K in keyof Traffic]: Traffic[K] } {
  return { requests: { put: 0, get: 0, list: 0, delete: 0 }, uploadedBytes: 0, downloadedBytes: 0 }
}
