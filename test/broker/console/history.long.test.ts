// The console's History view with its Undo buttons, and the previews in its dialogs, in a real browser.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import { type Client, connect } from '../../../client/index.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { holdRestore, startRestore } from '../../support/broker/service/undo/held-restore.ts'
import { valuesOf } from '../../support/broker/service/undo/undo-scene.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'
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
          /^6\|.* UTC\|\d+\|User:admin\|deleted topic orders Copy logloom restore --topic orders --before 6\|Undo…$/,
        ),
        expect.stringContaining('protection from true to the default'),
        expect.stringContaining('protection from the default to true'),
        expect.stringContaining('log from off to 1d'),
        expect.stringContaining('log from 1h to off'),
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
    expect(await ui.button('Copy command 1 of event 7').count()).toBe(0)
  })

  it('has an Undo button only for a principal who may alter the cluster', async () => {
    const admin = client.admin()
    const principal = 'User:bob'
    await admin.createAcls([{ principal, resource: 'cluster', operation: 'describe' }])
    await open('history', (await admin.createToken({ principal })).token)
    await ui.page.getByText('Undoing a change needs the alter permission').waitFor()
    expect(await ui.rows('Events')).toHaveLength(7)
    expect(await ui.button(/^Undo/).count()).toBe(0)
    expect(await ui.page.getByRole('alert').count()).toBe(0)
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

describe.skipIf(isSkipped)(`the Undo button (needs ${chromiumPath})`, () => {
  const hostile = '<img src=x>'
  const data = suiteDirectory()
  let broker: RunningBroker
  let client: Client
  let browser: Browser
  let ui: ConsolePage

  beforeAll(async () => {
    broker = await startBroker({
      port: 0,
      data,
      historyMs: 3_600_000,
      retentionCheckIntervalMs: 50,
      logCleanerBackoffMs: 50,
      sql: true,
    })
    client = await connect(broker.url)
    browser = await openBrowser()
    ui = new ConsolePage(browser.page)
    await ui.open(broker.url, 'history')
  })

  afterAll(async () => {
    await browser.close()
    await client.close()
    await broker.close()
  })

  const values = ['a', 'b', 'c']
  const fill = (topic: string) =>
    client.producer().sendBatch(values.map(value => ({ topic, key: 'k', value })))
  const read = (topic: string) => valuesOf(client, topic)
  const latestRestore = () => expect.poll(async () => (await ui.rows('Restores'))[0])
  const dialogText = () => expect.poll(() => ui.dialog.innerText())

  /** Opens the dialog of the latest event. @returns its id */
  async function openUndo(): Promise<number> {
    const [{ id } = { id: 0 }] = (await client.admin().describeHistory()).events
    await ui.button(`Undo event ${id}`).click()
    return id
  }

  /** Undoes the latest event. Both the dry run and the result must have the texts. */
  async function undo(subject: string, ...texts: readonly string[]): Promise<void> {
    const restores = await client.admin().listRestores()
    const id = await openUndo()
    for (const text of texts) await dialogText().toContain(text)
    expect(await client.admin().listRestores()).toEqual(restores)
    await ui.submit({})
    await ui.page.getByText(`Restored ${subject}.`).waitFor()
    await latestRestore().toContain(`|${subject}|restored|`)
    for (const text of texts) await latestRestore().toContain(text)
    await ui.button(`Undo event ${id}`).waitFor({ state: 'detached' })
    expect(await ui.page.locator('img').count()).toBe(0)
  }

  it('undeletes a topic that a producer has created again', async () => {
    await fill('orders')
    await client.admin().deleteTopic('orders')
    await client.producer().send('orders', { value: 'd' })
    await undo('orders', 'The topic orders has 3 records', 'Its 1 newer record follows')
    expect(await read('orders')).toEqual([...values, 'd'])
    expect(await seriousViolations(ui.page)).toEqual([])
  })

  it('undoes a trim', async () => {
    await fill('inbox')
    await client.admin().deleteRecords('inbox', 0, 2)
    await undo('inbox', 'The topic inbox has 2 records')
    expect(await read('inbox')).toEqual(values)
  })

  it('undoes a wrong retention', async () => {
    await fill('logs')
    await client.admin().alterTopic('logs', { 'retention.ms': '7ms' })
    await until(async () => (await read('logs')).length === 0)
    await undo('logs', 'The topic logs has 3 records', 'logs has the default retention.ms again.')
    expect(await read('logs')).toEqual(values)
    expect((await client.admin().describeTopic('logs')).config).toEqual({})
  })

  it('undoes an UPDATE, and lists the row that was changed since', async () => {
    await client.sql('create table stock (sku text primary key, n int)')
    await client.sql("insert into stock values ('tea', 5), ($1, 2)", [hostile])
    await client.sql('update stock set n = 0')
    await client.sql('update stock set n = 7 where sku = $1', [hostile])
    await undo('stock', 'The table stock has 1 row', `stays as it is: "${hostile}"`)
    expect((await client.sql('select n from stock order by n')).rows).toEqual([{ n: 5 }, { n: 7 }])
  })

  it('undeletes a group', async () => {
    await client.admin().resetOffsets(hostile, { topics: ['inbox'], to: 2 })
    await client.admin().deleteGroup(hostile)
    await undo(`group ${hostile}`, `Group ${hostile} has its offsets in 1 partition again.`)
    expect(await client.admin().fetchOffsets(hostile)).toMatchObject({ offsets: [{ offset: 2 }] })
  })

  it('shows an obstacle, and the error of the dry run and of a restore', async () => {
    await client.admin().resetOffsets(hostile, { to: 'end' })
    const consumer = client.consumer({ groupId: hostile, topics: 'inbox' })
    const running = consumer.run(() => {})
    await ui.page.getByText("Note: stop the group's 1 member first").first().waitFor()
    const before = await openUndo()
    await dialogText().toContain('GROUP_NOT_EMPTY')
    expect(await ui.dialog.locator('button.main').isDisabled()).toBe(true)
    await ui.button('Cancel').click()
    await expect(client.admin().restore({ before, replaceOffsets: true })).rejects.toThrow()
    await latestRestore().toContain(`|failed|GROUP_NOT_EMPTY: group ${hostile} has 1 member`)
    await consumer.close()
    await running
  })

  it('reverts a compaction although its records cannot return', async () => {
    await fill('users')
    const config = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1ms' }
    await client.admin().alterTopic('users', config)
    await client.producer().send('users', { key: 'other', value: 'd' })
    await until(async () => (await read('users')).length === 2)
    await openUndo()
    await dialogText().toContain('compaction has removed 2 records')
    await ui.submit({})
    await latestRestore().toContain('|users|failed|HISTORY_UNAVAILABLE')
    expect((await client.admin().describeTopic('users')).config).toEqual({})
  })

  it('shows and cancels a restore that another client has started', async () => {
    const { before, release } = await holdRestore(broker, client)
    await startRestore(client.admin(), { before })
    await latestRestore().toMatch(/\|held\|running\| ?appending/)
    await ui.page.getByText(/^Restore \d+ is running/).waitFor()
    expect(await ui.button(`Undo event ${before}`).count()).toBe(0)
    expect(await seriousViolations(ui.page)).toEqual([])
    await ui.act(/^Cancel restore/, {}, /^Cancelled restore/)
    await latestRestore().toContain('|held|cancelled|')
    await release()
    expect(await read('held')).toEqual(['new'])
    await undo('held', 'The topic held has 1 record')
    expect(await read('held')).toEqual(['old', 'new'])
    expect(browser.errors).toEqual([])
  })
})
