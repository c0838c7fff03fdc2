import { expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { MeteredCluster } from '../../../support/loglets/block/metered-cluster.ts'

const dayMs = 86_400_000

/** Returns a function that starts another broker on the same bucket. `wallMs` is the error of its clock. */
function brokersOn(cluster: MeteredCluster) {
  const metaStore = new MemoryMetaStore()
  return async (nodeId: string, wallMs = (): number => 0) => {
    const { process, provider } = cluster.addNode(nodeId, { wallMs })
    const ports = { clock: process, random: cluster.world.rng }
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
      onFatal: error => cluster.world.fail(error),
    })
    return { broker, process }
  }
}

/** Returns the log time of a new command. */
async function write(broker: Broker): Promise<number> {
  const create = { topic: 't', partitions: 1, config: {}, ifNotExists: true } as const
  const decision = await broker.propose({ type: 'createTopic', ...create })
  return decision.ok ? decision.timestamp : Number.NaN
}

const clockCodes = ({ broker }: { broker: Broker }): string =>
  broker
    .health()
    .findings.flatMap(({ code }) => (code.startsWith('CLOCK') ? code : []))
    .join()

it.each([
  ['idle', 2, ''],
  ['killed', 2, ''],
  ['idle', 12, ''],
  ['killed', 12, 'CLOCK_JUMP_WAIT'],
])(
  'log time on S3 is current after a start, if a broker was %s for %d minutes',
  (state, minutes, codes) =>
    MeteredCluster.run(async cluster => {
      const { clock } = cluster
      const start = brokersOn(cluster)
      const first = await start('n1')
      await clock.sleep(10_000)
      if (state === 'killed') first.process.kill()
      await clock.sleep(minutes * 60_000)
      const startedAt = clock.wall()
      const second = await start('n2')
      expect(clock.wall() - startedAt).toBeLessThan(state === 'idle' ? 3000 : 25_000)
      expect(await write(second.broker)).toBeGreaterThanOrEqual(startedAt)
      expect(clockCodes(second)).toBe(codes)
    }),
)

it('brokers that share only a bucket follow the majority of their clocks', () =>
  MeteredCluster.run(async cluster => {
    const { clock } = cluster
    const start = brokersOn(cluster)
    let errorDays = [0, 0, 30]
    const nodes = []
    for (const i of [0, 1, 2]) nodes.push(await start(`n${i}`, () => (errorDays[i] ?? 0) * dayMs))
    const [overruled, waits] = ['CLOCK_OVERRULED', 'CLOCK_JUMP_WAIT']
    for (const [errors, days, codes] of [
      [[0, 0, 30], 0, ['', '', overruled]],
      [[0, -30, 30], 0, ['', overruled, overruled]],
      [[0, 30, 30], 30, [overruled, waits, waits]],
      [[0, 0, 0], 0, ['', '', '']],
    ] as const) {
      errorDays = [...errors]
      await clock.sleep(20_000)
      expect(nodes.map(clockCodes)).toEqual(codes)
      for (const { broker } of nodes) {
        expect(((await write(broker)) - clock.wall()) / dayMs).toBeCloseTo(days, 3)
      }
    }
  }))
