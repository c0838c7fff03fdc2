// The console in a real browser, against a broker under load.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { ConsolePage } from './console-page.ts'

const views = ['overview', 'topics', 'groups', 'log', 'connections']
const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe.skipIf(isSkipped)(`the console (needs ${chromiumPath})`, () => {
  const data = suiteDirectory()
  const cleanUps: (() => unknown)[] = []
  let broker: RunningBroker
  let client: Client
  let browser: Browser

  beforeAll(async () => {
    expect(hasChromium, `${chromiumPath} is missing: apt-get install chromium`).toBe(true)
    broker = await startBroker({ data, port: await freePort(), loglet: 'file' })
    cleanUps.push(() => broker.close())
    client = await connect(broker.url)
    cleanUps.push(() => client.close())
    browser = await openBrowser()
    cleanUps.push(() => browser.close())
    await client.admin().createTopic({ topic: 'orders', partitions: 3 })
    const producer = client.producer()
    let n = 0
    const startedMs = performance.now()
    const timer = setInterval(() => {
      // Makes up for late timers, so that the rate is the same before and after a switch.
      while (n < (performance.now() - startedMs) / 20)
        producer.enqueue('orders', {
          key: `k${n % 7}`,
          value: JSON.stringify({ order: n++, note: '<b>bold</b>' }),
          headers: { trace: `t${n}` },
        })
    }, 20)
    cleanUps.push(async () => {
      clearInterval(timer)
      await producer.close()
    })
    const group = client.consumer({ groupId: 'billing', topics: 'orders' })
    const consuming = group.run(() => {})
    const queue = client.queue({ group: 'mailer', topics: 'orders' })
    const queueing = queue.run(() => {})
    cleanUps.push(async () => {
      await Promise.all([group.close(), queue.close()])
      await Promise.allSettled([consuming, queueing])
    })
  })

  afterAll(async () => {
    for (const cleanUp of cleanUps.reverse()) await cleanUp()
  })

  const open = async (view: string): Promise<void> => {
    const url = broker.url.replace('ws:', 'http:')
    await browser.page.goto(`${url}/console/#/${view}`)
  }
  const text = (name: string): Promise<string> =>
    browser.page.locator('.tile', { hasText: name }).locator('dd').first().innerText()

  it('is served with a same-origin content security policy', async () => {
    const url = broker.url.replace('ws:', 'http:')
    const page = await fetch(`${url}/console/`)
    const policy = page.headers.get('content-security-policy') ?? ''
    expect(policy).toContain("default-src 'none'")
    expect(policy).not.toContain('unsafe')
    expect(await page.text()).not.toMatch(/https?:\/\//)
    expect((await fetch(`${url}/console`, { redirect: 'manual' })).status).toBe(308)
    for (const path of ['..%2fpackage.json', '../../package.json', 'nothing.js', '%00'])
      expect((await fetch(`${url}/console/${path}`)).status, path).toBe(404)
  })

  it('shows the throughput', async () => {
    await open('overview')
    await expect.poll(() => text('Records in')).toMatch(/^[1-9].*\/s$/)
    await expect.poll(() => text('Produce p99')).toMatch(/s$/)
    expect(await text('Log')).toBe('file')
    expect(await browser.page.locator('.uplot canvas').count()).toBe(2)
    await browser.page.locator('#status').getByText('connected').waitFor()
    await expect.poll(() => text('Health')).toMatch(/^(ok|degraded)$/)
    expect(await text('Health')).toBe((await client.admin().health()).status)
  })

  it('names the kind of each topic', async () => {
    const admin = client.admin()
    const configs = {
      'kind-audit': { 'logloom.verifiable': 'true' },
      'kind-emails': { 'logloom.jobs': 'true' },
      'kind-emails.failed': { 'logloom.jobs': 'failed' },
      'kind-plain': {},
      'kind-stock': { 'logloom.table': 'true' },
    }
    for (const [topic, config] of Object.entries(configs))
      await admin.createTopic({ topic, config })
    await open('topics')
    const kinds = async (): Promise<unknown> =>
      (await new ConsolePage(browser.page).rows('Topics'))
        .filter(row => row.startsWith('kind-'))
        .map(row => row.split('|')[1])
    await expect.poll(kinds).toEqual(['verifiable', 'job queue', 'topic', 'table'])
    await open('overview')
    for (const topic of Object.keys(configs)) await admin.deleteTopic(topic)
  })

  it('draws the latency of a single write', async () => {
    const { page } = browser
    const idle = await startBroker({ loglet: 'memory', port: 0 })
    const writer = await connect(idle.url)
    onTestFinished(async () => {
      await page.goto('about:blank')
      await writer.close()
      await idle.close()
    })
    await new ConsolePage(page).open(idle.url, 'overview')
    // The grid and the labels are gray.
    const coloredPixels = (): Promise<number> =>
      page.evaluate(`(() => {
        const canvas = document.querySelectorAll('.uplot canvas')[1]
        const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
        return data.filter((red, i) => i % 4 === 0 && data[i + 3] === 255 && Math.abs(red - data[i + 2]) > 80).length
      })()`)
    expect(await coloredPixels()).toBe(0)
    await writer.producer().send('rare', { value: 'x' })
    await expect.poll(coloredPixels).toBeGreaterThan(10)
  })

  it('shows groups and queues with their lag', async () => {
    const { page } = browser
    await open('groups')
    await page.getByRole('row', { name: /mailer share/ }).waitFor()
    await page.getByRole('link', { name: 'billing' }).click()
    await expect.poll(() => text('State')).toBe('stable')
    await expect.poll(() => new ConsolePage(page).rows('Partitions')).toHaveLength(3)
  })

  it('switches the log after confirmation, and rejects an invalid spec before it', async () => {
    const { page } = browser
    await open('log')
    await page.getByRole('button', { name: 'file,sync=1000ms' }).click()
    await page.getByRole('button', { name: 'Switch…' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText(/^Weaker durability: .* 1000 ms before they are synced/).waitFor()
    await dialog.getByRole('button', { name: 'Cancel' }).click()
    expect((await client.admin().describeLog()).segments).toHaveLength(1)
    await page.getByRole('button', { name: 'striped:auto:file' }).click()
    await page.getByRole('button', { name: 'Switch…' }).click()
    await dialog.getByText('After the switch, acked records are on disk.').waitFor()
    expect(await dialog.getByText('Weaker durability').count()).toBe(0)
    await dialog.getByRole('button', { name: 'Switch to striped:auto:file' }).click()
    await page.getByText(/^Sealed segment 0 at/).waitFor()
    await page.getByRole('listitem').nth(1).getByText('striped:auto:file').waitFor()
    await page
      .getByRole('row', { name: /striped:auto:file/ })
      .getByText(broker.data)
      .waitFor()
    await page.getByRole('textbox', { name: 'Switch to' }).fill('nonsense')
    await page.getByRole('button', { name: 'Switch…' }).click()
    await page.getByRole('alert').getByText('INVALID_SPEC').waitFor()
  })

  it('shows the comparison of a switch, its mark and the earlier load after a reload', async () => {
    const { page } = browser
    await page.addInitScript(`
      window.labels = new Set()
      const { fillText } = CanvasRenderingContext2D.prototype
      CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
        labels.add(text)
        fillText.call(this, text, ...rest)
      }`)
    const comparison = page.getByRole('article').filter({ hasText: 'file → striped:auto:file' })
    await comparison.getByText('not measurable', { exact: true }).waitFor()
    await page.reload()
    await comparison.getByText(/^[1-9]\d* → [1-9]\d*$/).waitFor()
    expect(await comparison.getByText(/^[\d.]+ m?s → [\d.]+ m?s$/).count()).toBe(2)
    // A mark is drawn only if the plot reaches back to it.
    await expect.poll(() => page.evaluate('[...labels]')).toContain('switch to striped:auto:file')
  })

  it.each(['striped:4:file', 'striped:auto:file'])(
    'keeps %s on one line of its tile',
    async spec => {
      const { page } = browser
      await client.admin().switchLog(spec)
      await open('overview')
      await page.locator('.tile dd').getByText(spec).waitFor()
      const lines = (): Promise<number> =>
        page.evaluate(`(() => {
          const range = document.createRange()
          range.selectNodeContents([...document.querySelectorAll('.tile dd')].find(dd => dd.innerText === '${spec}'))
          return range.getClientRects().length
        })()`)
      for (const width of [390, 700, 1280, 900]) {
        await page.setViewportSize({ width, height: 600 })
        expect(await lines(), `${width} px`).toBe(1)
      }
    },
  )

  it('lists the connections, including its own', async () => {
    await open('connections')
    await browser.page.getByRole('row', { name: /console/ }).waitFor()
    const { total, connections } = await client.admin().listConnections({ limit: 1 })
    expect([total >= 2, connections.length]).toEqual([true, 1])
    for (const limit of [0, 1001])
      await expect(client.admin().listConnections({ limit })).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
      })
  })

  it('escapes bidirectional controls in the names of clients and groups', async () => {
    const other = await connect(broker.url, { clientId: 'app\u202eexe' })
    onTestFinished(() => other.close())
    const consumer = other.consumer({ groupId: 'group\u202eexe', topics: 'orders' })
    await consumer[Symbol.asyncIterator]().next()
    for (const view of ['connections', 'groups']) {
      await open(view)
      await browser.page
        .getByRole('row', { name: /\\u202eexe/ })
        .first()
        .waitFor()
      expect(await browser.page.locator('body').textContent()).not.toContain('\u202e')
    }
  })

  it('previews an offset reset, and deletes a group after its name is typed', async () => {
    const { page } = browser
    await client.admin().createTopic('done', { partitions: 2 })
    const producer = client.producer()
    for (let i = 0; i < 10; i++) await producer.send('done', { value: `${i}` }, { partition: 0 })
    const once = client.consumer({
      groupId: 'nightly',
      topics: 'done',
      autoOffsetReset: 'earliest',
    })
    let seen = 0
    for await (const _ of once) if (++seen === 10) break
    const committed = async (): Promise<readonly number[]> =>
      (await client.admin().fetchOffsets('nightly')).offsets.map(({ offset }) => offset)
    await expect.poll(committed).toEqual([9, 0])
    await open('groups/nightly')
    await page.getByRole('button', { name: 'Reset offsets…' }).click()
    const dialog = page.getByRole('dialog')
    const move = dialog.getByRole('button', { name: 'Apply' })
    expect(await move.isDisabled()).toBe(true)
    await dialog.locator('select[name=to]').selectOption('shift')
    await dialog.getByLabel('Position').fill('minus four')
    await dialog.getByRole('button', { name: 'Preview' }).click()
    await dialog.getByRole('alert').getByText('"minus four" is not a number').waitFor()
    await dialog.getByLabel('Position').fill('-4')
    await dialog.getByRole('button', { name: 'Preview' }).click()
    await dialog.getByRole('row', { name: 'done 0 9 5 -4' }).waitFor()
    expect(await committed()).toEqual([9, 0])
    // Changing the input requires a new preview.
    await dialog.getByLabel('Position').fill('-5')
    expect(await move.isDisabled()).toBe(true)
    await dialog.getByRole('button', { name: 'Preview' }).click()
    await dialog.getByRole('row', { name: 'done 0 9 4 -5' }).waitFor()
    await move.click()
    await page.getByText('Reset the offsets of 2 partitions.').waitFor()
    expect(await committed()).toEqual([4, 0])
    await page.getByRole('button', { name: 'Delete group…' }).click()
    const remove = dialog.getByRole('button', { name: 'Delete', exact: true })
    await dialog.getByLabel('Type nightly').fill('nightl')
    expect(await remove.isDisabled()).toBe(true)
    await dialog.getByLabel('Type nightly').fill('nightly')
    await remove.click()
    await expect.poll(() => page.url()).toMatch(/#\/groups$/)
    expect((await client.admin().listGroups()).map(({ group }) => group)).not.toContain('nightly')
  })

  it('explains why it cannot change a group with members', async () => {
    const { page } = browser
    await open('groups/billing')
    await page.getByRole('button', { name: 'Reset offsets…' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByRole('button', { name: 'Preview' }).click()
    await dialog.getByRole('row', { name: /^orders 0/ }).waitFor()
    await dialog.getByRole('alert').getByText('Stop them, and preview again.').waitFor()
    expect(await dialog.getByRole('button', { name: 'Apply' }).isDisabled()).toBe(true)
    await page.keyboard.press('Escape')
    await expect.poll(() => dialog.count()).toBe(0)
  })

  it('disconnects a client, which reconnects', async () => {
    const { page } = browser
    const victim = await connect(broker.url, { clientId: 'victim' })
    await open('connections')
    const row = page.getByRole('row', { name: /victim/ })
    await row.getByRole('button').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Disconnect' }).click()
    await page.getByText(/^Closed connection \d+\.$/).waitFor()
    await victim.admin().ping()
    await victim.close()
  })

  it('preserves focus during updates', async () => {
    const { page } = browser
    await open('connections')
    const [first] = (await client.admin().listConnections()).connections
    const name = `Disconnect ${first?.id}`
    await page.getByRole('button', { name, exact: true }).focus()
    const shown = page.locator('main table')
    const before = await shown.innerText()
    await expect.poll(() => shown.innerText()).not.toBe(before)
    expect(await page.evaluate('document.activeElement.getAttribute("aria-label")')).toBe(name)
  })

  it('has nothing that axe-core finds serious, in any view or dialog', async () => {
    const { page } = browser
    const ui = new ConsolePage(page)
    await page.setViewportSize({ width: 1280, height: 800 })
    const check = async (what: string): Promise<void> => {
      expect(await seriousViolations(page), what).toEqual([])
      const width = await page.evaluate('document.documentElement.scrollWidth')
      expect(width, what).toBeLessThanOrEqual(1280)
    }
    // The other views have no colors of their own, and console-admin checks tables and dialogs in the dark.
    for (const [colorScheme, shown] of [
      ['dark', ['overview', 'log']],
      ['light', [...views, 'groups/mailer', 'groups/billing']],
    ] as const) {
      await page.emulateMedia({ colorScheme })
      for (const view of shown) {
        await ui.go(view)
        await check(`${view} in ${colorScheme}`)
      }
    }
    for (const button of ['Reset offsets…', 'Delete group…']) {
      await ui.button(button).click()
      await check(button)
      await page.keyboard.press('Escape')
    }
  })

  it('works with the keyboard and on a phone, without errors', async () => {
    const { page, errors } = browser
    await page.goto('about:blank')
    await open('topics')
    await page.getByRole('link', { name: 'orders' }).waitFor()
    await page.keyboard.press('Tab')
    expect(await page.evaluate('document.activeElement.className')).toBe('skip')
    await page.setViewportSize({ width: 390, height: 800 })
    for (const view of ['overview', 'topics', 'topics/orders', 'groups', 'log', 'connections']) {
      await open(view)
      await page.locator('h1').waitFor()
      const width = await page.evaluate('document.documentElement.scrollWidth')
      expect(width, view).toBeLessThanOrEqual(390)
    }
    expect(errors).toEqual([])
  })

  it('reports a lost broker and recovers when it returns', async () => {
    const { page } = browser
    await open('overview')
    await page.locator('#status:not(.bad)').waitFor()
    const { port, data } = broker
    await broker.close()
    await page.locator('#status.bad').waitFor()
    expect(await text('Health')).toBe('unreachable')
    broker = await startBroker({ data, port, loglet: 'file' })
    await page.locator('#status:not(.bad)').waitFor()
    await expect.poll(() => text('Health')).not.toBe('unreachable')
    await expect.poll(() => text('Records in')).toMatch(/^[1-9].*\/s$/)
  })
})
