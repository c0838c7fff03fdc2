// What the service checks before it proposes a command for a table's topic.

import type { HandlerContext } from '../../service/context.ts'
import { rejectionError } from '../../service/propose.ts'
import type { TopicServiceHooks } from '../../service/topic-hooks.ts'
import { prepareBatches } from './prepare-batches.ts'
import { checkSnapshot } from './repair.ts'
import { checkTableChange, isTable, tableConfig } from './state/topic-rules.ts'

export function tableTopicHooks(context: HandlerContext): TopicServiceHooks {
  const { broker } = context
  return {
    owns: isTable,
    defaults: { partitions: 1, config: tableConfig },
    checkChange(command, topic) {
      const rejection = checkTableChange(command, topic)
      // It is not in the log, so it has not used up the producer's sequence number.
      if (rejection !== undefined) throw rejectionError({ ...rejection, decided: false })
    },
    prepareBatches: (batches, isAtomic) => prepareBatches(context, batches, isAtomic),
    checkSnapshot: () => checkSnapshot(broker),
  }
}
