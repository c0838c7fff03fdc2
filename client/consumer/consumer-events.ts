// Consumer events. An exception in a listener does not affect the consumer or other listeners.

import { isReplayTopicName } from '../../wire/topic-name.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { OwnedPartition } from './group-member.ts'

/** The events of {@link Consumer.on}, with the listener type of each. */
export interface ConsumerListener {
  /** Partitions were assigned to this member. */
  readonly assigned: (partitions: readonly OwnedPartition[]) => void
  /** Partitions are being revoked. They are committed and released once their in-flight work has finished. */
  readonly revoked: (partitions: readonly OwnedPartition[]) => void
  /** Partitions were reassigned to another member before this one released them. */
  readonly lost: (partitions: readonly OwnedPartition[]) => void
  /** A partition's lag in records, after each batch. It includes an offset jump only if that is below 2³². */
  readonly lag: (lag: TopicPartition & { readonly records: number }) => void
  /** A partition has records after `position` but has delivered none for `stalledAfterMs`. */
  readonly stalled: (
    stalled: TopicPartition & { readonly position: number; readonly end: number },
  ) => void
}

export class ConsumerEvents {
  /** True once an assignment has arrived, even an empty one. */
  hasAssignment = false
  readonly #listeners = new Map<keyof ConsumerListener, Set<(value: never) => void>>()

  on<T extends keyof ConsumerListener>(type: T, listener: ConsumerListener[T]): () => void {
    const set = this.#listeners.get(type) ?? new Set()
    this.#listeners.set(type, set)
    set.add(listener)
    return () => {
      set.delete(listener)
    }
  }

  /** True if the event has a listener. */
  has(type: keyof ConsumerListener): boolean {
    return (this.#listeners.get(type)?.size ?? 0) > 0
  }

  assigned(partitions: readonly OwnedPartition[]): void {
    this.hasAssignment = true
    if (visible(partitions).length > 0) this.#emit('assigned', visible(partitions))
  }

  revoked(partitions: readonly OwnedPartition[]): void {
    if (visible(partitions).length > 0) this.#emit('revoked', visible(partitions))
  }

  lost(partitions: readonly OwnedPartition[]): void {
    if (visible(partitions).length > 0) this.#emit('lost', visible(partitions))
  }

  lag({ topic, partition }: OwnedPartition, records: number): void {
    this.#emit('lag', { topic, partition, records: Math.max(0, records) % 2 ** 32 })
  }

  stalled({ topic, partition }: OwnedPartition, position: number, end: number): void {
    this.#emit('stalled', { topic, partition, position, end })
  }

  #emit<T extends keyof ConsumerListener>(
    type: T,
    value: Parameters<ConsumerListener[T]>[0],
  ): void {
    for (const listener of this.#listeners.get(type) ?? [])
      try {
        ;(listener as (value: unknown) => void)(value)
      } catch {
        // A listener's exception must not affect the consumer.
      }
  }
}

/** The application does not see the partitions of replay topics. */
function visible(partitions: readonly OwnedPartition[]): readonly OwnedPartition[] {
  return partitions.filter(({ topic }) => !isReplayTopicName(topic)).map(plain)
}

function plain({ topic, partition, generation }: OwnedPartition): OwnedPartition {
  return { topic, partition, generation }
}
