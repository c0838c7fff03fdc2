// The marks in the console's plots when a node of a real cluster is killed. The tests are steps of one scenario.

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'
import { ConsolePage } from './console-page.ts'

interface Label {
  readonly text: string
  readonly color: string
  readonly left: number
  readonly right: number
  readonly y: number
  readonly canvasWidth: number
}

/** Keeps the texts of each canvas since it was last cleared. */
const recordLabels = `
  const { clearRect, fillText } = CanvasRenderingContext2D.prototype
  CanvasRenderingContext2D.prototype.clearRect = function (...args) {
    this.canvas.labels = []
    clearRect.apply(this, args)
  }
  CanvasRenderingContext2D.prototype.fillText = function (text, left, y) {
    const right = left + this.measureText(text).width
    this.canvas.labels?.push({ text, color: this.fillStyle, left, right, y, canvasWidth: this.canvas.width })
    fillText.call(this, text, left, y)
  }`
const switchLabel = 'switch to native'
const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe.skipIf(isSkipped)(`the console after a node is killed (needs ${chromiumPath})`, () => {
  const directory = suiteDirectory()
  let cluster: ClusterOfProcesses
  let client: Client
  let timer: NodeJS.Timeout
  let browser: Browser
  /** Shows the console of the node that is killed. */
  let victimBrowser: Browser
  /** The sequencer, so that the log must fail over. */
  const victim = 0
  const survivor = 1
  const failureLabels = ['n1 unreachable', 'log failover']

  /** The labels of marks in each plot. Those of the axes start with a digit. */
  const labels = ({ page }: Browser): Promise<Label[][]> =>
    page.evaluate(`[...document.querySelectorAll('.uplot canvas')].map(({ labels = [] }) =>
      labels.filter(({ text }) => /^[a-z]/.test(text)))`)

  async function expectMarks(of: Browser, texts: readonly string[]): Promise<void> {
    const drawn = async (): Promise<unknown> =>
      (await labels(of)).map(plot => plot.map(({ text }) => text))
    await expect
      .poll(drawn)
      .toEqual([expect.arrayContaining([...texts]), expect.arrayContaining([...texts])])
  }

  const colorOf = async (label: string): Promise<string | undefined> =>
    (await labels(browser))[0]?.find(({ text }) => text === label)?.color

  const open = ({ page }: Browser, node: number, view: string): Promise<void> =>
    new ConsolePage(page).open(cluster.urls[node] as string, view)

  beforeAll(async () => {
    cluster = await ClusterOfProcesses.start(join(directory, 'cluster'))
    client = await connect(cluster.urls[survivor] as string, { balance: false })
    const producer = client.producer({ onRejected: () => {} })
    timer = setInterval(() => producer.enqueue('t', { value: 'x' }), 50)
    browser = await openBrowser()
    victimBrowser = await openBrowser()
    for (const { page } of [browser, victimBrowser]) await page.addInitScript(recordLabels)
  })

  afterAll(async () => {
    clearInterval(timer)
    await Promise.all([browser.close(), victimBrowser.close(), client.close({ timeoutMs: 0 })])
    await cluster.close()
  })

  it('marks the node and the failover in both plots, in another color than a switch', async () => {
    await open(browser, survivor, 'log')
    await open(victimBrowser, victim, 'overview')
    await until(async () => (await client.admin().describeLoad()).nodes?.length === 3)
    // On a busy machine, the switch may choose another sequencer.
    const operator = await connect(cluster.urls[victim] as string, {
      balance: false,
      brokerTimeoutMs: 60_000,
    })
    await until(async () => {
      await operator.admin().switchLog('native')
      const { segments } = await operator.admin().describeLog()
      return segments.at(-1)?.placement?.[0]?.startsWith('n1@')
    })
    await operator.close()
    await expectMarks(victimBrowser, [switchLabel])
    await cluster.kill(victim)
    await expectMarks(browser, [switchLabel, ...failureLabels])
    expect(await colorOf('log failover')).not.toBe(await colorOf(switchLabel))
    await browser.page
      .getByRole('cell', { name: /^failure/ })
      .first()
      .waitFor()
  })

  it('shows the marks in a console that is opened later, also to a screen reader', async () => {
    await open(browser, survivor, 'overview')
    await expectMarks(browser, [switchLabel, ...failureLabels])
    const name = /^Records in and out .* n1 unreachable at \d\d:\d\d:\d\d/
    await browser.page.getByRole('img', { name }).waitFor()
  })

  it('keeps the labels of nearby marks apart and inside the plot, on a phone', async () => {
    await browser.page.setViewportSize({ width: 390, height: 844 })
    await expect.poll(async () => (await labels(browser))[0]?.[0]?.canvasWidth).toBeLessThan(390)
    const [plot = []] = await labels(browser)
    expect(plot.length).toBeGreaterThanOrEqual(3)
    for (const a of plot) {
      expect(a.left >= 0 && a.right <= a.canvasWidth, a.text).toBe(true)
      expect(plot.filter(b => b.y === a.y && b.left < a.right && a.left < b.right)).toEqual([a])
    }
    await browser.page.setViewportSize({ width: 1280, height: 800 })
  })

  it('follows a change to dark mode', async () => {
    expect(await colorOf('log failover')).toBe('#b3261e')
    await browser.page.emulateMedia({ colorScheme: 'dark' })
    await expect.poll(() => colorOf('log failover')).toBe('#ff8a80')
  })

  it('marks the return of the node, whose own console keeps the time before the kill', async () => {
    await cluster.startNode(victim)
    await expectMarks(browser, ['n1 back'])
    await expectMarks(victimBrowser, [switchLabel, 'log failover', 'broker restarted'])
  })

  it('logs no unexpected errors', () => {
    // After a lost connection, the SDK probes its broker, and tries the other nodes.
    const expected = /WebSocket|connect-src|Refused to connect|ERR_CONNECTION_/
    const errors = [...browser.errors, ...victimBrowser.errors]
    expect(errors.filter(error => !expected.test(error))).toEqual([])
  })
})
