// The SDK in a real browser, reading the batches of Kafka producers with codecs that it loads on demand.

import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type KafkaTestBroker, startKafkaBroker } from '../../broker/kafka/start-kafka-broker.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { type Browser, hasChromium, openBrowser } from '../../support/browser/chromium.ts'
import { framings, topicWith } from '../../support/client/reader/kafka-batches.ts'
import type { Codec } from '../../support/kafka/codecs.ts'
import type { Side } from '../../support/kafka/side.ts'
import { type PageServer, servePage } from './page-server.ts'

const parser = 'kafka-batch-parser'

describe.skipIf(!hasChromium && process.env['CI'] !== 'true')('Kafka batches in Chromium', () => {
  let kafka: KafkaTestBroker
  let side: Side
  let server: PageServer
  let browser: Browser
  let topics = 0

  beforeAll(async () => {
    kafka = await startKafkaBroker()
    side = sideOf(kafka)
    server = await servePage()
    browser = await openBrowser()
  })

  afterAll(async () => {
    await browser.close()
    server.close()
    side.close()
    await kafka.close()
  })

  /** Opens a page that records the codecs it downloads, its warnings, and its requests for conversion. */
  async function openPage() {
    const page = await browser.page.context().newPage()
    onTestFinished(() => page.close())
    const seen = { downloads: [] as string[], warnings: [] as string[], conversions: 0 }
    page.on('request', request =>
      seen.downloads.push(
        ...(/(?<=\/)(?:kafka-batch-parser|lz4|snappy|zstd)(?=-)/.exec(request.url()) ?? []),
      ),
    )
    page.on('console', message => {
      if (message.type() === 'warning') seen.warnings.push(message.text())
    })
    page.on('websocket', socket =>
      socket.on('framesent', ({ payload }) => {
        if (payload.includes('stored')) seen.conversions++
      }),
    )
    await page.goto(`${server.url}?broker=${encodeURIComponent(kafka.broker.url)}`)
    const expectReads = async (batches: readonly Codec[], count = 2): Promise<void> => {
      const topic = await topicWith(side, `t${topics++}`, batches, count)
      const values = await page.evaluate(`(async () => {
        const client = await (await import('/logloom.js')).connect('${kafka.broker.url}')
        const values = []
        for await (const { value } of client.read('${topic}', { from: 'beginning', until: 'end' })) values.push(value)
        await client.close()
        return values
      })()`)
      expect(values).toEqual(
        batches.flatMap(() => Array.from({ length: count }, (_, i) => `value ${i}`)),
      )
    }
    return { page, seen, expectReads }
  }

  it('downloads the parser and each codec when it is first needed', async () => {
    const { expectReads, seen } = await openPage()
    expect(seen.downloads).toEqual([])
    await expectReads([framings.none, framings.gzip])
    expect(seen.downloads).toEqual([parser])
    await expectReads([framings.lz4, framings.lz4], 5000)
    expect(seen.downloads).toEqual([parser, 'lz4'])
    await expectReads([framings.zstd, framings.lz4, framings.snappy, framings.xerial])
    expect(seen).toEqual({
      downloads: [parser, 'lz4', 'zstd', 'snappy'],
      warnings: [],
      conversions: 0,
    })
  })

  it('has the broker convert batches if a codec cannot be downloaded', async () => {
    const { expectReads, page, seen } = await openPage()
    await page.route('**/zstd-*', route => route.abort())
    await expectReads([framings.lz4, framings.zstd, framings.none, framings.zstd])
    const warnings = [expect.stringContaining('cannot load the zstd codec')]
    expect(seen).toEqual({ downloads: [parser, 'lz4', 'zstd'], warnings, conversions: 1 })
  })

  it('has the broker convert batches if the parser cannot be downloaded', async () => {
    const { expectReads, page, seen } = await openPage()
    await page.route(`**/${parser}-*`, route => route.abort())
    await expectReads([framings.none, framings.lz4])
    const warnings = [expect.stringContaining('cannot load the Kafka decoder')]
    expect(seen).toEqual({ downloads: [parser], warnings, conversions: 1 })
  })

  it('has the broker convert gzip with several members, which browsers reject', async () => {
    const { expectReads, seen } = await openPage()
    const pack = (bytes: Uint8Array): Uint8Array =>
      Buffer.concat([gzipSync(bytes.subarray(0, 9)), gzipSync(bytes.subarray(9))])
    await expectReads([{ id: 1, pack }])
    expect(seen.conversions).toBe(1)
  })
})
