// The heap that the parts of a consumer group take (heap-size.ts).

import { heapWeights, sizeOf } from '../heap-size.ts'
import type { ClassicArrangement, ClassicMemberRow } from './classic.ts'
import { rowOf } from './classic.ts'
import type { Group, Member } from './group.ts'
import type { SubscriptionHistory } from './subscription-history.ts'

const sizes = new WeakMap<ClassicArrangement | SubscriptionHistory, number>()

export function offsetBytes(metadata: string): number {
  return heapWeights.offset + sizeOf(metadata)
}

export function memberBytes({
  topics,
  pattern,
  client,
}: Pick<Member, 'topics' | 'client'> & { readonly pattern?: string | undefined }): number {
  const strings = sizeOf(topics) + sizeOf(pattern) + sizeOf(client)
  return heapWeights.member + topics.length * heapWeights.subscription + strings
}

/** The group's coordinator has a second copy. */
export function classicMembersBytes(rows: readonly ClassicMemberRow[]): number {
  return rows.length * heapWeights.member + (rows.length > 0 ? 2 * sizeOf(rows) : 0)
}

/** A group's assignment, status and the history of its subscriptions. Its members are in {@link memberBytes}. */
export function assignmentBytes({ claims, classic, history, starts, lastError }: Group): number {
  const classicBytes =
    classic &&
    sizes.getOrInsertComputed(classic, () =>
      classicMembersBytes([...classic.members.values()].map(rowOf)),
    )
  const historyBytes = history && sizes.getOrInsertComputed(history, () => sizeOf(history))
  const statusBytes = (starts?.size ?? 0) * heapWeights.claim + (lastError ? sizeOf(lastError) : 0)
  return claims.size * heapWeights.claim + statusBytes + (classicBytes ?? 0) + (historyBytes ?? 0)
}
