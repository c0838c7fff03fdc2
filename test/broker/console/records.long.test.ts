// The console's record browser in a real browser, with real flight records.

import { readFile } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { gunzipSync } from 'node:zlib'
import type { Locator } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect, type OutgoingRecord } from '../../../client/index.ts'
import {
  avroRecord,
  framed,
  startMockRegistry,
} from '../../support/broker/core/schemas/mock-registry.ts'
import { flightsPath, runCli } from '../../support/broker-process.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

type Record = OutgoingRecord<string | Uint8Array>

const soon = { timeout: 120_000 }
const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const needles = [7, 500_000, 999_990]
const paymentSchema = {
  type: 'record',
  name: 'Payment',
  fields: [{ name: 'cents', type: 'long' }],
}
const idMessage = {
  schemaType: 'PROTOBUF',
  schema: 'syntax = "proto3"; message M { int64 id = 1; }',
}
const largestId = Buffer.from('0008ffffffffffffffff7f', 'hex')
const anyJson = { schemaType: 'JSON', schema: '{}' }

describe.skipIf(isSkipped)(
  `the record browser (needs ${chromiumPath})`,
  { timeout: 300_000 },
  () => {
    const data = suiteDirectory()
    const cleanUps: (() => unknown)[] = []
    let broker: RunningBroker
    let client: Client
    let browser: Browser
    let flights: readonly string[]

    async function fill(
      topic: string,
      partitions: number,
      count: number,
      recordAt: (i: number) => Record,
    ) {
      await client.admin().createTopic(topic, { partitions, ifNotExists: true })
      const producer = client.producer()
      for (let i = 0; i < count; i++) {
        producer.enqueue(topic, recordAt(i))
        if (i % 20_000 === 19_999) await producer.flush()
      }
      await producer.close()
    }

    function flight(i: number): Record {
      const line = flights[i % flights.length] as string
      const note = needles.includes(i) ? ',"note":"diverted to Zürich"' : ''
      const value = `${line.slice(0, -1)},"seq":${i}${note}}`
      return { key: /"origin":"(\w+)"/.exec(line)?.[1] ?? null, value, timestamp: 1e12 + i }
    }

    beforeAll(async () => {
      const registry = await startMockRegistry()
      cleanUps.push(() => registry.close())
      broker = await startBroker({ data, port: 0, schemaRegistryUrl: registry.url })
      cleanUps.push(() => broker.close())
      client = await connect(broker.url)
      cleanUps.push(() => client.close())
      browser = await openBrowser()
      cleanUps.push(() => browser.close())
      await browser.page.setViewportSize({ width: 1280, height: 800 })
      flights = gunzipSync(await readFile(flightsPath))
        .toString()
        .trimEnd()
        .split('\n')
      await fill('flights', 6, 1_000_000, flight)
      const odd: readonly Record[] = [
        { key: '<i>k</i>', value: '{"id":12345678901234567890,"html":"<img src=x>"}' },
        { key: 'gone', value: null },
        { key: '', value: '' },
        {
          key: 'binary',
          value: Uint8Array.of(0xff, 0, 0x41),
          headers: [
            ['2', 'b'],
            ['1', 'a'],
            ['1', Uint8Array.of(0xfe)],
          ],
        },
        { key: '=1+1', value: '\ufeffinvoice\u202efdp.exe' },
        { key: 'avro', value: avroRecord(registry, paymentSchema, { cents: 4_200_001 }) },
        { key: 'unknown', value: framed(999, [1, 2]) },
        { key: 'large', value: `${'x'.repeat(50_000)}the end` },
        { key: 'protobuf', value: framed(registry.register(idMessage), largestId) },
        {
          key: 'json schema',
          value: framed(registry.register(anyJson), String.raw`{"city":"Gen\u00e8ve"}`),
        },
      ]
      await fill('odd', 1, odd.length, i => odd[i] as Record)
    })

    afterAll(async () => {
      for (const cleanUp of cleanUps.reverse()) await cleanUp()
    })

    const open = async (path: string): Promise<void> => {
      await browser.page.goto('about:blank')
      await browser.page.goto(`${broker.url.replace('ws:', 'http:')}/console/#/topics/${path}`)
    }
    const button = (name: string): Locator =>
      browser.page.getByRole('button', { name, exact: true })
    const rows = (): Locator => browser.page.locator('tr.record')
    const column = (n: number): Promise<string[]> =>
      rows().locator(`td:nth-child(${n})`).allTextContents()
    const sequence = async (): Promise<number[]> =>
      (await column(5)).map(text => Number(/"seq":(\d+)/.exec(text)?.[1]))
    const countDown = (from: number, length: number): number[] =>
      Array.from({ length }, (_, i) => from - i)
    const status = (): Promise<string> => browser.page.locator('.toolbar [role=status]').innerText()
    const search = async (text: string): Promise<void> => {
      await browser.page.getByRole('searchbox').fill(text)
      await browser.page.keyboard.press('Enter')
    }
    const exported = async (scope: string, format: string): Promise<string> => {
      const { page } = browser
      await button('Export…').click()
      await page.locator('select[name=scope]').selectOption(scope)
      await page.locator('select[name=format]').selectOption(format)
      const [download] = await Promise.all([
        page.waitForEvent('download'),
        button('Export').click(),
      ])
      return readFile(await download.path(), 'utf8')
    }

    /** Drops the second request with this text, so that a search is still running when it is cancelled. */
    const holdSecondStep = async (text: string): Promise<() => boolean> => {
      let steps = 0
      await browser.page.routeWebSocket(/./, socket => {
        const server = socket.connectToServer()
        socket.onMessage(message => {
          if (!message.includes(text) || ++steps !== 2) server.send(message)
        })
      })
      return () => steps >= 2
    }

    it('opens on the newest records of all partitions, and loads older ones', async () => {
      await open('flights')
      await expect.poll(sequence, soon).toEqual(countDown(999_999, 50))
      await button('Load older').click()
      await expect.poll(sequence, soon).toEqual(countDown(999_999, 100))
    })

    it('shows and follows one key, and names the index if it has to scan', async () => {
      const { page } = browser
      await fill('feeds', 4, 30_000, i => ({ key: `u${i % 500}`, value: `{"seq":${i}}` }))
      const ofUser = countDown(59, 60).map(n => 500 * n + 1)
      const hint = page.getByText('--config logloom.key.index=true')
      await open('feeds')
      await page.getByPlaceholder('Exact key').fill('u1')
      await page.keyboard.press('Enter')
      await expect.poll(sequence, soon).toEqual(ofUser.slice(0, 50))
      await hint.waitFor()
      await client.admin().alterTopic('feeds', { 'logloom.key.index': 'true' })
      await page.reload()
      await expect.poll(sequence, soon).toEqual(ofUser.slice(0, 50))
      await fill('feeds', 4, 2, i => ({ key: `u${i}`, value: '{"seq":7}' }))
      await expect.poll(sequence, soon).toEqual([7, ...ofUser.slice(0, 50)])
      await button('Load older').click()
      await expect.poll(sequence, soon).toEqual([7, ...ofUser])
      expect(await hint.isVisible()).toBe(false)
    })

    it('shows failed jobs and the disk in the overview', async () => {
      await client.jobs('mail').add('hello')
      await browser.page.goto(`${broker.url.replace('ws:', 'http:')}/console/#/overview`)
      const text = (): Promise<string> => browser.page.locator('main').innerText()
      await expect.poll(text, soon).toMatch(/Failed jobs[\s\S]*\d+% full/i)
    })

    it('finds 3 records in a million, across a cancel', async () => {
      const { page } = browser
      const isHeld = await holdSecondStep('ZÜRICH')
      await open('flights')
      await search('ZÜRICH')
      await until(isHeld)
      await button('Cancel').click()
      await expect.poll(status, soon).toMatch(/^(1 match|0 matches) in [\d,]+ records \(\d+%\)$/)
      await button('Continue search').click()
      await expect.poll(status, soon).toBe('3 matches in all 1,000,000 records · newest first')
      expect(await sequence()).toEqual(needles.toReversed())
      expect(await page.locator('mark').allTextContents()).toEqual(['Zürich', 'Zürich', 'Zürich'])
    })

    it('stops at a page of matches, and exports all of them', async () => {
      await open('flights?q=%22origin%22%3A%22hnl%22&from=time&at=1000000980000')
      await expect.poll(status, soon).toMatch(/^50 matches in/)
      const lines = (await exported('all', 'jsonl')).trimEnd().split('\n')
      expect(lines).toHaveLength(flights.filter(line => line.includes('"origin":"HNL"')).length)
    })

    it('shows the progress of an export, and saves nothing if it is cancelled', async () => {
      const { page } = browser
      const isHeld = await holdSecondStep('oldest')
      const downloads: string[] = []
      page.on('download', download => downloads.push(download.suggestedFilename()))
      await open('flights')
      await expect.poll(() => rows().count(), soon).toBe(50)
      await button('Export…').click()
      await page.locator('select[name=scope]').selectOption('all')
      await button('Export').click()
      await until(isHeld)
      await page
        .getByRole('dialog')
        .getByText(/^[\d,]+ records, .*…$/)
        .waitFor()
      await button('Cancel').click()
      await exported('shown', 'csv')
      expect(downloads).toEqual(['flights.csv'])
    })

    it('keeps the query in the URL, and reports an invalid position', async () => {
      const { page } = browser
      await open('flights')
      await page.getByLabel('From').selectOption('offset')
      await page.getByLabel('Position').fill('100')
      await page.locator('select[name=partition]').selectOption('2')
      expect(page.url()).toMatch(/\?from=offset&at=100&partition=2$/)
      await page.reload()
      await expect.poll(() => column(3), soon).toEqual(countDown(149, 50).reverse().map(String))
      expect(new Set(await column(2))).toEqual(new Set(['2']))
      await page.getByLabel('Position').fill('none')
      await button('Show').click()
      await page.getByRole('alert').getByText('none is not a non-negative integer').waitFor()
    })

    it('follows a topic without losing a record, and holds an expanded row in place', async () => {
      const add = (from: number, count: number) => fill('live', 3, count, i => flight(from + i))
      await add(100, 3)
      await open('live')
      await expect.poll(sequence, soon).toEqual(countDown(102, 3))
      await add(103, 1)
      await add(104, 1)
      await expect.poll(sequence, soon).toEqual(countDown(104, 5))
      await rows().nth(1).click()
      // A second page shows when the first one would have been updated.
      const other = await browser.page.context().newPage()
      onTestFinished(() => other.close())
      await other.goto(browser.page.url())
      await other.getByText('"seq":104').waitFor()
      await add(105, 5000)
      await other.getByText('"seq":5104').waitFor()
      await other.close()
      expect(await sequence()).toEqual(countDown(104, 5))
      await button('Follow').click()
      await expect.poll(sequence, soon).toEqual(countDown(5104, 50))
    })

    it('shows each kind of content as text, and expands by keyboard', async () => {
      const { page } = browser
      await open('odd?from=beginning')
      await expect.poll(() => rows().count(), soon).toBe(10)
      expect((await column(5)).slice(1, 7)).toEqual([
        'tombstone',
        'empty',
        'binaryff 00 41',
        String.raw`\ufeffinvoice\u202efdp.exe`,
        '{"cents":4200001}',
        'not decoded00 00 00 03 e7 01 02',
      ])
      for (const each of await rows().getByRole('button').all()) await each.press('Enter')
      const details = await page.locator('tr.details').allInnerTexts()
      expect(details[0]).toContain('"id": 12345678901234567890,\n  "html": "<img src=x>"')
      expect(details[5]).toMatch(/Avro · schema \d/)
      expect(details[6]).toMatch(/Not decoded: .*999/)
      expect(details[7]).not.toContain('the end')
      await button('Load the whole record').click()
      await page.locator('pre').getByText('the end').waitFor()
      expect(await page.locator('main :is(i, img)').count()).toBe(0)
      await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
      await button('Copy value').first().click()
      await page.getByText('Copied the value.').waitFor()
      expect(await page.evaluate('navigator.clipboard.readText()')).toContain(
        ':12345678901234567890,',
      )
      for (const [colorScheme, width] of [
        ['light', 390],
        ['dark', 1280],
      ] as const) {
        await page.emulateMedia({ colorScheme })
        await page.setViewportSize({ width, height: 800 })
        expect(await seriousViolations(page)).toEqual([])
        expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(
          width,
        )
      }
    })

    it('searches decoded records, and reports those that it cannot decode', async () => {
      await open('odd?q=9223372036854775807')
      await expect.poll(() => column(5), soon).toEqual(['{"id":"9223372036854775807"}'])
      await search('"city": "genève"')
      await expect.poll(() => column(4), soon).toEqual(['json schema'])
      await search('4200001')
      await expect.poll(() => column(4), soon).toEqual(['avro'])
      await browser.page.getByText(/offset 6: 1 record searched only as bytes/).waitFor()
      expect(await status()).toBe('1 match in 10 records · incomplete')
    })

    it('exports JSON lines that produce the same records, and CSV without formulas', async () => {
      await open('odd')
      await expect.poll(() => rows().count(), soon).toBe(10)
      const url = ['--url', broker.url]
      await client.admin().createTopic('copy', { partitions: 1 })
      const lines = await exported('shown', 'jsonl')
      expect(
        await runCli(['produce', 'copy', '--input', 'json', ...url], Readable.from([lines])),
      ).toMatchObject({
        code: 0,
      })
      const read = async (topic: string): Promise<unknown[]> => {
        const records = []
        for await (const record of client.read(topic, { from: 0, until: 'end', as: 'bytes' }))
          records.push([record.timestamp, record.key, record.value, record.headers])
        return records
      }
      expect(await read('copy')).toEqual(await read('odd'))
      const csv = await exported('shown', 'csv')
      expect(csv).toMatch(/^\ufeffpartition,offset,time,key,value,headers,tombstone\r\n0,0,/)
      for (const part of [`"'=1+1"`, '"{""cents"":4200001}"', '"gone","","",true', 'the end"'])
        expect(csv).toContain(part)
      expect(browser.errors).toEqual([])
    })
  },
)
