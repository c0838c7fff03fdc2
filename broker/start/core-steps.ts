// The steps of open-core.ts that differ between the ways in which a broker starts, and their two usual forms.

import type { Chain } from '../../loglets/chain.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { retry } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import { awaitBackend, isOutage } from '../backends/await-backend.ts'
import type { OpenBackends } from '../backends/open-backends.ts'
import { Broker } from '../broker.ts'
import type { ClusterNodeOptions } from '../cluster/cluster-node.ts'
import type { ClusterConfig } from '../cluster/cluster-settings.ts'
import type { BrokerOptions } from '../engine/broker-options.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Core, CoreOptions } from './open-core.ts'
import { type OpenLog, type OpenLogOptions, openLog } from './open-log.ts'
import type { ObjectCheck } from './plan/facts.ts'

export interface CoreSteps extends Pick<ClusterNodeOptions, 'onLogMoved'> {
  /** The cluster node to start. A standalone or read-only broker has none. */
  readonly config?: ClusterConfig | undefined
  /** The chain of the standalone log that the node imports. */
  readonly imported?: Chain | undefined
  /** What the plan has found, if no step has changed the log since. */
  readonly objects?: ObjectCheck
  readonly openLog: (options: OpenLogOptions, backends: OpenBackends) => Promise<OpenLog>
  readonly beforeBroker?: (log: VirtualLog, options: CoreOptions) => Promise<void>
  readonly openBroker: (options: BrokerOptions, logger: BrokerLogger) => Promise<Broker>
  /** It runs before clients are served. */
  readonly finish?: (core: Core, options: CoreOptions) => Promise<void>
}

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
