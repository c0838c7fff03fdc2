// Forwards timings and events from the log layer to the metrics and the logger.

import type { VirtualLogEvent } from '../../loglets/virtual-log/virtual-log.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { GatewayStats } from '../core/stats/stats.ts'
import type { LogStats } from '../metrics/log-stats.ts'

export interface LogObserver {
  synced(kind: string, ms: number): void
  replicated(kind: string, ms: number): void
  event(event: VirtualLogEvent): void
}

/** A produce request waits for fsync and replication, so these are also recorded as produce stages. */
export function createLogObserver(log: LogStats, gateway: GatewayStats): LogObserver {
  return {
    synced: (kind, ms) => {
      log.synced(kind, ms)
      gateway.stage('sync', ms / 1000)
    },
    replicated: (kind, ms) => {
      log.replicated(kind, ms)
      gateway.stage('replicate', ms / 1000)
    },
    event: event => log.event(event),
  }
}

export function reportEvent(
  event: VirtualLogEvent,
  observer: LogObserver,
  logger: BrokerLogger,
): void {
  observer.event(event)
  if (event.type === 'reconfigured')
    logger.info(
      {
        reason: event.reason,
        from: event.from.spec,
        to: event.to.spec,
        sealMs: event.sealMs,
        outcome: event.outcome,
      },
      'log reconfigured',
    )
  else if (event.type === 'unmarked')
    logger.warn(
      { index: event.segment.index, error: event.error.message },
      'cannot record the switch in the previous store, so a rollback of the metastore may go undetected',
    )
  else if (event.type === 'lost')
    logger.error({ from: event.from, to: event.to }, 'log positions are lost')
  else if (event.type === 'stuck')
    logger.error({ error: event.error.message }, 'a reconfiguration is stuck')
}
