// The peer handshake: what the two sides must agree on, and the limits on unauthenticated connections.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { connect, type Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { unauthenticatedMax } from '../../../../broker/cluster/rpc/peer-limits.ts'
import type { PeerNet } from '../../../../broker/cluster/rpc/peer-net.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { startBroker } from '../../../../broker/index.ts'
import { openSocket, packFrame } from '../../../../wire/index.ts'
import { createSocketServer } from '../../../../wire/transport/server.ts'
import { until } from '../../../support/until.ts'
import { introduce, type NodeOverrides, openNode, proxyTo, urlOf } from '../nodes.ts'
import { failureOf } from './net-contract.ts'
import { RawPeer } from './raw-peer.ts'

const open: { close(): Promise<void> }[] = []
const timeoutMs = 5000

afterEach(async () => {
  await Promise.all(open.splice(0).map(each => each.close()))
})

async function node(self: string, overrides: NodeOverrides = {}): Promise<PeerNet> {
  const net = await openNode(self, overrides)
  net.handle('test.echo', async (_from, request) => request)
  open.push(net)
  return net
}

/** The error message of a call from `a` to `b` when the handshake fails. */
async function rejectionMessage(a: PeerNet, b: PeerNet): Promise<string> {
  introduce(a, b)
  const error = await failureOf(a.call('b', 'test.echo', {}, { timeoutMs }))
  expect(error).toMatchObject({ code: 'UNREACHABLE' })
  // Health distinguishes this from a node that is down.
  expect((error as Error).message).toContain(a.rejections().get('b')?.message)
  return (error as Error).message
}

describe('a node is rejected, with the reason,', () => {
  it('when it has another secret', async () => {
    const other = 'another secret, which is long enough'
    expect(
      await rejectionMessage(await node('a'), await node('b', { clusterSecret: other })),
    ).toContain('does not have the secret')
  })

  it('when it belongs to another cluster', async () => {
    expect(
      await rejectionMessage(await node('a'), await node('b', { clusterId: 'cluster-2' })),
    ).toContain('node a belongs to cluster cluster-1, node b to cluster-2')
  })

  it('when its data directory belongs to another cluster with the same name', async () => {
    const [a, b] = [
      await node('a', { birth: () => 'x/1/0' }),
      await node('b', { birth: () => 'y/1/0' }),
    ]
    expect(await rejectionMessage(a, b)).toContain(
      'the data directories of node a (metastore id x/1/0) and node b (metastore id y/1/0) ' +
        'belong to different clusters named cluster-1',
    )
  })

  it('when they have no protocol in common', async () => {
    const b = await node('b', { protocols: { min: 4, max: 5 }, version: '9.1' })
    expect(await rejectionMessage(await node('a'), b)).toContain(
      'node b (logloom 9.1) supports peer protocols 4 to 5, the connecting node 3 to 3',
    )
  })

  it.each(['0.9.1', '0.23.0'])('when one of them runs release %s', async version => {
    const needs = `runs logloom ${version}, but node`
    expect(await rejectionMessage(await node('a', { version }), await node('b'))).toContain(needs)
    expect(await rejectionMessage(await node('a'), await node('b', { version }))).toContain(needs)
  })

  it('when it is not in the peer list', async () => {
    const [a, b] = [await node('a'), await node('b')]
    a.addPeer('b', urlOf(b))
    const error = await failureOf(a.call('b', 'test.echo', {}, { timeoutMs }))
    expect((error as Error).message).toContain('node a is not in the peer list of node b')
  })

  it('when its URL leads to another node', async () => {
    const [a, c] = [await node('a'), await node('c')]
    c.addPeer('a', urlOf(a))
    a.addPeer('b', urlOf(c))
    const error = await failureOf(a.call('b', 'test.echo', {}, { timeoutMs }))
    expect((error as Error).message).toContain('is trying to reach node b, but this is node c')
  })

  it('when it claims to be the node that it dials', async () => {
    const b = await node('b')
    const raw = await RawPeer.open(urlOf(b))
    expect(await raw.handshake('b', { node: 'b' })).toMatchObject({
      op: 'peer-refused',
      error: { code: 'PEER_DUPLICATE' },
    })
    expect(await raw.closed).toEqual({ code: 1008, reason: 'PEER_DUPLICATE' })
  })
})

describe('two nodes with one id', () => {
  it('cannot both connect: the second is rejected until the first is gone', async () => {
    const b = await node('b')
    const first = await node('a')
    introduce(first, b)
    await first.call('b', 'test.echo', {}, { timeoutMs })
    const second = await node('a', { peers: new Map([['b', urlOf(b)]]) })
    const error = await failureOf(second.call('b', 'test.echo', {}, { timeoutMs }))
    expect((error as Error).message).toMatch(/node a is connected to node b as incarnation/)
    expect(await first.call('b', 'test.echo', { n: 1 }, { timeoutMs })).toEqual({ n: 1 })
    await first.close()
    await until(() => second.peers()[0]?.connected === true)
    expect(await second.call('b', 'test.echo', { n: 2 }, { timeoutMs })).toEqual({ n: 2 })
  })

  it('an unresponsive first one is replaced after the peer timeout', async () => {
    const b = await node('b')
    const proxy = await proxyTo(b)
    open.push(proxy)
    const first = await node('a', { peers: new Map([['b', urlOf(proxy)]]) })
    b.addPeer('a', 'ws://127.0.0.1:1')
    await first.call('b', 'test.echo', {}, { timeoutMs })
    proxy.blackhole()
    const second = await node('a', { peers: new Map([['b', urlOf(b)]]) })
    expect(await failureOf(second.call('b', 'test.echo', {}, { timeoutMs }))).toMatchObject({
      message: expect.stringContaining('must wait'),
    })
    await until(() => second.peers()[0]?.connected === true)
  })

  it('a process that reconnects replaces its own older connection', async () => {
    const b = await node('b', { peers: new Map([['raw', 'ws://127.0.0.1:1']]) })
    const [older, newer] = [await RawPeer.open(urlOf(b)), await RawPeer.open(urlOf(b))]
    await older.handshake('b')
    expect(await newer.handshake('b')).toMatchObject({ op: 'peer-welcome' })
    expect(await older.closed).toMatchObject({ code: 1001 })
    newer.socket.send(packFrame({ id: 1, verb: 'test.echo', body: { n: 1 } }))
    expect(await newer.next()).toEqual({ id: 1, body: { n: 1 } })
    newer.socket.terminate()
  })
})

describe('a rolling secret rotation', () => {
  const [before, after] = ['the secret until today', 'the secret from tomorrow']
  it.each([
    ['one node accepts the new one', [before, undefined], [before, after]],
    ['all accept it, and one has it', [before, after], [after, before]],
    ['one forgets the old one', [after, before], [after, undefined]],
  ] as const)('connects both ways while %s', async (_when, [a, otherOfA], [b, otherOfB]) => {
    for (const [dials, listens] of [
      [
        { clusterSecret: a, otherClusterSecret: otherOfA },
        { clusterSecret: b, otherClusterSecret: otherOfB },
      ],
      [
        { clusterSecret: b, otherClusterSecret: otherOfB },
        { clusterSecret: a, otherClusterSecret: otherOfA },
      ],
    ]) {
      const listener = await node('b', listens)
      const dialer = await node('a', { ...dials, peers: new Map([['b', urlOf(listener)]]) })
      introduce(dialer, listener)
      expect(await dialer.call('b', 'test.echo', { n: 1 }, { timeoutMs })).toEqual({ n: 1 })
      await Promise.all([dialer.close(), listener.close()])
    }
  })
})

describe('the negotiated protocol', () => {
  it('is the highest that both support', async () => {
    const b = await node('b', {
      protocols: { min: 1, max: 4 },
      peers: new Map([['raw', 'ws://127.0.0.1:1']]),
    })
    const raw = await RawPeer.open(urlOf(b))
    expect(await raw.handshake('b', { protocols: { min: 0, max: 2 } })).toMatchObject({
      protocol: 2,
    })
    raw.socket.terminate()
  })
})

describe('an unauthenticated connection', () => {
  it('is closed after 2 s without data', async () => {
    const reasons: string[] = []
    const warn = (fields: object): number => reasons.push((fields as { error: string }).error)
    const b = await node('b', { logger: { ...silentLogger, warn } })
    const raw = await RawPeer.open(urlOf(b))
    await raw.closed
    expect(reasons).toEqual([expect.stringContaining('2000 ms')])
  })

  it('is closed after 4 KiB, before a large frame is complete', async () => {
    const reasons: string[] = []
    const warn = (fields: object): number => reasons.push((fields as { error: string }).error)
    const b = await node('b', { logger: { ...silentLogger, warn } })
    const raw = await RawPeer.open(urlOf(b))
    raw.socket.send(new Uint8Array(20 << 20))
    expect((await raw.closed).code).toBe(1006)
    const [, bytes] = /^(\d+) bytes .*4096 \(handshakeBytesMax\)/.exec(reasons[0] ?? '') ?? []
    expect(Number(bytes)).toBeLessThan(1 << 20)
    const next = await RawPeer.open(urlOf(b))
    expect(await next.handshake('b')).toMatchObject({ error: { code: 'PEER_UNKNOWN' } })
  })

  it.each([
    ['bytes that are no frame', new Uint8Array([0xc1, 0xff, 0x00])],
    ['a frame of the clients', packFrame({ op: 'hello', id: 1, protocol: 1, client: 'x' })],
    ['a call', packFrame({ id: 1, verb: 'test.echo', body: {} })],
    ['a hello without its fields', packFrame({ op: 'peer-hello' })],
    [
      'a hello of wrong types',
      packFrame({ op: 'peer-hello', protocolMin: 1, protocolMax: 1, node: 7 }),
    ],
  ])('is rejected for %s', async (_what, bytes) => {
    const b = await node('b')
    const raw = await RawPeer.open(urlOf(b))
    await raw.next()
    raw.socket.send(bytes)
    expect(await raw.next()).toMatchObject({ op: 'peer-refused' })
    expect((await raw.closed).code).toBe(1008)
  })

  it('cannot replay a captured hello', async () => {
    const b = await node('b', { peers: new Map([['raw', 'ws://127.0.0.1:1']]) })
    const honest = await RawPeer.open(urlOf(b))
    const sent: Uint8Array[] = []
    const send = honest.socket.send.bind(honest.socket)
    honest.socket.send = bytes => {
      sent.push(bytes)
      send(bytes)
    }
    expect(await honest.handshake('b')).toMatchObject({ op: 'peer-welcome' })
    const thief = await RawPeer.open(urlOf(b))
    await thief.next()
    thief.socket.send(sent[0] as Uint8Array)
    expect(await thief.next()).toMatchObject({ error: { code: 'PEER_SECRET' } })
    honest.socket.terminate()
  })

  it('is replaced by a new one at the limit, so that a node can still connect', async () => {
    const b = await node('b', { peers: new Map([['raw', 'ws://127.0.0.1:1']]) })
    const flood: Socket[] = []
    while (flood.length < unauthenticatedMax + 10) {
      const socket = connect(b.port, '127.0.0.1').on('error', () => socket.destroy())
      flood.push(socket.resume())
      await once(socket, 'connect')
    }
    const honest = await RawPeer.open(urlOf(b))
    expect(await honest.handshake('b')).toMatchObject({ op: 'peer-welcome' })
    await until(() => flood.slice(0, 10).every(({ destroyed }) => destroyed))
    honest.socket.terminate()
    for (const socket of flood) socket.destroy()
  })

  it('from a client or a browser is rejected before the upgrade', async () => {
    const b = await node('b')
    expect(await failureOf(openSocket(urlOf(b)))).toMatchObject({
      code: 'WRONG_PORT',
      message: expect.stringContaining('is a peer port'),
    })
    const response = await httpUpgrade(b.port, 'Origin: http://evil.example\r\n')
    expect(response).toContain('403 FORBIDDEN_ORIGIN')
    const page = await fetch(`http://127.0.0.1:${b.port}/`)
    expect(page.status).toBe(426)
    expect(page.headers.get('upgrade')).toBe('websocket')
  })
})

describe('a node that dials', () => {
  it('logs the code of a rejection and the remedy', async () => {
    const said: object[] = []
    const logger = { ...silentLogger, warn: (fields: object) => said.push(fields) }
    const a = await node('a', { logger })
    const unauthenticated = await node('b', {
      clusterSecret: 'another secret than that of the others',
    })
    a.addPeer('b', urlOf(unauthenticated))
    await failureOf(a.call('b', 'test.echo', {}, { timeoutMs: 1000 }))
    expect(said).toEqual([
      expect.objectContaining({
        node: 'b',
        code: 'PEER_SECRET',
        hint: expect.stringContaining('same secret'),
      }),
    ])
  })

  it('reports that it dialed a client port', async () => {
    const broker = await startBroker({ loglet: 'memory', port: 0 })
    const said: object[] = []
    const logger = { ...silentLogger, warn: (fields: object) => said.push(fields) }
    const a = await node('a', { logger })
    a.addPeer('b', broker.url)
    await failureOf(a.call('b', 'test.echo', {}, { timeoutMs: 1000 }))
    await broker.close()
    expect(said[0]).toMatchObject({ code: 'WRONG_PORT', hint: expect.stringContaining('--peers') })
  })

  it('gives up on a listener that is not a node, and reports it', async () => {
    const http = createServer()
    http.listen(0, '127.0.0.1')
    await once(http, 'listening')
    const { port } = http.address() as AddressInfo
    let mode: 'silent' | 'flood' | 'liar' = 'silent'
    const clientListener = createSocketServer({
      frameBytesMax: 1 << 20,
      verify: () => ({ ok: true }),
      onSocket: socket => {
        if (mode === 'flood') socket.send(new Uint8Array(1 << 20))
        if (mode !== 'liar') return
        socket.onMessage = () =>
          socket.send(
            packFrame({
              op: 'peer-welcome',
              node: 'b',
              incarnation: 'x',
              version: '1',
              protocol: 1,
              proof: '0'.repeat(64),
            }),
          )
        socket.send(packFrame({ op: 'peer-challenge', nonce: 'a'.repeat(64) }))
      },
    })
    http.on('upgrade', (request, socket, head: Buffer) =>
      clientListener.handleUpgrade(request, socket, head),
    )
    const a = await node('a', { peers: new Map([['b', `ws://127.0.0.1:${port}`]]) })
    const failure = async (): Promise<string> => {
      // Skip the reconnect backoff, which is not under test.
      a.removePeer('b')
      a.addPeer('b', `ws://127.0.0.1:${port}`)
      return String(await failureOf(a.call('b', 'test.echo', {}, { timeoutMs })))
    }
    expect(await failure()).toContain('the peer handshake failed: no response')
    mode = 'flood'
    expect(await failure()).toContain('(handshakeBytesMax)')
    mode = 'liar'
    expect(await failure()).toContain('does not have the secret')
    clientListener.close()
    http.closeAllConnections()
    http.close()
  })
})

describe('node options', () => {
  it.each([
    ['self', { self: 'Not_A_Node' }],
    ['clusterSecret', { clusterSecret: 'short' }],
    ['clusterId', { clusterId: 'with space' }],
    ['peers', { peers: new Map([['b', 'http://x']]) }],
    ['peers', { peers: new Map([['B', 'ws://x']]) }],
  ])('are rejected when %s is invalid', async (key, overrides) => {
    const error = await failureOf(openNode('a', overrides))
    expect(error).toMatchObject({ code: 'INVALID_CONFIG', details: { key } })
  })

  it('are rejected when the port is in use', async () => {
    const a = await node('a')
    expect(await failureOf(openNode('b', { port: a.port }))).toMatchObject({ code: 'PORT_IN_USE' })
  })
})

/** The response to an upgrade request with extra headers. */
function httpUpgrade(port: number, headers: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.write(
        `GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n` +
          `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n` +
          `Sec-WebSocket-Protocol: logloom-peer\r\n${headers}\r\n`,
      )
    })
    let text = ''
    socket.on('data', (chunk: Buffer) => {
      text += chunk.toString()
    })
    socket.on('close', () => resolve(text))
    socket.on('error', reject)
  })
}
