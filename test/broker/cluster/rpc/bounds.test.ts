// Limits on an authenticated node: invalid frames, unread replies and oversized messages.

import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, describe, expect, it } from 'vitest'
import type { PeerNet } from '../../../../broker/cluster/rpc/peer-net.ts'
import { packFrame } from '../../../../wire/index.ts'
import { until } from '../../../support/until.ts'
import { type NodeOverrides, openNode, proxyTo, urlOf } from '../nodes.ts'
import { failureOf } from './net-contract.ts'
import { RawPeer } from './raw-peer.ts'

const open: { close(): Promise<void> }[] = []

afterEach(async () => {
  await Promise.all(open.splice(0).map(each => each.close()))
})

async function node(self: string, overrides: NodeOverrides = {}): Promise<PeerNet> {
  const net = await openNode(self, overrides)
  open.push(net)
  return net
}

/** A node `b`, and a connection to it that is authenticated as `raw`. */
async function authenticated(overrides: NodeOverrides = {}): Promise<[PeerNet, RawPeer]> {
  const b = await node('b', { peers: new Map([['raw', 'ws://127.0.0.1:1']]), ...overrides })
  const raw = await RawPeer.open(urlOf(b))
  expect(await raw.handshake('b')).toMatchObject({ op: 'peer-welcome' })
  return [b, raw]
}

describe('an authenticated node', () => {
  it.each([
    ['garbage', new Uint8Array([0xc1, 1, 2, 3])],
    ['a map that ends early', new Uint8Array([0x81, 0xa2, 0x69])],
    ['an extension', new Uint8Array([0x81, 0xa1, 0x61, 0xd4, 0x01, 0x00])],
    ['a call without a verb', packFrame({ id: 1, body: {} })],
    ['a call whose body is no map', packFrame({ id: 1, verb: 'test.x', body: [1] })],
    ['too many elements', packFrame({ id: 1, verb: 'x', body: { n: Array(200_001).fill(0) } })],
  ])('is disconnected for %s, with the reason', async (_what, bytes) => {
    const [b, raw] = await authenticated()
    raw.socket.send(bytes)
    expect(await raw.closed).toMatchObject({
      code: 1008,
      reason: expect.stringMatching(/^BAD_FRAME: /),
    })
    await until(() => b.peers()[0]?.connected === false)
  })

  it('is disconnected for a frame larger than 24 MiB', async () => {
    const [, raw] = await authenticated()
    raw.socket.send(new Uint8Array((24 << 20) + 1))
    expect((await raw.closed).code).toBe(1009)
  })

  it('that reads no replies gets backpressure, and its buffered bytes stay bounded', async () => {
    const [b, raw] = await authenticated({ peerTimeoutMs: 60_000 })
    let served = 0
    b.handle('test.mib', async () => {
      served++
      return { bytes: new Uint8Array(1 << 20) }
    })
    raw.socket.pause()
    for (let id = 1; id <= 40; id++) {
      raw.socket.send(packFrame({ id, verb: 'test.mib', body: {} }))
      // Send each in its own packet.
      await sleep(2)
    }
    await until(() => served > 16)
    const before = served
    expect(before).toBeLessThan(40)
    raw.socket.resume()
    for (let id = 1; id <= 40; id++) expect(await raw.next()).toMatchObject({ id })
    expect(served).toBe(40)
    raw.socket.terminate()
  })

  it('is disconnected if its pending replies exceed the limit', async () => {
    const [b, raw] = await authenticated({ peerTimeoutMs: 60_000 })
    b.handle('test.mib', async () => ({ bytes: new Uint8Array(8 << 20) }))
    raw.socket.pause()
    raw.socket.cork()
    for (let id = 1; id <= 40; id++) raw.socket.send(packFrame({ id, verb: 'test.mib', body: {} }))
    raw.socket.uncork()
    await until(() => b.peers()[0]?.connected === false)
    raw.socket.terminate()
  })

  it('gets each of many pipelined log reads, which wait for its earlier replies', async () => {
    const [b, raw] = await authenticated({ peerTimeoutMs: 60_000 })
    const maxBytes = 4 << 20
    b.handle('log.read', async () => ({ bytes: new Uint8Array(maxBytes) }))
    raw.socket.cork()
    for (let id = 1; id <= 40; id++)
      raw.socket.send(packFrame({ id, verb: 'log.read', body: { id: 'loglet', maxBytes } }))
    raw.socket.uncork()
    for (let id = 1; id <= 40; id++) expect(await raw.next()).toMatchObject({ id })
    raw.socket.terminate()
  })

  it('has at most 32 MiB of requests served at a time; the rest waits and is served later', async () => {
    const [a, b] = [await node('a', { peerTimeoutMs: 60_000 }), await node('b')]
    a.addPeer('b', urlOf(b))
    b.addPeer('a', urlOf(a))
    const held: (() => void)[] = []
    b.handle('test.hold', async () => {
      await new Promise<void>(resolve => held.push(resolve))
      return {}
    })
    const bytes = new Uint8Array(8 << 20)
    const calls = Array.from({ length: 7 }, () =>
      a.call('b', 'test.hold', { bytes }, { timeoutMs: 30_000 }),
    )
    await until(() => held.length >= 4)
    // Longer than b's peer timeout: a paused peer does not time out, and a receives b's pings.
    await sleep(900)
    expect(held.length).toBe(4)
    let served = 0
    while (served < 7) {
      for (const release of held.splice(0)) {
        release()
        served++
      }
      await sleep(5)
    }
    expect(await Promise.all(calls)).toHaveLength(7)
  })
})

describe('calls to a node that reads nothing', () => {
  it('fail immediately beyond 64 MiB, naming the limit, and are never sent', async () => {
    const [a, b] = [await node('a', { peerTimeoutMs: 60_000 }), await node('b')]
    const proxy = await proxyTo(b)
    open.push(proxy)
    a.addPeer('b', urlOf(proxy))
    proxy.blackhole()
    const bytes = new Uint8Array(16 << 20)
    const calls = [1, 2, 3].map(() =>
      failureOf(a.call('b', 'test.x', { bytes }, { timeoutMs: 1000 })),
    )
    const error = await failureOf(
      a.call('b', 'test.x', { bytes: new Uint8Array(20 << 20) }, { timeoutMs: 1000 }),
    )
    expect(error).toMatchObject({
      code: 'UNREACHABLE',
      message: expect.stringMatching(
        /are buffered for node b, and 209\d+ more exceed the limit 67108864 \(peerOutputBytesMax\)/,
      ),
    })
    expect(await Promise.all(calls)).toMatchObject(calls.map(() => ({ code: 'UNREACHABLE' })))
    // Abandoned calls free their buffer space.
    expect(await failureOf(a.call('b', 'test.x', { bytes }, { timeoutMs: 50 }))).toMatchObject({
      message: expect.stringContaining('50 ms'),
    })
  })
})
