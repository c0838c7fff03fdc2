// The console's Log view in a cluster, with limited permissions, and connected to the last release.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { SaturatingLoad } from '../../../broker/cli/bench/bench-load.ts'
import { connect } from '../../../client/index.ts'
import { withEmulatedDisks } from '../../harness/processes.ts'
import { LocalNodes, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe.skipIf(isSkipped)(`the console's Log view (needs ${chromiumPath})`, () => {
  let browser: Browser

  beforeAll(async () => {
    // Chromium treats a page that the test serves itself as public, and would block its connection to loopback.
    browser = await openBrowser(['--disable-features=LocalNetworkAccessChecks'])
  })

  // Otherwise the page would keep reconnecting to the test's stopped broker.
  afterEach(() => browser.page.goto('about:blank'))

  afterAll(() => browser.close())

  const open = (url = ''): Promise<unknown> =>
    browser.page.goto(`${url.replace('ws:', 'http:')}/console/#/log`)

  async function chooseSwitch(spec: string): Promise<void> {
    await browser.page.getByRole('button', { name: spec, exact: true }).click()
    await browser.page.getByRole('button', { name: 'Switch…' }).click()
  }

  it("compares the load of other nodes, and shows each stripe's replicas", async () => {
    const { page } = browser
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll()
    const client = await nodes.connect('n2')
    const producer = client.producer()
    const timer = setInterval(() => producer.enqueue('t', { value: 'x' }), 20)
    onTestFinished(async () => {
      clearInterval(timer)
      await client.close()
    })
    const loadedSeconds = async (): Promise<number> =>
      (await client.admin().describeLoad()).points.filter(({ records }) => records > 0).length
    await open(nodes.running.get('n1')?.url)
    await expect.poll(loadedSeconds).toBeGreaterThan(2)
    await page.getByText(/^Bottleneck: (?!unknown)/).waitFor()
    await chooseSwitch('striped:auto:native')
    await page.getByRole('dialog').getByText('a majority of their log servers').waitFor()
    expect(await page.getByText('Weaker durability').count()).toBe(0)
    await page.getByRole('button', { name: 'Switch to striped:auto:native' }).click()
    const comparison = page.getByRole('article').filter({ hasText: '→ striped:auto:native' })
    await comparison.getByText(/^[1-9]\d* → [1-9]\d*$/).waitFor()
    const row = page.getByRole('row', { name: /striped:auto:native/ })
    expect(await row.getByText(/^nodes n\d, n\d, n\d \(sequencer n\d\)$/).count()).toBe(3)
  })

  it('shows the advice of `log advise` while a disk limits the log', async () => {
    const root = temporaryDirectory()
    const dirs = ['a', 'b'].map(name => join(root, name))
    for (const dir of dirs) mkdirSync(dir)
    const broker = await startBrokerProcess({
      data: join(root, 'data'),
      args: ['--loglet', 'file', '--log-dirs', dirs.join()],
      env: {
        NODE_OPTIONS: `--import ${withEmulatedDisks}`,
        BENCH_DISKS: dirs.join(),
        BENCH_DISKS_MB: '2',
      },
    })
    onTestFinished(async () => void (await broker.kill('SIGKILL')))
    const client = await connect(broker.url)
    await client.admin().createTopic({ topic: 'load', partitions: 4 })
    const load = new SaturatingLoad([client], { topic: 'load', bytes: 10_000 })
    await open(broker.url)
    const { page } = browser
    await page
      .getByText(/^Advice: /)
      .getByRole('button', { name: 'striped:auto:file' })
      .click()
    await page.getByText(/^Gain: .* then limited by/).waitFor()
    expect(await page.getByRole('textbox', { name: 'Switch to' }).inputValue()).toBe(
      'striped:auto:file',
    )
    await load.stop()
    await client.close()
    await page.getByText(/^Advice: /).waitFor({ state: 'detached' })
  })

  it('suggests stripes to five nodes on `native`, until they have switched', async () => {
    const { page } = browser
    const nodes = await LocalNodes.prepare(['n1', 'n2', 'n3', 'n4', 'n5'])
    onTestFinished(() => nodes.close())
    await nodes.startAll(() => ({ loglet: 'native' }))
    await open(nodes.running.get('n1')?.url)
    const advice = page.getByText('5 nodes are no faster than 3')
    await advice.getByRole('button', { name: 'striped:auto:native,replicas=5' }).click()
    await page.getByRole('button', { name: 'Switch…' }).click()
    await page.getByRole('button', { name: 'Switch to striped:auto:native,replicas=5' }).click()
    await advice.waitFor({ state: 'detached' })
    expect(await page.getByRole('row', { name: /striped:auto:native/ }).count()).toBe(1)
  })

  it('reconnects in a cluster, although its content security policy blocks the other nodes', async () => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll()
    const client = await nodes.connect('n1')
    onTestFinished(() => client.close())
    const admin = client.admin()
    const consoleAfter = (previous: number): Promise<number> =>
      until(async () => {
        const { connections } = await admin.listConnections()
        return connections.find(each => each.client === 'console' && each.id > previous)?.id
      })
    await open(nodes.running.get('n1')?.url)
    let id = await consoleAfter(-1)
    await browser.page
      .getByRole('row', { name: /native/ })
      .first()
      .waitFor()
    // The page tries the other nodes only once they have been advertised to it.
    const seen = browser.errors.length
    await until(async () => {
      await admin.closeConnection(id)
      id = await consoleAfter(id)
      return browser.errors.slice(seen).some(error => /'ws:.*connect-src/.test(error))
    })
  })

  it('names the permission that is missing to see the log or to switch it', async () => {
    const { page } = browser
    const broker = await SecureBroker.start()
    onTestFinished(() => broker.close())
    const admin = (await broker.connect()).admin()
    const { token } = await admin.createToken({ principal: 'User:ops' })
    await open(broker.url)
    await page.getByLabel('Token').fill(token)
    await page.getByRole('button', { name: 'Sign in' }).click()
    await page.getByText('User:ops needs the describe permission on the cluster').waitFor()
    await admin.createAcls([{ principal: 'User:ops', resource: 'cluster', operation: 'describe' }])
    await page.getByRole('row', { name: /memory.*broker memory/ }).waitFor()
    expect(await page.getByRole('alert').count()).toBe(0)
    const button = page.getByRole('button', { name: 'Switch…', disabled: true })
    expect(await button.getAttribute('title')).toContain('alter permission')
  })

  it('logs no unexpected errors', () => {
    // After a lost connection, the SDK tries the other nodes first.
    const expected = /WebSocket|status of|connect-src|Refused to connect/
    expect(browser.errors.filter(error => !expected.test(error))).toEqual([])
  })
})
