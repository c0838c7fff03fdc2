// An HTTP proxy that sends each request to the next of several brokers.

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface RoundRobinProxy {
  readonly url: string
  readonly close: () => void
}

/** `urls` is called for each request, and returns the brokers that are in service. */
export async function startRoundRobinProxy(
  urls: () => readonly string[],
): Promise<RoundRobinProxy> {
  let requests = 0
  const proxy = createServer((incoming, outgoing) => {
    const { method, url: path, headers } = incoming
    const targets = urls()
    const { port } = new URL(targets[requests++ % targets.length] as string)
    const upstream = request({ host: '127.0.0.1', port, method, path, headers }, response => {
      outgoing.writeHead(response.statusCode ?? 502, response.headers).flushHeaders()
      response.on('error', () => outgoing.destroy()).pipe(outgoing)
    })
    upstream.on('error', () => outgoing.destroy())
    outgoing.on('close', () => outgoing.writableFinished || upstream.destroy())
    incoming.pipe(upstream)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    close: () => proxy.close().closeAllConnections(),
  }
}
