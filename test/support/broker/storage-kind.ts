// Gets a topic's batches into sorted files quickly, and shows where a reader will find them.

import type { RunningBroker } from '../../../broker/index.ts'
import { lowerLimits } from '../../simulation/lowered-limits.ts'
import { until } from '../until.ts'

export type StorageKind = 'the tail cache' | 'unsorted storage' | 'sorted files'

/** Shortens the sorter's waits until it is disposed. Unlike `lowerKnobs`, it works in `beforeAll`. */
export function sortSoon(): Disposable {
  return { [Symbol.dispose]: lowerLimits({ 'sort.pollMs': 10, 'sort.idleMs': 50 }) }
}

/** Waits until the middle of the topic's last partition is in that storage. */
export async function untilStoredIn(
  { broker }: RunningBroker,
  topic: string,
  kind: StorageKind,
): Promise<void> {
  await until(() => {
    const state = broker.topicByName(topic)?.partitions.at(-1)
    const found = state && broker.plannedReads.uncachedAt(state, state.next >> 1)
    if (found === undefined) return state !== undefined && kind === 'the tail cache'
    return kind === (found.isSorted ? 'sorted files' : 'unsorted storage')
  })
}
