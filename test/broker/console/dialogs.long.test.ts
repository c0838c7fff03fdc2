// Each dialog and form of the console does what it showed, once. LOGLOOM_TEST_SCREENSHOTS names a directory for
// screenshots.

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { type Browser, hasChromium, openBrowser } from '../../support/browser/chromium.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { failAll, failureHeaders, pending, readAll } from '../applications/dead-letters/helpers.ts'
import { ConsolePage } from './console-page.ts'

describe.skipIf(!hasChromium && process.env['CI'] !== 'true')("the console's dialogs", () => {
  let broker: RunningBroker
  let proxy: TcpProxy
  let browser: Browser
  let client: Client
  let ui: ConsolePage

  beforeAll(async () => {
    broker = await startBroker({ loglet: 'memory', port: 0 })
    proxy = await TcpProxy.start(broker.port)
    browser = await openBrowser()
    client = await connect(broker.url)
    ui = new ConsolePage(browser.page)
  })
  afterAll(async () => {
    await browser.close()
    await client.close()
    await proxy.close()
    await broker.close()
  })

  const open = (view: string) => ui.open(`ws://127.0.0.1:${proxy.port}`, view)
  const send = (topic: string, value = 'x') => client.producer().send(topic, { value })
  const topics = async () => (await client.admin().listTopics()).map(({ topic }) => topic)
  async function shows(text: string | RegExp, name?: string): Promise<void> {
    await ui.page.getByText(text).first().waitFor()
    const directory = process.env['LOGLOOM_TEST_SCREENSHOTS']
    if (directory !== undefined && name !== undefined)
      await ui.page.screenshot({ path: join(directory, `dialogs-${name}.png`) })
  }

  it.each(['Cancel', 'Escape'])(
    'sends nothing after %s, if the broker was unreachable',
    async how => {
      await send('kept')
      await open('topics/kept/settings')
      await ui.button(/^Delete topic/).click()
      await shows('This deletes')
      proxy.freeze()
      await ui.submit({ typed: 'kept' })
      await shows('Waiting for the broker…', 'waiting')
      await (how === 'Escape' ? ui.page.keyboard.press(how) : ui.button(how).click())
      proxy.restore()
      // The connection keeps the order of requests.
      await ui.go('topics')
      await ui.act(/^New topic/, { topic: `after-${how}` }, 'Created')
      expect(await topics()).toContain('kept')
    },
  )

  it('says that a topic was deleted', async () => {
    await send('gone')
    await open('topics/gone/settings')
    await ui.act(/^Delete topic/, { typed: 'gone' }, 'Deleted gone.')
    await ui.button(/^New topic/).waitFor()
    await shows('Deleted gone.', 'deleted')
  })

  it('rejects a duration without a unit', async () => {
    await open('topics')
    await ui.act(/^New topic/, { topic: 'brief', retention: '30' }, '30 needs a unit')
    await shows('30 needs a unit', 'unit')
    expect(await topics()).not.toContain('brief')
    await send('settled')
    await open('topics/settled/settings')
    await ui.act('Edit retention.ms', { value: '30', typed: 'settled' }, /^INVALID_CONFIG: .*unit/)
    await open('security/keys')
    await ui.act(/^New API key/, { principal: 'User:a', ttl: '30' }, '30 needs a unit')
  })

  it('shows why a row does not fit the columns of its table', async () => {
    await client.admin().createTable('stock', { config: { 'logloom.sql.columns': 'n INTEGER' } })
    await client.table('stock').put('a', '{"n":1}')
    await open('tables/stock')
    await ui.button('a').click()
    await ui.dialog.getByText('Edit').click()
    await ui.submit({ value: '{"n":"x"}' })
    await ui.dialog.getByRole('alert').getByText('INTEGER').waitFor()
    await shows('INTEGER', 'row')
    expect(await client.table('stock').get('a')).toMatchObject({ value: '{"n":1}' })
  })

  it('produces one record for a double click, with headers in both notations', async () => {
    await client.admin().createTopic('once')
    await open('topics/once')
    await ui.button(/^Produce a record/).click()
    for (const line of ['lonely', 'a:b=c', ': x']) {
      await ui.submit({ value: 'v', headers: line })
      await shows(`"${line}" is not a header`)
    }
    const headers = 'content-type: text/plain; charset=utf-8\nurl=http://a'
    await ui.dialog.locator('[name=headers]').fill(headers)
    await ui.button('Send').dblclick({ delay: 100 })
    await shows('at offset 0')
    await ui.submit({ value: 'next', headers: '' })
    await shows('at offset 1')
    const [first] = await readAll(client, 'once')
    expect(
      first?.headers.map(([name, value]) => [name, Buffer.from(value ?? []).toString()]),
    ).toEqual([
      ['content-type', 'text/plain; charset=utf-8'],
      ['url', 'http://a'],
    ])
  })

  it('resets a group to the offsets of the preview, and rejects unclear positions', async () => {
    await send('events')
    await client.admin().resetOffsets('readers', { topics: ['events'], to: 'beginning' })
    await open('groups/readers')
    await ui.button(/^Reset offsets/).click()
    const preview = async (to: string, where?: string): Promise<void> => {
      await ui.dialog.locator('[name=to]').selectOption(to)
      if (where !== undefined) await ui.dialog.locator('[name=where]').fill(where)
      await ui.button('Preview').click()
    }
    for (const [to, where, error] of [
      ['offset', '', 'Enter a number.'],
      ['time', '1700000000', 'looks like seconds'],
      ['last', '', 'Enter a number.'],
      ['time', '2027', 'is not a valid time'],
    ] as const) {
      await preview(to, where)
      await shows(error)
      expect(await ui.button('Apply').isDisabled()).toBe(true)
    }
    await preview('end')
    await shows('skip', 'reset')
    await send('events')
    await ui.button('Apply').click()
    await shows('Reset the offsets of 1 partition.')
    expect((await client.admin().describeGroup('readers')).partitions).toMatchObject([
      { offset: 1, lag: 1 },
    ])
  })

  it('replays the letters that match the typed key, and none that arrive later', async () => {
    for (const key of ['ann', 'bob', 'cy'])
      await client.producer().send('orders', { key, value: 'tea' })
    await failAll(client, 'group', 'billing', 3)
    await open('topics/dlq/dead-letters')
    await ui.page.getByLabel('Key', { exact: true }).fill('ann')
    await ui.button(/^Replay all/).click()
    await shows('1 dead letter with the key "ann"', 'replay')
    await client
      .producer()
      .send('dlq', { key: 'ann', value: 'late', headers: failureHeaders('billing', 0) })
    await ui.submit({})
    await shows('Replayed 1 dead letter.')
    expect((await pending(client)).map(({ offset }) => offset)).toEqual([1, 2, 3])
  })

  it.each(['Retry all', 'Discard all'])('spares the jobs that fail during %s', async label => {
    const queue = label.replace(' ', '-')
    const fail = async (failed: number): Promise<void> => {
      const jobs = client.jobs(queue)
      const working = jobs.work(() => Promise.reject(new Error('down')), {
        attempts: 1,
        onError: () => {},
      })
      await jobs.add('x')
      await until(async () => (await jobs.counts()).failed === failed)
      await jobs.close()
      await working
    }
    await fail(1)
    await open(`jobs/${queue}/failed`)
    await ui.button(`${label}…`).click()
    await ui.dialog.getByText('1 failed job').waitFor()
    await fail(2)
    await ui.submit(label === 'Retry all' ? {} : { typed: queue })
    await shows(/(Retried|Discarded) 1 job\./)
    expect(await client.jobs(queue).counts()).toMatchObject({ failed: 1 })
  })

  it('spares the jobs that are added during Clear', async () => {
    const jobs = client.jobs('mail')
    await jobs.add('old')
    await open('jobs/mail')
    await ui.button('Clear…').click()
    await shows('This removes 1 waiting', 'clear')
    await jobs.add('new')
    await ui.submit({ typed: 'mail' })
    await shows('Removed 1 job.')
    expect(await Array.fromAsync(jobs.list('waiting'), ({ value }) => value)).toEqual(['new'])
  })
})
