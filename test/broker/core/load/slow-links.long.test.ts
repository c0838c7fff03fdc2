// While memory is short, the broker closes the clients that read nothing, but not one on a slow link, whose progress
// only the kernel sees.
//
// CI: timing

import { connect as connectTcp, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { metric } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

/** A writer is woken after about 1.3 MB, which takes longer than the time to show progress. */
const bytesPerSecond = 200_000

// Other systems do not tell how much of a socket's send buffer has been acknowledged.
it.runIf(process.platform === 'linux')('keeps a slow reader among stalled ones', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0, memoryBudgetBytes: 64 << 20 })
  const client = await connect(broker.url)
  const sockets: Socket[] = []
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy()
    await client.close()
    await broker.close()
  })
  const value = 'x'.repeat(900_000)
  await client.producer().sendBatch(Array.from({ length: 30 }, () => ({ topic: 'feed', value })))
  const open = (): Socket => {
    const socket = connectTcp(broker.port, '127.0.0.1').pause()
    sockets.push(socket.on('error', () => socket.destroy()))
    const headers = `host: localhost\r\naccept: text/event-stream`
    socket.write(`GET /topics/feed/records?from=0 HTTP/1.1\r\n${headers}\r\n\r\n`)
    return socket
  }
  let receivedBytes = 0
  let isSlow = true
  const slow = open().on('data', ({ length }: Buffer) => {
    receivedBytes += length
    if (isSlow) setTimeout(() => slow.resume(), (1000 * length) / bytesPerSecond)
    if (isSlow) slow.pause()
  })
  slow.resume()
  await until(() => receivedBytes > 0)
  for (let i = 0; i < 100; i++) open()
  await until(async () => (await metric(broker, 'logloom_memory_evictions_total')) >= 50)
  isSlow = false
  await until(() => receivedBytes > 30 * value.length || slow.destroyed)
  expect(receivedBytes).toBeGreaterThan(30 * value.length)
})
