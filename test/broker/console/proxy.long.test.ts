// The console behind a reverse proxy with a path prefix, and its errors when the proxy or broker blocks it.

import {
  type ClientRequest,
  createServer,
  type IncomingMessage,
  request,
  type Server,
} from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'

const prefix = '/stream'
const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe.skipIf(isSkipped)(`the console behind a proxy (needs ${chromiumPath})`, () => {
  let broker: RunningBroker
  let browser: Browser
  let proxy: Server
  let port: number
  /**
   * What the proxy forwards: everything, HTTP only, or only the console's files (like a cache while the broker is
   * down).
   */
  let passes: 'all' | 'requests' | 'files' = 'all'

  /** Forwards a request without the prefix and with the broker's host, as nginx does by default. */
  function forward({ headers, method, url = '' }: IncomingMessage): ClientRequest {
    const { host } = new URL(broker.url)
    const path = url.slice(prefix.length)
    return request({
      host: '127.0.0.1',
      port: new URL(broker.url).port,
      path,
      method,
      headers: { ...headers, host },
    })
  }

  beforeAll(async () => {
    broker = await startBroker({ loglet: 'memory', port: 0 })
    proxy = createServer((incoming, response) => {
      if (incoming.url?.startsWith(`${prefix}/`) !== true) return response.writeHead(404).end()
      if (passes === 'files' && incoming.url.endsWith('/health'))
        return response.writeHead(502).end()
      return incoming.pipe(
        forward(incoming).on('response', reply => {
          response.writeHead(reply.statusCode ?? 0, reply.headers)
          reply.pipe(response)
        }),
      )
    })
    proxy.on('upgrade', (incoming, socket) => {
      if (passes !== 'all') {
        socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')
        return
      }
      const outgoing = forward(incoming)
      outgoing.on('response', reply => {
        socket.end(`HTTP/1.1 ${reply.statusCode} ${reply.statusMessage}\r\n\r\n`)
        reply.resume()
      })
      outgoing.on('upgrade', (reply, upstream) => {
        const lines = reply.rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`))
        socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`)
        upstream.pipe(socket).pipe(upstream)
        for (const end of [upstream, socket]) end.on('error', () => {})
      })
      outgoing.end()
    })
    await new Promise<void>(resolve => {
      proxy.listen(0, '127.0.0.1', resolve)
    })
    port = (proxy.address() as AddressInfo).port
    browser = await openBrowser([
      '--host-resolver-rules=MAP *.example 127.0.0.1',
      '--disable-features=LocalNetworkAccessChecks,BlockInsecurePrivateNetworkRequests',
    ])
  })

  afterAll(async () => {
    await browser?.close()
    proxy?.closeAllConnections()
    proxy?.close()
    await broker?.close()
  })

  const open = (host: string, path: string): Promise<unknown> =>
    browser.page.goto(`http://${host}:${port}${prefix}${path}`)

  it('works, starting from the root page of the broker', async () => {
    const { page } = browser
    await open('localhost', '/')
    await page.getByRole('link', { name: 'console' }).click()
    await page.locator('.tile', { hasText: 'Records in' }).waitFor()
    await open('localhost', '/console')
    await page.locator('.tile', { hasText: 'Records in' }).waitFor()
    expect(new URL(page.url()).pathname).toBe(`${prefix}/console/`)
  })

  it('reports what is blocked and recovers', async () => {
    const { page } = browser
    passes = 'requests'
    await open('localhost', '/console/')
    await page.getByText('but WebSocket connections cannot reach').waitFor()
    await page.getByText('Upgrade and Connection').waitFor()
    passes = 'files'
    await page.getByText(/cannot connect to ws:\/\/localhost:\d+\/stream\/: no response/).waitFor()
    passes = 'all'
    await page.locator('.tile', { hasText: 'Records in' }).waitFor()
  })

  it('names the setting if its origin is rejected', async () => {
    const { page } = browser
    await open('logs.example', '/console/')
    await page
      .getByRole('alert')
      .getByText(/FORBIDDEN_ORIGIN: origin http:\/\/logs\.example/)
      .waitFor()
    await page.getByText('add the origin to allowedOrigins').waitFor()
  })
})
