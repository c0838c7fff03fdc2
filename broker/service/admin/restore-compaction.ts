// Restores how far each partition was compacted. A snapshot omits compacted and aborted batches alike, and readers tell
// their gaps apart by that offset (engine/read/reader.ts).

import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Command } from '../../core/state/commands.ts'
import { cleanupPolicy } from '../../core/state/topics/topic-policy.ts'
import { compactedEnd, type TopicState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../context.ts'
import { proposeOrThrow } from '../propose.ts'

const proposalsInFlightMax = 100

/** Idempotent. Skips partitions whose batches have not been restored yet. @throws THROTTLED during a snapshot */
export async function restoreCompactedEnds(
  context: HandlerContext,
  topic: TopicState,
  ends: readonly number[],
): Promise<void> {
  const install = async (command: Command): Promise<boolean> =>
    (await proposeOrThrow(context, command)).result?.['installed'] === true
  await forEachConcurrent(topic.partitions, proposalsInFlightMax, async state => {
    const { topicId, partition } = state
    const to = ends[partition] ?? 0
    if (to <= compactedEnd(state) || to > state.next) return
    let isInstalled = await install({ type: 'compacting', topicId, partition, to })
    // Announcing a pass has no effect on a range without batches, but such a range is already clean.
    if (isInstalled && compactedEnd(state) < to) {
      const pass = { from: state.compaction.to, to, bytes: 0, tombstones: 0, swept: false }
      isInstalled = await install({ type: 'compacted', topicId, partition, ...pass })
    }
    // The cleaner's first pass sets the offset of a topic that is still compacted.
    if (isInstalled || cleanupPolicy(topic).compact) return
    const message = `the restore of ${topic.name} must wait for a snapshot that is in progress`
    throw new LogloomError('THROTTLED', message, { topic: topic.name, retryAfterMs: 1000 })
  })
}
