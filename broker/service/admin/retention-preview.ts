// What retention would delete from a topic if its settings changed: `ifAltered` of `describeTopic` (protocol.md 2).

import { mapSliced } from '../../../wire/async/time-slice.ts'
import type { ExpiringRecords } from '../../../wire/responses/topics.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../context.ts'

/** Counts only what the current settings would keep. */
export async function estimateExpiring(
  { broker, settings }: HandlerContext,
  topic: TopicState,
  config: TopicState['config'],
): Promise<ExpiringRecords> {
  const defaults = { ms: settings.logRetentionMs, bytes: settings.logRetentionBytes }
  const altered = { ...topic, config }
  let [records, bytes, totalRecords] = [0, 0, 0]
  await mapSliced(topic.partitions, state => {
    // The topic may be deleted between two slices.
    if (broker.topicById(topic.id) === undefined) return
    const before = broker.expiredFraction(topic, state, defaults)
    const fraction = Math.max(0, broker.expiredFraction(altered, state, defaults) - before)
    const count = Math.min(state.records, broker.lagRecords(topic.id, state.partition, state.start))
    records += fraction * count
    bytes += fraction * state.bytes
    totalRecords += count
  })
  return { records: Math.round(records), bytes: Math.round(bytes), totalRecords }
}
