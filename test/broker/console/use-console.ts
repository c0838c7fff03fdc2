// Starts a broker with authentication and a browser for the tests of a suite.

import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import type { Client } from '../../../client/index.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { type Browser, hasChromium, openBrowser } from '../../support/browser/chromium.ts'
import { ConsolePage } from './console-page.ts'

export const isSkipped = !hasChromium && process.env['CI'] !== 'true'

interface Scene {
  broker: SecureBroker
  browser: Browser
  client: Client
  ui: ConsolePage
}

/** `suite` starts the names of its screenshots, which go to the directory LOGLOOM_TEST_SCREENSHOTS. */
export function useConsole(suite: string, options: StartBrokerOptions = {}) {
  const scene = {} as Scene
  beforeAll(async () => {
    scene.broker = await SecureBroker.start(options)
    scene.browser = await openBrowser()
    scene.client = await scene.broker.connect()
    scene.ui = new ConsolePage(scene.browser.page)
    await scene.ui.page.setViewportSize({ width: 1280, height: 800 })
  })
  afterEach(() => expect(scene.browser.errors).toEqual([]))
  afterAll(async () => {
    await scene.browser.close()
    await scene.broker.close()
  })
  return {
    scene,
    open: (view: string, token = scene.broker.adminToken) =>
      scene.ui.open(scene.broker.url, view, token),
    rows: (table: string): ReturnType<typeof expect.poll<readonly string[]>> =>
      expect.poll(() => scene.ui.rows(table), { timeout: 60_000 }),
    /** Waits for the text, and takes a screenshot if it has a `name`. */
    shows: async (text: string | RegExp, name?: string): Promise<void> => {
      const { page } = scene.ui
      await page.getByText(text).first().waitFor()
      const directory = process.env['LOGLOOM_TEST_SCREENSHOTS']
      if (directory !== undefined && name !== undefined)
        await page.screenshot({ path: join(directory, `${suite}-${name}.png`), fullPage: true })
    },
  }
}
