// Stores the Kafka node ids of new nodes in the chain (kafka/node-ids.ts). Each broker does so, which also brings its
// own chain up to date. It makes no request while all nodes have an id.

import { sleepUnless } from '../../wire/async/abortable.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { withNodeIds } from '../kafka/node-ids.ts'
import type { Core } from './open-core.ts'

const checkMs = 500

/** Runs until the signal is aborted. Never rejects. */
export async function storeNodeIds(
  { broker, cluster, log }: Core,
  logger: BrokerLogger,
  signal: AbortSignal,
): Promise<void> {
  const logThrottle = new LogThrottle(broker.clock)
  if (cluster === undefined) return
  while (!signal.aborted) {
    const nodes = cluster.membership.nodes().map(({ node }) => node)
    if (withNodeIds(log.chain, nodes) !== log.chain)
      await log
        .annotate(chain => withNodeIds(chain, nodes))
        .catch(({ message }: Error) => {
          if (!signal.aborted && logThrottle.isDue)
            logger.warn({ error: message }, 'cannot store the Kafka node ids; retrying')
        })
    await sleepUnless(broker.clock, checkMs, signal)
  }
}
