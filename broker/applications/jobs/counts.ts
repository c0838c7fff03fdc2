// Finds the job queues, and counts their jobs from the share group and the counters, without reading records.

import { rangeOfPrefix } from '../../../wire/bytes/key-range.ts'
import {
  failedTopicName,
  type JobQueueListing,
  jobsConfigKey,
  pausedConfigKey,
  workersGroupName,
} from '../../../wire/jobs.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { SharePartition } from '../../core/state/share/share-partition.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../core/state/trusted-frame.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { isFailedTopic } from './open.ts'
import { resolvedFrom } from './state/failed-jobs.ts'
import { readLimit } from './state/limit.ts'
import { jobState } from './state/machine.ts'
import { type Cancellation, type SkippedRange, sectionKey, sections } from './state/rows.ts'
import { skippedAfter } from './state/skipped-records.ts'

const scannedCancellationsMax = 500
/** Per queue. Only after a reset of their group are skipped ranges ahead of the workers. */
const scannedRangesMax = 1000

/** The topics that `client.jobs` has created or worked on, or that have rows. */
export function* jobTopics(broker: ApplicationBroker): Generator<TopicState> {
  const { store } = broker.machineOf(jobState)
  for (const topic of broker.topics()) {
    const role = topic.config[jobsConfigKey]
    if (role === 'failed') continue
    if (role === 'true' || store.counters(topic.id).bytes > 0 || failedTopicOf(broker, topic))
      yield topic
  }
}

export function failedTopicOf(
  broker: ApplicationBroker,
  { name }: TopicState,
): TopicState | undefined {
  const failed = broker.topicByName(failedTopicName(name))
  return isFailedTopic(failed) ? failed : undefined
}

/** Undefined until a worker has started. */
export function workersPartition(
  broker: ApplicationBroker,
  { id, name }: TopicState,
  partition: number,
): SharePartition | undefined {
  return broker.shareGroup(workersGroupName(name))?.partitions.get(topicPartitionKey(id, partition))
}

/** The jobs that were replaced or cancelled while they ran, and wait again. Such records have the lowest offsets. */
export function releasedCancellations(
  broker: ApplicationBroker,
  topicId: number,
): readonly Cancellation[] {
  const { store, view } = broker.machineOf(jobState)
  if (!store.counters(topicId).cancelledRunning) return []
  return store
    .scan(topicId, rangeOfPrefix(sectionKey(sections.cancelled)), scannedCancellationsMax)
    .map(([, value]) => unpackTrusted(value) as Cancellation)
    .filter(row => row.wasRunning && view.recordState(topicId, row) === 'waiting')
}

function cancelledWaiting(broker: ApplicationBroker, topicId: number): number {
  const { cancelled, cancelledRunning = 0 } = broker.machineOf(jobState).store.counters(topicId)
  return cancelled - cancelledRunning + releasedCancellations(broker, topicId).length
}

/** How many records at the offsets `[from, to)` are in these ranges. */
export function countSkipped(
  broker: ApplicationBroker,
  topicId: number,
  ranges: readonly SkippedRange[],
  from: number,
  to = Infinity,
): number {
  let count = 0
  for (const range of ranges) {
    if (range.from >= to || range.to <= from) continue
    count +=
      broker.lagRecords(topicId, range.partition, Math.max(from, range.from)) -
      broker.lagRecords(topicId, range.partition, Math.min(to, range.to))
  }
  return count
}

export function describeQueue(broker: ApplicationBroker, topic: TopicState): JobQueueListing {
  const { store } = broker.machineOf(jobState)
  const { scheduled } = store.counters(topic.id)
  let [unfinished, running, rangesLeft] = [0, 0, scannedRangesMax]
  for (const { partition, start } of topic.partitions) {
    const share = workersPartition(broker, topic, partition)
    running += share?.held ?? 0
    const end = share?.end ?? start
    const skipped = rangesLeft > 0 ? skippedAfter(store, topic.id, partition, end, rangesLeft) : []
    rangesLeft -= skipped.length
    unfinished +=
      (share?.records.size ?? 0) +
      broker.lagRecords(topic.id, partition, end) -
      countSkipped(broker, topic.id, skipped, end)
  }
  const failedTopic = failedTopicOf(broker, topic)
  const start = failedTopic?.partitions[0]?.start ?? 0
  const failed =
    failedTopic &&
    broker.lagRecords(failedTopic.id, 0, start) - resolvedFrom(store, failedTopic.id, start)
  return {
    topic: topic.name,
    scheduled,
    waiting: Math.max(0, unfinished - running - cancelledWaiting(broker, topic.id)),
    running,
    failed: Math.max(0, failed ?? 0),
    paused: topic.config[pausedConfigKey] === 'true',
    ...withoutUndefined({ limit: readLimit(topic) }),
  }
}
