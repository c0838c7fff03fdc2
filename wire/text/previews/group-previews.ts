// Previews of deleting a group and of resetting its offsets.

import type {
  GroupDescription,
  OffsetReset,
  ShareGroupDescription,
} from '../../responses/groups.ts'
import type { PartitionOffset } from '../../responses/positions.ts'
import { formatList } from '../list.ts'
import { pluralize } from '../plural.ts'
import type { Preview } from './preview.ts'

type Group = GroupDescription | ShareGroupDescription

/** The partitions in which the group has a position. */
export function committedPartitions(
  group: Group,
): readonly { readonly topic: string; readonly lag: number | null }[] {
  return group.type === 'share'
    ? group.partitions
    : group.partitions.filter(({ offset }) => offset !== null)
}

export function previewGroupDeletion(description: Group): Preview {
  const { group, members } = description
  const partitions = committedPartitions(description)
  const topics = [...new Set(partitions.map(({ topic }) => topic))]
  const lag = partitions.reduce((sum, each) => sum + (each.lag ?? 0), 0)
  const where = topics.length === 0 ? '' : ` of ${formatList(topics)} (lag ${lag})`
  const effects = [
    `This deletes group ${group} and its offsets for ${pluralize(partitions.length, 'partition')}${where}, ` +
      'but no records.',
  ]
  if (members.length > 0)
    effects.push(`It has ${pluralize(members.length, 'member')}, which must stop first.`)
  return { fields: { group, offsets: partitions.length }, effects, recovery: 'event' }
}

export function previewReset(group: string, offsets: readonly OffsetReset[]): Preview {
  const moved = offsets.filter(({ from, to }) => from !== to)
  let [reread, skipped] = [0, 0]
  for (const { from, to, skipped: missing = 0 } of moved) {
    if (from === null) continue
    if (to < from) reread += from - to - missing
    else skipped += to - from - missing
  }
  const results = [
    ...(skipped > 0 ? [`skip ${pluralize(skipped, 'record')}`] : []),
    ...(reread > 0 ? [`read ${pluralize(reread, 'record')} again`] : []),
  ]
  return {
    fields: { group, reread, skipped },
    effects: [
      `This moves the offsets of group ${group} in ${pluralize(moved.length, 'partition')}.`,
      ...(results.length > 0 ? [`The group will ${results.join(', and ')}.`] : []),
    ],
    recovery: 'event',
    isMinor: moved.length === 0,
  }
}

export function previewOffsetDeletion(group: string, offsets: readonly PartitionOffset[]): Preview {
  const topics = formatList([...new Set(offsets.map(({ topic }) => topic))])
  return {
    fields: { group, offsets: offsets.length },
    effects:
      offsets.length === 0
        ? [`Group ${group} has no offsets there.`]
        : [
            `This deletes the offsets of group ${group} for ${pluralize(offsets.length, 'partition')} ` +
              `of ${topics}, but no records.`,
            'If the group subscribes again, it starts as in a topic that is new to it.',
          ],
    recovery: 'event',
    isMinor: offsets.length === 0,
  }
}
