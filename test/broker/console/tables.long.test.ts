// The console's table views in a real browser.
//
// Areas: broker/applications/tables

import type { Locator } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client, Table } from '../../../client/index.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe.skipIf(isSkipped)(`tables in the console (needs ${chromiumPath})`, () => {
  let broker: SecureBroker
  let client: Client
  let browser: Browser

  beforeAll(async () => {
    expect(hasChromium, `${chromiumPath} is missing: apt-get install chromium`).toBe(true)
    broker = await SecureBroker.start()
    client = await broker.connect()
    browser = await openBrowser()
  })

  afterAll(async () => {
    await browser.close()
    await broker.close()
  })

  async function open(view: string, token = broker.adminToken): Promise<void> {
    const { page } = browser
    if (page.url() !== 'about:blank') await page.evaluate('sessionStorage.clear()')
    await page.goto('about:blank')
    await page.goto(`${broker.httpUrl}/console/#/${view}`)
    await page.getByRole('heading', { name: 'Sign in' }).waitFor()
    await page.keyboard.insertText(token)
    await page.keyboard.press('Enter')
    await page.locator('main table').waitFor()
  }
  async function tableWith(name: string, rows: Readonly<Record<string, string>>): Promise<Table> {
    await client.admin().createTable(name)
    const table = client.table(name)
    await Promise.all(Object.entries(rows).map(([key, value]) => table.put(key, value)))
    return table
  }
  const button = (name: string): Locator => browser.page.getByRole('button', { name, exact: true })
  const keys = (): Promise<readonly string[]> =>
    browser.page.locator('table[aria-label=Rows] td:first-child').allInnerTexts()
  const alert = (text: string): Promise<void> =>
    browser.page.getByRole('alert').getByText(text).first().waitFor()

  it('creates a table, adds a row with a TTL only once, and links to the changelog', async () => {
    const { page } = browser
    await open('tables')
    await button('New table…').click()
    await page.getByLabel('Name').fill('offers')
    await button('Create').click()
    await page.getByRole('link', { name: 'offers' }).click()
    await page.getByLabel('Key', { exact: true }).fill('<b>k</b>')
    await page.getByLabel('Value').fill('<img src=x>')
    await page.getByLabel('Expires in').fill('1h')
    await button('Add').click()
    await page.getByRole('row', { name: /<b>k<\/b> <img src=x> .* UTC/ }).waitFor()
    await button('Add').click()
    await alert('CONFLICT')
    await page.getByRole('link', { name: 'changelog topic' }).click()
    await page.getByRole('link', { name: 'table', exact: true }).waitFor()
    expect(await page.title()).toContain('offers')
  })

  it('pages, filters by prefix, and shows changes', async () => {
    const all = Array.from({ length: 120 }, (_, i) => `k${1000 + i}`)
    const table = await tableWith('many', Object.fromEntries(all.map(key => [key, 'v'])))
    await open('tables/many')
    for (const [name, from] of [
      ['Next', 50],
      ['Next', 100],
      ['Previous', 50],
    ] as const) {
      await button(name).click()
      await expect.poll(keys).toEqual(all.slice(from, from + 50))
    }
    const scroll = (code: string): Promise<unknown> =>
      browser.page.evaluate(`document.querySelector('.rows').${code}`)
    await scroll('scrollTop = 300')
    await table.put('k1060', 'changed')
    await browser.page.getByRole('cell', { name: 'changed' }).waitFor()
    expect(await scroll('scrollTop')).toBe(300)
    await browser.page.getByLabel('Key prefix').fill('k101')
    await expect.poll(keys).toEqual(all.slice(10, 20))
    expect([await button('Previous').isEnabled(), await button('Next').isEnabled()]).toEqual([
      false,
      false,
    ])
    await Promise.all([table.delete('k1010'), table.put('k101x', 'v')])
    await expect.poll(keys).toEqual([...all.slice(11, 20), 'k101x'])
  })

  it("edits and deletes a row, but never overwrites another client's change", async () => {
    const { page } = browser
    const table = await tableWith('edits', { k: 'first' })
    await open('tables/edits')
    const edit = async (): Promise<void> => {
      await button('k').click()
      await page.getByText('Edit', { exact: true }).click()
      await page.getByRole('dialog').getByLabel('Value').fill('mine')
    }
    await edit()
    await table.put('k', 'theirs', { ttlMs: 3_600_000 })
    await button('Save').click()
    await alert('CONFLICT')
    await button('Cancel').click()
    await page.getByRole('cell', { name: 'theirs' }).waitFor()
    await edit()
    await button('Save').click()
    await page.getByRole('cell', { name: 'mine' }).waitFor()
    expect(await table.get('k')).toMatchObject({ revision: 2, expiresAt: expect.any(Number) })
    await button('Delete k').click()
    await table.put('k', 'last')
    await button('Delete').click()
    await alert('CONFLICT')
    await button('Cancel').click()
    await page.getByRole('cell', { name: 'last' }).waitFor()
    await button('Delete k').click()
    await button('Delete').click()
    await page.getByText('No rows yet.').waitFor()
  })

  it('shows a read-only user their rows, and why a write fails', async () => {
    await tableWith('carts', { 'ann/1': 'tea', 'bob/1': 'milk' })
    const grant = {
      resource: 'row',
      pattern: 'prefixed',
      name: 'carts/ann/',
      operations: ['read'],
    } as const
    const { token } = await client.admin().mintToken({ grants: [grant] })
    await open('tables', token)
    await browser.page.goto(`${broker.httpUrl}/console/#/tables/carts`)
    await alert('AUTHORIZATION_FAILED')
    await browser.page.getByLabel('Key prefix').fill('ann/')
    await expect.poll(keys).toEqual(['ann/1'])
    await expect.poll(() => browser.page.getByRole('alert').count()).toBe(0)
    await button('Delete ann/1').click()
    await button('Delete').click()
    await alert('AUTHORIZATION_FAILED')
  })

  it('is accessible, fits a phone, and does not offer to edit binary values', async () => {
    const { page, errors } = browser
    const long = 'k'.repeat(1000)
    await tableWith('odd', { [long]: 'v'.repeat(10_000), binary: '\0\u0001' })
    await page.setViewportSize({ width: 390, height: 800 })
    const check = async (): Promise<void> => {
      expect(await seriousViolations(page)).toEqual([])
      const overflow =
        '[...document.querySelectorAll("html, dialog")].some(e => e.scrollWidth > e.clientWidth)'
      expect(await page.evaluate(overflow)).toBe(false)
    }
    await open('tables')
    await check()
    await page.getByRole('link', { name: 'odd' }).click()
    await button('binary').waitFor()
    await check()
    await button('binary').click()
    expect(await page.getByRole('dialog').innerText()).toMatch(/0x0001\s+Close/)
    await page.keyboard.press('Escape')
    await page.emulateMedia({ colorScheme: 'dark' })
    await page.getByRole('button', { name: /^kkk/ }).click()
    await page.getByText('Edit', { exact: true }).click()
    await check()
    expect(errors).toEqual([])
  })
})
