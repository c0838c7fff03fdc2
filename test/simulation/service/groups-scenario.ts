// A consumer group and a queue on one topic, through the protocol.

import { proposeErrors } from '../expected-errors.ts'
import type { RunResult } from '../log-scenario.ts'
import { ConsumerGroup } from './consumer-group.ts'
import { verifyGroupStatus } from './group-status.ts'
import { RecordModel } from './record-model.ts'
import { simulateServices } from './service-cluster.ts'
import { ShareGroup } from './share-group.ts'

const topic = 'input'

export function groupsScenario(seed: number): Promise<RunResult> {
  return simulateServices(seed, {
    hasLaggingBroker: seed % 4 < 2,
    workload: cluster => {
      const model = new RecordModel(cluster, [{ topic, partitions: 3 }])
      const consumers = new ConsumerGroup(cluster, model, topic)
      const queue = new ShareGroup(cluster, model, topic)
      const members = [() => consumers.consume(), () => queue.work()]
      return {
        setUp: () => model.createTopics(),
        clients: [() => model.write(150), ...members, ...members],
        faults: async () => {
          await cluster.injectFaults()
          // A random fault rarely ends a broker's session while its members stay connected.
          for (let round = 0; round < 3; round++) {
            const node = await cluster.pick()
            void cluster.strict.call('expire', proposeErrors, () =>
              node.broker.endSessions(() => true),
            )
            await cluster.clock.sleep(500)
          }
        },
        verify: async () => {
          await model.verify()
          await consumers.verify()
          await queue.verify()
          await verifyGroupStatus(cluster, topic)
        },
      }
    },
  })
}
