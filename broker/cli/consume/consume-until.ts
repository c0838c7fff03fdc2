// Determines where `logloom consume --until` stops in each partition.
//
// Guarantees: every record before the stop offset is printed, and none after it. A finished partition does not block
// the others. If the stop time is in the future, the command waits for it.

import { setTimeout } from 'node:timers/promises'
import { formatResumeToken } from '../../../client/base/positions.ts'
import type { Client, Position, ReadBatch } from '../../../client/index.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { ConsumeOptions } from './consume-options.ts'

/** Timer delays cannot exceed 2^31 - 1. */
const delayMaxMs = 2 ** 30
const pollMs = 500
const keyOf = (topic: string, partition: number): string => `${topic}-${partition}`

/** Tracks the stop offset and the read position of each partition. */
export class StopOffsets {
  readonly #positions = new Map<string, Position>()
  #endOf: ((key: string) => number | undefined) | undefined

  /** Sets the stop offsets once they are known. */
  resolve(endOf: (key: string) => number | undefined): void {
    this.#endOf = endOf
  }

  begin(positions: readonly Position[]): void {
    for (const position of positions)
      this.#positions.set(keyOf(position.topic, position.partition), position)
  }

  /** Resumes after the last batch. */
  get resumeToken(): string {
    const byTopic = (a: Position, b: Position): number => a.topic.localeCompare(b.topic)
    return formatResumeToken([...this.#positions.values()].sort(byTopic))
  }

  /** Advances the position and returns the records before the stop offset. */
  take<R extends { readonly offset: number }>(
    batch: Pick<ReadBatch<unknown, unknown>, 'topic' | 'partition' | 'next'> & {
      readonly records: readonly R[]
    },
  ): readonly R[] {
    const { topic, partition, next } = batch
    const key = keyOf(topic, partition)
    this.#positions.set(key, { ...this.#positions.get(key), topic, partition, next })
    const end = this.#endOf?.(key)
    return end === undefined ? batch.records : batch.records.filter(({ offset }) => offset < end)
  }

  get areReached(): boolean {
    const endOf = this.#endOf
    if (endOf === undefined) return false
    for (const [key, { next }] of this.#positions) if (next < (endOf(key) ?? 0)) return false
    return true
  }
}

/** Fetches the topics' current end offsets. The lookup returns undefined for partitions added later. */
export async function currentEnds(
  client: Client,
  topics: readonly string[],
): Promise<(topic: string, partition: number) => number | undefined> {
  const ends = new Map<string, number>()
  for (const topic of topics)
    for (const { partition, offset } of await client.admin().listOffsets(topic, 'end'))
      ends.set(keyOf(topic, partition), offset)
  return (topic, partition) => ends.get(keyOf(topic, partition))
}

/** True if all records to read already exist, so the reader can also stop at the current end. */
export function isInPast(until: ConsumeOptions['until']): boolean {
  if (typeof until === 'number' || until === undefined) return false
  return typeof until === 'string' || !('timestamp' in until) || until.timestamp <= Date.now()
}

/** Resolves the stop offsets, first waiting for the stop time if it is in the future. */
export async function resolveStopOffsets(
  ends: StopOffsets,
  client: Client,
  topics: readonly string[],
  { until, partition }: ConsumeOptions,
  asOf: number | undefined,
  signal: AbortSignal,
): Promise<void> {
  if (until === undefined) return
  if (typeof until === 'number') {
    ends.resolve(() => until)
    return
  }
  if (typeof until === 'object' && 'timestamp' in until) await sleepUntil(until.timestamp, signal)
  if (signal.aborted) return
  const found = new Map<string, number>()
  const o = withoutUndefined({ partition, asOf })
  for (const topic of topics)
    for (const each of await client.admin().listOffsets(topic, until, o))
      found.set(keyOf(topic, each.partition), each.offset)
  ends.resolve(key => found.get(key))
}

/** With an offset as the stop position, waits until each partition has reached it. */
export async function waitForOffset(
  client: Client,
  topics: readonly string[],
  { until, partition }: ConsumeOptions,
  signal: AbortSignal,
): Promise<void> {
  if (typeof until !== 'number') return
  for (const topic of topics) {
    while (!signal.aborted) {
      const ends = await client.admin().listOffsets(topic, 'end', withoutUndefined({ partition }))
      if (ends.every(({ offset }) => offset >= until)) break
      await sleepUntil(Date.now() + pollMs, signal)
    }
  }
}

async function sleepUntil(atMs: number, signal: AbortSignal): Promise<void> {
  for (
    let remaining = atMs - Date.now();
    remaining > 0 && !signal.aborted;
    remaining = atMs - Date.now()
  )
    await setTimeout(Math.min(remaining, delayMaxMs), undefined, { signal }).catch(() => {})
}
