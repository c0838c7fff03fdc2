// The console's schema views in a real browser.
//
// Areas: broker/applications/registry

import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { avro } from '../../support/broker/applications/registry.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import { chromiumPath, hasChromium, openBrowser } from '../../support/browser/chromium.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'

it.skipIf(isSkipped)(
  `registers a schema, and says why the next is incompatible (needs ${chromiumPath})`,
  async () => {
    const broker = await startBroker({ loglet: 'memory', port: 0 })
    onTestFinished(() => broker.close())
    const browser = await openBrowser()
    onTestFinished(() => browser.close())
    const { page } = browser
    const click = (name: string): Promise<void> =>
      page.getByRole('button', { name, exact: true }).click()
    const register = async (schema: string): Promise<void> => {
      await page.locator('textarea[name=schema]').fill(schema)
      await click('Register')
    }
    await page.goto(`http://127.0.0.1:${broker.port}/console/#/schemas`)
    await click('Register a schema…')
    await page.locator('input[name=subject]').fill('<b>t</b>-value')
    await register(avro('x'))
    await page.getByRole('link', { name: '<b>t</b>-value' }).click()
    await page.locator('pre').getByText('"name": "x"').waitFor()
    await click('New version…')
    await register(avro('x', 'y'))
    await page
      .getByRole('alert')
      .getByText(/INCOMPATIBLE_SCHEMA.*R\.y.*default/)
      .waitFor()
    expect(await seriousViolations(page)).toEqual([])
    await register(avro('x', 'y?'))
    await page.locator('pre').getByText('"name": "y"').waitFor()
    await click('Compatibility…')
    await page.locator('select[name=level]').selectOption('FULL')
    await click('Save')
    await page.getByText('The compatibility level is FULL.').waitFor()
    expect(await seriousViolations(page)).toEqual([])
  },
)
