// The console's Dead letters tab in a real browser. LOGLOOM_TEST_SCREENSHOTS names a directory for screenshots.
//
// Areas: broker/applications/dead-letters

import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import { hasChromium, openBrowser } from '../../support/browser/chromium.ts'
import { earliest, failAll } from '../applications/dead-letters/helpers.ts'
import { ConsolePage } from './console-page.ts'

it.skipIf(!hasChromium && process.env['CI'] !== 'true')(
  'lists, selects and replays dead letters',
  async () => {
    const broker = await SecureBroker.start()
    const browser = await openBrowser()
    onTestFinished(async () => {
      await browser.close()
      await broker.close()
    })
    const { page } = browser
    const [ui, client] = [new ConsolePage(page), await broker.connect()]
    const screenshot = async (name: string): Promise<void> => {
      const directory = process.env['LOGLOOM_TEST_SCREENSHOTS']
      if (directory !== undefined)
        await page.screenshot({ path: join(directory, `dead-letters-${name}.png`) })
    }
    for (const key of ['ann', 'bob', 'ann', 'cy'])
      await client.producer().send('orders', { key, value: 'tea' })
    await failAll(client, 'group', 'billing', 4)
    const seen: number[] = []
    const consumer = client.consumer({ groupId: 'billing', topics: 'orders', ...earliest })
    void consumer.run(({ offset }) => seen.push(offset))
    await consumer.join()
    await page.setViewportSize({ width: 1280, height: 720 })
    await ui.open(broker.url, 'topics/dlq/dead-letters', broker.adminToken)
    const rows = () => expect.poll(() => ui.rows('Dead letters'), { timeout: 60_000 })
    await rows().toHaveLength(4)
    expect((await ui.rows('Dead letters'))[1]).toMatch(
      /^0:1\|.*\|billing\|orders\[0\]\s1\|bob\|down\|tea\|Replay/,
    )
    await screenshot('list')
    expect(await seriousViolations(page)).toEqual([])
    await ui.act(/^Replay.* 0:1/, {}, 'Replayed 1 dead letter.')
    await rows().toHaveLength(3)
    await page.getByLabel('Key', { exact: true }).fill('ann')
    await page.keyboard.press('Enter')
    await rows().toHaveLength(2)
    await ui.button(/^Replay all selected/).click()
    await screenshot('dialog')
    await ui.submit({})
    await rows().toEqual([])
    await expect.poll(() => seen).toEqual([1, 0, 2])

    await client.admin().alterTopic('dlq', { 'logloom.copy.of': 'original' })
    await ui.open(broker.url, 'topics/dlq/dead-letters', broker.adminToken)
    await rows().toHaveLength(1)
    await ui.act(/^Replay.* 0:3/, { into: 'orders' }, 'Replayed 1 dead letter.')
    await expect.poll(() => seen).toEqual([1, 0, 2, 3])
  },
)
