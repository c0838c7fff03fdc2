// Consumer group and share group metrics (docs/reference/metrics.md). Only the broker with the oldest session exports
// replicated state, so that sums over brokers do not count it twice. Series are built at scrape time, so deleted groups
// disappear. A bare `yield` lets the scrape pause (scans.ts).

import { replayedTopicName } from '../../wire/topic-name.ts'
import type { BrokerCore } from '../core/api.ts'
import { claimKey } from '../core/state/groups/claim.ts'
import { memberCount } from '../core/state/groups/classic.ts'
import type { Group } from '../core/state/groups/group.ts'
import type { ShareGroup } from '../core/state/share/share-group.ts'
import type { SharePartition } from '../core/state/share/share-partition.ts'
import type { Steps } from '../core/state/steps.ts'
import { labelCap, overflowLabel, type Series } from '../core/stats/metric-registry.ts'
import { type ClassicOwner, classicOwners } from '../service/groups/classic-groups.ts'
import { expiredRecords } from '../service/share/share-admin.ts'
import { type Families, type MetricSources, uncounted } from './families.ts'
import { groupLabel } from './group-label.ts'
import { bothExist, exportedGroups, exportedShareGroups, groupTopics, positions } from './scans.ts'

/** A member counts as stalled if it has had unread records for this long without a commit. */
const stalledAfterMs = 300_000

type ShareCounter =
  'delivered' | 'redelivered' | 'acknowledged' | 'archived' | 'deadLettered' | 'expired'

export function groupMetrics(families: Families, options: MetricSources): void {
  const { broker, gateway, perPartition } = options
  const groups = (): Iterable<Group> => exportedGroups(options)
  families.gauge(
    'logloom_consumer_group_lag_records',
    'Records after the committed offsets',
    ['group', 'topic'],
    () => topicLag(options, groups(), 'records'),
  )
  families.gauge(
    'logloom_consumer_group_lag_seconds',
    'Age of the oldest uncommitted record',
    ['group', 'topic'],
    () => topicLag(options, groups(), 'seconds'),
  )
  families.gauge(
    'logloom_consumer_group_expired_records',
    'Unread records that retention or a trim has deleted, until the group skips them',
    ['group'],
    () => perGroup(groups(), group => countExpired(broker, group)),
  )
  families.counter(
    'logloom_group_failures_total',
    'Failures of consumer groups and share groups that this broker has counted',
    ['group', 'type', 'kind'],
    function* () {
      gateway.groupFailures.keep(
        name => (broker.group(name) ?? broker.shareGroup(name)) !== undefined,
      )
      for (const [name, { type, byKind }] of Array.from(gateway.groupFailures.groups))
        for (const { kind, count } of byKind.values())
          yield [{ group: groupLabel(name), type, kind }, count]
    },
  )
  families.gauge(
    'logloom_consumer_group_partition_lag_records',
    'Records after the committed offset, per partition',
    ['group', 'topic', 'partition'],
    () => (perPartition ? partitionLag(options, groups()) : []),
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
  const groups = (): Iterable<ShareGroup> => exportedShareGroups(options)
  families.gauge(
    'logloom_share_group_lag_records',
    'Unfinished records: new, in flight or awaiting redelivery',
    ['group', 'topic'],
    () =>
      sumByTopic(options, groups(), (group, p) => broker.shareLag(group, p.topicId, p.partition)),
  )
  families.gauge(
    'logloom_share_group_held_records',
    'Records in flight: delivered but not yet acknowledged',
    ['group', 'topic'],
    () => sumByTopic(options, groups(), (_, { held }) => held),
  )
  families.gauge('logloom_share_group_members', 'Members with records in flight', ['group'], () =>
    perGroup(groups(), group => countHolders(broker, group)),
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
  sum(
    'logloom_share_group_archived_total',
    'Records dropped without being moved to a dead-letter topic',
    'archived',
  )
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

/** Lag by group and topic: the number of uncommitted records, or the age of the oldest in seconds, with replays. */
function* topicLag(
  { broker, gateway }: MetricSources,
  groups: Iterable<Group>,
  unit: 'records' | 'seconds',
): Series<'group' | 'topic'> {
  const topicLabel = labelCap(gateway.topicsMax)
  for (const group of groups) {
    const label = groupLabel(group.name)
    const replayTopics = broker.replayTopics(group.name)
    let others: number | undefined
    for (const [{ id, name }, partitions] of groupTopics(broker, group)) {
      const topic = topicLabel(name)
      // The lag of a consumer that has neither committed nor started is unknown.
      if (partitions.length === 0 && !replayTopics.has(name)) continue
      let lag = topic === overflowLabel ? (others ?? 0) : 0
      const replayId = replayTopics.get(name)?.id
      for (const each of replayId === undefined ? [id] : [id, replayId]) {
        for (const [partition, { offset }] of positions(
          broker,
          group,
          each,
          each === id ? partitions : undefined,
        )) {
          if (unit === 'records') lag += broker.lagRecords(each, partition, offset)
          else lag = Math.max(lag, broker.lagMs(each, partition, offset) / 1000)
          yield
        }
      }
      if (!bothExist(broker, group, id)) continue
      if (topic === overflowLabel) others = lag
      else yield [{ group: label, topic }, lag]
      yield
    }
    if (others !== undefined && broker.group(group.name) === group)
      yield [{ group: label, topic: overflowLabel }, others]
  }
}

function* partitionLag(
  { broker, gateway }: MetricSources,
  groups: Iterable<Group>,
): Series<'group' | 'topic' | 'partition'> {
  const topicLabel = labelCap(gateway.topicsMax)
  for (const group of groups) {
    const label = groupLabel(group.name)
    for (const [{ id, name: topic }, partitions] of groupTopics(broker, group)) {
      if (topicLabel(topic) !== topic) continue
      for (const [partition, { offset }] of positions(broker, group, id, partitions)) {
        const lag = broker.lagRecords(id, partition, offset)
        yield [{ group: label, topic, partition: String(partition) }, lag]
        yield
      }
    }
    yield
  }
}

function* perGroup<G extends Group | ShareGroup>(
  groups: Iterable<G>,
  pick: (group: G) => number | Steps<number>,
): Series<'group'> {
  for (const group of groups) {
    const value = pick(group)
    yield [{ group: groupLabel(group.name) }, typeof value === 'number' ? value : yield* value]
    yield
  }
}

function* countStalled(broker: BrokerCore, group: Group): Steps<number> {
  if (memberCount(group) === 0) return 0
  const stalled = new Set<string>()
  let classic: ReadonlyMap<string, ClassicOwner> | undefined
  const connectedOwner = (key: string): string | undefined => {
    const owner = group.claims.get(key)?.owner
    if (owner !== undefined && group.members.get(owner)?.session !== undefined) return owner
    // Classic members are live as long as they send heartbeats.
    classic ??= classicOwners(broker, group)
    return classic.get(key)?.member.id
  }
  for (const [{ id }, partitions] of groupTopics(broker, group)) {
    for (const [partition, { offset, since }] of positions(broker, group, id, partitions)) {
      const isIdle = Math.abs(broker.now - since) >= stalledAfterMs
      if (isIdle && broker.lagRecords(id, partition, offset) > 0) {
        const owner = connectedOwner(claimKey(id, partition))
        const isCandidate = owner !== undefined && !stalled.has(owner)
        if (isCandidate && broker.lagMs(id, partition, offset) >= stalledAfterMs) stalled.add(owner)
      }
      yield
    }
  }
  return stalled.size
}

function* countExpired(broker: BrokerCore, group: Group): Steps<number> {
  let sum = 0
  for (const [{ id }, partitions] of groupTopics(broker, group)) {
    for (const [partition] of positions(broker, group, id, partitions)) {
      sum += broker.expiredUnread(group, id, partition)
      yield
    }
  }
  return sum
}

function* countHolders(broker: BrokerCore, group: ShareGroup): Steps<number> {
  const holders = new Set<string>()
  yield* forEachPartition(broker, group, partition => {
    if (partition.held > 0) for (const holder of partition.holders()) holders.add(holder)
  })
  return holders.size
}

function* sumCounter(broker: BrokerCore, group: ShareGroup, counter: ShareCounter): Steps<number> {
  let sum = 0
  yield* forEachPartition(broker, group, partition => {
    sum += counter === 'expired' ? expiredRecords(broker, group, partition) : partition[counter]
  })
  return sum
}

function* sumByTopic(
  { broker, gateway }: MetricSources,
  groups: Iterable<ShareGroup>,
  count: (group: ShareGroup, partition: SharePartition) => number,
): Series<'group' | 'topic'> {
  const topicLabel = labelCap(gateway.topicsMax)
  for (const group of groups) {
    const sums = new Map<number, number>()
    yield* forEachPartition(broker, group, partition => {
      if (!broker.readsTopic(group, partition.topicId)) return
      const name = broker.deliveredTopic(partition.topicId)?.name
      const topicId =
        name === undefined ? undefined : broker.topicByName(replayedTopicName(name))?.id
      if (topicId !== undefined)
        sums.set(topicId, (sums.get(topicId) ?? 0) + count(group, partition))
    })
    if (broker.shareGroup(group.name) !== group) continue
    const label = groupLabel(group.name)
    for (const [topicId, sum] of sums) {
      const topic = broker.topicById(topicId)?.name
      if (topic !== undefined) yield [{ group: label, topic: topicLabel(topic) }, sum]
      yield
    }
  }
}

/** Visits the active partitions that the group has at the start, also those that are deleted meanwhile. */
function* forEachPartition(
  broker: BrokerCore,
  group: ShareGroup,
  visit: (partition: SharePartition) => void,
): Steps {
  for (const partition of Array.from(group.partitions.values())) {
    if (!broker.isInactiveIn(group, partition.topicId)) visit(partition)
    yield
  }
}
