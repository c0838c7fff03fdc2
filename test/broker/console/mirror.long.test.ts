// The mirror in the console's Log view.

import { describe, expect, it, onTestFinished } from 'vitest'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { startBucket } from '../../support/broker/start/bucket.ts'
import { chromiumPath, hasChromium, openBrowser } from '../../support/browser/chromium.ts'
import { errorResponse } from '../../support/loglets/s3/fake-s3.ts'
import { ConsolePage } from './console-page.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'

describe.skipIf(isSkipped)(`the console's Log view (needs ${chromiumPath})`, () => {
  it('shows the mirror, and its problem as text while writes wait for it', async () => {
    const bucket = await startBucket()
    const broker = await SecureBroker.start({ loglet: 'file' })
    onTestFinished(() => broker.close())
    const client = await broker.connect()
    const browser = await openBrowser()
    onTestFinished(() => browser.close())
    const { page } = browser
    await new ConsolePage(page).open(broker.url, 'log', broker.adminToken)
    const card = page.locator('section', { has: page.getByRole('heading', { name: 'Mirror' }) })
    await page.getByRole('list', { name: 'Segment chain' }).waitFor()
    expect(await card.count()).toBe(0)

    await client.admin().mirrorLog(bucket.spec, { acks: 'both' })
    await card.getByText('it has every acknowledged write').waitFor()
    expect(await card.locator('dd').allInnerTexts()).toEqual(['synchronous', 'both', '0.0 s, 0 B'])

    bucket.before = () => errorResponse(400, '&lt;img src=x&gt;')
    const sent = client.producer().send('orders', { value: 'x'.repeat(10_000) })
    await card.getByText('<img src=x>').waitFor()
    expect(await card.locator('img').count()).toBe(0)

    await client.admin().removeMirror()
    await sent
    await card.waitFor({ state: 'detached' })
    expect(browser.errors.filter(error => !error.includes('status of 401'))).toEqual([])
  })
})
