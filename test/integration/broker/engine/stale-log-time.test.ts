import { expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { MemoryStore } from '../../../../broker/state/store/memory-store.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { MeteredCluster } from '../../../support/loglets/block/metered-cluster.ts'

it.each(['idle', 'killed'])('log time on S3 is current after a start, if a broker was %s', state =>
  MeteredCluster.run(async cluster => {
    const { world, clock } = cluster
    const metaStore = new MemoryMetaStore()
    const start = async (nodeId: string) => {
      const { process, provider } = cluster.addNode(nodeId)
      const ports = { clock: process, random: world.rng }
      const log = await VirtualLog.open({
        ...ports,
        metaStore,
        registry: new LogletRegistry([provider]),
        initialSpec: 's3://log',
        scope: 'cluster',
      })
      const broker = await Broker.open({
        ...ports,
        disk: new SimDisk(),
        defer: process.defer,
        log,
        store: new MemoryStore(),
        checkpointsDir: 'checkpoints',
        nodeId,
        settings: { shared: true },
        onFatal: error => world.fail(error),
      })
      return { broker, process }
    }
    const first = await start('n1')
    await clock.sleep(10_000)
    if (state === 'killed') first.process.kill()
    await clock.sleep(120_000)
    const startedAt = clock.wall()
    const { broker } = await start('n2')
    expect(clock.wall() - startedAt).toBeLessThan(state === 'idle' ? 3000 : 25_000)
    const create = { topic: 't', partitions: 1, config: {}, ifNotExists: true } as const
    const decision = await broker.propose({ type: 'createTopic', ...create })
    expect(decision.ok && decision.timestamp).toBeGreaterThanOrEqual(startedAt)
  }),
)
