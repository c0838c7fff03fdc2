// The last step of leave-storage.ts, once the data directory has the chain.

import { lastSegment } from '../../loglets/chain.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import type { Broker } from '../broker.ts'
import { awaitBackend, isOutage } from '../core/backends/await-backend.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { leftBucketReason } from './plan/facts.ts'

/** The name by which the bucket's metastore refers to its successor. */
export function directoryMetaStoreName(node: string): string {
  return `in the data directory of node ${node}`
}

/** Call it before the broker opens. The seal stops the appends of the bucket's brokers. */
export async function continueLocally(
  log: VirtualLog,
  spec: string,
  logger: BrokerLogger,
): Promise<void> {
  const reconfigure = (): Promise<unknown> =>
    log.reconfigure(lastSegment(log.chain).index, spec, leftBucketReason, { isRecovery: true })
  await awaitBackend(reconfigure, { clock: nodeClock, logger, shouldWait: isOutage })
}

/** Call it once the broker is open. A session from the bucket would otherwise remain the maintenance leader. */
export async function finishLeaving(
  log: VirtualLog,
  broker: Broker,
  logger: BrokerLogger,
): Promise<void> {
  await broker.endSessions(() => true)
  await log.annotate(chain => {
    const { location: _, ...local } = chain
    return { ...local, version: chain.version + 1 }
  })
  const hint = `run \`logloom log move all ${lastSegment(log.chain).spec}\` for the earlier records`
  logger.info({ hint }, 'the log has left the bucket')
}
