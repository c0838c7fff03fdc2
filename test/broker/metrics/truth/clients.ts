// The clients of the known load, and their own tally of what they have sent and received.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import type { Node } from './brokers.ts'
import { total } from './compare.ts'

export class Tally {
  readonly counts: Record<string, number> = {}

  add(key: string, count = 1): void {
    this.counts[key] = (this.counts[key] ?? 0) + count
  }

  get total(): number {
    return total(Object.values(this.counts))
  }
}

/** The records of {@link Clients.fill}. A page or a frame of decoded records holds fewer. */
export const batchRecords = 1500

export class Clients {
  /** Records, by topic. */
  readonly written = new Tally()
  readonly read = new Tally()
  /** By group. */
  readonly commits = new Tally()
  /** By API. */
  readonly kafkaRequests = new Tally()
  /** The batches that were written. */
  batches = 0
  /** The sockets that were opened to the brokers, except for those of `fetch`. */
  readonly sockets = new Set<Socket>()
  /** An SDK client of each broker. */
  private readonly sdks: Client[] = []
  private readonly nodes: readonly Node[]
  private next = 0

  private constructor(nodes: readonly Node[]) {
    this.nodes = nodes
  }

  static async connect(nodes: readonly Node[]): Promise<Clients> {
    const clients = new Clients(nodes)
    clients.trackSockets()
    for (const { port } of nodes) {
      // A request that is repeated after a stall would be counted twice.
      const client = await connect(`ws://127.0.0.1:${port}`, { brokerTimeoutMs: 60_000 })
      onTestFinished(() => client.close({ timeoutMs: 0 }))
      clients.sdks.push(client)
    }
    return clients
  }

  /** The brokers take turns. */
  node(): Node {
    return this.nodes[this.next++ % this.nodes.length] as Node
  }

  sdk(): Client {
    return this.sdks[this.nodes.indexOf(this.node())] as Client
  }

  /** @throws unless the status is a success */
  async http(path: string, init?: RequestInit): Promise<Response> {
    const response = await fetch(`http://127.0.0.1:${this.node().port}${path}`, init)
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`)
    return response
  }

  /** Notes an acknowledged batch. */
  wrote(topic: string, records: number): void {
    this.written.add(topic, records)
    this.batches++
  }

  /** Writes one batch to partition 0, with the keys `k0` to `k2`. */
  async fill(topic: string, count = batchRecords): Promise<string> {
    await using producer = this.sdk().producer({ batchSize: 1 << 20, lingerMs: 50 })
    const records = Array.from({ length: count }, (_, n) => ({
      topic,
      partition: 0,
      key: `k${n % 3}`,
      value: `{"n":${1000 + n}}`,
    }))
    this.wrote(topic, (await producer.sendBatch(records)).length)
    return topic
  }

  private trackSockets(): void {
    const ports = new Set(this.nodes.flatMap(node => [node.port, node.zookeeperPort]))
    const listeners = {
      'net.client.socket': ({ socket }: { socket: Socket }) =>
        socket.prependOnceListener('connect', () => {
          if (ports.has(socket.remotePort ?? 0)) this.sockets.add(socket)
        }),
      'undici:client:connected': ({ socket }: { socket: Socket }) => this.sockets.delete(socket),
    }
    for (const [channel, listener] of Object.entries(listeners)) {
      const onMessage = (message: unknown): void => void listener(message as { socket: Socket })
      subscribe(channel, onMessage)
      onTestFinished(() => void unsubscribe(channel, onMessage))
    }
  }
}
