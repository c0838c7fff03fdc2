// Notices the topics that a running group or queue no longer reads, and stores since when. Their offsets expire
// `offsetsRetentionMs` later (core/maintenance/sweeps.ts). Kafka counts from the last commit instead, but its consumers
// commit even without progress, whereas the SDK's last commit in a quiet topic may be of any age.

import { scanLimits, TimeSlicer } from '../../../wire/async/time-slice.ts'
import type { BrokerCore } from '../../core/api.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import { idleIf, type Task } from '../../core/host/background-tasks.ts'
import { groupStatusLevel } from '../../core/state/feature-level.ts'
import type { Group } from '../../core/state/groups/group.ts'
import { hasKnownSubscribers, hasSubscriber } from '../../core/state/groups/subscribers.ts'
import type { ShareGroup } from '../../core/state/share/share-group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../context.ts'

type Context = Pick<HandlerContext, 'broker' | 'logger' | 'settings' | 'shareWorkers'>

/**
 * Members with different topics stop one after another. So a stopped group has left a topic only if it had been running
 * without it for this long.
 */
export const leftForGoodMs = 600_000
const groupsPerRunMax = 500

export function leftTopicsTask(context: Context): Task {
  return {
    name: 'left-topics',
    consequence: 'the offsets of topics that groups have left do not expire',
    intervalMs: context.settings.groupSweepIntervalMs,
    run: () => markLeftTopics(context),
  }
}

async function markLeftTopics({ broker, logger, shareWorkers }: Context): Promise<unknown> {
  if (!broker.isLeader || !broker.levels.has(groupStatusLevel)) return idleIf(true)
  const changes = new Map<string, readonly number[]>()
  const compare = ({ name, leftAt }: Group | ShareGroup, left: readonly number[]): void => {
    const isSame = left.length === (leftAt?.size ?? 0) && left.every(id => leftAt?.has(id))
    if (!isSame && changes.size < groupsPerRunMax) changes.set(name, left)
  }
  const slicer = new TimeSlicer(broker.clock, scanLimits)
  for (const group of broker.groups()) {
    if (slicer.step(1 + group.offsets.size)) await slicer.next()
    const isRead = (topic: TopicState): boolean => hasSubscriber(group, topic)
    compare(
      group,
      hasKnownSubscribers(group) ? unread(broker, group, isRead) : leftForGood(broker, group),
    )
  }
  // A queue with a single topic cannot have left it, so most clusters need no requests.
  const queues = [...broker.shareGroups()].filter(
    queue =>
      queue.leftAt?.size ||
      (queue.topics.size > 1 && unread(broker, queue, () => false).length > 1),
  )
  const polled = queues.length === 0 ? undefined : await shareWorkers.polledTopics()
  for (const queue of polled?.isComplete ? queues : []) {
    if (slicer.step(1 + queue.partitions.size)) await slicer.next()
    const read = new Set(polled?.byGroup.get(queue.name))
    const isRunning = read.size > 0
    for (const { topicId, held } of queue.partitions.values()) if (held > 0) read.add(topicId)
    const isRead = ({ id }: TopicState): boolean => read.has(id)
    compare(queue, isRunning ? unread(broker, queue, isRead) : leftForGood(broker, queue))
  }
  await Promise.all(
    [...changes].map(([group, topics]) =>
      broker
        .propose({ type: 'markLeftTopics', group, topics })
        .catch(logUnexpected(logger, 'mark the topics that a group has left', unavailableCodes)),
    ),
  )
  // Workers come and go without the log.
  return idleIf(queues.length === 0 && changes.size === 0)
}

/** Omits internal and hidden topics, and the copies that the group has not used yet. */
function unread(
  broker: BrokerCore,
  group: Group | ShareGroup,
  isRead: (topic: TopicState) => boolean,
): readonly number[] {
  return [...('holdings' in group ? group.offsets : group.topics).keys()].filter(id => {
    const topic = broker.topicById(id)
    return topic !== undefined && !isRead(topic) && !broker.isInactiveIn(group, id)
  })
}

/** For a stopped group. A younger mark is dropped at the first run after the stop. */
function leftForGood({ now }: BrokerCore, { leftAt }: Group | ShareGroup): readonly number[] {
  return [...(leftAt ?? [])].flatMap(([id, since]) => (now - since >= leftForGoodMs ? id : []))
}
