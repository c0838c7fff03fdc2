// Streams that are open when the log loses its latest writes.
//
// Areas: broker/applications/streams

import { describe, expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import {
  copyAfterPowerCut,
  cutPower,
  type StoredBroker,
  storedBroker,
} from '../../support/broker/data-copies.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

async function collect(records: AsyncIterable<{ value: unknown }>): Promise<readonly unknown[]> {
  const values: unknown[] = []
  for await (const { value } of records) values.push(value)
  return values
}

const request = ({ port }: StoredBroker, path: string, init?: RequestInit): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}/v1/stream/${path}`, init)

describe.each([10, 2 ** 32])('with a jump of %i', offsetJump => {
  it('tells readers, with remedies that work', async () => {
    let broker = await storedBroker()
    const headers = { 'content-type': 'application/json' }
    for (const [method, body] of [
      ['PUT', '[1,2]'],
      ['POST', '3'],
    ] as const) {
      await request(broker, 's', { method, headers, body })
      broker = await storedBroker({ data: await cutPower(broker), settings: { offsetJump } })
    }
    const told = await request(broker, 's?offset=-1')
    const [, after] = /lost=skip.*offset=(\w+)/.exec(await told.text()) ?? []
    expect(told.status).toBe(410)
    const rest = await request(broker, 's?offset=-1&lost=skip')
    expect([await rest.json(), rest.headers.get('stream-next-offset')]).toEqual([[1, 2, 3], after])
    await request(broker, 's', {
      method: 'POST',
      headers: { ...headers, 'stream-closed': 'true' },
      body: '4',
    })
    expect(await (await request(broker, `s?offset=${after}`)).json()).toEqual([4])
    const events = await (await request(broker, 's?offset=-1&lost=skip&live=sse')).text()
    expect(events.match(/(?<=^data:)\[.*/gm)).toEqual(['[1,2]', '[3]', '[4]'])
    await request(broker, 'new', { method: 'PUT', headers, body: '5' })
    expect(await (await request(broker, 'new')).json()).toEqual([5])
    await withClient(broker, async client => {
      const stream = client.stream('s', { as: 'json' })
      const error = { code: 'LOG_LOST', hint: expect.stringContaining('onGap') }
      await expect(collect(stream.read())).rejects.toMatchObject(error)
      expect(await collect(stream.read({ onGap: () => {} }))).toEqual([1, 2, 3, 4])
      expect(await stream.describe()).toMatchObject({ values: 4 })
      expect(await collect(client.stream('new').read({ until: 'end' }))).toEqual(['5'])
    })
  })

  it.each([true, false])('fails a pipe only if a chunk was lost: %s', async isLost => {
    const settings = { port: await freePort(), offsetJump }
    const first = await storedBroker({ settings })
    const client = await connect(first.url)
    onTestFinished(() => client.close())
    const stream = client.stream('s')
    await stream.create()
    async function* source(): AsyncGenerator<string> {
      const data = temporaryDirectory()
      if (isLost) copyAfterPowerCut(first.data, data)
      yield 'a'
      await until(async () => (await stream.describe())?.endOffset === 1)
      if (!isLost) copyAfterPowerCut(first.data, data)
      await first.close()
      await storedBroker({ data, settings })
      yield 'b'
    }
    const code = await stream.pipeFrom(source()).catch((error: { code: string }) => error.code)
    const { state } = (await stream.describe()) ?? {}
    expect([code, state]).toEqual(isLost ? ['LOG_LOST', 'failed'] : [undefined, 'ended'])
  })
})
