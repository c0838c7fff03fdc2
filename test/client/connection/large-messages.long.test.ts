// A message that takes longer than `brokerTimeoutMs` to transfer is not mistaken for an unresponsive broker.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../../client/index.ts'
import { RequestChannel } from '../../../wire/transport/channel.ts'
import { ProxyConnection, TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client: nearClient } = useMemoryBroker()

/** A client behind a proxy. `connection` returns its latest connection. */
async function proxied() {
  const config = { 'max.message.bytes': '10MiB' }
  await (await nearClient()).admin().createTopic('t', { config })
  const proxy = await TcpProxy.start(broker().port)
  const client = await connect(proxy.url, { brokerTimeoutMs: 400 })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await client.close({ timeoutMs: 0 })
    await proxy.close()
  })
  return { client, connection: () => [...proxy.connections].at(-1) as ProxyConnection }
}

it('keeps the connection while pings are queued behind a large request', async () => {
  const { client, connection } = await proxied()
  const producer = client.producer()
  await producer.send('t', { value: 'first' })
  const abandon = vi.spyOn(RequestChannel.prototype, 'abandon')
  const { mock } = vi.spyOn(RequestChannel.prototype, 'pendingBytes')
  connection().requests.pause()
  producer.send('t', { value: new Uint8Array(8 << 20) }).catch(() => {})
  // Each check of a silent link calls it, and the third would drop a link without a large request.
  await until(() => mock.calls.length >= 5)
  expect(abandon).not.toHaveBeenCalled()
})

it('keeps the connection while a large response is arriving', async () => {
  const { client, connection } = await proxied()
  await client.admin().ping()
  const abandon = vi.spyOn(RequestChannel.prototype, 'abandon')
  const { responses } = connection()
  responses.pause()
  // The header of a WebSocket message of 60,000 bytes, which then arrive one by one.
  responses.to.write(Uint8Array.of(0x82, 126, 0xea, 0x60))
  client
    .admin()
    .ping()
    .catch(() => {})
  for (let i = 0; i < 100; i++) await sleep(10).then(() => responses.to.write('x'))
  expect(abandon).not.toHaveBeenCalled()
})
