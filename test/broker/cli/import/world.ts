// What the parts of one scenario share.

import type { FuzzRandom } from '../../../support/fuzz/random.ts'
import type { ModelCluster } from './model-cluster.ts'
import type { Scheduler } from './scheduler.ts'

export interface World {
  readonly kafka: ModelCluster
  readonly clock: Scheduler
  readonly random: FuzzRandom
  /** Records that a state was reached. */
  readonly reach: (state: string) => void
  /** The end of the last batch that the broker has stored, by `TOPIC[PARTITION]`. */
  readonly storedEnds: Map<string, number>
  /** The topics for which SOURCE_CHANGED is a correct result. */
  readonly changed: Set<string>
  /** Connection errors, throttling and slow requests. */
  hasFaults: boolean
  /** Reported by each fetch. */
  fetchThrottleMs?: number
}
