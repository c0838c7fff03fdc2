// The SDK in a real browser: the page in page/ against a broker that restarts.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { freePort } from '../../harness/free-port.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { type PageServer, servePage } from './page-server.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe('a page in Chromium', () => {
  const cleanUps: (() => unknown)[] = []
  const data = suiteDirectory()
  let broker: RunningBroker
  let server: PageServer
  let browser: Browser

  beforeAll(async () => {
    if (isSkipped) {
      process.stderr.write(
        `browser test skipped: ${chromiumPath} is missing (CI=true makes it fail)\n`,
      )
      return
    }
    expect(hasChromium, `${chromiumPath} is missing: apt-get install chromium`).toBe(true)
    broker = await startBroker({ data, port: await freePort(), loglet: 'file' })
    cleanUps.push(() => broker.close())
    server = await servePage()
    cleanUps.push(() => server.close())
    browser = await openBrowser()
    cleanUps.push(() => browser.close())
  })

  afterAll(async () => {
    for (const cleanUp of cleanUps.reverse()) await cleanUp()
  })

  const produce = async (value: string): Promise<void> => {
    await browser.page.locator('#text').fill(value)
    await browser.page.locator('#text').press('Enter')
  }
  const acked = (offset: number): Promise<void> =>
    browser.page.locator('#sent').getByText(`acked at offset ${offset}`, { exact: true }).waitFor()
  const status = (text: string): Promise<void> =>
    browser.page.locator('#status').getByText(text, { exact: true }).waitFor()
  /** Values in the table, oldest first, once there are `count`. */
  const values = async (count: number): Promise<string[]> => {
    await browser.page.locator(`#tail tr:nth-child(${count})`).waitFor()
    return (await browser.page.locator('#tail td:last-child').allTextContents()).reverse()
  }

  it('produces and follows records across a broker restart', async ({ skip }) => {
    skip(isSkipped, `${chromiumPath} is missing`)
    const { page, errors } = browser
    await page.goto(`${server.url}?broker=${encodeURIComponent(broker.url)}`)
    await status('open')
    await produce('first')
    await acked(0)
    await produce('<b>second</b>')
    await acked(1)
    expect(await values(2)).toEqual(['first', '<b>second</b>'])
    expect(errors).toEqual([])

    const { port } = broker
    await broker.close()
    await page.waitForFunction("document.getElementById('status').textContent !== 'open'")
    // The page buffers this record until the broker is back.
    await produce('while nobody listened')
    broker = await startBroker({ data, port, loglet: 'file' })
    await acked(2)
    await status('open')
    await produce('after the restart')
    await acked(3)
    const all = ['first', '<b>second</b>', 'while nobody listened', 'after the restart']
    expect(await values(4)).toEqual(all)
    // Chromium logs each failed connectivity probe. Nothing else is allowed, not even a failed WebSocket connection.
    const failedProbe = /net::ERR_(CONNECTION_(REFUSED|RESET)|SOCKET_NOT_CONNECTED)/
    expect(errors.filter(e => !failedProbe.test(e))).toEqual([])
    expect(errors.filter(e => /WebSocket/.test(e))).toEqual([])
    const screenshot = process.env['LOGLOOM_SCREENSHOT']
    if (screenshot !== undefined) await page.screenshot({ path: screenshot })

    await page.reload()
    expect(await values(4)).toEqual(all)
  })

  it('loads the worker on demand, and keeps timers running during synchronous jobs', async ({
    skip,
  }) => {
    skip(isSkipped, `${chromiumPath} is missing`)
    const page = await browser.page.context().newPage()
    onTestFinished(() => page.close())
    await page.goto(`${server.url}?broker=${encodeURIComponent(broker.url)}`)
    const chunk = page.waitForRequest('**/member-chunk-*')
    const result = await page.evaluate(`(async () => {
      const { connect } = await import('/logloom.js')
      const client = await connect('${broker.url}')
      const jobs = client.jobs('in-page')
      const ids = Array.from({ length: 50 }, (_, i) => String(i))
      await Promise.all(ids.map(id => jobs.add(id, { id })))
      let hasTimerRun = false
      const working = jobs.work(({ id }) => {
        setTimeout(() => (hasTimerRun = true))
        for (const end = performance.now() + 5; performance.now() < end; );
        if (id === '0') throw new Error('no')
        return hasTimerRun
      }, { concurrency: 50, attempts: 1, onError() {} })
      const results = [await jobs.result('0').catch(({ code }) => code), await jobs.result('49')]
      await Promise.all([client.close(), working])
      return results
    })()`)
    expect(result).toEqual(['JOB_FAILED', true])
    await chunk
  })

  it.for([
    { chunk: 'loads', spans: ['send traced'], warnings: [] },
    {
      chunk: 'fails',
      spans: [],
      warnings: [expect.stringContaining('cannot load the tracing code')],
    },
  ])(
    'sends its first record if the tracing chunk $chunk',
    async ({ chunk, ...expected }, { skip }) => {
      skip(isSkipped, `${chromiumPath} is missing`)
      const page = await browser.page.context().newPage()
      onTestFinished(() => page.close())
      if (chunk === 'fails') await page.route('**/tracing-*', route => route.abort())
      await page.goto(`${server.url}?broker=${encodeURIComponent(broker.url)}`)
      const result = await page.evaluate(`(async () => {
      const [spans, warnings] = [[], []]
      console.warn = message => warnings.push(message)
      const startSpan = name => ({ setAttribute() {}, end: () => spans.push(name) })
      const api = {
        trace: { getTracer: () => ({ startSpan }), setSpan() {} },
        context: { active() {}, with: (_, work) => work() },
        propagation: { inject() {} },
      }
      const { connectWriter } = await import('/logloom.js')
      const client = await connectWriter('${broker.url}', { lazy: true, tracing: { api } })
      await client.producer().send('traced', { value: 'first' })
      await client.close()
      return { spans, warnings }
    })()`)
      expect(result).toEqual(expected)
    },
  )
})
