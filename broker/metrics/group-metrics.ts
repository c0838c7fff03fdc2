// Consumer group and share group metrics (docs/reference/metrics.md). Only the broker with the oldest session exports
// replicated state, so that sums over brokers do not count it twice. Series are built at scrape time, so deleted groups
// disappear.

import type { BrokerCore } from '../core/api.ts'
import type { Series } from '../load/metric-registry.ts'
import { classicOwners } from '../service/groups/classic-groups.ts'
import { expiredRecords } from '../service/share/share-admin.ts'
import { claimKey } from '../state/groups/claim.ts'
import { memberCount } from '../state/groups/classic.ts'
import { committed, type Group, partitionsIn } from '../state/groups/group.ts'
import { holdersIn, type ShareGroup } from '../state/share/share-group.ts'
import type { SharePartition } from '../state/share/share-partition.ts'
import { type Families, type MetricSources, uncounted } from './families.ts'
import { groupLabel } from './group-label.ts'

/** A member counts as stalled if it has had unread records for this long without a commit. */
const stalledAfterMs = 300_000

type ShareCounter =
  | 'delivered'
  | 'redelivered'
  | 'acknowledged'
  | 'archived'
  | 'deadLettered'
  | 'expired'

export function groupMetrics(families: Families, options: MetricSources): void {
  const { broker, gateway, perPartition } = options
  const groups = (): Iterable<Group> => exported(broker.groups(), options)
  families.gauge(
    'logloom_consumer_group_lag_records',
    'Records after the committed offsets',
    ['group', 'topic'],
    () => topicLag(broker, groups(), 'records'),
  )
  families.gauge(
    'logloom_consumer_group_lag_seconds',
    'Age of the oldest uncommitted record',
    ['group', 'topic'],
    () => topicLag(broker, groups(), 'seconds'),
  )
  families.gauge(
    'logloom_consumer_group_partition_lag_records',
    'Records after the committed offset, per partition',
    ['group', 'topic', 'partition'],
    () => (perPartition ? partitionLag(broker, groups()) : []),
  )
  families.gauge(
    'logloom_consumer_group_members',
    'Group members, including disconnected ones until their session times out',
    ['group'],
    () => perGroup(groups(), memberCount),
  )
  families.gauge(
    'logloom_consumer_group_stalled_members',
    'Connected members that have lag but have not committed for 5 minutes',
    ['group'],
    () => perGroup(groups(), group => countStalled(broker, group)),
  )
  families.counter('logloom_consumer_group_rebalances_total', 'Group rebalances', ['group'], () =>
    perGroup(groups(), group => group.generation),
  )
  families.counterBy(
    'logloom_consumer_group_commits_total',
    'Offset commits accepted by this broker',
    'group',
    function* () {
      gateway.keepGroups(group => broker.group(group) !== undefined)
      for (const [group, count] of gateway.groupCommits) yield [groupLabel(group), count]
      for (const group of uncounted(broker.groups(), gateway.groupCommits, gateway.topicsMax))
        yield [groupLabel(group), 0]
    },
  )
}

export function shareGroupMetrics(families: Families, options: MetricSources): void {
  const { broker } = options
  const groups = (): Iterable<ShareGroup> => exported(broker.shareGroups(), options)
  families.gauge(
    'logloom_share_group_lag_records',
    'Unfinished records: new, in flight or awaiting redelivery',
    ['group', 'topic'],
    () =>
      sumByTopic(broker, groups(), (group, p) => broker.shareLag(group, p.topicId, p.partition)),
  )
  families.gauge(
    'logloom_share_group_held_records',
    'Records in flight: delivered but not yet acknowledged',
    ['group', 'topic'],
    () => sumByTopic(broker, groups(), (_, { held }) => held),
  )
  families.gauge('logloom_share_group_members', 'Members with records in flight', ['group'], () =>
    perGroup(groups(), group => holdersIn(group).size),
  )
  const sum = (name: string, help: string, counter: ShareCounter): void =>
    families.counter(name, help, ['group'], () =>
      perGroup(groups(), group => sumCounter(broker, group, counter)),
    )
  sum(
    'logloom_share_group_delivered_total',
    'Record deliveries since the group was created',
    'delivered',
  )
  sum('logloom_share_group_redelivered_total', 'Record redeliveries', 'redelivered')
  sum('logloom_share_group_acknowledged_total', 'Records acknowledged', 'acknowledged')
  sum('logloom_share_group_archived_total', 'Records dropped without a dead letter', 'archived')
  sum(
    'logloom_share_group_dead_lettered_total',
    'Records moved to a dead-letter topic',
    'deadLettered',
  )
  sum(
    'logloom_share_group_expired_total',
    'Records removed by retention or a trim before they were finished',
    'expired',
  )
}

/** Lag by group and topic: the number of uncommitted records, or the age of the oldest one in seconds. */
function* topicLag(
  broker: BrokerCore,
  groups: Iterable<Group>,
  unit: 'records' | 'seconds',
): Series<'group' | 'topic'> {
  for (const group of groups) {
    const byTopic = new Map<string, number>()
    for (const [topicId, partition] of partitionsIn(group)) {
      const topic = broker.topicById(topicId)?.name
      if (topic === undefined) continue
      const before = byTopic.get(topic) ?? 0
      const { offset } = committed(group, topicId, partition) ?? {}
      if (offset === undefined) byTopic.set(topic, before)
      else if (unit === 'records')
        byTopic.set(topic, before + broker.lagRecords(topicId, partition, offset))
      else byTopic.set(topic, Math.max(before, broker.lagMs(topicId, partition, offset) / 1000))
    }
    for (const [topic, value] of byTopic) yield [{ group: groupLabel(group.name), topic }, value]
  }
}

function* partitionLag(
  broker: BrokerCore,
  groups: Iterable<Group>,
): Series<'group' | 'topic' | 'partition'> {
  for (const group of groups) {
    const label = groupLabel(group.name)
    for (const [topicId, partition] of partitionsIn(group)) {
      const topic = broker.topicById(topicId)?.name
      const { offset } = committed(group, topicId, partition) ?? {}
      if (topic === undefined || offset === undefined) continue
      const lag = broker.lagRecords(topicId, partition, offset)
      yield [{ group: label, topic, partition: String(partition) }, lag]
    }
  }
}

function* perGroup<G extends Group | ShareGroup>(
  groups: Iterable<G>,
  pick: (group: G) => number,
): Series<'group'> {
  for (const group of groups) yield [{ group: groupLabel(group.name) }, pick(group)]
}

function countStalled(broker: BrokerCore, group: Group): number {
  const members = new Set<string>()
  const readings = classicOwners(broker, group)
  for (const [topicId, partition] of partitionsIn(group)) {
    const key = claimKey(topicId, partition)
    const reader = readings.get(key)?.member.id
    const owner = group.claims.get(key)?.owner ?? reader
    const last = committed(group, topicId, partition)
    if (owner === undefined || last === undefined || members.has(owner)) continue
    // Skip disconnected native members. Kafka members are live as long as they send heartbeats.
    if (reader === undefined && group.members.get(owner)?.session === undefined) continue
    const isIdle = Math.abs(broker.now - last.committedAt) >= stalledAfterMs
    if (isIdle && broker.lagMs(topicId, partition, last.offset) >= stalledAfterMs)
      members.add(owner)
  }
  return members.size
}

function sumCounter(broker: BrokerCore, group: ShareGroup, counter: ShareCounter): number {
  let sum = 0
  for (const partition of group.partitions.values()) {
    sum += counter === 'expired' ? expiredRecords(broker, partition) : partition[counter]
  }
  return sum
}

function* sumByTopic(
  broker: BrokerCore,
  groups: Iterable<ShareGroup>,
  count: (group: ShareGroup, partition: SharePartition) => number,
): Series<'group' | 'topic'> {
  for (const group of groups) {
    const byTopic = new Map<string, number>()
    for (const partition of group.partitions.values()) {
      const topic = broker.topicById(partition.topicId)?.name
      if (topic === undefined) continue
      byTopic.set(topic, (byTopic.get(topic) ?? 0) + count(group, partition))
    }
    for (const [topic, value] of byTopic) yield [{ group: groupLabel(group.name), topic }, value]
  }
}

/** The groups for which this broker exports series. */
function* exported<G>(groups: Iterable<G>, { broker, gateway }: MetricSources): Generator<G> {
  if (!broker.isOldest) return
  let remaining = gateway.topicsMax
  for (const group of groups) {
    if (remaining-- <= 0) return
    yield group
  }
}
