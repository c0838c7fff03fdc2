// The brokers of the history and restores scenarios, and of their regressions.

import type { LogSpace } from '../../../broker/core/host/log-space.ts'
import { knobs } from '../../../loglets/knob.ts'
import { kafkaSettings } from '../kafka/kafka-scenarios.ts'
import type { RunResult } from '../log-scenario.ts'
import { bucketProvider, SimBucket } from '../mirror/sim-bucket.ts'
import { type ServiceOptions, simulateServices } from '../service/service-cluster.ts'
import { defaultPartitions } from './restores/topic-model.ts'

export const eraseIntervalMs = 12_000
export const tierTo = 'blocks://tier'

export interface Variant {
  readonly isStandalone: boolean
  readonly isTiered: boolean
  readonly erases: boolean
  /** With one, more entries have several commands. */
  readonly appendsInFlightMax: number
  /** A table writes its rows again after a forced trim, so these runs have none. */
  readonly forcesTrims: boolean
  /** The space of each broker's log, while it is limited. */
  space?: LogSpace | undefined
}

export function simulateHistory(
  seed: number,
  variant: Variant,
  workload: ServiceOptions['workload'],
): Promise<RunResult> {
  const { isStandalone, isTiered, erases, appendsInFlightMax } = variant
  // Otherwise the cleaner would measure this short log in too few steps.
  const marks = knobs.get('meter.markBytes') as { value: number }
  const { value } = marks
  marks.value = Math.min(value, 2000)
  return simulateServices(seed, {
    settings: {
      ...kafkaSettings,
      retentionCheckIntervalMs: 300,
      shared: !isStandalone,
      appendsInFlightMax,
      numPartitions: defaultPartitions,
      ...(isTiered && { tierTo, tierAfterMs: 1000, logSizeTargetPercent: 2000 }),
      ...(erases && { logEraseIntervalMs: eraseIntervalMs }),
    },
    machines: world => {
      const bucket = new SimBucket(world, 'tier')
      bucket.heal()
      const specs = ['native,replicas=1', 'native,replicas=1,segment.bytes=4096']
      return {
        ...(isStandalone ? { size: 1, specs } : { size: 3 }),
        providers: process => [bucketProvider(world, process, new Map([[tierTo, bucket]]))],
      }
    },
    space: () => variant.space,
    logLines: {
      'rejected a Kafka transaction': [],
      'scheduled jobs were deleted': [],
      'could not move a log segment to tiered storage': [],
    },
    workload,
  }).finally(() => {
    marks.value = value
  })
}
