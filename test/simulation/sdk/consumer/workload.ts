// The topics of a consumer model run: which records exist, and what their handlers do.

import type { Client } from '../../../../client/index.ts'
import type { Rng } from '../../world.ts'

export interface PlannedRecord {
  readonly offset: number
  readonly key: string | null
  /** How long each handler call takes. */
  readonly ms: number
  readonly isSynchronous: boolean
  /** How many calls of a delivery throw. */
  readonly failures: number
  readonly writtenAt: number
}

export interface Partition {
  readonly topic: string
  readonly partition: number
  readonly name: string
  readonly valueBytes: number
  /** The number of distinct keys; 0 for records without a key. */
  readonly keys: number
  readonly handler: keyof typeof handlers
  readonly records: PlannedRecord[]
}

type Behavior = Partial<Pick<PlannedRecord, 'ms' | 'isSynchronous' | 'failures'>>

export const handlerMsMax = 2000
export const synchronousMs = 3

const handlers = {
  empty: () => ({}),
  synchronous: () => ({ ms: synchronousMs, isSynchronous: true }),
  slow: rng => ({ ms: 50 + rng.int(100) }),
  uneven: rng => ({ ms: rng.chance(0.03) ? handlerMsMax : 5 }),
  failing: rng => ({ ms: 40, failures: rng.chance(0.06) ? rng.pick([1, 2, Infinity]) : 0 }),
} satisfies Record<string, (rng: Rng) => Behavior>

export async function createTopics(rng: Rng, client: Client): Promise<Partition[]> {
  const all: Partition[] = []
  for (let i = 2 + rng.int(3); i > 0; i--) {
    const topic = `t${i}`
    const partitions = rng.pick([1, 1, 2, 4, 12])
    const shape = {
      valueBytes: rng.pick([10, 1000, 20_000]),
      keys: rng.pick([0, 1, 3, 1000]),
      handler: rng.pick(Object.keys(handlers) as Partition['handler'][]),
    }
    await client.admin().createTopic(topic, { partitions })
    for (let partition = 0; partition < partitions; partition++) {
      all.push({ topic, partition, name: `${topic}[${partition}]`, ...shape, records: [] })
    }
  }
  return all
}

/** Plans more records. @returns the entries to send */
export function planRecords(rng: Rng, target: Partition, count: number, writtenAt: number) {
  const { topic, partition, keys, records, handler, valueBytes } = target
  const hotRecords = rng.pick([0, count * 0.8])
  return Array.from({ length: count }, (_, i) => {
    const key = keys === 0 ? null : `k${i < hotRecords ? 0 : rng.int(keys)}`
    const behavior = { ms: 0, isSynchronous: false, failures: 0, ...handlers[handler](rng) }
    records.push({ offset: records.length, key, writtenAt, ...behavior })
    return { topic, partition, key, value: new Uint8Array(valueBytes) }
  })
}
