// The official Durable Streams client with its default options, under heavy load on one broker.
//
// Areas: broker/gateway, broker/core/load

import { IdempotentProducer, stream } from '@durable-streams/client'
import { describe, expect, it } from 'vitest'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { httpUrl, scrape } from '../../../support/metrics-page.ts'
import { createJsonStream, produce, range, readNumbers } from './official-client.ts'

const fixture = useSnapshotFixture()

async function start(options: StartBrokerOptions = {}) {
  const running = await fixture.broker({ loglet: 'memory', ...options })
  return { running, url: httpUrl(running, '/v1/stream/s') }
}

describe('the producer', () => {
  it('stores its largest batch: the most messages, and a large last one', async () => {
    const { url } = await start()
    const errors: Error[] = []
    const producer = new IdempotentProducer(await createJsonStream(url), 'p', {
      onError: error => errors.push(error),
    })
    const [digit, count, last] = [Buffer.from('7'), 2 ** 20 - 1, 'x'.repeat(1_000_000)]
    for (let i = 0; i < count; i++) producer.append(digit)
    producer.append(JSON.stringify(last))
    await producer.close()
    expect([errors, producer.nextSeq]).toEqual([[], 2])
    const values = await (await stream({ url })).json()
    expect([values.length, values.findIndex(value => value !== 7)]).toEqual([count + 1, count])
    expect(values.at(-1)).toBe(last)
  })

  it('loses nothing while the broker sheds writes', async () => {
    const { running, url } = await start({ memoryBudgetBytes: 16 << 20 })
    const numbers = range(0, 300)
    await Promise.all(
      range(0, 16).map(async i => {
        const handle = await createJsonStream(`${url}${i}`)
        expect(await produce(handle, numbers, { padding: 10_000 })).toEqual([])
        expect(await readNumbers(handle.url, false)).toEqual(numbers)
      }),
    )
    expect(await scrape(running)).toMatch(/^logloom_requests_total\{.*THROTTLED.*\} [1-9]/m)
  })
})
