// Reserves ports for listeners whose address must be known before they listen, or must survive a restart.

import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'

/**
 * A free loopback port that stays reserved until this process exits, as do the ports at the given `offsets` from it. It
 * is below the ephemeral range, so the system does not assign it to another socket either.
 */
export async function freePort(offsets: readonly number[] = []): Promise<number> {
  for (;;) {
    const port = randomInt(15_000, 32_000)
    const reserved = await Promise.all([0, ...offsets].map(offset => reserve(port + offset)))
    if (reserved.every(Boolean)) return port
  }
}

export function freePorts(count: number): Promise<readonly number[]> {
  return Promise.all(Array.from({ length: count }, () => freePort()))
}

/** Resolves to false if the port is reserved or in use. */
export async function reserve(port: number): Promise<boolean> {
  return (await lock(port)) && canListen(port)
}

/** The UDP port of the same number is the lock: it excludes other processes, and the system releases it on exit. */
function lock(port: number): Promise<boolean> {
  const socket = createSocket('udp4').unref()
  return new Promise((resolve, reject) => {
    socket.once('error', (error: NodeJS.ErrnoException) =>
      socket.close(() => (error.code === 'EADDRINUSE' ? resolve(false) : reject(error))),
    )
    socket.bind(port, '127.0.0.1', () => resolve(true))
  })
}

function canListen(port: number): Promise<boolean> {
  const server = createServer()
  return new Promise((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? resolve(false) : reject(error),
    )
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
