// Before a group is deleted, its unprocessed replays become dead letters again. Their first letters are marked as
// replayed, so the records would otherwise be lost with the group's replay topics.

import { isCopy } from '../../../wire/copies.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { committed } from '../../core/state/groups/group.ts'
import { holdersIn, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { rejectionError } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { readSelected } from '../../service/read/selected-records.ts'
import { appendRecords } from '../../service/write/append.ts'
import { batchesOf } from './batches.ts'
import { openDefaultTopic } from './letter-topic.ts'
import { letterOf } from './letters.ts'
import { pageRecordsMax, targetIdOf } from './pending.ts'
import { deadLetterState, isMarked } from './state/machine.ts'

const message = 'it was replayed, but its group was deleted before it had processed the record'

/** Does nothing for a group in use, whose deletion will fail. If it is interrupted, a record can get two letters. */
export async function returnReplays(context: ApplicationContext, group: string): Promise<void> {
  const { broker, settings } = context
  const [consumers, share] = [broker.group(group), broker.shareGroup(group)]
  if (consumers ? memberCount(consumers) > 0 : share === undefined || holdersIn(share).size > 0)
    return
  for (const [source, { id: topicId, name: topic, partitions }] of broker.replayTopics(group)) {
    let target: TopicState | undefined
    for (const { partition, next: end } of partitions) {
      const state = share?.partitions.get(topicPartitionKey(topicId, partition))
      const undelivered =
        (consumers ? committed(consumers, topicId, partition)?.offset : state?.end) ?? 0
      const next = (from: number): number => {
        let offset = Math.max(from, state?.start ?? undelivered)
        while (offset < undelivered && state?.records.has(offset) !== true) offset++
        return offset < end ? offset : Infinity
      }
      const selection = { topicId, partition, next, recordBytesMax: settings.topicBatchBytesMax }
      for (let from = next(0); from < end; ) {
        const page = await readSelected(broker, selection, from, pageRecordsMax)
        from = page.next
        if (page.records.length === 0) continue
        target ??= await letterTopicOf(context, group, source)
        const letters = page.records.map(
          record => [partition, letterOf(record, { topic, partition, group, message })] as const,
        )
        const batches = await batchesOf(context, target, letters)
        // The group must be deletable on a full log too, and its deletion frees as much.
        const decision = await appendRecords(context, { batches, isMaintenance: true })
        if (!decision.ok) throw rejectionError(decision)
      }
    }
  }
}

/** The topic from which the group's letters were replayed, or else the default one. A copy has its original's marks. */
async function letterTopicOf(
  context: ApplicationContext,
  group: string,
  source: string,
): Promise<TopicState> {
  const machine = context.broker.machineOf(deadLetterState)
  const targetId = targetIdOf([group, source])
  const hasMarks = ({ id, partitions }: TopicState): boolean =>
    partitions.some(({ partition, next }) =>
      machine.replayed(id, partition, targetId).overlaps([0, next]),
    )
  const found = [...context.broker.topics()].find(
    topic => isMarked(topic) && !isCopy(topic) && hasMarks(topic),
  )
  return found ?? openDefaultTopic(context, await existingTopic(context, source))
}
