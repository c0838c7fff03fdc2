// A start on an existing log waits out an outage of etcd, ZooKeeper or Kafka, also one that begins midway.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import type { LogletProvider } from '../../../loglets/contract.ts'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import { openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { KafkaError } from '../../../loglets/kafka/errors.ts'
import { KafkaLogletProvider } from '../../../loglets/kafka/kafka-provider.ts'
import { nodeClock, nodeRandom as random } from '../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { ZooKeeperError } from '../../../loglets/zookeeper/zookeeper.ts'
import { ZooKeeperLogletProvider } from '../../../loglets/zookeeper/zookeeper-provider.ts'
import { freePort } from '../../harness/free-port.ts'
import { SimZooKeeper } from '../../simulation/sim-zookeeper.ts'
import { clusterSecret } from '../../support/broker/cluster/storage-brokers.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { takeOver } from '../../support/broker/start/take-over.ts'
import { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { FakeKafka } from '../../support/loglets/kafka/fake-kafka.ts'
import { realTime } from '../../support/loglets/zookeeper/sim-loglets.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { withDirectory } from '../../support/temp-directory.ts'

const failuresPerOutage = 6
/** The number of requests between the points at which an outage begins. */
const requestStep = 5

/** Each failed request takes a minute on `clock`, which exhausts the retries of the backend's client. */
class Outage {
  failures = 0
  /** How many more requests succeed before it begins. */
  requestsLeft = Infinity
  readonly clock: Clock = { ...nodeClock, now: () => nodeClock.now() + this.failures * 60_000 }

  failsNextRequest(): boolean {
    if (this.requestsLeft-- > 0 || this.failures >= failuresPerOutage) return false
    this.failures++
    return true
  }

  /** Makes these methods of `target` reject during the outage. */
  inject<T extends object>(target: T, methods: readonly (keyof T)[], error: Error): T {
    for (const name of methods) {
      const send = (target[name] as (...args: unknown[]) => unknown).bind(target)
      const failing = (...args: unknown[]) =>
        this.failsNextRequest() ? Promise.reject(error) : send(...args)
      Object.assign(target, { [name]: failing })
    }
    return target
  }
}

type Backend = (outage: Outage) => Promise<readonly [spec: string, provider: LogletProvider]>

const backends: Readonly<Record<string, Backend>> = {
  etcd: async outage => {
    const etcd = await FakeEtcd.start()
    const proxy = await TcpProxy.start(Number(etcd.host.split(':')[1]))
    onTestFinished(() => proxy.close().then(() => etcd.close()))
    etcd.before = () => {
      if (outage.failsNextRequest()) proxy.cut()
      proxy.restore()
    }
    const ports = { clock: outage.clock, random }
    const provider = new BlockLogletProvider({
      ...ports,
      kind: 'etcd',
      scope: 'cluster',
      parse: parseEtcdAddress,
      open: address => openEtcdStore({ ...ports, address }),
    })
    return [`etcd://${new URL(proxy.url).host}/log`, provider]
  },
  ZooKeeper: async outage => {
    const ensemble = new SimZooKeeper({ time: realTime(), latencyMs: 0, lagMs: 0 })
    const error = new ZooKeeperError('UNAVAILABLE', 'no server is reachable')
    const connect = () =>
      outage.inject(ensemble.connect(), ['multi', 'get', 'exists', 'children'], error)
    const provider = new ZooKeeperLogletProvider({ connect, clock: outage.clock, random })
    onTestFinished(() => provider.close())
    return ['zookeeper://zk/log', provider]
  },
  Kafka: async outage => {
    const kafka = new FakeKafka(nodeClock, random)
    const error = new KafkaError('cannot connect', { outcome: 'refused' })
    const provider = new KafkaLogletProvider({
      connect: (host, address) => outage.inject(kafka.connect(host, address), ['send'], error),
      clock: outage.clock,
      random,
    })
    onTestFinished(() => provider.close())
    return ['kafka://k0/log', provider]
  },
}

const removeState = (data: string) => rm(join(data, 'state'), { recursive: true })

describe.each(Object.entries(backends))('an outage of %s', (_, backend) => {
  it.each([
    ['a standalone broker without state', false, removeState],
    ['a cluster node without state', true, removeState],
    ['a takeover', false, takeOver],
  ])('does not end the start of %s', async (_, isNode, prepare) => {
    /** False if the start needs no more than this many requests. */
    const restartWithOutageAfter = (requests: number): Promise<boolean> =>
      withDirectory(async data => {
        const outage = new Outage()
        const [loglet, provider] = await backend(outage)
        const node = { node: 'n1', peers: [`n1=ws://127.0.0.1:${await freePort()}`], clusterSecret }
        const engines = { loglets: [provider], registers: [] }
        const options = { data, port: 0, loglet, engines, ...(isNode && node) }
        await using first = await startBroker(options)
        await write(first, 'a')
        // The next start then downloads a checkpoint. The other backends store none.
        if (provider.kind === 'kafka') await first.broker.trimLog(1, true)
        await write(first, 'b')
        await first.broker.sealLog()
        await first.close()
        await prepare(data)

        outage.requestsLeft = requests
        await using second = await startBroker(options).catch((cause: unknown) => {
          throw new Error(`an outage after ${requests} requests ended the start`, { cause })
        })
        outage.requestsLeft = Infinity
        await write(second, 'c')
        expect(await read(second)).toEqual(['a', 'b', 'c'])
        return outage.failures > 0
      })
    let requests = 0
    while (await restartWithOutageAfter(requests)) requests += requestStep
    expect(requests).toBeGreaterThan(requestStep)
  })
})
