// Takes screenshots of every console view and dialog for manual review: light and dark, desktop and phone, with sample
// records, lagging groups, a queue and log switches.
//
// Usage, after `npm run build:all`: node dist/test/broker/console/screenshots.js [DIRECTORY [VARIANT]]
// DIRECTORY defaults to `screenshots`. VARIANT, a regular expression, selects from `desktop-light` to `phone-dark`, and
// `demo`. In docs/operate/, console.png is demo.png, and console-topic.png is topic-desktop-light.png.

import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { type Client, connect } from '../../../client/index.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { cliPath } from '../../support/broker-process.ts'
import { type Browser, openBrowser } from '../../support/browser/chromium.ts'
import { until } from '../../support/until.ts'
import { ConsolePage } from './console-page.ts'
import { produceFlights } from './flights.ts'

const [folder = 'screenshots', selection = ''] = process.argv.slice(2)
/** Long enough for the plots to have data. */
const warmUpMs = 20_000
const sizes = { desktop: { width: 1280, height: 800 }, phone: { width: 390, height: 844 } } as const
const variants = Object.entries(sizes)
  .flatMap(([size, viewport]) =>
    (['light', 'dark'] as const).map(colorScheme => ({
      name: `${size}-${colorScheme}`,
      viewport,
      colorScheme,
    })),
  )
  .filter(({ name }) => name.match(selection))

const cleanUps: (() => unknown)[] = []

mkdirSync(folder, { recursive: true })
try {
  const browser = await openBrowser()
  cleanUps.push(() => browser.close())
  if ('demo'.match(selection)) await demo(browser)
  if (variants.length > 0) await viewsAndDialogs(browser)
  await signIn(browser)
  process.stdout.write(`pictures are in ${folder}${browser.errors.map(e => `\n${e}`).join('')}\n`)
} finally {
  for (const cleanUp of cleanUps.reverse()) await cleanUp()
}

/** The Log view after the switch and the failover of `logloom demo`, and the Overview in dark mode. */
async function demo({ page }: Browser): Promise<void> {
  const args = [cliPath, 'demo', '--for', '10s', '--port', '0']
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  try {
    await page.setViewportSize({ ...sizes.desktop, height: 850 })
    await page.goto(`${await until(() => /http:\S+\/console\//.exec(output)?.[0])}#/log`)
    await until(() => output.includes('is running again'), 180_000)
    await page.getByRole('img', { name: /^Records .* n3 back/ }).waitFor()
    // The plots are up to three seconds behind.
    await sleep(3000)
    const card = await page
      .locator('.card', { hasText: 'Before and after each switch' })
      .boundingBox()
    const clip = {
      x: 0,
      y: 0,
      width: sizes.desktop.width,
      height: (card?.y ?? 0) + (card?.height ?? 0) + 12,
    }
    await page.screenshot({ path: join(folder, 'demo.png'), fullPage: true, clip })
    await page.emulateMedia({ colorScheme: 'dark' })
    await new ConsolePage(page).go('overview')
    await sleep(500)
    await shot(page, 'demo-overview-dark')
  } finally {
    await page.goto('about:blank')
    child.kill()
  }
}

async function viewsAndDialogs({ page }: Browser): Promise<void> {
  const broker = await SecureBroker.start({ loglet: 'file' })
  cleanUps.push(() => broker.close())
  const client = await connect(broker.url, { clientId: 'shop', token: broker.adminToken })
  cleanUps.push(() => client.close({ timeoutMs: 0 }))
  await fill(client)
  await addSecurity(client)
  const ui = new ConsolePage(page)
  await ui.open(broker.url, 'log', broker.adminToken)
  await sleep(warmUpMs / 3)
  await client.admin().switchLog('file,sync=1000ms')
  await sleep(warmUpMs / 3)
  await client.admin().switchLog('file')
  await sleep(warmUpMs / 3)
  for (const { name: variant, viewport, colorScheme } of variants) {
    await page.setViewportSize(viewport)
    await page.emulateMedia({ colorScheme })
    await pictures(ui, name => shot(page, `${name}-${variant}`))
  }
}

/** Creates sample data and starts a continuous load. */
async function fill(client: Client): Promise<void> {
  const admin = client.admin()
  for (const [topic, partitions] of [
    ['orders', 3],
    ['payments', 6],
    ['clicks', 12],
    ['audit-log-of-everything-that-happened-in-the-shop', 1],
  ] as const)
    await admin.createTopic({ topic, partitions })
  await admin.createTopic('flights', { partitions: 6, config: { 'retention.ms': '30d' } })
  await produceFlights(client, 'flights', 20_000)
  await admin.resetOffsets('delay statistics', { topics: ['flights'], to: 1000 })
  await admin.createTable('stock')
  const stock = client.table('stock', { as: 'json' })
  for (let i = 100; i < 200; i++)
    await stock.put(`fruit/${i}`, { left: i % 17 }, i % 3 === 0 ? { ttlMs: 3_600_000 } : {})
  const reply = client.stream('replies/ann/1')
  await reply.create()
  await reply.append('Flights from Denver were 12 minutes late on average. '.repeat(20))
  await reply.fail('the model is overloaded')
  await client.stream('progress/import', { as: 'json' }).create({ ttlMs: 600_000 })
  const producer = client.producer()
  let n = 0
  const put = (topic: string, key: string): unknown =>
    producer.enqueue(topic, {
      key,
      value: JSON.stringify({ order: n, customer: key, total: (n * 7) % 1000, note: 'as usual' }),
      headers: { trace: `t${n++}` },
    })
  for (let i = 0; i < 500; i++) put('payments', `p${i % 9}`)
  await producer.flush()
  const early = client.consumer({
    groupId: 'nightly-report',
    topics: 'payments',
    autoOffsetReset: 'earliest',
  })
  for await (const record of early) if (record.offset > 20) break
  const timer = setInterval(() => {
    put('orders', `customer-${n % 7}`)
    for (let i = 0; i < 5; i++) put('clicks', `c${n % 50}`)
  }, 20)
  const billing = client.consumer({ groupId: 'billing', topics: ['orders', 'payments'] })
  // Slower than the producer, so that lag builds up.
  const slow = client.consumer({
    groupId: 'analytics',
    topics: 'clicks',
    autoOffsetReset: 'earliest',
  })
  const mailer = client.queue({ group: 'mailer', topics: 'orders', autoOffsetReset: 'earliest' })
  const running = [
    billing.run(() => {}),
    slow.run(() => sleep(50)),
    mailer.run(async record => {
      await sleep(5)
      if (record.offset % 25 === 0) throw new Error('the mail server is full')
    }),
  ]
  cleanUps.push(async () => {
    clearInterval(timer)
    await Promise.all([billing.close(), slow.close(), mailer.close()])
    await Promise.allSettled(running)
  })
}

async function addSecurity(client: Client): Promise<void> {
  const admin = client.admin()
  const principal = 'User:billing'
  await admin.createAcls([
    { principal, resource: 'topic', name: 'flights', operation: 'read' },
    { principal, resource: 'group', name: 'billing', operation: 'read' },
    {
      principal,
      resource: 'transactionalId',
      name: 'billing-',
      pattern: 'prefixed',
      operation: 'write',
    },
    {
      principal: 'User:*',
      permission: 'deny',
      resource: 'topic',
      name: '*',
      operation: 'write',
      host: '10.8.0.7',
    },
  ])
  await admin.createToken({ principal, description: 'invoicing service', ttlMs: 30 * 86_400_000 })
  await admin.setQuota(principal, { producerByteRate: 10 << 20, connections: 20 })
  await admin.setClientQuota({ clientId: 'backfill' }, { consumerByteRate: 1 << 20 })
}

async function pictures(ui: ConsolePage, take: (name: string) => Promise<void>): Promise<void> {
  const { page } = ui
  const open = async (view: string): Promise<void> => {
    await ui.go(view)
    await sleep(500)
  }
  const dialog = async (
    button: string | RegExp,
    name: string,
    work?: () => Promise<void>,
  ): Promise<void> => {
    await page.getByRole('button', { name: button }).first().click()
    await work?.()
    await sleep(300)
    await take(name)
    await page.keyboard.press('Escape')
  }
  for (const view of [
    'overview',
    'topics',
    'tables',
    'streams',
    'groups',
    'brokers',
    'log',
    'history',
    'connections',
  ]) {
    await open(view)
    await take(view)
    if (view === 'topics') await dialog('New topic…', 'dialog-new-topic')
    if (view === 'log') {
      await page.getByRole('button', { name: 'file,sync=1000ms' }).first().click()
      await dialog('Switch…', 'dialog-switch', () => page.getByRole('dialog').waitFor())
    }
    if (view === 'connections') await dialog(/^Disconnect/, 'dialog-disconnect')
  }
  await open('streams/replies/ann/1')
  await take('stream')
  await open('tables/stock')
  await take('table')
  await dialog('fruit/100', 'dialog-row', () => page.getByText('Edit', { exact: true }).click())
  await dialog('Delete fruit/100', 'dialog-delete-row')
  await open('topics/audit-log-of-everything-that-happened-in-the-shop')
  await take('topic-empty')
  await open('topics/flights')
  await take('topic')
  await dialog('Produce a record…', 'dialog-produce')
  for (const [view, button] of [
    ['topics/flights/partitions', /^Delete records/],
    ['topics/flights/settings', 'Edit retention.ms'],
    ['topics/flights/groups'],
    ['topics/flights/acls', /^Delete allow/],
    ['security/acls', 'New ACL…'],
    ['security/keys', 'New API key…'],
    ['security/users'],
    ['security/quotas', 'New user quota…'],
  ] as const) {
    const name = view.replace('s/flights', '').replace('/', '-')
    await open(view)
    await take(name)
    if (button !== undefined) await dialog(button, `dialog-${name}`)
  }
  for (const [group, name] of [
    ['billing', 'group'],
    ['analytics', 'group-behind'],
    ['mailer', 'queue'],
    ['nightly-report', 'group-empty'],
  ] as const) {
    await open(`groups/${group}`)
    await take(name)
  }
  await dialog('Reset offsets…', 'dialog-reset', async () => {
    const within = page.getByRole('dialog')
    await within.getByRole('button', { name: 'Preview' }).click()
    await within.locator('table').waitFor()
  })
  await dialog('Delete group…', 'dialog-delete-group')
}

async function signIn({ page }: Browser): Promise<void> {
  const broker = await SecureBroker.start()
  cleanUps.push(() => broker.close())
  for (const { name: variant, viewport, colorScheme } of variants) {
    await page.setViewportSize(viewport)
    await page.emulateMedia({ colorScheme })
    await page.goto('about:blank')
    await page.goto(`${broker.httpUrl}/console/`)
    await page.getByRole('heading', { name: 'Sign in' }).waitFor()
    await shot(page, `sign-in-${variant}`)
    await page.keyboard.type('wrong')
    await page.keyboard.press('Enter')
    await page.getByRole('alert').waitFor()
    await shot(page, `sign-in-refused-${variant}`)
  }
}

async function shot(page: Page, name: string): Promise<void> {
  // A dialog covers only the viewport, and a list of records is long.
  const fullPage = (await page.locator('dialog, .record-browser').count()) === 0
  await page.screenshot({ path: join(folder, `${name}.png`), fullPage })
}
