// The data and control connections of one direction: what each carries, and when the two count as usable.

import { expect, it, onTestFinished } from 'vitest'
import type { PeerNet, PeerStatus } from '../../../../broker/cluster/rpc/peer-net.ts'
import { paxosVerbs } from '../../../../loglets/metastore/paxos/acceptor.ts'
import { repairVerbs } from '../../../../loglets/native/backfill/repair-messages.ts'
import { verbs } from '../../../../loglets/native/messages.ts'
import type { Message } from '../../../../loglets/ports/net.ts'
import { freePort } from '../../../harness/free-port.ts'
import type { TcpProxy } from '../../../support/tcp-proxy.ts'
import { until } from '../../../support/until.ts'
import { type NodeOverrides, openNode, proxyTo, urlOf } from '../nodes.ts'

const controlVerbs = [
  repairVerbs.inventory,
  verbs.seal,
  verbs.tail,
  verbs.create,
  verbs.sequence,
  ...Object.values(paxosVerbs),
]
const large = { bytes: new Uint8Array(50_000) }
const statusAt = (net: PeerNet): PeerStatus => net.peers()[0] as PeerStatus

/** Node `a` calls `b` through a proxy. `changes` has the states that each has reported for that direction. */
async function setUp(ofA: NodeOverrides = {}, ofB: NodeOverrides = ofA) {
  const [a, b] = [await openNode('a', ofA), await openNode('b', ofB)]
  /** The connections that forward nothing, numbered from 0. */
  const stalled = new Set<number>()
  const proxy: TcpProxy = await proxyTo(b, {
    onConnection: ({ directions }) => {
      const index = proxy.accepted - 1
      for (const direction of directions) direction.filter = () => !stalled.has(index)
    },
  })
  onTestFinished(async () => void (await Promise.all([a.close(), b.close(), proxy.close()])))
  a.addPeer('b', urlOf(proxy))
  b.addPeer('a', urlOf(a))
  for (const verb of [verbs.store, ...controlVerbs]) b.handle(verb, async () => ({}))
  const changes = { a: [] as boolean[], b: [] as boolean[] }
  a.onConnectionChange(() => changes.a.push(statusAt(a).hasOutgoing))
  b.onConnectionChange(() => changes.b.push(statusAt(b).hasIncoming))
  const call = (verb: string, request: Message = {}): Promise<Message> =>
    a.call('b', verb, request, { timeoutMs: 60_000 })
  return { a, b, proxy, stalled, changes, call }
}

it('opens two connections, and reports one change', async () => {
  const { proxy, changes, call } = await setUp()
  await Promise.all([call(verbs.seal), call(verbs.store)])
  expect(proxy.accepted).toBe(2)
  expect(changes).toEqual({ a: [true], b: [true] })
})

it('serves control requests while the data connection is stalled, and replaces it later', async () => {
  // With equal timeouts, either node could end the connections first.
  const { a, stalled, changes, call } = await setUp(
    { peerTimeoutMs: 400 },
    { peerTimeoutMs: 60_000 },
  )
  await call(verbs.store)
  stalled.add(0)
  const store = call(verbs.store)
  await Promise.all(controlVerbs.map(verb => call(verb)))
  await expect(store).rejects.toThrow('the data connection was silent')
  await until(() => statusAt(a).hasOutgoing)
  expect(changes.a).toEqual([true, false, true])
})

it('is unusable for as long as only small packets pass', async () => {
  const { a, b, proxy, changes, call } = await setUp()
  const reasons: unknown[] = []
  b.onPeer(({ reason }) => reasons.push(reason))
  await call(verbs.store)
  proxy.chunkBytesMax = 1400
  await expect(call(verbs.store, large)).rejects.toMatchObject({ code: 'BROKEN' })
  await until(() => statusAt(a).lastError?.includes('the MTU probe failed') === true)
  expect(reasons.join()).not.toContain('the data connection was silent')
  expect(changes).toEqual({ a: [true, false], b: [true, false] })
  proxy.chunkBytesMax = Infinity
  await until(() => statusAt(a).hasOutgoing)
})

it('is unusable without its control connection', async () => {
  const { stalled, changes, call } = await setUp()
  stalled.add(1)
  await expect(call(verbs.store)).rejects.toThrow('the WebSocket upgrade failed')
  expect(changes).toEqual({ a: [], b: [] })
})

it('does not make calls wait for the dial to a node that has become silent', async () => {
  const { proxy, call } = await setUp({ peerTimeoutMs: 1200 })
  await call(verbs.store)
  proxy.blackhole()
  await until(() => proxy.accepted > 2)
  // After a wait, the error would be that of the dial.
  await expect(call(verbs.seal)).rejects.toThrow('cannot be reached: the connection broke: silent')
})

it('connects to a node with 400 ms of delay each way', async () => {
  const { proxy, call } = await setUp({ peerTimeoutMs: 2000 })
  proxy.latencyMs = 400
  expect(await call(verbs.seal)).toEqual({})
})

it('keeps the traffic of ended connections in its totals', async () => {
  const { a, b, proxy, call } = await setUp()
  await Promise.all([call(verbs.seal, large), call(verbs.store, large)])
  proxy.blackhole()
  await until(() => !statusAt(a).connected && !statusAt(b).connected)
  for (const bytes of [statusAt(a).sentBytes, statusAt(b).receivedBytes]) {
    expect(Math.floor(bytes / large.bytes.length)).toBe(2)
  }
})

it('names the step in which a dial has failed', async () => {
  const { a, call } = await setUp()
  a.addPeer('b', `ws://localhost:${await freePort()}`)
  await expect(call(verbs.seal)).rejects.toMatchObject({ code: 'UNREACHABLE' })
  expect(statusAt(a).lastError).toMatch(/the TCP connect failed: .*ECONNREFUSED/)
})
