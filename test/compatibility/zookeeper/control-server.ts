// Lets the tests of kazoo and Curator start and kill the server under test, over HTTP on the loopback address.
//
//   POST /port                                        responds with a free port
//   POST /start?port=&directory=&containerCheckMs=    responds once the server on that port accepts sessions
//   POST /kill?port=

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { freePort } from '../../harness/free-port.ts'
import { type Environment, type Server, startServer } from './server.ts'

/** Runs `work` with the port of a control server, and then kills the servers that are still running. */
export async function withControlServer<T>(
  env: Environment,
  work: (port: number) => Promise<T>,
): Promise<T> {
  const servers = new Map<number, Server>()
  const handle = async ({ pathname, searchParams }: URL): Promise<string> => {
    const port = Number(searchParams.get('port'))
    const server = servers.get(port)
    if (pathname === '/port') return String(await freePort())
    if (pathname === '/kill') {
      servers.delete(port)
      await server?.kill()
    } else if (server === undefined) {
      const directory = searchParams.get('directory') ?? ''
      const containerCheckMs = Number(searchParams.get('containerCheckMs') ?? 60_000)
      servers.set(port, await startServer(env, { port, directory, containerCheckMs }))
    }
    return ''
  }
  const http = createServer((request, response) => {
    handle(new URL(request.url ?? '', 'http://127.0.0.1')).then(
      body => response.end(body),
      (error: Error) => response.writeHead(500).end(error.message),
    )
  })
  await once(http.listen(0, '127.0.0.1'), 'listening')
  try {
    return await work((http.address() as AddressInfo).port)
  } finally {
    http.close()
    await Promise.all([...servers.values()].map(server => server.kill()))
  }
}
