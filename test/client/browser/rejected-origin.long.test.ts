// Browsers hide why a WebSocket failed. The SDK must still report the cause, and not connect to a broker that is down.

import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { freePort } from '../../harness/free-port.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { bundleClient } from './page-server.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe('a page of another origin', () => {
  let browser: Browser
  let broker: RunningBroker
  let server: Server
  let port: number

  beforeAll(async () => {
    if (isSkipped) return
    const bundle = await bundleClient()
    server = createServer((request, response) => {
      const script = bundle.get(request.url ?? '')
      const policy = request.url?.startsWith('/strict') === true ? 'connect-src ws:' : ''
      response.writeHead(200, {
        'content-type': script === undefined ? 'text/html' : 'text/javascript',
        ...(policy !== '' && { 'content-security-policy': policy }),
      })
      response.end(script ?? '<!doctype html><title>page</title>')
    })
    await new Promise<void>(resolve => {
      server.listen(0, '127.0.0.1', resolve)
    })
    port = (server.address() as AddressInfo).port
    broker = await startBroker({ loglet: 'memory', port: await freePort() })
    browser = await openBrowser([
      '--host-resolver-rules=MAP *.example 127.0.0.1',
      '--disable-features=LocalNetworkAccessChecks,BlockInsecurePrivateNetworkRequests',
    ])
  })

  afterAll(async () => {
    await browser?.close()
    await broker?.close()
    server?.close()
  })

  /** The outcome of `connect` in a page served from `host`. */
  const connecting = async (host: string, url: string): Promise<unknown> => {
    await browser.page.goto(`http://${host}:${port}/`)
    return browser.page.evaluate(`import('/logloom.js').then(async ({ connect }) => {
      try {
        const client = await connect(${JSON.stringify(url)}, { connectTimeoutMs: 5000 })
        await client.close()
        return 'open'
      } catch ({ code, message }) {
        return code + ': ' + message
      }
    })`)
  }

  it('learns which setting rejects it', async ({ skip }) => {
    skip(isSkipped, `${chromiumPath} is missing`)
    expect(await connecting('localhost', broker.url)).toBe('open')
    expect(await connecting('shop.example', broker.url)).toBe(
      `FORBIDDEN_ORIGIN: origin http://shop.example:${port} is not allowed: add it to allowedOrigins`,
    )
    const renamed = broker.url.replace('127.0.0.1', 'logs.example')
    expect(await connecting('localhost', renamed)).toMatch(
      /^FORBIDDEN_HOST: host logs\.example:\d+ is not allowed: add it to allowedHosts$/,
    )
  })

  it.each(['', 'strict'])(
    'connects again after an outage, and dials only where somebody answers, if it may ask: /%s',
    async path => {
      if (isSkipped) return
      const { page } = browser
      await page.goto(`http://localhost:${port}/${path}`)
      // Count the page's connection attempts.
      await page.evaluate(`
        window.dials = 0
        window.WebSocket = class extends WebSocket {
          constructor(...of) { super(...of); window.dials++ }
        }
        import('/logloom.js').then(async ({ connect }) => {
          const client = await connect(${JSON.stringify(broker.url)}, { retryBackoffMaxMs: 50 })
          for await (const { type } of client.status()) {
            if (type === 'recovering') window.losses = (window.losses ?? 0) + 1
            window.state = type
          }
        })
        0`)
      await page.waitForFunction("window.state === 'open'")
      const before = new URL(broker.url).port
      await broker.close()
      await page.waitForFunction('window.losses > 5')
      broker = await startBroker({ loglet: 'memory', port: Number(before) })
      await page.waitForFunction("window.state === 'open'")
      const dials = Number(await page.evaluate('window.dials'))
      if (path === '') expect(dials).toBe(2)
      else expect(dials).toBeGreaterThan(2)
    },
  )
})
