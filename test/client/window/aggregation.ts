// The aggregation of the generated tests. A window's state lists its records, so any loss or repetition shows.
// It has only type imports, because worker.ts runs it with the built SDK.

import type { AggregateOptions, WindowDefinition } from '../../../client/index.ts'

export interface Plan {
  readonly topics: readonly string[]
  readonly partitions: number
  readonly window: WindowDefinition
  readonly graceMs: number
  readonly emit: 'close' | 'update'
  /** Keys and times are in the values, and a key occurs in all partitions. */
  readonly isShared: boolean
  readonly cacheBytes: number | undefined
}

export interface Event {
  readonly id: number
  readonly key: string
  readonly time: number
}

export function optionsOf(plan: Plan) {
  const { topics, window, graceMs, emit, isShared, cacheBytes } = plan
  const options: AggregateOptions<number[], unknown> = {
    groupId: 'g',
    sessionTimeoutMs: 2000,
    window,
    graceMs,
    emit,
    cacheBytes,
    key: isShared ? ({ value }) => (value as Event).key : undefined,
    time: isShared ? ({ value }) => (value as Event).time : undefined,
    initial: () => [],
    reduce: (ids, { value }) => (ids.push((value as Event).id), ids),
    merge: window.type === 'session' ? (earlier, later) => [...earlier, ...later] : undefined,
    output: 'results',
    onLate: ({ value }, tx) => tx.send('late', { value: String((value as Event).id) }),
  }
  return { ...options, topics, as: 'json' as const }
}
