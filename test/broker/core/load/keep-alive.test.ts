// Idle HTTP connections outlast a load balancer's timeout, but hold up neither other clients nor a shutdown.

import { EventEmitter, once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { ConnectionLimiter } from '../../../../broker/core/load/connection-limiter.ts'
import { startBroker } from '../../../../broker/index.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { metric } from '../../../support/metrics-page.ts'

it('keeps a connection for 620 s, unless its slot is needed or the broker stops', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0, strangersMax: 3 })
  onTestFinished(() => broker.close())
  const closed: Promise<unknown>[] = []
  for (let i = 0; i < 4; i++) {
    const socket = connect(broker.port, '127.0.0.1')
    closed.push(once(socket, 'close'))
    socket.write(`GET /health HTTP/1.1\r\nHost: 127.0.0.1:${broker.port}\r\n\r\n`)
    expect(String(await once(socket, 'data'))).toContain('Keep-Alive: timeout=620')
  }
  await closed[0]
  // Only the scrape itself.
  expect(await metric(broker, 'logloom_ws_strangers')).toBe(1)
  expect(await metric(broker, 'logloom_ws_rejected_total{reason="STRANGER_LIMIT"}')).toBe(0)
  await broker.close()
  await Promise.all(closed)
})

function createLimiter(flags: Readonly<Record<string, number | undefined>>) {
  const rejected = new Map<string, number>()
  const limiter = new ConnectionLimiter(resolveSettings({ flags }), rejected, nodeClock)
  const destroyed: number[] = []
  const accept = (remotePort: number): Socket => {
    const destroy = (): boolean => destroyed.push(remotePort) > 0 && socket.emit('close')
    const fields = { remoteAddress: '192.0.2.1', remotePort, destroy }
    const socket = Object.assign(new EventEmitter(), fields) as unknown as Socket
    limiter.onAccept(socket)
    return socket
  }
  const acceptLongPoll = (remotePort: number): Socket => {
    const socket = accept(remotePort)
    limiter.onHandshake(socket)
    return socket
  }
  return { accept, acceptLongPoll, destroyed, limiter, rejected }
}

it.each([{ connectionsPerAddressMax: 3 }, { connectionsMax: 2, strangersMax: 2 }])(
  'closes the longest idle connection at the limit %o',
  flags => {
    const { acceptLongPoll, destroyed, limiter, rejected } = createLimiter(flags)
    const sockets = [1, 2, 3].map(acceptLongPoll).reverse()
    for (const socket of sockets) limiter.onIdle(socket)
    limiter.onRequest(sockets[0] as Socket)
    for (const port of [4, 5]) acceptLongPoll(port)
    expect(destroyed).toEqual([2, 1])
    expect(rejected.size).toBe(0)
  },
)

it('closes an idle connection before an older one with a request in flight', () => {
  const { accept, destroyed, limiter } = createLimiter({ strangersMax: 2 })
  limiter.onRequest(accept(1))
  for (const port of [2, 3, 4]) limiter.onIdle(accept(port))
  expect(destroyed).toEqual([2, 3])
})

it('closes a connection that becomes idle while the listener is full', () => {
  const { acceptLongPoll, destroyed, limiter } = createLimiter({
    connectionsMax: 1,
    strangersMax: 2,
  })
  for (const socket of [1, 2, 3].map(acceptLongPoll)) limiter.onIdle(socket)
  expect(destroyed).toEqual([1])
})

it('keeps an idle connection that has authenticated during a flood of new ones', () => {
  const { accept, acceptLongPoll, destroyed, limiter } = createLimiter({ strangersMax: 2 })
  limiter.onIdle(acceptLongPoll(1))
  for (const port of [2, 3, 4, 5]) accept(port)
  expect(destroyed).toEqual([2, 3])
})

it('admits the upgrade of a quiet address while others exhaust handshakesPerSecondMax', () => {
  const { limiter } = createLimiter({ handshakesPerSecondMax: 20 })
  const upgrade = (remoteAddress: string): boolean =>
    limiter.mayUpgrade({ remoteAddress } as Socket)
  while (upgrade('127.0.0.1'));
  expect(upgrade('192.0.2.7')).toBe(true)
})
