// The official Durable Streams client on broker processes that restart and fail over.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import { startBrokerProcess } from '../../../support/broker-process.ts'
import { withCluster } from '../../../support/cluster.ts'
import { withDirectory } from '../../../support/temp-directory.ts'
import { until } from '../../../support/until.ts'
import { createJsonStream, produce, range, readNumbers, retryingFetch } from './official-client.ts'
import { startRoundRobinProxy } from './round-robin-proxy.ts'

/** Yields the numbers in many batches, and starts `fault` while some are in flight. Ends once that has finished. */
async function* during(fault: () => Promise<unknown>, from: number, to: number) {
  let faulting: Promise<unknown> | undefined
  for (const n of range(from, to)) {
    if (n % 200 === 0) await sleep(6)
    if (n === (from + to) / 2) faulting = fault()
    yield n
  }
  await faulting
}

it('stores each message once across restarts of the broker', () =>
  withDirectory(async directory => {
    const options = { data: join(directory, 'data'), port: await freePort() }
    let broker = await startBrokerProcess(options)
    const restart = async (signal: NodeJS.Signals): Promise<void> => {
      await broker.kill(signal)
      broker = await startBrokerProcess(options)
    }
    try {
      const url = `http://127.0.0.1:${options.port}/v1/stream/s`
      const handle = await createJsonStream(url)
      const reading = readNumbers(url, 'long-poll')
      expect(await produce(handle, range(0, 6000))).toEqual([])
      await restart('SIGTERM')
      expect(await produce(handle, range(6000, 12_000), { epoch: 1 })).toEqual([])
      await handle.close()
      expect(await reading).toEqual(range(0, 12_000))

      // The default producer reports each request that gets no response, so no broker can hide a crash from it.
      const second = await createJsonStream(`${url}2`)
      const numbers = during(() => restart('SIGKILL'), 0, 6000)
      expect(await produce(second, numbers, { fetch: retryingFetch })).toEqual([])
      await restart('SIGKILL')
      expect(await produce(second, range(6000, 12_000), { epoch: 1 })).toEqual([])
      expect(await readNumbers(second.url, false)).toEqual(range(0, 12_000))
    } finally {
      await broker.kill('SIGKILL')
    }
  }))

it('stores each message once if its requests go to different nodes, also while the log fails over', () =>
  withCluster(async cluster => {
    let urls = cluster.urls
    const proxy = await startRoundRobinProxy(() => urls)
    onTestFinished(proxy.close)
    const url = `${proxy.url}/v1/stream/s`
    const handle = await createJsonStream(url)
    const readers = [readNumbers(url, 'long-poll'), readNumbers(url, 'sse')]
    for (const epoch of range(0, 3))
      expect(await produce(handle, range(epoch * 6000, (epoch + 1) * 6000), { epoch })).toEqual([])
    await handle.close()
    for (const reading of readers) expect(await reading).toEqual(range(0, 18_000))

    // One of the nodes has the sequencer. None gets requests while it is down.
    const second = await createJsonStream(`${url}2`)
    for (const node of range(0, 3)) {
      urls = cluster.urls.filter((_, i) => i !== node)
      const numbers = during(() => cluster.kill(node), node * 2000, (node + 1) * 2000)
      expect(await produce(second, numbers, { epoch: node })).toEqual([])
      if (node === 2) break
      await cluster.startNode(node)
      await until(() => cluster.isHealthy())
    }
    expect(await readNumbers(second.url, false)).toEqual(range(0, 6000))
  }))
