// Each request goes to the next of three nodes, so no test can pass on what one broker remembers.

import { describe } from 'vitest'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { until } from '../../../support/until.ts'
import { allowedOrigins, testConformance } from './conformance.ts'
import { startRoundRobinProxy } from './round-robin-proxy.ts'

describe('Durable Streams through a round-robin proxy to three nodes', () => {
  testConformance(async () => {
    const nodes = await ThreeNodes.prepare()
    await nodes.startAll(() => ({ allowedOrigins }))
    const urls = [...nodes.running.values()].map(({ url }) => url)
    // Each broker must have seen the feature level finalized.
    for (const { port } of nodes.running.values())
      await until(
        async () => (await fetch(`http://127.0.0.1:${port}/v1/stream/up`, { method: 'PUT' })).ok,
      )
    const proxy = await startRoundRobinProxy(() => urls)
    return {
      url: proxy.url,
      close: () => {
        proxy.close()
        return nodes.close()
      },
    }
  })
})
