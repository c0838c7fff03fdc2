// How a standalone broker and a cluster node open their log and state. executors.ts adds the steps of each plan.

import { retry } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import { Broker } from '../broker.ts'
import type { ClusterConfig } from '../cluster/cluster-settings.ts'
import { awaitBackend, isOutage } from '../core/backends/await-backend.ts'
import type { BrokerOptions } from '../core/engine/broker-options.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { CoreSteps } from './open-core.ts'
import { openLog } from './open-log.ts'

const stateRetryMs = 500

export const standaloneSteps: CoreSteps = {
  openLog,
  openBroker: options =>
    awaitBackend(() => Broker.open(options), { ...options, shouldWait: isOutage }),
}

export function nodeSteps(config: ClusterConfig | undefined): CoreSteps {
  return { config, openLog, openBroker: openNode }
}

/** A node that was down during a trim must copy the state from another node, so it waits until one is up. */
export function openNode(options: BrokerOptions, logger: BrokerLogger): Promise<Broker> {
  const logThrottle = new LogThrottle(options.clock)
  return retry(() => Broker.open(options), {
    backoff: { baseMs: stateRetryMs, maxMs: stateRetryMs },
    sleep: ms => options.clock.sleep(ms),
    shouldRetry: error => {
      options.fence?.signal.throwIfAborted()
      if (!(error instanceof LogloomError) || error.code !== 'STATE_BEHIND') return false
      const fields = { code: error.code, error: error.message }
      if (logThrottle.isDue) logger.warn(fields, 'waiting for a node with a recent checkpoint')
      return true
    },
  })
}
