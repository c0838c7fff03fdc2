// Watches in a real browser: the SDK and a plain EventSource with a row token.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { openClient } from '../../broker/applications/tables/watch-helpers.ts'
import { freePort } from '../../harness/free-port.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { servePage } from './page-server.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const longWait = { timeout: 50_000 }

let browser: Browser

beforeAll(async () => {
  if (!isSkipped) browser = await openBrowser()
})

afterAll(() => browser?.close())

it('follows a prefix with a row token across a broker restart', async ({ skip }) => {
  skip(isSkipped, `${chromiumPath} is missing`)
  const server = await servePage()
  onTestFinished(() => server.close())
  const allowedOrigins = [new URL(server.url).origin]
  const settings = { authentication: 'required', allowedOrigins, port: await freePort() } as const
  const first = await storedBroker({ settings })
  const client = await openClient(first.url, {
    token: readFileSync(join(first.data, 'admin.token'), 'utf8').trim(),
  })
  await client.admin().createTable('carts')
  const carts = client.table('carts')
  for (const key of ['ann/tea', 'ann/rice', 'bob/tea']) await carts.put(key, '1')
  const { token } = await client.admin().mintToken({
    grants: [{ resource: 'row', pattern: 'prefixed', name: 'carts/ann/', operations: ['read'] }],
  })
  const { page } = browser
  // A document of the origin that runs no script of its own.
  await page.goto(`${server.url}page.js`)
  await page.evaluate(`(async () => {
    const [broker, token] = ['127.0.0.1:${first.port}', '${token}']
    window.seen = { snapshots: 0 }
    const { connect } = await import('/logloom.js')
    const carts = (await connect('ws://' + broker, { token })).table('carts')
    seen.others = await carts.watch({ prefix: 'bob/' }).next().catch(error => error.code)
    void (async () => {
      for await (const { rows, isSnapshot } of carts.watch({ prefix: 'ann/' })) {
        seen.sdk = [...rows.keys()]
        if (isSnapshot) seen.snapshots++
      }
    })()

    const headers = { authorization: 'Bearer ' + token }
    await fetch('http://' + broker + '/session', { method: 'POST', credentials: 'include', headers })
    const rows = new Map()
    const source = new EventSource('http://' + broker + '/tables/carts/rows?prefix=ann/', { withCredentials: true })
    source.onmessage = ({ data }) => {
      const { reset, changes, more } = JSON.parse(data)
      if (reset) rows.clear(), seen.snapshots++
      for (const row of changes) row.deleted ? rows.delete(row.key) : rows.set(row.key, row)
      if (!more) seen.events = [...rows.keys()].sort()
    }
  })()`)
  const expectKeys = (keys: readonly string[]): Promise<void> =>
    expect
      .poll(() => page.evaluate('seen'), longWait)
      .toEqual({ sdk: keys, events: keys, snapshots: 2, others: 'AUTHORIZATION_FAILED' })
  await expectKeys(['ann/rice', 'ann/tea'])
  await first.close()
  await storedBroker({ data: first.data, settings })
  await carts.delete('ann/tea')
  for (const key of ['bob/milk', 'ann/milk']) await carts.put(key, '1')
  await expectKeys(['ann/milk', 'ann/rice'])
  await page.goto('about:blank')
  await client.close()
})
