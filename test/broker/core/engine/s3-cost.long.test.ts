// What brokers with default settings request from a store that has the sizes of S3 and takes 50 ms per request. The
// clock is simulated, so the counts and rates are exact, and no CPU or bandwidth limits them.
//
// Areas: loglets/s3, loglets/block

import { describe, expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import {
  latencyMs,
  MeteredCluster,
  requestsOf,
} from '../../../support/loglets/block/metered-cluster.ts'

const partitions = 100

class Deployment {
  readonly brokers: Broker[] = []
  readonly cluster: MeteredCluster
  topicId = 0
  private readonly metaStore = new MemoryMetaStore()
  private readonly spec: string

  private constructor(cluster: MeteredCluster, spec: string) {
    this.cluster = cluster
    this.spec = spec
  }

  /** Runs a test on brokers that have been idle for a while. */
  static run(count: number, spec: string, test: (on: Deployment) => Promise<void>): Promise<void> {
    return MeteredCluster.run(async cluster => {
      const deployment = new Deployment(cluster, spec)
      for (let i = 0; i < count; i++) await deployment.addBroker()
      const create = { topic: 't', partitions, config: {}, ifNotExists: true } as const
      const decision = await deployment.broker(0).propose({ type: 'createTopic', ...create })
      deployment.topicId = (decision.ok ? decision.result?.topicId : undefined) as number
      await cluster.clock.sleep(20_000)
      await test(deployment)
    })
  }

  broker(i: number): Broker {
    return this.brokers[i % this.brokers.length] as Broker
  }

  async addBroker(): Promise<Broker> {
    const { world } = this.cluster
    const { name, process, provider } = this.cluster.addNode(`n${this.brokers.length + 1}`)
    const ports = { clock: process, random: world.rng }
    const log = await VirtualLog.open({
      ...ports,
      metaStore: this.metaStore,
      registry: new LogletRegistry([provider]),
      initialSpec: this.spec,
      scope: 'cluster',
    })
    const broker = await Broker.open({
      ...ports,
      disk: new SimDisk(),
      defer: process.defer,
      log,
      store: new MemoryStore(),
      checkpointsDir: 'checkpoints',
      nodeId: name,
      settings: { shared: true },
      onFatal: error => world.fail(error),
    })
    this.brokers.push(broker)
    return broker
  }

  async produce(broker: Broker, partition: number, batch: Uint8Array): Promise<void> {
    const { topicId } = this
    const header = readBatchHeader(batch)
    const decision = await broker.propose({ type: 'produce', topicId, partition, batch, header })
    if (!decision.ok) throw new Error(decision.message)
  }

  /** Keeps `inFlightBytes` in flight, spread over the brokers, for a number of round trips. */
  async saturate(batch: Uint8Array, inFlightBytes: number, rounds: number): Promise<number> {
    const lanes = Math.floor(inFlightBytes / batch.length)
    const lane = async (i: number): Promise<void> => {
      for (let n = 0; n < rounds; n++) await this.produce(this.broker(i), i % partitions, batch)
    }
    await Promise.all(Array.from({ length: lanes }, (_, i) => lane(i)))
    return lanes * rounds * batch.length
  }

  /** Reads all partitions as they grow. Returns a function that resolves with the bytes read, once it has caught up. */
  tail(broker: Broker): () => Promise<number> {
    const { topicId, cluster } = this
    let [bytes, isEnding] = [0, false]
    const consume = async (partition: number): Promise<void> => {
      for (let next = 0; ; ) {
        const read = await broker.read(topicId, partition, next, 1 << 20)
        bytes += read.bytes
        next = read.next
        if (read.bytes > 0) continue
        if (isEnding) return
        await cluster.clock.sleep(10)
      }
    }
    const done = Promise.all(Array.from({ length: partitions }, (_, i) => consume(i)))
    return async () => {
      await cluster.clock.sleep(10)
      isEnding = true
      await done
      return bytes
    }
  }
}

const batchOf = (records: number, bytes: number): Uint8Array =>
  encodeBatch(
    Array.from({ length: records }, () => ({ value: new Uint8Array(bytes) })),
    { now: 0 },
  )

describe.each([1, 3])('%i broker(s) on S3', brokers => {
  it.each([
    ['large batches', batchOf(250, 1000), 32 << 20, 'log'],
    ['large batches and a flush interval', batchOf(250, 1000), 32 << 20, 'log?flush=250ms'],
    ['small batches', batchOf(20, 100), 8 << 20, 'log'],
  ])('at full load with %s, while consumers follow the tail', (_, batch, inFlight, address) =>
    Deployment.run(brokers, `s3://${address}`, async deployment => {
      const consumers = deployment.brokers.map(broker => deployment.tail(broker))
      let bytes = 0
      const traffic = await deployment.cluster.measure(async () => {
        bytes = await deployment.saturate(batch, inFlight, 6)
        for (const end of consumers) expect(await end()).toBe(bytes)
      })
      expect(requestsOf(traffic) / (bytes / 1e6)).toBeLessThanOrEqual(0.5)
      // Only a checkpoint is read back.
      expect(traffic.readBytes).toBeLessThan(bytes / 100)
      // What limits the rate is the producers' window, not the broker's.
      expect(traffic.ms).toBeLessThan(6 * 2.5 * latencyMs + (address === 'log' ? 0 : 250))
    }),
  )

  it('at light load, share one PUT per flush interval and wait for at most one', () =>
    Deployment.run(brokers, 's3://log?flush=250ms', async deployment => {
      const { clock } = deployment.cluster
      const batch = batchOf(1, 100)
      const latencies: Promise<number>[] = []
      const traffic = await deployment.cluster.measure(async () => {
        for (let n = 0; n < 5000; n++) {
          const sentAt = clock.now()
          const acked = deployment.produce(deployment.broker(n), 0, batch)
          latencies.push(acked.then(() => clock.now() - sentAt))
          await clock.sleep(2)
        }
      })
      expect(traffic.ms).toBe(10_000)
      // The period includes a checkpoint.
      expect(traffic.put).toBeLessThanOrEqual(50)
      expect(traffic.get + traffic.list).toBeLessThanOrEqual(20)
      expect(Math.max(...(await Promise.all(latencies)))).toBeLessThanOrEqual(250 + latencyMs + 10)
    }))

  it('when idle, only poll and send heartbeats to each other', () =>
    Deployment.run(brokers, 's3://log', async deployment => {
      const { cluster } = deployment
      // Enough entries for a sample of the state hash.
      for (let n = 0; n < 1100; n++)
        await deployment.produce(deployment.broker(0), 0, batchOf(1, 1))
      await cluster.clock.sleep(90_000)
      const traffic = await cluster.measure(() => cluster.clock.sleep(60_000))
      expect(traffic.put).toBeLessThanOrEqual(brokers === 1 ? 0 : 15 * brokers)
      expect(traffic.get + traffic.list).toBeLessThanOrEqual(brokers === 1 ? 14 : 20)
      for (const broker of deployment.brokers) expect(broker.liveSessions).toBe(brokers)
    }))
})

it('a new broker replays the log without downloading the records', () =>
  Deployment.run(1, 's3://log', async deployment => {
    const bytes = await deployment.saturate(batchOf(250, 1000), 32 << 20, 4)
    const traffic = await deployment.cluster.measure(() => deployment.addBroker())
    expect(traffic.readBytes).toBeLessThan(bytes / 10)
    await deployment.broker(0).sync()
    expect(deployment.broker(1).stateHash()).toEqual(deployment.broker(0).stateHash())
  }))
