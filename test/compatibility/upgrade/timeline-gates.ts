// Timelines and random producer ids need feature level 29; for rolling-upgrade.ts.

import { expect, onTestFinished } from 'vitest'
import type { Connection } from '../../../client/connection/connection.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'

async function probe(connection: Connection): Promise<object> {
  const { producerId } = await connection.call('initProducer')
  const { divergence, timeline } = connection
  return { hasRandomIds: Number(producerId) >= 2 ** 48, hasTimeline: timeline !== '', divergence }
}

/** Its connections last through the upgrade, which they must not take for a loss. */
export function timelinesGate() {
  let connections: readonly Connection[] = []
  return {
    async start(urls: readonly string[]): Promise<void> {
      connections = await Promise.all(urls.map(url => openConnection(url, {})))
      for (const connection of connections) onTestFinished(() => connection.close())
    },

    async expectClosed(): Promise<void> {
      for (const connection of connections) {
        expect(await probe(connection)).toEqual({ hasRandomIds: false, hasTimeline: false })
      }
    },

    async expectOpen(): Promise<void> {
      for (const connection of connections) {
        await expect
          .poll(() => probe(connection))
          .toEqual({ hasRandomIds: true, hasTimeline: true })
      }
    },
  }
}
