// The official Durable Streams client with its default options, on one broker.

import { DurableStream, IdempotentProducer } from '@durable-streams/client'
import { describe, expect, it } from 'vitest'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { createJsonStream, produce, range, readNumbers } from './official-client.ts'

const fixture = useSnapshotFixture()

async function start() {
  const running = await fixture.broker({ loglet: 'memory' })
  return { url: httpUrl(running, '/v1/stream/s') }
}

function post(url: string, epoch: number, sequence: number): Promise<Response> {
  const headers = {
    'content-type': 'application/json',
    'producer-id': 'p',
    'producer-epoch': `${epoch}`,
    'producer-seq': `${sequence}`,
  }
  return fetch(url, { method: 'POST', headers, body: `"${epoch}.${sequence}"` })
}

describe('the producer', () => {
  it('loses nothing across its restarts, for each kind of reader', async () => {
    const { url } = await start()
    const handle = await createJsonStream(url)
    const readers = [readNumbers(url, 'long-poll'), readNumbers(url, 'sse')]
    for (const epoch of range(0, 4))
      expect(await produce(handle, range(epoch * 5500, (epoch + 1) * 5500), { epoch })).toEqual([])
    await handle.close()
    for (const reading of [...readers, readNumbers(url, false)])
      expect(await reading).toEqual(range(0, 22_000))
  })

  it('reports that its stream was closed, instead of resending forever', async () => {
    const handle = await createJsonStream((await start()).url)
    const errors: Error[] = []
    const producer = new IdempotentProducer(handle, 'p', { onError: error => errors.push(error) })
    producer.append('1')
    await producer.flush()
    await handle.close()
    producer.append('2')
    await producer.flush()
    expect(errors).toHaveLength(1)
  })
})

describe('requests that overtake each other', () => {
  it('are appended in order, also in a new epoch', async () => {
    const { url } = await start()
    await createJsonStream(url)
    for (const epoch of [0, 1]) {
      const responses = await Promise.all([3, 2, 1, 0].map(sequence => post(url, epoch, sequence)))
      expect(responses.map(({ status }) => status)).toEqual([200, 200, 200, 200])
    }
    expect(await (await fetch(url)).json()).toEqual('0.0 0.1 0.2 0.3 1.0 1.1 1.2 1.3'.split(' '))
  })

  it('get a status that the client retries if the first one of an epoch is very late', async () => {
    const { url } = await start()
    await createJsonStream(url)
    await post(url, 0, 0)
    const { status, headers } = await post(url, 1, 4)
    expect([status, headers.get('producer-expected-seq')]).toEqual([409, '0'])
  })
})

it('reads whole characters, although the appends have split them', async () => {
  const { url } = await start()
  const handle = await DurableStream.create({ url, contentType: 'text/plain' })
  const text = '€'.repeat(1_000_000)
  const bytes = Buffer.from(text)
  for (let at = 0; at < bytes.length; at += 100_000)
    await handle.append(bytes.subarray(at, at + 100_000))
  expect((await (await handle.stream({ live: false })).text()) === text).toBe(true)
  expect(await (await fetch(`${url}?offset=-1&live=long-poll`)).text()).toMatch(/^€+$/)
})
