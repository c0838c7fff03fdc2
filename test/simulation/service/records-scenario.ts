// Writers, readers and a log operator on the protocol. Checks invariants 1, 2, 5, 6, 7, 9 and 10 as a client sees them.

import type { LogloomError } from '../../../wire/errors.ts'
import type { RunResult } from '../log-scenario.ts'
import { checkEqual } from './checks.ts'
import { logOperator, verifyLog } from './log-operator.ts'
import {
  fetcher,
  keyReader,
  pointInTimeReader,
  readToEnd,
  searcher,
  subscriber,
  sweeper,
} from './readers.ts'
import { RecordModel, recordsOf } from './record-model.ts'
import { repeat, ServiceClient, writeErrors } from './service-client.ts'
import { type ServiceCluster, simulateServices } from './service-cluster.ts'

export function recordsScenario(seed: number): Promise<RunResult> {
  return simulateServices(seed, {
    // Without the cache, all reads go to the log, and subscriptions replay.
    settings: { tailCacheBytes: seed % 3 === 0 ? 1 << 20 : 0 },
    hasLaggingBroker: seed % 4 < 2,
    workload: cluster => {
      const model = new RecordModel(cluster, [
        { topic: 'wide', partitions: 5, config: { 'logloom.key.index': 'true' } },
        { topic: 'narrow', partitions: 1 },
      ])
      const readers = [fetcher, keyReader, pointInTimeReader, subscriber, searcher, sweeper]
      return {
        setUp: () => model.createTopics(),
        clients: [
          () => model.write(50),
          () => plainWriter(cluster),
          () => logOperator(cluster),
          ...readers.map(reader => () => reader(cluster, model)),
        ],
        faults: async () => {
          await cluster.injectFaults()
          // A random fault rarely keeps the disks full until a produce request is rejected.
          await cluster.fillDisks(1000)
        },
        verify: async () => {
          await model.verify()
          await subscriber(cluster, model)
          await verifyLog(cluster)
        },
      }
    },
  })
}

/** Sends each record once, without a producer id, to a topic that this creates. A rejected one must have no effect. */
async function plainWriter(cluster: ServiceCluster): Promise<void> {
  const client = new ServiceClient(cluster)
  const partition = { topic: 'auto-created', partition: 0 }
  const acked: string[] = []
  const unknown = new Set<string>()
  const publish = async (): Promise<void> => {
    const value = cluster.rng.hex(8)
    const records = [{ ...partition, key: 'key', value }]
    try {
      await client.send(await client.connect(), 'publish', { records })
      acked.push(value)
    } catch (error) {
      cluster.strict.expect('publish', writeErrors, error)
      if (!(error as LogloomError).retriable) unknown.add(value)
    }
  }
  do await repeat(cluster, 150, publish)
  while (acked.length === 0)
  const values = recordsOf(await readToEnd(client, partition)).map(({ value }) => value)
  checkEqual(
    'the records without a producer id',
    values.filter(value => !unknown.delete(value)),
    acked,
  )
}
