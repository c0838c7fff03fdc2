// Finds the first pending letter of each dead-letter topic, so that the default retention can delete those before it.
// The state knows only which letters were replayed to each group, so this has to read them.

import { isChosen } from '../../core/config/retention-defaults.ts'
import type { Task } from '../../core/host/background-tasks.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { readPending } from './pending.ts'
import { deadLetterState, isMarked } from './state/machine.ts'

export function expiryTask(context: ApplicationContext): Task {
  const { broker, settings } = context
  return {
    name: 'dead-letter-expiry',
    consequence: 'replayed dead letters are not deleted',
    intervalMs: settings.retentionCheckIntervalMs,
    async run(signal) {
      if (!broker.isLeader || isChosen(settings, 'logRetentionMs')) return
      for (const topic of [...broker.topics()].filter(isMarked)) {
        if (topic.config['retention.ms'] !== undefined) continue
        for (const state of topic.partitions) await skipFinished(context, topic, state, signal)
      }
    },
  }
}

/** Reads only records that are old enough to expire. One without an origin is not a letter, and holds nothing back. */
async function skipFinished(
  context: ApplicationContext,
  topic: TopicState,
  state: PartitionState,
  signal: AbortSignal,
): Promise<void> {
  const { broker, settings } = context
  const machine = broker.machineOf(deadLetterState)
  while (!signal.aborted && broker.topicById(topic.id) === topic) {
    const { prependedAt } = state
    const from = machine.pendingFrom(state)
    const [first] = broker.entriesFrom(state, from)
    if (first === undefined || broker.now - first.timestamp <= settings.logRetentionMs) return
    const to = lastStableOffset(state)
    const selection = { topic: topic.name, partition: state.partition, from, to }
    const { letters, next = to } = await readPending(context, topic, selection)
    const pending = letters.find(({ origin, record }) => origin !== undefined || record.omitted)
    machine.finishedBefore.set(state, { offset: pending?.record.offset ?? next, prependedAt })
    if (pending !== undefined || next >= to) return
  }
}
