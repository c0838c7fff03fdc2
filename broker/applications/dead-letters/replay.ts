// `replayDeadLetters` (protocol.md 10.7): copies one page of dead letters to the replay topics of their groups.

import type { RecordInput } from '../../../wire/batches/batch-builder.ts'
import { type ReplayPage, replayOffsetHeader } from '../../../wire/dead-letters.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import { failureHeaderPrefix } from '../../../wire/jobs.ts'
import { commandOf } from '../../core/state/application.ts'
import { undoInPlaceLevel } from '../../core/state/feature-level.ts'
import { heapWeights } from '../../core/state/heap-size.ts'
import { cleanupPolicy } from '../../core/state/topics/topic-policy.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { proposeOrThrow, rejectionError } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { lostError } from '../../service/read/selected-records.ts'
import { chargeQuota } from '../../service/request-pipeline.ts'
import { appendRecords } from '../../service/write/append.ts'
import { WritePolicy } from '../../service/write/write-policy.ts'
import { batchesOf } from './batches.ts'
import { checkReplayable, destinationOf } from './destination.ts'
import { checkOriginals } from './originals.ts'
import {
  type LetterSelection,
  numberField,
  type Origin,
  type PendingLetter,
  readPending,
  targetIdOf,
} from './pending.ts'
import { checkReceivers } from './receivers.ts'
import { deadLetterState } from './state/machine.ts'
import type { OffsetRange } from './state/replayed-ranges.ts'

export interface ReplayRequest extends LetterSelection {
  /** For the letters of a copy: their topic of origin, or a copy of that. */
  readonly into?: string | undefined
}

type Replayable = PendingLetter & { readonly origin: Origin }
/** The letters of one target, in the order of their offsets. */
type TargetLetters = readonly [Replayable, ...Replayable[]]

/** The errors that concern one target, and do not hold up the others. */
const targetErrors = [
  'UNKNOWN_GROUP',
  'UNKNOWN_TOPIC',
  'INCONSISTENT_GROUP_PROTOCOL',
  'INVALID_REQUEST',
  'INVALID_RECORD',
  'MESSAGE_TOO_LARGE',
] as const

export async function replayDeadLetters(
  context: ApplicationContext,
  selection: ReplayRequest,
  caller: Caller,
): Promise<ReplayPage> {
  await context.broker.fresh()
  const topic = await existingTopic(context, selection.topic)
  checkReplayable(topic, selection.into)
  const { letters, next } = await readPending(context, topic, selection)
  const skipped: ReplayPage['skipped'][number][] = []
  const skip = (count: number, error: LogloomError) =>
    skipped.push({ count, error: error.toWire() })
  const byTarget = new Map<string, Replayable[]>()
  const unfit = letters.filter(({ origin, record }) => origin === undefined || record.omitted)
  for (const ofCause of Map.groupBy(unfit, ({ record }) => record.omitted).values())
    skip(ofCause.length, unfitError(selection, ofCause[0] as PendingLetter))
  for (const letter of letters) {
    const { origin } = letter
    if (origin === undefined || letter.record.omitted) continue
    byTarget
      .getOrInsertComputed(JSON.stringify(origin.target), () => [])
      .push({ ...letter, origin })
  }
  let replayed = 0
  const warnings: string[] = []
  for (const ofTarget of byTarget.values() as Iterable<TargetLetters>) {
    try {
      const outcome = await replayTarget(context, caller, topic, selection, ofTarget)
      // Another request has replayed some of them, or compaction has changed their originals. The client repeats this.
      if (outcome === undefined) return { replayed, skipped: [], warnings, next: selection.from }
      replayed += outcome.replayed
      warnings.push(...outcome.warnings)
    } catch (error) {
      if (!hasCode(error, targetErrors)) throw error
      skip(ofTarget.length, error)
    }
  }
  return { replayed, skipped, warnings, ...(next !== undefined && { next }) }
}

/** @returns undefined after a conflict */
async function replayTarget(
  context: ApplicationContext,
  caller: Caller,
  topic: TopicState,
  { into, partition }: ReplayRequest,
  letters: TargetLetters,
): Promise<Pick<ReplayPage, 'replayed' | 'warnings'> | undefined> {
  const { target } = letters[0].origin
  const [group, origin] = target
  const sourceName = destinationOf(context, topic, origin, into)
  // Anyone who can write the dead-letter topic can forge a letter, so the caller vouches for the records.
  caller.access?.require('group', group, 'read')
  caller.access?.require('topic', sourceName, 'write')
  const source = await existingTopic(context, sourceName)
  const warning = await checkReceivers(context, group, source, topic)
  const holder = context.topics.partition(topic, partition)
  const isCompacted =
    cleanupPolicy(source).compact || source.partitions.some(each => each.compacting !== undefined)
  const originals = isCompacted ? await checkOriginals(context, source, holder, letters) : undefined
  const delivered = letters.filter(letter => originals?.erased.has(letter) !== true)
  const policy = new WritePolicy(context, source, caller.access)
  for (const [index, letter] of delivered.entries()) {
    const { timestamp: _, ...record } = originalOf(letter)
    policy.checkRecord(record, index)
  }
  const batches = await batchesOf(
    context,
    await openReplayTopic(context, group, source),
    delivered.map(letter => [letter.origin.partition, originalOf(letter)]),
  )
  const ranges = rangesOf(letters)
  const mark = {
    type: 'markReplayed',
    topicId: topic.id,
    partition,
    targetId: targetIdOf(target),
    ranges,
    ...(originals !== undefined &&
      context.broker.levels.has(undoInPlaceLevel) && {
        originals: { topicId: source.id, batches: originals.batches },
      }),
  }
  const command = commandOf(deadLetterState, mark, { rows: 2 * ranges.length })
  const decision = await appendRecords(context, { batches, action: { command, batches: [] } })
  if (!decision.ok && decision.code === 'CONFLICT') return undefined
  if (!decision.ok) throw rejectionError(decision)
  const bytes = batches.reduce((sum, { batch }) => sum + batch.length, 0)
  chargeQuota(context, context.load.accounts.of(caller.principal), 'produce', bytes)
  const warnings = warning === undefined || delivered.length === 0 ? [] : [warning]
  if (delivered.length < letters.length)
    warnings.push(
      'some letters were finished without a replay, because their keys were deleted or overwritten in ' +
        `${source.name}, and compaction has erased their records`,
    )
  return { replayed: delivered.length, warnings }
}

async function openReplayTopic(
  context: ApplicationContext,
  group: string,
  source: TopicState,
): Promise<TopicState> {
  const find = (): TopicState | undefined => context.broker.replayTopics(group).get(source.name)
  const added = source.partitions.length - (find()?.partitions.length ?? 0)
  const bytes = heapWeights.topic + added * (heapWeights.partition + heapWeights.offset)
  const heapGrowth = { part: 'topics', bytes, isNew: false } as const
  const open = { type: 'openReplayTopic', group, topicId: source.id }
  await proposeOrThrow(context, commandOf(deadLetterState, open, added > 0 ? { heapGrowth } : {}))
  const topic = find()
  if (topic !== undefined) return topic
  throw new LogloomError('UNKNOWN_GROUP', `group ${group} was deleted`, { group })
}

/** A letter keeps its own timestamp if the original one is before 1970, or is missing, as in a letter from 0.23.0. */
function originalOf({ origin, record }: Replayable): RecordInput {
  const headers = record.headers.filter(([name]) => !name.startsWith(failureHeaderPrefix))
  return {
    key: record.key,
    value: record.value,
    headers: [...headers, [replayOffsetHeader, String(origin.offset)]],
    timestamp: numberField(record, 'timestamp') ?? Math.max(0, record.timestamp),
  }
}

function rangesOf(letters: TargetLetters): readonly OffsetRange[] {
  const ranges: [number, number][] = []
  for (const { extendsRange, record } of letters) {
    const last = ranges.at(-1)
    if (last !== undefined && extendsRange) last[1] = record.offset + 1
    else ranges.push([record.offset, record.offset + 1])
  }
  return ranges
}

function unfitError(
  { partition, topic }: LetterSelection,
  { record }: PendingLetter,
): LogloomError {
  const { offset, omitted } = record
  if (omitted === 'lost')
    return lostError(topic, partition, offset, 'delete it with `logloom topic trim`')
  const isTooLarge = omitted === 'too-large'
  const reason = isTooLarge
    ? 'decompresses to more than topicBatchBytesMax'
    : 'does not name its origin and its group in its headers'
  return new LogloomError(
    isTooLarge ? 'MESSAGE_TOO_LARGE' : 'INVALID_RECORD',
    `${topic}[${partition}] ${offset} ${reason}`,
    { topic, partition, offset },
    { hint: 'read it, and send it to its topic again' },
  )
}
