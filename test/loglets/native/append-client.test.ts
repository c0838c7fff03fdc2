// The timeouts of a client whose sequencer is on another node.

import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { type Loglet, LogletUnavailableError, position } from '../../../loglets/contract.ts'
import type { Placement } from '../../../loglets/registry.ts'
import { TestCluster } from './cluster.ts'

const entry = [Uint8Array.of(1)]

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** A client on n2 of a loglet that n1 sequences, with one entry. */
async function remoteClient(): Promise<{
  cluster: TestCluster
  client: Loglet
  streams: Set<object>
}> {
  const cluster = await TestCluster.of(3)
  onTestFinished(() => cluster.close())
  const { registry } = cluster.at(0)
  const placement = registry.place('native') as Placement
  await registry.create('000000-abcdef', 'native', undefined, placement)
  const { net, registry: remote } = cluster.at(1)
  const streams = new Set<object>()
  const openStream = net.openStream.bind(net)
  vi.spyOn(net, 'openStream').mockImplementation((...args) => {
    const stream = openStream(...args)
    if (stream === undefined) return undefined
    streams.add(stream)
    const close = (): void => {
      streams.delete(stream)
      stream.close()
    }
    return { send: chunks => stream.send(chunks), close }
  })
  const client = await remote.open('000000-abcdef', 'native', undefined, placement)
  await client.append(entry)
  return { cluster, client, streams }
}

it('fails an append without a quorum, although later appends get conflicts', async () => {
  const { cluster, client } = await remoteClient()
  cluster.net.hang('n2')
  cluster.net.hang('n3')
  const onError = vi.fn()
  client.append(entry).catch(onError)
  for (let i = 0; i < 10 && onError.mock.calls.length === 0; i++) {
    expect(await client.appendBelow?.(entry, position(1))).toEqual({ next: 2 })
    await vi.advanceTimersByTimeAsync(500)
  }
  expect(onError).toHaveBeenCalledWith(expect.any(LogletUnavailableError))
})

it('closes its stream when idle, and opens another for the next append', async () => {
  const { client, streams } = await remoteClient()
  expect(streams.size).toBe(1)
  await vi.advanceTimersByTimeAsync(20_000)
  expect(streams.size).toBe(0)
  expect(await client.append(entry)).toBe(1)
  expect(streams.size).toBe(1)
})
