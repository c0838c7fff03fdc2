// Replays a topic with the SDK in Chromium, bundled as an application would bundle it.

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { build } from 'esbuild'
import { chromium } from 'playwright-core'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import { scriptOf, thisCheckout } from '../../test/harness/processes.ts'
import type { BenchContext } from '../context.ts'
import type { ReplayClient } from './clients.ts'

const { LOGLOOM_CHROMIUM: executablePath = '/usr/bin/chromium' } = process.env
/** Playwright's own flags turn off Chromium's background networking. */
const args = ['--disable-gpu', '--disable-quic']

/** `url` is the broker's. @throws NotRunError if Chromium is missing */
export async function startBrowser(
  context: BenchContext,
  url: string,
  checkout = thisCheckout,
): Promise<ReplayClient> {
  if (!existsSync(executablePath))
    throw new NotRunError(`${executablePath} is missing: install Chromium, or set LOGLOOM_CHROMIUM`)
  // The broker accepts only pages from a loopback origin.
  const server = createServer((_, response) =>
    response.writeHead(200, { 'content-type': 'text/html' }).end('<!doctype html>'),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.defer(() => void server.close())
  const browser = await chromium.launch({ executablePath, args })
  context.defer(() => browser.close())
  const page = await browser.newPage()
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
  await page.addScriptTag({ content: await bundle(url, checkout) })
  return {
    replay: replay => page.evaluate(`replay(${JSON.stringify(replay)})`),
    close: () => page.evaluate('client.close()'),
  }
}

/** The script defines `replay`, which leaves its connection in `client`. */
async function bundle(url: string, checkout: string): Promise<string> {
  const contents = `
    import { connect } from ${JSON.stringify(join(checkout, 'dist/client/index.js'))}
    import { readFromStart } from ${JSON.stringify(scriptOf('bench/load/drivers/sdk-reader.js'))}
    import { Tally } from ${JSON.stringify(scriptOf('bench/load/tally.js'))}
    globalThis.replay = async replay => {
      const tally = new Tally()
      globalThis.client = await connect(${JSON.stringify(url)})
      await readFromStart(client, replay, tally)
      return tally
    }`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: checkout },
    bundle: true,
    platform: 'browser',
    write: false,
  })
  return outputFiles.map(file => file.text).join('\n')
}
