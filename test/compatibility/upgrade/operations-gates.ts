// Draining and the chain's new fields need feature level 21; for rolling-upgrade.long.test.ts.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect } from 'vitest'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { until } from '../../support/until.ts'

/** The last chain that the node with this data directory knows to be decided. */
export function readStoredChain(data: string): Readonly<Record<string, unknown>> {
  const text = readFileSync(join(data, 'metastore/paxos/acceptor'), 'utf8')
  const { decided } = JSON.parse(text) as { decided: { value: string } }
  return JSON.parse(Buffer.from(decided.value, 'base64').toString()) as Record<string, unknown>
}

/** The chain has only what 0.9.1 writes for a native log. */
export function expectOldChain(data: string): void {
  const chain = readStoredChain(data)
  expect(chain['format']).toBe(1)
  const known = ['format', 'version', 'segments', 'epoch', 'checkpoints', 'notes']
  expect(Object.keys(chain).filter(key => !known.includes(key))).toEqual([])
}

/** `data` is the first node's data directory. */
export function draining(data: string) {
  const call = (url: string | undefined, method: 'drainNode' | 'describeDrain' | 'cancelDrain') =>
    withClient({ url: url as string }, client => client.admin()[method]('n2'))
  return {
    async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
      await expect(call(upgraded, 'drainNode')).rejects.toMatchObject({
        code: 'UNSUPPORTED_VERSION',
      })
      await expect(call(old, 'drainNode')).rejects.toMatchObject({ code: 'UNKNOWN_OP' })
      expect(await call(upgraded, 'cancelDrain')).toMatchObject({ state: 'active' })
      expectOldChain(data)
    },
    async expectOpen([first, , last]: readonly string[]): Promise<void> {
      await expect.poll(() => call(first, 'drainNode')).toMatchObject({ node: 'n2' })
      await until(async () => (await call(last, 'describeDrain')).state === 'drained')
      expect(readStoredChain(data)['draining']).toEqual(['n2'])
      await call(last, 'cancelDrain')
    },
  }
}

/** The ids that are stored after the upgrade are those that the earlier release reported. */
export function kafkaNodeIds(data: string) {
  let reported: readonly unknown[] = []
  return {
    async expectClosed(urls: readonly string[]): Promise<void> {
      const hosts = urls.map(url => new URL(url).host)
      const admin = new Kafka({ brokers: hosts.slice(-1), logLevel: logLevel.NOTHING }).admin()
      await admin.connect()
      const { brokers } = await admin.describeCluster()
      await admin.disconnect()
      reported = hosts.map((host, i) => [
        `n${i + 1}`,
        brokers.find(({ port }) => host.endsWith(`:${port}`))?.nodeId,
      ])
      expectOldChain(data)
    },
    async expectOpen(): Promise<void> {
      await expect.poll(() => readStoredChain(data)['kafkaNodeIds']).toEqual(reported)
    },
  }
}
