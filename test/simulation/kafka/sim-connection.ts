// A simulated TCP connection to a broker's Kafka adapter. Bytes arrive in order, after a seeded latency. Requests that
// were sent before the client closed the connection still arrive.

import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { KafkaAdapter } from '../../../broker/kafka/adapter.ts'
import type { ServiceNode } from '../service/service-node.ts'
import type { World } from '../world.ts'

const latencyMsMax = 3
const lengthBytes = 4

export class SimConnection {
  isClosed = false
  private readonly stream: Duplex
  private readonly toBroker: (run: () => void) => void
  private readonly waiting: ((response: Buffer | undefined) => void)[] = []
  private received = Buffer.alloc(0)

  constructor(world: World, node: ServiceNode, adapter: KafkaAdapter) {
    const toClient = orderedChannel(world, run => run())
    const { registry } = node.gateway
    this.toBroker = orderedChannel(world, run => node.process.enter(run))
    this.stream = new Duplex({
      read: () => {},
      writev: (chunks, done) => {
        const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer))
        toClient(() => this.receive(bytes))
        done()
      },
      final: done => {
        toClient(() => this.close())
        done()
      },
    })
    const socket: Duplex = Object.assign(this.stream, {
      remoteAddress: 'client',
      setNoDelay: () => {},
      setKeepAlive: () => {},
    })
    this.toBroker(() =>
      registry.register(adapter.accept(socket as Socket, each => registry.unregister(each))),
    )
    void node.died.then(() => this.close())
  }

  /** Resolves with the response without its length, or with undefined if the connection closes first. */
  exchange(request: Uint8Array): Promise<Buffer | undefined> {
    if (this.isClosed) return Promise.resolve(undefined)
    this.toBroker(() => this.stream.push(request))
    return new Promise(resolve => this.waiting.push(resolve))
  }

  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.toBroker(() => this.stream.destroy())
    for (const resolve of this.waiting.splice(0)) resolve(undefined)
  }

  private receive(bytes: Buffer): void {
    this.received = Buffer.concat([this.received, bytes])
    while (this.received.length >= lengthBytes) {
      const end = lengthBytes + this.received.readInt32BE()
      if (this.received.length < end) return
      this.waiting.shift()?.(this.received.subarray(lengthBytes, end))
      this.received = this.received.subarray(end)
    }
  }
}

/** Each event runs the oldest function, so neither latencies nor a paused receiver reorder them. */
function orderedChannel(world: World, enter: (run: () => void) => void): (run: () => void) => void {
  const queue: (() => void)[] = []
  return run => {
    queue.push(run)
    world.at(world.rng.next() * latencyMsMax, () => enter(() => queue.shift()?.()))
  }
}
