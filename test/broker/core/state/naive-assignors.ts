// Naive assignors that check each member for each partition, as a reference for the broker's incremental ones.

import type { Assignor } from '../../../../broker/core/state/groups/group.ts'
export interface Subscriber {
  readonly id: string
  readonly topics: ReadonlySet<number>
}

export interface Partition {
  readonly topicId: number
  readonly partition: number
  readonly key: string
  /** Its current target or owner. */
  readonly current: string | undefined
}

/** Member id by partition key. */
export type Assignment = ReadonlyMap<string, string>

export function assign(
  assignor: Assignor,
  subscribers: readonly Subscriber[],
  partitions: readonly Partition[],
  keepsLowest = false,
): Assignment {
  if (assignor === 'range') return range(subscribers, partitions)
  if (assignor === 'roundrobin') return roundRobin(subscribers, partitions)
  return sticky(subscribers, partitions, keepsLowest)
}

/** Assigns consecutive partitions per topic. The first members get one extra each. */
function range(subscribers: readonly Subscriber[], partitions: readonly Partition[]): Assignment {
  const given = new Map<string, string>()
  for (const [topicId, ofTopic] of groupByTopic(partitions)) {
    const eligible = subscribers.filter(({ topics }) => topics.has(topicId))
    const least = Math.floor(ofTopic.length / eligible.length)
    const more = ofTopic.length % eligible.length
    let at = 0
    eligible.forEach(({ id }, i) => {
      for (let n = least + (i < more ? 1 : 0); n > 0; n--)
        given.set((ofTopic[at++] as Partition).key, id)
    })
  }
  return given
}

/** Assigns all partitions in rotation. */
function roundRobin(
  subscribers: readonly Subscriber[],
  partitions: readonly Partition[],
): Assignment {
  const given = new Map<string, string>()
  let nextRank = 0
  for (const { topicId, key } of partitions)
    for (let step = 0; step < subscribers.length; step++) {
      const { id, topics } = subscribers[(nextRank + step) % subscribers.length] as Subscriber
      if (!topics.has(topicId)) continue
      given.set(key, id)
      nextRank = (nextRank + step + 1) % subscribers.length
      break
    }
  return given
}

/**
 * Keeps existing owners, assigns free partitions to the least loaded members, and moves others only to even out the
 * load.
 */
function sticky(
  subscribers: readonly Subscriber[],
  partitions: readonly Partition[],
  keepsLowest: boolean,
): Assignment {
  const given = new Map<string, string>()
  const loads = new Map(subscribers.map(({ id }) => [id, 0]))
  const byId = new Map(subscribers.map(subscriber => [subscriber.id, subscriber]))
  const load = (id: string): number => loads.get(id) as number
  const give = ({ key }: Partition, id: string): void => {
    const before = given.get(key)
    if (before !== undefined) loads.set(before, load(before) - 1)
    given.set(key, id)
    loads.set(id, load(id) + 1)
  }
  const leastLoaded = ({ topicId }: Partition): string | undefined => {
    let best: string | undefined
    for (const { id, topics } of subscribers)
      if (topics.has(topicId) && (best === undefined || load(id) < load(best))) best = id
    return best
  }
  for (const partition of partitions)
    if (
      partition.current !== undefined &&
      byId.get(partition.current)?.topics.has(partition.topicId) === true
    )
      give(partition, partition.current)
  for (const partition of partitions) {
    const assignee = given.has(partition.key) ? undefined : leastLoaded(partition)
    if (assignee !== undefined) give(partition, assignee)
  }
  // Each move reduces the sum of the squared loads, so the loop terminates.
  for (let moved = true; moved; ) {
    moved = false
    for (const partition of keepsLowest ? partitions.toReversed() : partitions) {
      const holder = given.get(partition.key)
      const assignee = leastLoaded(partition)
      if (holder === undefined || assignee === undefined || load(holder) - load(assignee) < 2)
        continue
      give(partition, assignee)
      moved = true
    }
  }
  return given
}

function groupByTopic(partitions: readonly Partition[]): Map<number, Partition[]> {
  const byTopic = new Map<number, Partition[]>()
  for (const partition of partitions) {
    const list = byTopic.get(partition.topicId)
    if (list === undefined) byTopic.set(partition.topicId, [partition])
    else list.push(partition)
  }
  return byTopic
}
