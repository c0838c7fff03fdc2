// Each request goes to the next of three nodes, so no test can pass on what one broker remembers.

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe } from 'vitest'
import { ThreeNodes } from '../../../../support/broker/cluster/three-nodes.ts'
import { until } from '../../../../support/until.ts'
import { allowedOrigins, testConformance } from './conformance.ts'

describe('Durable Streams through a round-robin proxy to three nodes', () => {
  testConformance(async () => {
    const nodes = await ThreeNodes.prepare()
    await nodes.startAll(() => ({ allowedOrigins }))
    const ports = [...nodes.running.values()].map(({ url }) => new URL(url).port)
    // Each broker must have seen the feature level finalized.
    for (const port of ports)
      await until(
        async () => (await fetch(`http://127.0.0.1:${port}/v1/stream/up`, { method: 'PUT' })).ok,
      )
    let requests = 0
    const proxy = createServer((incoming, outgoing) => {
      const { method, url: path, headers } = incoming
      const port = ports[requests++ % ports.length]
      const upstream = request({ host: '127.0.0.1', port, method, path, headers }, response => {
        outgoing.writeHead(response.statusCode ?? 502, response.headers).flushHeaders()
        response.pipe(outgoing)
      })
      upstream.on('error', () => outgoing.destroy())
      outgoing.on('close', () => outgoing.writableFinished || upstream.destroy())
      incoming.pipe(upstream)
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    return {
      url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
      close: () => {
        proxy.close()
        proxy.closeAllConnections()
        return nodes.close()
      },
    }
  })
})
