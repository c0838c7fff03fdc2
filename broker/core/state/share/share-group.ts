// The state of a share group: its topics, rules and partitions.

import type { GroupStatus } from '../groups/group-status.ts'
import type { DeliveryRules } from './delivery.ts'
import type { SharePartition } from './share-partition.ts'

/** Recent deliveries, the oldest first. */
export type RateWindow = readonly (readonly [time: number, count: number])[]

export interface ShareGroup extends DeliveryRules, GroupStatus {
  readonly id: number
  readonly name: string
  readonly topics: Set<number>
  /** By `topicPartitionKey`. */
  readonly partitions: Map<string, SharePartition>
  deliveryCountLimit: number
  keepsDead: boolean
  /**
   * The names of the topics that its workers have asked for, the latest last. If the group does not read such a topic,
   * the topic is newer than the subscription, and the group must read all of it.
   */
  subscribed: readonly string[]
  /** Whether the latest records went to a Kafka client, at `safeDefaultsLevel`. */
  isKafka: boolean
  /** Log time of the last request, ms. */
  usedAt: number
  /** By topic id, for the topics that have had a rate limit. */
  rateWindows?: Map<number, RateWindow>
  /** The ids of the copies that it has opened, fetched from or been reset in (topics/copies.ts). */
  usedCopies?: Set<number>
  /** Increases with each offset reset. Not part of the replicated state. */
  resets: number
}

export const topicPartitionKey = (topicId: number, partition: number): string =>
  `${topicId}/${partition}`

/** The number of locked records per member. */
export function holdersIn(group: ShareGroup): ReadonlyMap<string, number> {
  const holders = new Map<string, number>()
  for (const partition of group.partitions.values()) {
    // This skips most partitions of a large group.
    if (partition.held === 0) continue
    for (const holder of partition.holders()) holders.set(holder, (holders.get(holder) ?? 0) + 1)
  }
  return holders
}

/** The earliest log time at which a lock or delay of the group may end, ms. */
export function dueOf(group: ShareGroup): number {
  let due = Number.POSITIVE_INFINITY
  for (const partition of group.partitions.values()) due = Math.min(due, partition.due)
  return due
}
