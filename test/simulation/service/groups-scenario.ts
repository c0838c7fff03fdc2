// A consumer group and a queue on one topic, through the protocol.

import type { RunResult } from '../log-scenario.ts'
import { ConsumerGroup } from './consumer-group.ts'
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
        verify: async () => {
          await model.verify()
          await consumers.verify()
          await queue.verify()
        },
      }
    },
  })
}
