// A claim tracks a partition's current owner and target owner within a group.

import type { TopicIdPartition } from '../topics/topics.ts'

export interface Claim extends TopicIdPartition {
  /** The member that may consume and commit. Set through `Holdings`. */
  owner: string | undefined
  /** The group generation in which the owner acquired it. */
  generation: number
  /** The member that should own it. Set through `Holdings`. */
  target: string | undefined
  /** Log time at which it was revoked, ms. */
  revokedAt: number | undefined
}

export const claimKey = (topicId: number, partition: number): string => `${topicId}/${partition}`
