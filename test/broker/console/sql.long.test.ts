// The console's SQL page in a real browser.
//
// Areas: broker/applications/sql

import { readFile } from 'node:fs/promises'
import type { Locator } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import type { Client } from '../../../client/index.ts'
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

describe.skipIf(isSkipped)(`SQL in the console (needs ${chromiumPath})`, () => {
  let broker: SecureBroker
  let client: Client
  let browser: Browser
  let ui: ConsolePage

  beforeAll(async () => {
    expect(hasChromium, `${chromiumPath} is missing: apt-get install chromium`).toBe(true)
    broker = await SecureBroker.start({ sql: true, sqlTimeoutMs: 600_000 })
    client = await broker.connect()
    await client.admin().createTopic('shop.orders', { partitions: 1 })
    await client.admin().createTable('stock')
    const values = [{ note: '<b>x</b>\u202e', n: 1 }, { note: 'NULL', n: 2 }, { n: 3 }, '{"n":']
    await client.producer().sendBatch(values.map(value => ({ topic: 'shop.orders', value })))
    browser = await openBrowser()
    ui = new ConsolePage(browser.page)
    await ui.open(broker.url, 'sql', broker.adminToken)
  })

  afterAll(async () => {
    await browser.close()
    await broker.close()
  })

  const editor = (): Locator => browser.page.getByLabel('Statement')
  const result = (): Locator => browser.page.getByRole('region', { name: 'Result' })
  const idle = (): Promise<void> => browser.page.locator('form[aria-busy=false]').waitFor()
  async function run(text: string): Promise<void> {
    await editor().fill(text)
    await editor().press('Control+Enter')
    await idle()
  }
  async function download(format: string): Promise<string> {
    const [file] = await Promise.all([
      browser.page.waitForEvent('download'),
      ui.button(`Download ${format}`).click(),
    ])
    await idle()
    return readFile(await file.path(), 'utf8')
  }

  it('starts from a link or the list, and runs nothing by itself', async () => {
    const { page } = browser
    for (const [view, name] of [
      ['topics', 'shop.orders'],
      ['tables', 'stock'],
    ]) {
      await ui.go(`${view}/${name}`)
      await page.getByRole('link', { name: 'Query' }).click()
      expect(await editor().inputValue()).toBe(`select * from "${name}" limit 100`)
    }
    await ui.button('shop.orders').click()
    expect(await editor().inputValue()).toBe('select * from "shop.orders" limit 100')
    await editor().fill('describe ')
    await ui.button('stock').click()
    await ui.go(`sql/${encodeURIComponent('a"; drop table stock; --')}`)
    expect(await editor().inputValue()).toBe('select * from "a""; drop table stock; --" limit 100')
    expect(await result().count()).toBe(0)
    await ui.go('sql')
    expect(await editor().inputValue()).toBe('describe "stock"')
  })

  it('shows text as text, nulls, numbers, the summary and warnings', async () => {
    const { page } = browser
    await run('select note, n from "shop.orders" order by _offset')
    expect(await ui.rows('Result')).toEqual(['<b>x</b>\\u202e|1', 'NULL|2', 'NULL|3', 'NULL|NULL'])
    expect(await result().locator('td > i').count()).toBe(3)
    expect(await result().locator('td.number').count()).toBe(4)
    expect(await result().innerText()).toMatch(
      /4 rows · position \d+ · 4 records read.*\s+Warning: /,
    )
    for (const [width, colorScheme] of [
      [390, 'dark'],
      [1280, 'light'],
    ] as const) {
      await page.setViewportSize({ width, height: 800 })
      await page.emulateMedia({ colorScheme })
      expect(await seriousViolations(page)).toEqual([])
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width)
    }
  })

  it('reads at a position, and shows errors with their hints', async () => {
    const position = browser.page.getByLabel('Log position')
    onTestFinished(() => position.clear())
    await position.fill(String(await client.snapshot()))
    await client.producer().send('shop.orders', { value: { n: 4 } })
    await run('select max(n) from "shop.orders"')
    expect(await ui.rows('Result')).toEqual(['3'])
    const error = await client.sql('from shop.orders').catch((error: unknown) => error)
    await run('from shop.orders')
    expect(await result().innerText()).toContain((error as { hint: string }).hint)
    expect(await ui.rows('Result')).toEqual([])
    await position.fill('soon')
    await run('select 1')
    expect(await result().getByRole('alert').innerText()).toContain('soon is not')
  })

  it('downloads CSV that spreadsheets do not evaluate, and exact NDJSON', async () => {
    await run(`select '=1+1' as "@a", -1.5::double b, null c, '' c, 9007199254740993 d`)
    expect(await download('CSV')).toBe(
      `\ufeff"'@a","b","c","c_1","d"\r\n"'=1+1",-1.5,,"","'9007199254740993"\r\n`,
    )
    expect(await download('NDJSON')).toBe(
      '{"@a":"=1+1","b":-1.5,"c":null,"c_1":"","d":"9007199254740993"}\n',
    )
  })

  it('keeps the first rows of a large result, and downloads all', async () => {
    await run('select range n from range(12000)')
    expect(await result().innerText()).toMatch(/1–50 of 10,000[^]*Only the first 10,000 rows/)
    const lines = (await download('NDJSON')).trimEnd().split('\n')
    expect([lines.length, lines.at(-1)]).toEqual([12_000, '{"n":11999}'])
  })

  it('does not repeat a write for its download', async () => {
    await run('create table events (n int)')
    await run('insert into events values (1) returning n')
    expect(await download('NDJSON')).toBe('{"n":1}\n')
    expect((await client.sql('from events')).rows).toEqual([{ n: 1 }])
  })

  it('cancels with the keyboard, and returns to the editor', async () => {
    await editor().fill('select sum(hash(range)) from range(1000000000000)')
    await ui.button('Run').click()
    await browser.page.getByRole('progressbar').waitFor()
    await ui.button('Cancel').press('Enter')
    await result().getByText('Cancelled.').waitFor()
    expect(await browser.page.evaluate('document.activeElement.name')).toBe('sql')
    expect(browser.errors).toEqual([])
  })

  it('explains why SQL is not available', async () => {
    const { token } = await client.admin().createToken({ principal: 'User:ann' })
    const off = await startBroker({ loglet: 'memory', port: 0 })
    onTestFinished(() => off.close())
    for (const [url, remedy, secret] of [
      [broker.url, 'sqlPrincipals', token],
      [off.url, '--sql', undefined],
    ] as const) {
      await ui.open(url, 'sql', secret)
      await browser.page.getByRole('heading', { name: 'SQL is not available' }).waitFor()
      expect(await browser.page.locator('main').innerText()).toContain(remedy)
      expect(await editor().count()).toBe(0)
    }
  })
})
