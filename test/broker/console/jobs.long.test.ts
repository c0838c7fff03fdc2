// The console's job views in a real browser. LOGLOOM_TEST_SCREENSHOTS names a directory for screenshots.
//
// Areas: broker/applications/jobs

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client, Jobs } from '../../../client/index.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { until } from '../../support/until.ts'
import { ConsolePage } from './console-page.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const like = (pattern: RegExp): unknown => expect.stringMatching(pattern)

describe.skipIf(isSkipped)(`jobs in the console (needs ${chromiumPath})`, () => {
  let broker: SecureBroker
  let client: Client
  let browser: Browser
  let ui: ConsolePage

  beforeAll(async () => {
    expect(hasChromium, `${chromiumPath} is missing: apt-get install chromium`).toBe(true)
    broker = await SecureBroker.start()
    client = await broker.connect()
    browser = await openBrowser()
    ui = new ConsolePage(browser.page)
    await browser.page.setViewportSize({ width: 1280, height: 720 })
  })

  afterAll(async () => {
    await browser.close()
    await broker.close()
  })

  const open = (view: string, token = broker.adminToken): Promise<void> =>
    ui.open(broker.url, view, token)
  const rows = (table = 'Jobs') => expect.poll(() => ui.rows(table), { timeout: 60_000 })
  const follow = (name: string): Promise<void> =>
    browser.page.locator('main').getByRole('link', { name, exact: true }).click()
  const alert = (text: string | RegExp): Promise<void> =>
    browser.page.getByRole('alert').getByText(text).first().waitFor()

  const details = (): Promise<string> => browser.page.locator('.job-details').innerText()

  /** Searches the open queue for a job, and waits for the `status`. */
  async function find(id: string, status: string): Promise<void> {
    const { page } = browser
    await follow('Find by id')
    await page.getByText('Enter the id').waitFor()
    await page.getByLabel('Job id').fill(id)
    await page.keyboard.press('Enter')
    await page.locator('.job-details').getByRole('status').getByText(status).first().waitFor()
  }

  /** Checks that the page is accessible and fits the window. */
  async function check(name: string): Promise<void> {
    const { page } = browser
    const directory = process.env['LOGLOOM_TEST_SCREENSHOTS']
    if (directory !== undefined) await page.screenshot({ path: join(directory, `${name}.png`) })
    expect(await seriousViolations(page), name).toEqual([])
    const overflow =
      '[...document.querySelectorAll("html, dialog")].some(e => e.scrollWidth > e.clientWidth)'
    expect(await page.evaluate(overflow), name).toBe(false)
  }

  /** Fails a job for each id, in order. */
  async function failJobs(
    topic: string,
    ids: readonly (string | undefined)[],
    message = 'connect ECONNREFUSED: the mail server is down',
  ): Promise<Jobs> {
    const jobs = client.jobs(topic)
    const handler: Parameters<Jobs['work']>[0] = async ({ progress }) => {
      await progress({ percent: 40 })
      throw new Error(message)
    }
    void jobs.work(handler, { attempts: 1, onError: () => {} })
    for (const [n, id] of ids.entries()) {
      await jobs.add({ to: `user${n}@example.com` }, id === undefined ? {} : { id })
      await until(async () => (await jobs.counts()).failed > n)
    }
    await jobs.close()
    return jobs
  }

  it('shows why jobs have failed, and retries or discards one or all', async () => {
    const jobs = await failJobs('emails', ['welcome-7', undefined, 'c', undefined, undefined])
    await open('jobs')
    await rows('Job queues').toEqual(['emails|no worker|0|0|0|0|5'])
    await follow('5')
    await rows().toContainEqual(like(/^welcome-7\|.*mail server is down\|\{"to":"user0.* UTC\|1\|/))
    await check('failed')
    await ui.button('welcome-7').click()
    await ui.dialog.getByText('"percent": 40').waitFor()
    expect(await ui.dialog.innerText()).toMatch(/Stack[^]* at .*jobs\.long\.test/)
    await check('details')
    await ui.button('Close').click()
    await ui.act('Retry welcome-7', {}, 'Retried 1 job.')
    await ui.act('Discard offset 1', {}, 'Discarded 1 job.')
    await ui.button('Retry c').click()
    await jobs.discard({ id: 'c' })
    await ui.submit({})
    await alert('no longer listed as failed')
    await ui.button('Cancel').click()
    await ui.act('Retry all…', {}, 'Retried 2 jobs.')
    await browser.page.getByText('No failed jobs.').waitFor()
    expect(await jobs.counts()).toMatchObject({ waiting: 3, failed: 0 })
    await failJobs('bounces', [undefined, undefined])
    await ui.go('jobs/bounces')
    await ui.act('Discard all…', { typed: 'bounces' }, 'Discarded 2 jobs.')
  })

  it('shows the other states, cancels, pauses, and links to the topic and the workers', async () => {
    const jobs = client.jobs('reports')
    await jobs.repeat('digest', {}, { cron: '0 9 * * 1', timeZone: 'Europe/Berlin' })
    await jobs.add({ month: 1 }, { at: Date.UTC(2999, 0) })
    await jobs.add({ month: 2 }, { id: 'slow' })
    void jobs.work(() => new Promise(() => {}))
    await until(async () => (await jobs.get('slow'))?.state === 'running')
    await open('topics/reports')
    await follow('Job queue')
    await ui.act('Pause…', {}, 'This queue is paused')
    await jobs.add({ month: 3 }, { id: 'next' })
    await follow('Scheduled')
    await rows('Repeating jobs').toEqual([like(/^digest.*\(Europe\/Berlin\).*Cancel/)])
    await rows('Delayed jobs').toEqual([like(/^no id\|2999-01-01/)])
    await check('scheduled')
    await ui.act('Cancel digest', {}, 'Cancelled 1 job.')
    await follow('Waiting')
    await ui.act('Cancel next', {}, 'Cancelled 1 job.')
    await rows().toEqual([])
    await follow('Running')
    await rows().toEqual([like(/^slow\|/)])
    await follow('Share group')
    await follow('Job queue')
    await ui.act('Resume…', {}, 'Resumed reports.')
    expect(await jobs.counts()).toMatchObject({ scheduled: 1, waiting: 0, paused: false })
  })

  it('shows a limit, clears a queue, and removes finished ids', async () => {
    const jobs = client.jobs('imports')
    await jobs.limit({ rate: 100, perMs: 60_000, concurrency: 5 })
    for (const id of ['a', 'b', 'c']) await jobs.add({}, { id })
    await jobs.cancel('c')
    await open('jobs/imports/waiting')
    await browser.page.getByText('limited to 100 per 1 min, 5 at a time').waitFor()
    await check('limit')
    await ui.act('Clear…', { typed: 'imports' }, 'Removed 2 jobs.')
    await ui.act('Remove finished ids…', { typed: 'imports' }, 'Removed 1 id.')
  })

  it('shows whether a queue has workers, even if they are idle', async () => {
    const { page } = browser
    const queue = (row: string) => rows('Job queues').toContainEqual(`thumbnails|${row}`)
    const badge = page.locator('tr', { hasText: 'thumbnails' }).locator('.badge')
    const jobs = client.jobs('thumbnails')
    await jobs.add({})
    await open('jobs')
    await queue('no worker|0|0|1|0|0')
    expect(await badge.getAttribute('class')).toBe('badge bad')
    await follow('thumbnails')
    await page.getByText('No worker is connected').waitFor()
    await check('no-worker')
    await ui.go('jobs')
    for (const _ of [1, 2]) void jobs.work(() => {})
    await queue('active|2|0|0|0|0')
    expect(await badge.getAttribute('class')).toBe('badge good')
    await jobs.close()
    await queue('no worker|0|0|0|0|0')
    expect(await badge.getAttribute('class')).toBe('badge dim')
  })

  it('finds a job by its id, and follows it to its result or its error', async () => {
    const { page } = browser
    const id = 'order/7?#%'
    const jobs = await failJobs('invoices', ['broken'])
    await jobs.add({ order: 7 }, { id })
    await open('jobs/invoices')
    await find(id, 'waiting')
    expect(await details()).toMatch(/0 attempts[^]*"order": 7/)
    let finish = (): void => {}
    const finished = new Promise<void>(resolve => {
      finish = resolve
    })
    void jobs.work(async ({ progress }) => {
      await progress({ page: 3 })
      await finished
      return { url: '<b>7.pdf</b>' }
    })
    await expect.poll(details, { timeout: 60_000 }).toMatch(/^running[^]*1 attempt\b[^]*"page": 3/)
    finish()
    await page.reload()
    await expect
      .poll(details, { timeout: 60_000 })
      .toMatch(/^completed[^]*Result\s+.*\s+"url": "<b>7/)
    await check('completed')
    await jobs.close()
    await find('broken', 'failed')
    expect(await details()).toMatch(/1 attempt\b[^]*mail server is down[^]*Stack[^]*"percent": 40/)
    await check('find-failed')
    await ui.act('Retry broken', {}, 'It is waiting for a worker')
    await ui.act('Cancel broken', {}, 'It was cancelled')
    await find('broken ', 'No job has the id')
    await page.getByText('ends with white space').waitFor()
  })

  it('runs a delayed or a repeating job now', async () => {
    const jobs = client.jobs('reminders')
    await jobs.repeat('weekly', {}, { everyMs: 7 * 86_400_000, overlap: false })
    await jobs.add({}, { id: 'trial', delayMs: 86_400_000 })
    const schedule = await jobs.get('weekly')
    await open('jobs/reminders/scheduled')
    await ui.act('Run now trial', {}, 'The job is due now.')
    await rows('Delayed jobs').toEqual([])
    await ui.act('Run now weekly', {}, 'Added 1 run to the queue.')
    await find('weekly', 'repeating')
    await ui.act('Run now weekly', {}, 'would overlap an unfinished run')
    expect(await jobs.counts()).toMatchObject({ scheduled: 1, waiting: 2 })
    expect(await jobs.get('weekly')).toEqual(schedule)
  })

  it('shows the newest of many failures first', async () => {
    const jobs = client.jobs('webhooks')
    await Promise.all(Array.from({ length: 120 }, (_, n) => jobs.add({ n })))
    void jobs.work(job => job.reject(new Error('status 500')), {
      concurrency: 20,
      onError: () => {},
    })
    await until(async () => (await jobs.counts()).failed === 120)
    await jobs.close()
    const page = (from: number): readonly unknown[] =>
      Array.from({ length: Math.min(50, from + 1) }, (_, i) =>
        like(RegExp(`^offset ${from - i}\\|`)),
      )
    await open('jobs/webhooks')
    await rows().toEqual(page(119))
    for (const from of [69, 19]) {
      await ui.button('Next').click()
      await rows().toEqual(page(from))
    }
    expect(await ui.button('Next').isEnabled()).toBe(false)
  })

  it('pages across partitions', async () => {
    const config = { 'logloom.jobs': 'true' }
    await client.admin().createTopic({ topic: 'many', partitions: 4, config })
    const producer = client.producer()
    const send = (n: number): Promise<unknown> =>
      producer.send('many', { value: `job-${n}` }, { partition: n < 30 ? 0 : n < 60 ? 2 : 3 })
    await Promise.all(Array.from({ length: 120 }, (_, n) => send(n)))
    const page = (from: number): readonly unknown[] =>
      Array.from({ length: Math.min(50, 120 - from) }, (_, i) =>
        expect.stringContaining(`|job-${from + i}|`),
      )
    await open('jobs/many/waiting')
    await rows().toEqual(page(0))
    for (const [name, from] of [
      ['Next', 50],
      ['Next', 100],
      ['Previous', 50],
    ] as const) {
      await ui.button(name).click()
      await rows().toEqual(page(from))
      expect(await ui.button('Next').isEnabled()).toBe(from < 100)
    }
    await check('waiting')
    await ui.go('jobs')
    await check('queues')
  })

  it('names a missing permission, and offers no actions for a missing queue', async () => {
    await failJobs('private', ['a'])
    const principal = 'User:reader'
    const admin = client.admin()
    await admin.createAcls([{ principal, resource: 'topic', name: 'private', operation: 'read' }])
    await open('jobs', (await admin.createToken({ principal })).token)
    await rows('Job queues').toEqual(['private|no worker|0|0|0|0|1'])
    await follow('private')
    await alert(/AUTHORIZATION_FAILED.*private\.failed/)
    await check('denied')
    await find('a', 'failed')
    expect(await details()).toMatch(/mail server is down[^]*stack are hidden: .*private\.failed/)
    await ui.act('Pause…', {}, /AUTHORIZATION_FAILED.*alter/)
    await open('jobs/typo')
    await alert('UNKNOWN_TOPIC')
    await ui.go('jobs/private.failed')
    await alert('is not a job queue')
    expect(await browser.page.locator('main button').count()).toBe(0)
  })

  it('shows ids and errors as text, and fits a phone', async () => {
    const { page, errors } = browser
    await failJobs('odd', ['<b>\u202eid</b>', 'k'.repeat(256)], `<img src=x>${'e'.repeat(5000)}`)
    await page.setViewportSize({ width: 390, height: 800 })
    await page.emulateMedia({ colorScheme: 'dark' })
    await open('jobs/odd')
    await rows().toEqual([like(/^k+…\|/), like(/^<b>\\u202eid<\/b>\|.*<img src=x>e/)])
    await check('phone')
    await page.getByRole('button', { name: /^kkk/ }).click()
    await check('phone-details')
    await ui.button('Close').click()
    await find('<b>\u202eid</b>', 'failed')
    await page.getByText(/^<img src=x>e/).waitFor()
    await check('phone-find')
    await find(`<img src=y>${'k'.repeat(200)}`, 'No job has the id <img src=y>')
    await check('phone-missing')
    expect(await page.locator('img, b').count()).toBe(0)
    expect(errors).toEqual([])
  })
})
