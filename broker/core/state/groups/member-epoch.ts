// Which epochs a Kafka client with `group.protocol=consumer` may commit with (KIP-848, KIP-1251).
//
//   epoch    ──── outdated ────|──────── current ────────|──── never issued ────►
//                          epochFloor              generation + 1
//
// Kafka stores each member's epoch. Here a heartbeat hands out the group's generation + 1 without writing to the log,
// so every epoch since the member joined or last released partitions counts as current: it has lost nothing since.
// With a current epoch it may commit any partition. With an outdated one it may only commit partitions that it has
// owned ever since, which fences transactions that read a partition before it moved.

import { claimKey } from './claim.ts'
import type { ClassicOffset } from './commands.ts'
import type { Group, Member } from './group.ts'

/** The epoch that members get once they have nothing left to release. Epoch 0 is reserved for joining. */
export function groupEpochOf({ generation }: Pick<Group, 'generation'>): number {
  return generation + 1
}

/** The member's lowest current epoch; undefined if unknown, for example if it joined under an earlier release. */
export function epochFloorOf(group: Group, { epochFloor }: Member): number | undefined {
  return epochFloor === undefined ? undefined : Math.min(epochFloor, groupEpochOf(group))
}

export function mayCommitWith(
  group: Group,
  member: Member,
  epoch: number,
  offsets: readonly ClassicOffset[],
): boolean {
  if (epoch > groupEpochOf(group)) return false
  if (epoch >= (epochFloorOf(group, member) ?? groupEpochOf(group))) return true
  return offsets.every(([topicId, partition]) => {
    const claim = group.claims.get(claimKey(topicId, partition))
    return claim?.owner === member.id && claim.generation < epoch
  })
}
