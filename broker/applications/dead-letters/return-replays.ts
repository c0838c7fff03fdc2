// Before a group is deleted, its unprocessed replays become dead letters again. Their first letters are marked as
// replayed, so the records would otherwise be lost with the group's replay topics. An undo of the deletion brings those
// topics back, and withdraws the letters.

import { isCopy } from '../../../wire/copies.ts'
import { replayOffsetHeader } from '../../../wire/dead-letters.ts'
import { commandOf } from '../../core/state/application.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { committed } from '../../core/state/groups/group.ts'
import { holdersIn, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { rejectionError } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { headerOf, readSelected, type SelectedRecord } from '../../service/read/selected-records.ts'
import type { RestoreAttempt } from '../../service/undo/restore-attempt.ts'
import { appendRecords } from '../../service/write/append.ts'
import { batchesOf } from './batches.ts'
import { openDefaultTopic } from './letter-topic.ts'
import { letterOf } from './letters.ts'
import { type PendingPage, pageRecordsMax, readPending, targetIdOf } from './pending.ts'
import { deadLetterState, isMarked } from './state/machine.ts'

const message = 'it was replayed, but its group was deleted before it had processed the record'
/** A dead-letter topic is searched for this many origins at a time. */
const originsMax = 50_000

/** Does nothing for a group in use, whose deletion will fail. If it is interrupted, a record can get two letters. */
export async function returnReplays(context: ApplicationContext, group: string): Promise<void> {
  const { broker } = context
  const [consumers, share] = [broker.group(group), broker.shareGroup(group)]
  if (consumers ? memberCount(consumers) > 0 : share === undefined || holdersIn(share).size > 0)
    return
  for (const [source, replay] of broker.replayTopics(group)) {
    let target: TopicState | undefined
    for await (const { partition, records } of readUnprocessed(context, group, replay)) {
      target ??= await letterTopicOf(context, group, source)
      const failure = { topic: replay.name, partition, group, message }
      const letters = records.map(record => [partition, letterOf(record, failure)] as const)
      const batches = await batchesOf(context, target, letters)
      // The group must be deletable on a full log too, and its deletion frees as much.
      const decision = await appendRecords(context, { batches, isMaintenance: true })
      if (!decision.ok) throw rejectionError(decision)
    }
  }
}

/** Marks the letters from {@link returnReplays} as replayed, if their records are queued for the group again. */
export async function withdrawLetters(attempt: RestoreAttempt, group: string): Promise<void> {
  const { context } = attempt
  for (const [source, replay] of context.broker.replayTopics(group)) {
    const origins = new Set<string>()
    const flush = async (): Promise<void> => {
      if (origins.size > 0) await markLetters(attempt, group, source, origins)
      origins.clear()
    }
    for await (const { partition, records } of readUnprocessed(context, group, replay)) {
      for (const record of records)
        origins.add(`${partition}:${headerOf(record, replayOffsetHeader)}`)
      if (origins.size >= originsMax) await flush()
    }
    await flush()
  }
}

async function markLetters(
  attempt: RestoreAttempt,
  group: string,
  source: string,
  origins: ReadonlySet<string>,
): Promise<void> {
  const { context } = attempt
  const topic = await letterTopicOf(context, group, source)
  const targetId = targetIdOf([group, source])
  for (const { partition, start, next: to } of topic.partitions) {
    const selection = { topic: topic.name, partition, to, group, source, error: message }
    for (let from: number | undefined = start; from !== undefined; ) {
      const page: PendingPage = await readPending(context, topic, { ...selection, from })
      const ranges = page.letters
        .filter(({ origin }) => origins.has(`${origin?.partition}:${origin?.offset}`))
        .map(({ record: { offset } }) => [offset, offset + 1] as const)
      const mark = { type: 'markReplayed', topicId: topic.id, partition, targetId, ranges }
      const command = commandOf(deadLetterState, mark, { rows: 2 * ranges.length })
      const decision = await attempt.retry(async () =>
        ranges.length === 0
          ? undefined
          : appendRecords(context, { batches: [], action: { command, batches: [] } }),
      )
      if (decision?.ok !== false) from = page.next
      // After a conflict, a client has replayed some of them, and the page is read again.
      else if (decision.code !== 'CONFLICT') throw rejectionError(decision)
    }
  }
}

/** The records of a replay topic that its group has not finished, in pages that are not empty. */
async function* readUnprocessed(
  { broker, settings }: ApplicationContext,
  group: string,
  { id: topicId, partitions }: TopicState,
): AsyncGenerator<{ readonly partition: number; readonly records: readonly SelectedRecord[] }> {
  const [consumers, share] = [broker.group(group), broker.shareGroup(group)]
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
      if (page.records.length > 0) yield { partition, records: page.records }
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
