// An Idempotency-Key deduplicates on every node while a cluster is upgraded from release 0.2.0.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { cliPath, runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { postWithKey } from './post-with-key.ts'

it('deduplicates between releases, and compares the topic once all nodes are upgraded', () =>
  withRelease('0.2.0', before =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, before)
      const post = async (node: number, topic: string, key: string): Promise<number | string> => {
        const url = new URL(`/topics/${topic}/records`, cluster.urls[node]?.replace('ws', 'http'))
        const init = { method: 'POST', body: '{"value":1}', headers: { 'idempotency-key': key } }
        const { status, headers } = await fetch(url, init)
        return headers.has('idempotency-replayed') ? 'replayed' : status
      }
      const upgrade = async (node: number): Promise<void> => {
        await cluster.kill(node, 'SIGTERM')
        await cluster.startNode(node, cliPath)
        await runCli(['health', '--wait', '60', '--url', cluster.urls.join()])
      }
      try {
        await upgrade(0)
        expect([await post(0, 't', 'new'), await post(1, 't', 'old')]).toEqual([200, 200])
        for (const key of ['new', 'old'])
          for (const node of [0, 1, 2]) expect(await post(node, 't', key)).toBe('replayed')
        await upgrade(1)
        await upgrade(2)
        // The topic was not stored before the feature level was finalized.
        for (const key of ['new', 'old']) expect(await post(2, 'other', key)).toBe('replayed')
        let keys = 0
        await until(async () => {
          const key = `key ${keys++}`
          await post(0, 't', key)
          return (await post(1, 'other', key)) === 422
        })
      } finally {
        await cluster.close()
      }
    }),
  ))

it('deduplicates keys stored by release 0.2.0, and stores keys in a form that it can compare', () =>
  withRelease('0.2.0', async release => {
    const markersOf = async ({ port }: RunningBroker): Promise<unknown[]> => {
      const markers: unknown[] = []
      for (let partition = 0; partition < 16; partition++) {
        const url = `http://127.0.0.1:${port}/topics/__idempotency/records?partition=${partition}`
        const { records } = (await (await fetch(url)).json()) as {
          records: Record<string, unknown>[]
        }
        markers.push(...records.map(({ key, value }) => [partition, key, value]))
      }
      return markers
    }
    const [old, fresh] = [await storedBroker({ release }), await storedBroker()]
    for (const broker of [old, fresh]) expect(await postWithKey(broker, 'a')).toBe(200)
    const markers = await markersOf(old)
    expect([markers.length, await markersOf(fresh)]).toEqual([1, markers])
    await old.close()
    expect(await postWithKey(await storedBroker({ data: old.data }), 'a')).toBe('replayed')
  }))
