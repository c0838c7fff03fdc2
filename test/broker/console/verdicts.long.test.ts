// The console's figures about the load and about switches are true, or absent. The tests are steps of one scenario.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Locator } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { withEmulatedDisks } from '../../harness/processes.ts'
import { ShapedLoad } from '../../support/broker/core/shaped-load.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { ConsolePage } from './console-page.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const measureSeconds = 5
const phaseMs = 7000
const polling = { timeout: 60_000 }

describe.skipIf(isSkipped)(
  `the console's load and verdicts (needs ${chromiumPath})`,
  { timeout: 120_000 },
  () => {
    const directory = suiteDirectory()
    let browser: Browser
    let view: ConsolePage
    let broker: BrokerProcess
    let client: Client

    async function start(port: number): Promise<void> {
      const disk = join(directory, 'disk')
      mkdirSync(disk, { recursive: true })
      broker = await startBrokerProcess({
        data: join(directory, 'data'),
        port,
        args: ['--loglet', 'file', '--log-dirs', disk],
        env: {
          NODE_OPTIONS: `--import ${withEmulatedDisks}`,
          BENCH_DISKS: disk,
          BENCH_DISKS_MB: '0.2',
        },
      })
      client = await connect(broker.url, { brokerTimeoutMs: 60_000 })
    }

    /** Switches, and returns the switch's item once it has a verdict. */
    async function switchTo(spec: string, meanwhile?: () => Promise<void>): Promise<Locator> {
      const { opened } = await client.admin().switchLog(spec, { measureSeconds })
      const item = view.page.getByRole('article').filter({ hasText: `segment ${opened.index} ·` })
      await meanwhile?.()
      await item.locator('.verdict strong', { hasNotText: 'measuring' }).waitFor()
      return item
    }

    const tile = (name: string): Promise<string> =>
      view.page.locator('.tile', { hasText: name }).innerText()

    beforeAll(async () => {
      browser = await openBrowser(['--disable-features=LocalNetworkAccessChecks'])
      view = new ConsolePage(browser.page)
      const session = await browser.page.context().newCDPSession(browser.page)
      await session.send('Emulation.setTimezoneOverride', { timezoneId: 'Asia/Kolkata' })
      await start(await freePort())
      await view.open(broker.url, 'log')
    })

    afterAll(async () => {
      await Promise.all([browser.close(), client.close()])
      await broker.kill('SIGKILL')
    })

    it('claims no gain for the same loglet, and no failure for a rejected write', async () => {
      const load = new ShapedLoad(client, { kind: 'paced', size: s => 20 + 5 * s, bytes: 100 })
      await client.admin().createTable('rows')
      const rows = client.table('rows')
      await rows.put('key', 'a')
      await sleep(phaseMs)
      const item = await switchTo('file', async () => {
        await sleep(3000)
        await expect(rows.put('key', 'b', { ifRevision: null })).rejects.toMatchObject({
          code: 'CONFLICT',
        })
      })
      await load.stop()
      expect(await item.locator('.good, .bad').count()).toBe(0)
      const text = await item.innerText()
      expect(text).toContain('5 s of load before, 5 s after')
      expect(text).not.toMatch(/×|failed/)
    })

    it("shows a gain in green, with the broker's figure and reason", async () => {
      const load = new ShapedLoad(client, { kind: 'waiting', size: () => 1, bytes: 2000 })
      await sleep(phaseMs + 2000)
      const item = await switchTo('file,sync=1000ms')
      await load.stop()
      const { verdict } = (await client.admin().describeLoad()).switches.at(-1) ?? {}
      expect(await item.locator('.good').innerText()).toBe(`gain ${verdict?.ratio?.toFixed(2)}×`)
      expect(await item.innerText()).toContain(verdict?.reason)
    })

    it('gives the times of graphs and switches in UTC, whatever the zone of the browser', async () => {
      const { at } = (await client.admin().describeLoad()).switches.at(-1) ?? expect.unreachable()
      const time = `${new Date(at).toISOString().slice(11, 19)} UTC`
      const plot = view.page.getByRole('img', { name: /^Records in and out/ })
      expect(await plot.getAttribute('aria-label')).toContain(`sync=1000ms at ${time}`)
      expect(await view.page.getByRole('article').first().innerText()).toContain(time)
    })

    it.each(['SIGSTOP', 'SIGKILL'] as const)(
      'shows no figures after %s, and the same verdicts afterwards',
      async signal => {
        const { page } = view
        const verdicts = await page.getByRole('article').allInnerTexts()
        await page.getByText(/^Bottleneck: /).waitFor()
        await view.go('overview')
        await expect.poll(() => tile('Records in'), polling).toMatch(/\d\/s/)
        if (signal === 'SIGSTOP') process.kill(broker.pid, signal)
        else await client.close().then(() => broker.kill(signal))
        for (const name of ['Records in', 'Bytes in', 'Connections', 'Uptime'])
          await expect.poll(() => tile(name), polling).not.toMatch(/\d/)
        await page.evaluate("location.hash = '#/log'")
        await page.getByRole('article').first().waitFor()
        expect(await page.getByText(/^Bottleneck: /).count()).toBe(0)
        if (signal === 'SIGSTOP') process.kill(broker.pid, 'SIGCONT')
        else await start(Number(new URL(broker.url).port))
        await view.open(broker.url, 'log')
        await expect
          .poll(() => page.getByRole('article').allInnerTexts(), polling)
          .toEqual(verdicts)
      },
    )
  },
)
