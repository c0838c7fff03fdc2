// The connection to a node in another process that is killed or stopped.

import type { ChildProcess } from 'node:child_process'
import { afterEach, expect, it } from 'vitest'
import type { PeerNet } from '../../../broker/cluster/rpc/peer-net.ts'
import { pauseProcess } from '../../support/pause-process.ts'
import { until } from '../../support/until.ts'
import { startEchoNode } from './node-process.ts'
import { openNode } from './nodes.ts'
import { failureOf } from './rpc/net-contract.ts'

let child: ChildProcess | undefined
let a: PeerNet | undefined

afterEach(async () => {
  child?.kill('SIGKILL')
  await a?.close()
})

async function connected(): Promise<[PeerNet, ChildProcess]> {
  a = await openNode('a', { peerTimeoutMs: 500 })
  child = await startEchoNode('b', a)
  expect(await a.call('b', 'test.echo', { n: 1 }, { timeoutMs: 5000 })).toEqual({ n: 1 })
  return [a, child]
}

it('calls to a killed node fail immediately', async () => {
  const [net, process] = await connected()
  const call = failureOf(net.call('b', 'test.hang', {}, { timeoutMs: 30_000 }))
  process.kill('SIGKILL')
  // The failure is detected without waiting for the peer timeout.
  expect(await call).toMatchObject({
    code: 'BROKEN',
    message: expect.not.stringContaining('silent'),
  })
})

it('calls to a stopped node fail after the peer timeout, and succeed once it resumes', async () => {
  const [net, process] = await connected()
  pauseProcess(process)
  const error = await failureOf(net.call('b', 'test.echo', {}, { timeoutMs: 30_000 }))
  expect(error).toMatchObject({ code: 'BROKEN', message: expect.stringContaining('silent') })
  expect(net.peers()[0]).toMatchObject({ connected: false })
  process.kill('SIGCONT')
  await until(() => net.peers()[0]?.connected === true)
  expect(await net.call('b', 'test.echo', { n: 2 }, { timeoutMs: 5000 })).toEqual({ n: 2 })
})
