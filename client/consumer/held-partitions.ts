// The partitions that a group member holds: those that are assigned to it, and those that it is still releasing.

import { LogloomError } from '../../wire/index.ts'
import { partitionKey } from '../base/positions.ts'
import { type TopicOrName, unwrapTopic } from '../base/topic.ts'
import { nonNegativeInteger } from '../base/validate-number.ts'
import type { HeldPartition } from './held-partition.ts'

export class HeldPartitions {
  /** By `partitionKey`. Only the rebalancer adds and removes partitions. */
  readonly byKey = new Map<string, HeldPartition>()
  readonly #groupId: string

  constructor(groupId: string) {
    this.#groupId = groupId
  }

  get all(): readonly HeldPartition[] {
    return [...this.byKey.values()]
  }

  /** Those that the application sees: no replay partitions, and none that is being revoked. */
  get assigned(): readonly HeldPartition[] {
    return this.all.filter(({ isReplay, revoking }) => !revoking && !isReplay)
  }

  /** False once it has been lost or released, even if the partition has been assigned again. */
  has(held: HeldPartition): boolean {
    return this.byKey.get(held.key) === held
  }

  /** @throws STALE_GENERATION if it is not held; INVALID_REQUEST */
  find(given: TopicOrName, partition: number): HeldPartition {
    const topic = unwrapTopic(given)
    const [held] = this.matching(topic, partition)
    if (held !== undefined) return held
    throw staleGeneration(
      `this member of group ${this.#groupId} is not assigned ${topic}[${partition}]`,
      { topic, partition },
    )
  }

  /** @throws INVALID_REQUEST for an invalid partition number, which would silently match nothing */
  matching(given: TopicOrName, partition: number | undefined): readonly HeldPartition[] {
    const topic = unwrapTopic(given)
    if (partition === undefined) return this.all.filter(held => held.topic === topic)
    nonNegativeInteger('partition', partition)
    const held = this.byKey.get(partitionKey({ topic, partition }))
    return held === undefined ? [] : [held]
  }
}

export function staleGeneration(message: string, details?: LogloomError['details']): LogloomError {
  return new LogloomError('STALE_GENERATION', message, details)
}
