// The console's History view, and the previews in its dialogs, in a real browser.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { openConnection } from '../../../client/connection/open-connection.ts'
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

describe.skipIf(isSkipped)(`undoing in the console (needs ${chromiumPath})`, () => {
  const hostile = "<img src=x> it's"
  let broker: SecureBroker
  let client: Client
  let browser: Browser
  let ui: ConsolePage

  beforeAll(async () => {
    broker = await SecureBroker.start({ loglet: 'file' })
    client = await broker.connect()
    await client.admin().createTopic('orders', { partitions: 1 })
    for (let n = 0; n < 10; n++) await client.producer().send('orders', { value: n })
    await client.admin().resetOffsets(hostile, { topics: ['orders'], to: 4 })
    browser = await openBrowser()
    ui = new ConsolePage(browser.page)
  })

  afterAll(async () => {
    await browser.close()
    await broker.close()
  })

  const open = (view: string, token = broker.adminToken) => ui.open(broker.url, view, token)
  const dialogText = () => expect.poll(() => ui.dialog.innerText(), { timeout: 50_000 })
  const tiles = () =>
    expect.poll(() => ui.page.locator('main dd').allInnerTexts(), { timeout: 50_000 })
  const undoable = 'This can be undone for 24 h'

  it('says that the window is the default, until it is set', async () => {
    await open('topics/orders/settings')
    await ui.button('Delete topic…').click()
    await dialogText().toContain('This can be undone for 60 min, or until the deleted data exceeds')
    await open('history')
    await tiles().toContain('60 min (default)')
    const connection = await openConnection(broker.url, { token: broker.adminToken })
    await connection.call('setHistory', { windowMs: 0 })
    await tiles().toContain('off')
    await connection.call('setHistory', { windowMs: 86_400_000 })
    await connection.close()
    await tiles().toEqual([
      '24 h',
      expect.stringMatching(/ UTC$/),
      '0',
      expect.stringMatching(/B$/),
    ])
  })

  it.each([
    ['topics/orders/settings', 'Delete topic…', {}, `10 records`],
    ['topics/orders/settings', 'Edit retention.ms', { value: '1ms' }, 'about 10 of the 10 records'],
    [
      'topics/orders/partitions',
      'Delete records of partition 0',
      { before: '3' },
      '3 of the 10 records',
    ],
    [`groups/${encodeURIComponent(hostile)}`, 'Delete group…', {}, '1 partition of orders (lag 6)'],
  ])('previews %s, %s', async (view, button, fields, effect) => {
    await open(view)
    await ui.button(button).click()
    for (const [name, value] of Object.entries<string>(fields))
      await ui.dialog.locator(`[name="${name}"]`).fill(value)
    await dialogText().toContain(effect)
    await dialogText().toContain(undoable)
    await dialogText().toContain(hostile)
    expect(await ui.page.locator('img').count()).toBe(0)
  })

  it('previews a reset', async () => {
    await open(`groups/${encodeURIComponent(hostile)}`)
    await ui.button('Reset offsets…').click()
    await ui.button('Preview').click()
    await dialogText().toContain('The group will read 4 records again.')
    await dialogText().toContain(undoable)
  })

  it('protects a topic, and removes the protection', async () => {
    await open('topics/orders/settings')
    await ui.act('Protect against deletion…', {}, 'This topic is protected against deletion.')
    await expect(client.admin().deleteTopic('orders')).rejects.toMatchObject({
      code: 'TOPIC_PROTECTED',
    })
    await ui.act('Remove protection…', {}, 'Removed the protection of orders.')
    await ui.act('Delete topic…', { typed: 'orders' }, 'New topic…')
  })

  it('lists the events as text, and copies their commands', async () => {
    const { page } = browser
    await open('history')
    await expect
      .poll(() => ui.rows('Events'), { timeout: 50_000 })
      .toEqual([
        expect.stringMatching(
          /^5\|.* UTC\|\d+\|User:admin\|deleted topic orders Copy logloom restore --topic orders --before 5$/,
        ),
        expect.stringContaining('protection from true to the default'),
        expect.stringContaining('protection from the default to true'),
        expect.stringContaining('log from off to 1d'),
        expect.stringContaining(`reset the offsets of group ${hostile}`),
      ])
    expect(await page.locator('img').count()).toBe(0)
    expect(await seriousViolations(page)).toEqual([])
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    await ui.button('Copy command 1 of event 1').click()
    await page.getByText('Copied the command.').waitFor()
    expect(await page.evaluate('navigator.clipboard.readText()')).toContain(
      String.raw`logloom restore --group '<img src=x> it'\''s' --before 1`,
    )
  })

  it('offers no copy of a command with control characters, which a terminal would act on', async () => {
    await client.admin().createTopic('logs')
    await client.admin().resetOffsets('a\u0015b', { topics: ['logs'], to: 'end' })
    await ui.page.getByText(String.raw`--group 'a\u0015b'`).waitFor()
    expect(await ui.button('Copy command 1 of event 6').count()).toBe(0)
  })

  it('names the permission that the history needs', async () => {
    const admin = client.admin()
    const principal = 'User:ann'
    await admin.createAcls([{ principal, resource: 'topic', name: 'logs', operation: 'delete' }])
    const { token } = await admin.createToken({ principal })
    await open('history', token)
    await ui.page.getByText('To see the history, User:ann needs the describe permission').waitFor()
    await open('topics/logs/settings', token)
    await ui.button('Delete topic…').click()
    await dialogText().toContain('It is unknown whether this can be undone')
    expect(browser.errors.filter(error => !error.includes('status of 401'))).toEqual([])
  })
})
