// Streams between two nodes: order, their end, negotiation and bounds.

import { describe, expect, it, onTestFinished } from 'vitest'
import { packOpen, streamHeader } from '../../../../broker/cluster/rpc/messages.ts'
import { peerOutputBytesMax, streamsMax } from '../../../../broker/cluster/rpc/peer-limits.ts'
import type { PeerNet } from '../../../../broker/cluster/rpc/peer-net.ts'
import type { Stream, StreamListener } from '../../../../loglets/ports/net.ts'
import { packFrame } from '../../../../wire/index.ts'
import { until } from '../../../support/until.ts'
import { introduce, type NodeOverrides, openNode, urlOf } from '../nodes.ts'
import { RawPeer } from './raw-peer.ts'

class Recorder implements StreamListener {
  readonly messages: Buffer[] = []
  readonly ends: string[] = []
  readonly onMessage = (bytes: Buffer): void => void this.messages.push(bytes)
  readonly onEnd = ({ code }: { code: string }): void => void this.ends.push(code)
}

async function node(self: string, overrides: NodeOverrides = {}): Promise<PeerNet> {
  const net = await openNode(self, overrides)
  onTestFinished(() => net.close())
  return net
}

/** `a` is connected to `b`, which echoes the messages of `test.echo`. */
async function connected(overrides: NodeOverrides = {}) {
  const [a, b] = await Promise.all([node('a'), node('b', overrides)])
  introduce(a, b)
  const served = new Recorder()
  b.handle('test.ping', async () => ({}))
  b.handleStream('test.echo', (_from, _request, stream) => ({
    onMessage: bytes => void stream.send([bytes]),
    onEnd: served.onEnd,
  }))
  const ping = (): Promise<unknown> => a.call('b', 'test.ping', {}, { timeoutMs: 5000 })
  expect(a.openStream('b', 'test.echo', {}, new Recorder())).toBeUndefined()
  await ping()
  const open = (verb: string, listener: StreamListener): Stream =>
    a.openStream('b', verb, { n: 1 }, listener) as Stream
  return { a, b, served, ping, open }
}

async function rawPeerOf(): Promise<[PeerNet, RawPeer]> {
  const peers = new Map([['raw', 'ws://127.0.0.1:1']])
  const b = await node('b', { peers, peerTimeoutMs: 60_000 })
  const raw = await RawPeer.open(urlOf(b))
  await raw.handshake('b')
  onTestFinished(() => raw.socket.terminate())
  return [b, raw]
}

describe('a stream', () => {
  it('delivers messages of each size in order, between calls and other streams', async () => {
    const { open, ping } = await connected()
    const sent = [0, 1, 120, 121, 1019, 65_530, 65_531, 3 << 20].map(size =>
      Buffer.alloc(size, size),
    )
    const recorders = [new Recorder(), new Recorder()]
    const streams = recorders.map(recorder => open('test.echo', recorder))
    const pings = sent.map(bytes => {
      for (const stream of streams) stream.send([bytes.subarray(0, 7), bytes.subarray(7)])
      return ping()
    })
    await Promise.all(pings)
    for (const { messages } of recorders)
      expect(messages.map((bytes, i) => sent[i]?.equals(bytes))).toEqual(sent.map(() => true))
  })

  it('delivers a large message in the chunks in which it was read, if the listener takes them', async () => {
    const { b, open } = await connected()
    const received: (readonly Buffer[])[] = []
    const onChunks = (chunks: readonly Buffer[]): void => void received.push(chunks)
    b.handleStream('test.chunks', () => Object.assign(new Recorder(), { onChunks }))
    const stream = open('test.chunks', new Recorder())
    const sent = Buffer.alloc(1 << 20, 'logloom')
    // A message whose header is split between two reads is joined.
    await until(async () => {
      stream.send([sent])
      const chunks = await until(() => received.pop())
      expect(Buffer.concat(chunks).equals(sent)).toBe(true)
      return chunks.length > 1
    })
  })

  it('tells only the other end that it was closed, and drops what crosses the close', async () => {
    const { open, ping, served } = await connected()
    const own = new Recorder()
    const stream = open('test.echo', own)
    stream.send([Uint8Array.of(1)])
    stream.close()
    expect(stream.send([Uint8Array.of(2)])).toBe(false)
    await ping()
    expect([served.ends, own.ends, own.messages]).toEqual([['STREAM_CLOSED'], [], []])
  })

  it("ends with its handler's error, and the connection stays up", async () => {
    const { b, open, ping, served } = await connected()
    const fail = (): never => {
      throw Object.assign(new Error('no'), { code: 'NOT_NOW' })
    }
    b.handleStream('test.reject', fail)
    b.handleStream('test.throw', () => ({ onMessage: fail, onEnd: served.onEnd }))
    const own = new Recorder()
    for (const verb of ['test.none', 'test.reject', 'test.throw'])
      open(verb, own).send([Uint8Array.of(1)])
    await ping()
    expect([own.ends, served.ends]).toEqual([['UNKNOWN_OP', 'NOT_NOW', 'NOT_NOW'], ['BROKEN']])
  })

  it('ends on both sides with its connection', async () => {
    const { b, open, ping, served } = await connected()
    const own = new Recorder()
    const stream = open('test.echo', own)
    await ping()
    b.removePeer('a')
    await until(() => own.ends.length > 0)
    expect([own.ends, served.ends]).toEqual([['BROKEN'], ['BROKEN']])
    expect(stream.send([Uint8Array.of(1)])).toBe(false)
  })

  it('refuses messages that do not fit the send buffer, and stays open', async () => {
    const { b, open, ping } = await connected()
    let received = 0
    b.handleStream('test.count', () => ({ onMessage: () => void received++, onEnd: () => {} }))
    const stream = open('test.count', new Recorder())
    expect(stream.send([new Uint8Array(24 << 20)])).toBe(false)
    const bytes = new Uint8Array(4 << 20)
    let accepted = 0
    // Both nodes are in this process, so nothing is read during the loop.
    while (stream.send([bytes])) accepted++
    expect(accepted * bytes.length).toBeLessThan(peerOutputBytesMax + (16 << 20))
    await until(() => received === accepted)
    expect(stream.send([bytes])).toBe(true)
    await ping()
    expect(received).toBe(accepted + 1)
  })
})

describe('a node', () => {
  it.each([
    ['a truncated stream header', [streamHeader(1).subarray(0, 4)]],
    ['a reused stream id', [packOpen(2, 'x', {}), packOpen(2, 'x', {})]],
    ['a stream without a verb', [packFrame({ stream: 1, body: {} })]],
  ])('disconnects a peer for %s', async (_what, frames) => {
    const [, raw] = await rawPeerOf()
    for (const frame of frames) raw.socket.send(frame)
    expect(await raw.closed).toMatchObject({ reason: expect.stringMatching(/^BAD_FRAME: /) })
  })

  it('limits the streams of a connection', async () => {
    const [b, raw] = await rawPeerOf()
    b.handleStream('test.hold', () => new Recorder())
    for (let id = 1; id <= streamsMax + 1; id++) raw.socket.send(packOpen(id, 'test.hold', {}))
    const error = { code: 'LIMIT_EXCEEDED' }
    expect(await raw.next()).toMatchObject({ stream: streamsMax + 1, error })
  })
})
