// Each browser sample of the manual, as it is, in Chromium: one user's values must not break another user's page.
//
// Areas: docs

import { build } from 'esbuild'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { rootDirectory } from '../../repo/sources.ts'
import { type Browser, hasChromium, openBrowser } from '../../support/browser/chromium.ts'
import { readPages } from '../../support/docs/pages.ts'
import { samplesOf } from '../../support/docs/samples.ts'

type Value = string | Uint8Array | null

interface Usage {
  /** Finds the sample by its text. */
  readonly pattern: RegExp
  /** The element that renders a React sample. */
  readonly element?: string
  /** Writes as another user. `id` is unique. */
  readonly write: (client: Client, value: Value, id: string) => Promise<unknown>
}

const markup = '<img src=x onerror="document.body.remove()">'
const badValues: readonly Value[] = [
  [null, Uint8Array.of(0xff), new Uint8Array(500_000).fill(0xff), 'x'.repeat(900_000), '', markup],
  ['{', 'null', '[]', '{"name":{"a":1}}', '{"toString":1}', '['.repeat(100_000)],
].flat()

const sendTo =
  (topic: string): Usage['write'] =>
  (client, value) =>
    client.producer().send(topic, { key: 'bob', value })

const putIn =
  (name: string, prefix: string): Usage['write'] =>
  async (client, value, id) => {
    const table = client.table(name, { as: 'bytes' })
    const bytes = Buffer.from(value ?? '').subarray(0, tableLimits.rowValueBytesMax)
    await table.put(Buffer.from(`${prefix}${id}`), bytes)
    await table.put(Buffer.from(`${prefix}${id}\xff`, 'latin1'), bytes)
  }

const usages: readonly Usage[] = [
  { pattern: /client\.read\('chat'/, write: sendTo('chat') },
  { pattern: /new EventSource\(.*\/tables\//, write: putIn('stock', 'fruit/') },
  { pattern: /new EventSource/, write: sendTo('chat') },
  { pattern: /^\/\/ page\.js/, write: sendTo('app.chat') },
  {
    pattern: /useRecords\('notifications'/,
    element: '<Notifications user="bob" />',
    write: sendTo('notifications'),
  },
  {
    pattern: /useRecords\(/,
    element: '<App user="ann" token={async () => "token"} />',
    write: sendTo('app.chat'),
  },
  {
    pattern: /useRows[<(]/,
    element: '<Online room="lobby" />',
    write: putIn('presence', 'lobby/'),
  },
]

/** A React sample shows other users' values only with `useRecords` or `useRows`, because a stream has one writer. */
const samples = readPages()
  .flatMap(samplesOf)
  .filter(({ language, text }) => /html|[jt]sx/.test(language) || /\bdocument\./.test(text))
  .filter(({ text }) => !text.includes('logloom/react') || /useRecords|useRows/.test(text))

describe.skipIf(!hasChromium && process.env['CI'] !== 'true')('a browser sample', () => {
  let browser: Browser

  beforeAll(async () => {
    browser = await openBrowser(['--disable-features=LocalNetworkAccessChecks'])
  })

  afterAll(() => browser?.close())

  it.each(samples)('$name survives the values of another user', async ({ text }) => {
    const usage = usages.find(({ pattern }) => pattern.test(text))
    if (usage === undefined) throw new Error('add this sample to `usages`')
    const broker = await startBroker({ loglet: 'memory', port: 0 })
    const client = await connect(broker.url)
    const page = await browser.page.context().newPage()
    onTestFinished(async () => {
      await page.close()
      await client.close()
      await broker.close()
    })
    const errors: string[] = []
    page.on('pageerror', error => errors.push(error.message))
    for (const table of ['presence', 'stock']) await client.admin().createTable(table)
    const script = await bundle(text, usage.element, new URL(broker.url).host)
    const html =
      '<!doctype html><form><input name="text"></form><ul></ul><pre></pre><div id="root"></div>'
    // Playwright answers these requests, so they never reach the network.
    const site = 'http://localhost:8000'
    await page.route(`${site}/**`, route => route.fulfill({ body: 'token' }))
    await page.route(`${site}/page.js`, route =>
      route.fulfill({ contentType: 'text/javascript', body: script }),
    )
    await page.route(`${site}/?user=ann`, route =>
      route.fulfill({
        contentType: 'text/html',
        body: `${html}<script type="module" src="/page.js"></script>`,
      }),
    )
    const shown = async (): Promise<string> => `${errors.join()} ${await page.textContent('body')}`

    await usage.write(client, 'first message', 'first')
    await page.goto(`${site}/?user=ann`)
    await expect.poll(shown).toContain('first message')
    for (const [i, value] of badValues.entries()) await usage.write(client, value, String(i))
    await usage.write(client, 'last message', 'last')
    for (const isReload of [false, true]) {
      if (isReload) await page.reload()
      await expect.poll(shown).toContain('last message')
      expect((await shown()).length).toBeLessThan(10_000)
      expect(await shown()).not.toContain('[object')
      expect(await page.locator('img').count()).toBe(0)
    }
    expect(errors).toEqual([])
  })
})

async function bundle(text: string, element: string | undefined, host: string): Promise<string> {
  const script = /<script type="module">\n([^]*?)<\/script>/.exec(text)?.[1] ?? text
  const render = `import { createRoot } from 'react-dom/client'
    import { LogloomProvider as Provider } from 'logloom/react'
    createRoot(document.getElementById('root')).render(<Provider url="localhost:5640">${element}</Provider>)`
  const contents = (element === undefined ? script : `${script}\n${render}`).replaceAll(
    'localhost:5640',
    host,
  )
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: rootDirectory, loader: 'tsx' },
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    write: false,
  })
  return outputFiles[0]?.text ?? ''
}
