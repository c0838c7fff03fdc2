// Describes how clients still use the source of an import.

import type { FinishedTopic } from './importer.ts'
import { nameOf, type SourceTopic } from './kafka-source.ts'
import type { SourceGroup } from './source-groups.ts'

export interface Observation {
  readonly topics: ReadonlyMap<string, SourceTopic>
  readonly groups: readonly SourceGroup[]
}

/** Empty if the source was idle. A group without members can still commit, as with Kafka's `assign`. */
export function activityBetween(before: Observation, after: Observation): readonly string[] {
  const topics = [...after.topics].flatMap(([name, { partitions }]) => {
    const earlier = before.topics.get(name)?.partitions
    if (partitions.some(({ end }, i) => end !== earlier?.[i]?.end))
      return `the topic ${name} has writes`
    return partitions.some(({ stable, end }) => stable < end)
      ? `the topic ${name} has an open transaction`
      : []
  })
  const earlier = new Map(
    before.groups.map(({ group, offsets }) => [group, JSON.stringify(offsets)]),
  )
  const groups = after.groups.flatMap(({ group, offsets, hasMembers, hasPendingOffsets }) => {
    if (hasMembers) return `the group ${group} has members`
    if (hasPendingOffsets) return `the group ${group} has offsets in an open transaction`
    return JSON.stringify(offsets) === earlier.get(group) ? [] : `the group ${group} has commits`
  })
  return [...topics, ...groups]
}

/** A node with stale metadata omits a topic, and no node lists a group while its coordinator changes. */
export function unlistedSince(before: Observation, after: Observation): readonly string[] {
  const groups = new Set(after.groups.map(({ group }) => group))
  return [
    ...[...before.topics.keys()].flatMap(name => (after.topics.has(name) ? [] : `topic ${name}`)),
    ...before.groups.flatMap(({ group }) => (groups.has(group) ? [] : `group ${group}`)),
  ].map(what => `the ${what} is no longer listed`)
}

/** What Kafka has beyond a finished import. */
export function uncopiedOf({ source, state }: FinishedTopic): readonly string[] {
  if (source.id !== state.sourceId) return [`${source.name} was recreated`]
  return source.partitions.flatMap(partition => {
    const end = state.partitions[partition.index]?.end ?? 0
    return partition.stable > end
      ? `${nameOf(partition)} from offset ${end} to ${partition.stable}`
      : []
  })
}
