// The console's stream views in a real browser.
//
// Areas: broker/applications/streams

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client, Stream } from '../../../client/index.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { ConsolePage } from './console-page.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const markup = '<img src=x onerror=alert(1)>'

describe.skipIf(isSkipped)(`streams in the console (needs ${chromiumPath})`, () => {
  let broker: SecureBroker
  let client: Client
  let browser: Browser
  let ui: ConsolePage

  beforeAll(async () => {
    broker = await SecureBroker.start()
    client = await broker.connect()
    browser = await openBrowser()
    ui = new ConsolePage(browser.page)
  })

  afterAll(async () => {
    await browser.close()
    await broker.close()
  })

  const open = (view: string, token = broker.adminToken): Promise<void> =>
    ui.open(broker.url, view, token)
  const content = (): Promise<string | null> => browser.page.locator('pre.stream').textContent()
  const shown = (text: string): Promise<void> => browser.page.getByText(text).waitFor()

  it('follows a stream until it fails, and keeps its content and reason as text', async () => {
    const { page } = browser
    const stream = client.stream('replies/ann/1')
    await stream.create()
    await stream.append(markup)
    await open('streams')
    await expect
      .poll(() => ui.rows('Streams'))
      .toEqual([expect.stringMatching(/^replies\/ann\/1\|open\|1\|.*\|after 24 h idle$/)])
    expect(await seriousViolations(page)).toEqual([])
    await page.getByRole('link', { name: stream.name }).click()
    await expect.poll(content).toBe(markup)
    await stream.append('€\u202e')
    await expect.poll(content).toBe(`${markup}€\\u202e`)
    await stream.fail(markup)
    await shown(`Reason: ${markup}`)
    expect(await page.locator('main img').count()).toBe(0)
    expect(await seriousViolations(page)).toEqual([])

    await stream.delete()
    await shown('This stream does not exist')
    await stream.create()
    await stream.append('again')
    await expect.poll(content).toBe('again')
    expect(browser.errors).toEqual([])
  })

  it('shows JSON and bytes by value, and only the end of a long stream', async () => {
    const streams = [
      [client.stream('kinds/json', { as: 'json' }), [{ a: markup }, 2], `{"a":"${markup}"}\n2\n`],
      [client.stream('kinds/bytes', { as: 'bytes' }), [Uint8Array.of(0, 255)], '00 ff\n'],
      [
        client.stream('kinds/long'),
        [...Array(20).fill('x'.repeat(50_000)), '!'],
        `${'x'.repeat(99_999)}!`,
      ],
    ] as const
    for (const [stream, values, expected] of streams) {
      await stream.create()
      await (stream as Stream<unknown>).pipeFrom(values)
      await open(`streams/${stream.name}`)
      await expect.poll(async () => (await content()) === expected).toBe(true)
      expect(await browser.page.getByText('Only the end').isVisible()).toBe(
        stream.name === 'kinds/long',
      )
    }
  })

  it('finds a stream among many by its prefix, and names a missing permission', async () => {
    await Promise.all(Array.from({ length: 1001 }, (_, i) => client.stream(`many/${i}`).create()))
    await client.stream('many/last').create()
    const grants = [
      { resource: 'topic', pattern: 'prefixed', name: '/many/', operations: ['describe'] },
    ] as const
    await open('streams', (await client.admin().mintToken({ grants })).token)
    await shown('These are the oldest 1,000 streams')
    await browser.page.getByLabel('Name prefix').fill('many/l')
    await browser.page.getByRole('link', { name: 'many/last' }).click()
    await shown('AUTHORIZATION_FAILED')
  })
})
