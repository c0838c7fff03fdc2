// Repeats the tests of the HTTP API and of streams through the manual's nginx configuration. They address their brokers
// directly, so `fetch` and Node's default agent send each request to that broker's proxy instead.
//
// Areas: broker/applications/streams

import http, { Agent, type ClientRequest } from 'node:http'
import { connect, type Socket } from 'node:net'
import { afterAll, beforeAll, describe, expect, vi } from 'vitest'
import { lacksNginx, type Nginx, prefix, startNginx } from '../../support/nginx.ts'

type RequestAgent = Agent & { addRequest(request: ClientRequest, options: object): void }

/** nginx rejects a zero byte or an invalid escape in a path (nginx.test.ts), so such requests bypass it. */
const rejectedPath = /^[^?]*%(00|(?![\da-f]{2}))/i
const proxies = new Map<number, Promise<Nginx>>()
let requests = 0

async function proxyPortOf(brokerPort: number): Promise<number> {
  const proxy = proxies.get(brokerPort) ?? startNginx(brokerPort)
  proxies.set(brokerPort, proxy)
  requests++
  return (await proxy).plainPort
}

function createProxyAgent(): Agent {
  const [agent, direct] = [new Agent() as RequestAgent, new Agent() as RequestAgent]
  const addRequest = agent.addRequest.bind(agent)
  return Object.assign(agent, {
    addRequest(request: ClientRequest, options: object): void {
      if (rejectedPath.test(request.path)) return direct.addRequest(request, options)
      request.path = prefix + request.path
      addRequest(request, options)
    },
    createConnection(to: { port: unknown }, done: (error: unknown, socket?: Socket) => void): void {
      proxyPortOf(Number(to.port)).then(port => done(null, connect(port, '127.0.0.1')), done)
    },
  })
}

beforeAll(() => {
  http.globalAgent = createProxyAgent()
  const fetchDirectly = fetch
  vi.stubGlobal('fetch', async (url: string | URL, init?: RequestInit) => {
    const { port, pathname, search } = new URL(url)
    const origin = `http://127.0.0.1:${await proxyPortOf(Number(port))}`
    return fetchDirectly(origin + prefix + pathname + search, init)
  })
})

afterAll(async () => {
  for (const proxy of proxies.values()) await (await proxy).close()
})

describe.skipIf(lacksNginx).each([
  ['records', () => import('./http-records.test.ts')],
  ['events', () => import('./event-stream.test.ts')],
  ['idempotency keys', () => import('./idempotency-key.test.ts')],
  ['rows', () => import('../applications/tables/http.test.ts')],
  ['row events', () => import('../applications/tables/watch-events.test.ts')],
  ['streams', () => import('../applications/streams/http.test.ts')],
  ['conformance', () => import('../applications/streams/conformance.long.test.ts')],
])('%s behind nginx (needs nginx)', async (_, registerTests) => {
  beforeAll(() => {
    const before = requests
    return () => expect(requests, 'requests through the proxy').toBeGreaterThan(before)
  })
  await registerTests()
})
