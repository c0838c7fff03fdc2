// A message that takes longer than `brokerTimeoutMs` to transfer is not mistaken for an unresponsive broker.

import { once } from 'node:events'
import { type AddressInfo, createServer, connect as dial, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { RequestChannel } from '../../../../wire/transport/channel.ts'
import { until } from '../../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client: nearClient } = useMemoryBroker()

/** A client behind a proxy. `sockets` returns the proxy's sockets to the client and to the broker. */
async function proxied() {
  const config = { 'max.message.bytes': '10MiB' }
  await (await nearClient()).admin().createTopic('t', { config })
  let sockets: readonly [Socket, Socket]
  const server = createServer(near => {
    const far = dial(broker().port, '127.0.0.1')
    sockets = [near, far]
    near.on('error', () => {}).on('close', () => far.destroy())
    near.pipe(far.on('error', () => {})).pipe(near)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
  const client = await connect(url, { brokerTimeoutMs: 400 })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await client.close({ timeoutMs: 0 })
    server.close()
  })
  return { client, sockets: () => sockets }
}

it('keeps the connection while pings are queued behind a large request', async () => {
  const { client, sockets } = await proxied()
  const producer = client.producer()
  await producer.send('t', { value: 'first' })
  const abandon = vi.spyOn(RequestChannel.prototype, 'abandon')
  const { mock } = vi.spyOn(RequestChannel.prototype, 'pendingBytes')
  sockets()[0].unpipe()
  producer.send('t', { value: new Uint8Array(8 << 20) }).catch(() => {})
  // Each check of a silent link calls it, and the third would drop a link without a large request.
  await until(() => mock.calls.length >= 5)
  expect(abandon).not.toHaveBeenCalled()
})

it('keeps the connection while a large response is arriving', async () => {
  const { client, sockets } = await proxied()
  await client.admin().ping()
  const abandon = vi.spyOn(RequestChannel.prototype, 'abandon')
  const [near, far] = sockets()
  far.unpipe()
  // The header of a WebSocket message of 60,000 bytes, which then arrive one by one.
  near.write(Uint8Array.of(0x82, 126, 0xea, 0x60))
  client
    .admin()
    .ping()
    .catch(() => {})
  for (let i = 0; i < 100; i++) await sleep(10).then(() => near.write('x'))
  expect(abandon).not.toHaveBeenCalled()
})
