// Finds ports for the nodes of a local cluster, which must know each other's addresses before they start.

import { createServer } from 'node:net'

/** Briefly binds the ports (0 picks a free one) and returns their numbers, or undefined if one is in use. */
export async function probePorts(
  preferred: readonly number[],
): Promise<readonly number[] | undefined> {
  const servers = preferred.map(() => createServer())
  const listening = await Promise.allSettled(
    servers.map(
      (server, i) =>
        new Promise<number>((resolve, reject) => {
          server.once('error', reject)
          server.listen(preferred[i], '127.0.0.1', () =>
            resolve((server.address() as { port: number }).port),
          )
        }),
    ),
  )
  await Promise.all(servers.map(server => new Promise(done => server.close(done))))
  const ports = listening.flatMap(result => (result.status === 'fulfilled' ? [result.value] : []))
  return ports.length === preferred.length ? ports : undefined
}
