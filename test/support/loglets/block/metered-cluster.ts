// Nodes that share an object store with the sizes of S3 and a fixed latency, on the simulator's clock. It counts their
// requests.

import { BlockLogletProvider } from '../../../../loglets/block/block-provider.ts'
import type { BlockStore } from '../../../../loglets/block/block-store.ts'
import { parseFlushInterval } from '../../../../loglets/block/flush-interval.ts'
import type { SplitEntry } from '../../../../loglets/pieces.ts'
import { SimBlockStore } from '../../../simulation/sim-block-store.ts'
import { SimNet } from '../../../simulation/sim-net.ts'
import { Process, World } from '../../../simulation/world.ts'

export const latencyMs = 50

export interface Traffic {
  put: number
  get: number
  list: number
  delete: number
  readBytes: number
}

export interface MeteredNode {
  readonly name: string
  readonly process: Process
  readonly provider: BlockLogletProvider<string>
}

export interface NodeOptions {
  /** How far the node's system clock is ahead. */
  readonly wallMs?: () => number
  /** False for a process that the others do not know, and that does not know them. */
  readonly isMember?: boolean
  /** The class of another release. */
  readonly Provider?: typeof BlockLogletProvider
  readonly cacheBytesMax?: number
  readonly split?: SplitEntry
}

const noTraffic = (): Traffic => ({ put: 0, get: 0, list: 0, delete: 0, readBytes: 0 })

export const requestsOf = (traffic: Traffic): number =>
  traffic.put + traffic.get + traffic.list + traffic.delete

export class MeteredCluster {
  readonly world = new World(1)
  readonly clock = new Process(this.world)
  readonly net = new SimNet(this.world, { drop: 0, duplicate: 0, delayMs: 0 })
  readonly store: SimBlockStore
  private readonly members: MeteredNode[] = []
  private traffic = noTraffic()

  constructor(blockBytes: number) {
    this.store = new SimBlockStore({ blockBytes, parallel: 8 })
  }

  /** Runs a test on a new cluster. */
  static run(
    test: (cluster: MeteredCluster) => Promise<void>,
    blockBytes = 8 << 20,
  ): Promise<void> {
    const cluster = new MeteredCluster(blockBytes)
    return cluster.world.run(() => test(cluster), 1_000_000)
  }

  /** Its provider serves `s3://ADDRESS[?flush=…]`. */
  addNode(name: string, options: NodeOptions = {}): MeteredNode {
    const {
      isMember = true,
      Provider = BlockLogletProvider,
      cacheBytesMax = 8 * this.store.blockBytes,
      split,
    } = options
    const process = new Process(this.world, options.wallMs)
    const sequencing = {
      net: this.net.endpoint(name, process),
      self: name,
      incarnation: '1',
      members: () =>
        this.members
          .filter(member => member.process.alive)
          .map(member => ({ node: member.name, incarnation: '1' })),
    }
    const provider = new Provider<string>({
      kind: 's3',
      properties: () => ({ metered: true }),
      scope: 'cluster',
      parse: address => address,
      open: () => this.storeOf(process),
      clock: process,
      random: this.world.rng,
      cacheBytesMax,
      writesHeads: true,
      split,
      flushMsOf: address => {
        const [, flush] = address.split('?flush=')
        return flush === undefined ? undefined : parseFlushInterval(flush)
      },
      ...(isMember ? { sequencing } : {}),
    })
    const node = { name, process, provider }
    if (isMember) this.members.push(node)
    return node
  }

  /** The requests of all nodes during `work`, and how long it took. */
  async measure(work: () => Promise<unknown>): Promise<Traffic & { readonly ms: number }> {
    const start = this.world.now
    this.traffic = noTraffic()
    await work()
    return { ...this.traffic, ms: this.world.now - start }
  }

  private storeOf(process: Process): BlockStore {
    const { store } = this
    const request = async <T>(kind: keyof Traffic, work: () => Promise<T>): Promise<T> => {
      this.traffic[kind]++
      await process.sleep(latencyMs / 2)
      const result = await work()
      if (result instanceof Uint8Array) this.traffic.readBytes += result.length
      await process.sleep(latencyMs / 2)
      return result
    }
    return {
      blockBytes: store.blockBytes,
      concurrency: store.concurrency,
      create: (key, bytes) => request('put', () => store.create(key, bytes)),
      get: (key, range) => request('get', () => store.get(key, range)),
      list: (prefix, options) => request('list', () => store.list(prefix, options)),
      remove: keys => request('delete', () => store.remove(keys)),
    }
  }
}
