// Draws the configuration of one seed. Each seed uses only some handlers, calls and faults (swarm testing), because a
// fault exempts jobs from some checks, and would otherwise hide the bugs that need a healthy system.

import type { Settings } from '../../../../broker/core/config/settings.ts'
import type { ClientOptions } from '../../../../client/index.ts'
import type { Rng } from '../../world.ts'

const behaviors = [
  'throw',
  'throwOnce',
  'reject',
  'hang',
  'progress',
  'txAck',
  'extend',
  'retryLater',
] as const
/** What a handler does with a job, besides taking time. */
export type Behavior = (typeof behaviors)[number] | 'return' | 'crash'

const speeds = ['instant', 'synchronous', 'slow', 'verySlow', 'uneven'] as const

const limits = {
  requests: { requestsInFlightMax: 8 },
  output: { outputBytesHigh: 4 << 10, outputBytesMax: 256 << 10, fetchBytesMax: 16 << 10 },
  rows: { jobsBytesMax: 16 << 10 },
  quotas: { quotaProducerByteRate: 20_000, quotaConsumerByteRate: 20_000, quotaRequestRate: 500 },
  log: {
    memoryLogletBytesMax: 16 << 20,
    logRetentionMs: 1000,
    retentionCheckIntervalMs: 1000,
    reclaimBytesMin: 1 << 20,
  },
  none: {},
} satisfies Record<string, Partial<Settings>>

export interface QueuePlan {
  readonly name: string
  /** `jobs.work`, `queue.run` or `for await`. */
  readonly api: 'jobs' | 'run' | 'loop'
  readonly speed: (typeof speeds)[number]
  readonly concurrency: number
  readonly attempts: number
  readonly lockMs: number
  readonly maxProcessingMs: number
  readonly hasDeadLetter: boolean
  /** The fraction of jobs that have an id. */
  readonly idRatio: number
}

export interface Plan {
  readonly queues: readonly QueuePlan[]
  readonly workers: number
  readonly behaviors: readonly Behavior[]
  readonly limit: keyof typeof limits
  readonly settings: Partial<Settings>
  readonly clientOptions: ClientOptions
  readonly latencyMs: number
}

export const backoff = { backoffMs: 500, maxBackoffMs: 2000 }

export function drawPlan(rng: Rng): Plan {
  const limit = rng.chance(0.5) ? 'none' : rng.pick(Object.keys(limits) as Plan['limit'][])
  const many = limit !== 'quotas' && rng.chance(0.05) ? 300 : 20
  const length = limit === 'requests' || many > 20 ? many : rng.pick([1, 2, 2, 3, 6])
  return {
    queues: Array.from({ length }, (_, i) => drawQueue(rng, `q${i}`, limit)),
    workers: length > 20 ? 1 : rng.pick([1, 2, 2, 3]),
    behaviors: ['return', ...subset(rng, behaviors, 0.5)],
    limit,
    settings: { ...limits[limit], numPartitions: rng.pick([1, 1, 3]) },
    clientOptions: rng.chance(0.3) ? { requestTimeoutMs: 5000, deliveryTimeoutMs: 6000 } : {},
    latencyMs: rng.pick([0.2, 2, 20]),
  }
}

function drawQueue(rng: Rng, name: string, limit: Plan['limit']): QueuePlan {
  // The short retention would delete the unfinished records of other topics.
  const api = limit === 'log' ? 'jobs' : rng.pick(['jobs', 'jobs', 'jobs', 'run', 'loop'] as const)
  return {
    name,
    api,
    speed: rng.pick(speeds),
    concurrency: api === 'loop' ? 1 : rng.pick([1, 4, 20]),
    attempts: rng.pick([1, 2, 5, 5]),
    lockMs: rng.pick([5000, 30_000]),
    maxProcessingMs: rng.pick([5000, 300_000]),
    hasDeadLetter: api === 'jobs' || rng.chance(0.7),
    idRatio: api === 'jobs' ? rng.pick([0, 0.5, 1]) : 0,
  }
}

export function drawDurationMs(rng: Rng, { speed }: QueuePlan): number {
  if (speed === 'instant') return 0
  if (speed === 'synchronous') return 2
  if (speed === 'slow') return 50 + rng.int(100)
  if (speed === 'verySlow') return 2000 + rng.int(2000)
  return rng.chance(0.05) ? 4000 : rng.int(5)
}

export function subset<T>(rng: Rng, items: readonly T[], probability: number): T[] {
  return items.filter(() => rng.chance(probability))
}
