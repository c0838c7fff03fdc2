// A simulated TCP connection: bytes arrive in order, delayed, and split at random. A paused process receives nothing.

import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { Process, World } from '../world.ts'

const delayMsMax = 3

/** The two ends, in the order of their processes. */
export function socketPair(world: World, first: Process, second: Process): [Socket, Socket] {
  const endOf = (local: Process, remote: Process, peer: () => Socket): Socket => {
    const inFlight: (() => void)[] = []
    const send = (deliver: () => void): void => {
      if (!local.alive) return
      inFlight.push(deliver)
      world.at(world.rng.next() * delayMsMax, () => remote.enter(() => inFlight.shift()?.()))
    }
    const stream = new Duplex({
      allowHalfOpen: false,
      read: () => {},
      write: (bytes: Buffer, _, done) => {
        const cut = world.rng.chance(0.1) ? world.rng.int(bytes.length) : 0
        const copy = Buffer.from(bytes)
        if (cut > 0) send(() => peer().push(copy.subarray(0, cut)))
        send(() => peer().push(copy.subarray(cut)))
        done()
      },
      final: done => {
        send(() => peer().push(null))
        done()
      },
      destroy: (error, done) => {
        send(() => peer().destroy())
        done(error)
      },
    })
    const options = { setNoDelay: () => stream, setKeepAlive: () => stream }
    return Object.assign(stream, options, { remoteAddress: 'simulated' }) as Socket
  }
  const ends: [Socket, Socket] = [
    endOf(first, second, () => ends[1]),
    endOf(second, first, () => ends[0]),
  ]
  return ends
}
