// Debian's Chromium, driven by playwright-core, with its background networking turned off.

import { existsSync } from 'node:fs'
import { chromium, type Page } from 'playwright-core'
import { createDirectory, removeDirectory } from '../temp-directory.ts'

/** Debian's path, or LOGLOOM_CHROMIUM. */
export const chromiumPath = process.env['LOGLOOM_CHROMIUM'] ?? '/usr/bin/chromium'
/** False where the browser test cannot run. */
export const hasChromium = existsSync(chromiumPath)

export interface Browser {
  readonly page: Page
  /** Console errors and uncaught exceptions. */
  readonly errors: string[]
  close(): Promise<void>
}

/** Opens a fresh browser with one page. `args` are extra Chromium flags. */
export async function openBrowser(args: readonly string[] = []): Promise<Browser> {
  const profile = createDirectory()
  const context = await chromium.launchPersistentContext(profile, {
    executablePath: chromiumPath,
    headless: true,
    viewport: { width: 900, height: 600 },
    args: [
      '--headless',
      '--no-sandbox',
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      ...args,
    ],
  })
  // The default of 30 s is too short for a loaded machine.
  context.setDefaultTimeout(120_000)
  const page = context.pages()[0] ?? (await context.newPage())
  const errors: string[] = []
  page.on('console', message => {
    if (message.type() === 'error') errors.push(message.text())
  })
  page.on('pageerror', error => errors.push(String(error)))
  return {
    page,
    errors,
    close: async () => {
      await context.close()
      await removeDirectory(profile)
    },
  }
}
