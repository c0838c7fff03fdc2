// Undoes a change of settings, a retention or a trim in the live topics: the settings return, and then the removed
// batches do, at their offsets (docs/internals/design/restore.md). Nothing is deleted from the topics meanwhile.

import { LogloomError } from '../../../wire/errors.ts'
import type { SettingChange } from '../../../wire/responses/history.ts'
import type { RestoredTopic, RestoreReport } from '../../../wire/responses/restores.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { topicKind } from '../../../wire/topic-kind.ts'
import { unavailable } from '../../core/engine/undo/past-log.ts'
import type { PastBuilder, PastSource } from '../../core/past-builder.ts'
import { cleanupPolicy, numberOf } from '../../core/state/topics/topic-policy.ts'
import { endOf, mergeConfig, type TopicState } from '../../core/state/topics/topics.ts'
import type { StoredEvent } from '../../core/state/undo/event-list.ts'
import { describeSubject } from '../../core/state/undo/operations.ts'
import { digestTopics } from '../../core/state/undo/subject-digest.ts'
import type { HandlerContext } from '../context.ts'
import { checkTopicChange } from '../topic-hooks.ts'
import { BatchIndexer } from './batch-indexer.ts'
import { RemovedBatches } from './removed-batches.ts'
import type { RestoreAttempt, RestoreResult } from './restore-attempt.ts'
import { type InPlacePlan, topicExists } from './restore-plan.ts'

type Attempt = RestoreAttempt<HandlerContext>

interface Reverted {
  readonly settings: Readonly<Record<string, string | null>>
  /** The topic with those settings. */
  readonly topic: TopicState
  readonly warnings: readonly string[]
}

interface Prepended extends RestoreResult {
  /** The records that compaction has removed, if the event may have caused that. */
  readonly compacted: number
  /** The topics whose retention has been shortened since the moment, so that it deletes restored records again. */
  readonly shortened: readonly string[]
}

const retentionSettings = /^(retention\.|cleanup\.policy$)/
const compactionSettings =
  /^(cleanup\.policy|delete\.retention\.ms|(min|max)\.compaction\.lag\.ms)$/

/** Whether these changes may have deleted records. */
export function mayDelete(changes: readonly SettingChange[] = []): boolean {
  return changes.some(([name]) => retentionSettings.test(name) || compactionSettings.test(name))
}

/** @throws HISTORY_UNAVAILABLE, TOPIC_EXISTS, CONFLICT */
export async function undoRemovals(attempt: Attempt, plan: InPlacePlan): Promise<RestoreResult> {
  const { topics, event } = plan
  const [topic] = topics as [TopicState]
  if (!attempt.operation.isDryRun) await attempt.update({ locked: topics.map(({ id }) => id) })
  // First, so that the topic loses no more records, even if the log no longer has the others.
  const reverted = event?.changes && (await revertSettings(attempt, topic, event))
  const hasSettings = Object.keys(reverted?.settings ?? {}).length > 0
  // A table keeps its rows whatever happens to its changelog.
  if (event && reverted && (!mayDelete(event.changes) || topicKind(topic) === 'table'))
    return { report: settingsReport(event, reverted), hasChanges: hasSettings }
  const { compacted, shortened, report, hasChanges } = await attempt.withPast((builder, source) =>
    prependRemoved(attempt, plan, reverted, builder, source),
  )
  if (shortened[0] !== undefined) throw retentionShortened(shortened[0])
  if (compacted === 0) return { report, hasChanges: hasChanges || hasSettings }
  const copy = ['logloom', 'restore', '--topic', topic.name, '--before', `${event?.id}`, '--rename']
  throw unavailable(
    `compaction has removed ${pluralize(compacted, 'record')} of ${topic.name}, which cannot return in place; ` +
      `everything else ${attempt.operation.isDryRun ? 'can' : 'has returned'}`,
    `for a copy from before the change, run \`${shellCommand([...copy, `${topic.name}=${topic.name}-restored`])}\``,
  )
}

function retentionShortened(topic: string): LogloomError {
  const history = shellCommand(['logloom', 'history', '--topic', topic])
  return new LogloomError(
    'CONFLICT',
    `the retention of ${topic} was changed later, and deletes the restored records again`,
    { topic },
    {
      hint: `undo that change, which \`${history}\` lists, and repeat this command; or add --rename for a copy`,
    },
  )
}

/** A setting that has been changed again stays. */
async function revertSettings(
  attempt: Attempt,
  topic: TopicState,
  event: StoredEvent,
): Promise<Reverted> {
  const { isDryRun, report } = attempt.operation
  const settings: Record<string, string | null> = { ...report?.topics[0]?.settings }
  const warnings: string[] = []
  const [config, unset]: [Record<string, string>, string[]] = [{}, []]
  for (const [name, before, after] of event.changes ?? []) {
    const now = topic.config[name] ?? null
    if (now === before) continue
    if (now !== after) {
      warnings.push(`${topic.name} keeps ${name}=${now ?? 'the default'}, which was set later`)
      continue
    }
    settings[name] = before
    if (before === null) unset.push(name)
    else config[name] = before
  }
  const changed = { ...topic, config: mergeConfig(topic.config, config, unset) }
  const reverted = { settings, topic: changed, warnings }
  if (Object.keys(config).length + unset.length === 0) return reverted
  const command = { type: 'alterTopic', topicId: topic.id, config, unset } as const
  checkTopicChange(attempt.context, command, topic)
  if (isDryRun) return reverted
  await attempt.update({ report: settingsReport(event, reverted) })
  await attempt.propose(command)
  return reverted
}

function settingsReport({ position, time }: StoredEvent, reverted: Reverted): RestoreReport {
  const { topic, settings, warnings } = reverted
  const topics = [{ ...describeInPlace(topic, 0, 0), settings }]
  return { position, time, topics, groups: [], kept: [], warnings }
}

export function describeInPlace(topic: TopicState, records: number, bytes: number): RestoredTopic {
  const { name, partitions } = topic
  const kind = topicKind(topic)
  const described = { topic: name, from: name, kind, partitions: partitions.length }
  return { ...described, records, bytes, paused: false }
}

async function prependRemoved(
  attempt: Attempt,
  { topics, event }: InPlacePlan,
  reverted: Reverted | undefined,
  builder: PastBuilder,
  source: PastSource,
): Promise<Prepended> {
  const { broker } = attempt.context
  const ids = topics.map(({ id }) => id)
  const starts = new Map(topics.flatMap(topic => topic.partitions.map(each => [each, each.start])))
  const mayCompact = event?.changes?.some(([name]) => compactionSettings.test(name)) === true
  const removed = new RemovedBatches(topics, mayCompact && !source.isMirror)
  const digest = broker.undo.checks.digestTopics(ids)
  const { moment } = await builder.replay(source, attempt.operation.target, {
    follower: removed,
    verify: machine => digestTopics(machine, ids) === digest,
    subject: describeSubject(attempt.operation),
  })
  const newer = topics.find(({ id }) => removed.missing.has(id))
  if (newer !== undefined) throw topicExists(newer.name, newer)
  await broker.undo.checks.refresh()
  const indexer = new BatchIndexer(attempt, source)
  const parts = topics.map(topic =>
    topic.partitions.flatMap(state => {
      const start = starts.get(state) ?? 0
      const part = removed.partOf(state, start)
      if (part === undefined) return []
      const of = { topic: topic.name, partition: state.partition, aborted: part.aborted }
      return { state, start, of, from: part.from }
    }),
  )
  const warnings = [...(reverted?.warnings ?? [])]
  const described: RestoredTopic[] = []
  const shortened: string[] = []
  for (const [i, topic] of topics.entries()) {
    const sums = { records: 0, bytes: 0, oldest: Infinity, largest: 0 }
    for (const { state, start, from, of } of parts[i] ?? []) {
      // A trim may have ended inside a batch.
      const [first] = broker.entriesFrom(state, start)
      sums.records += Math.max(0, start - Math.max(from, first?.base ?? start))
      let { bytes } = state
      for (const { entries } of removed.rangesBelow(state, start)) {
        await indexer.check(of, entries)
        for (const entry of entries) {
          sums.records += Math.min(entry.count, endOf(entry) - from)
          sums.bytes += entry.length
          sums.oldest = Math.min(sums.oldest, entry.timestamp)
          bytes += entry.length
        }
      }
      sums.largest = Math.max(sums.largest, bytes)
    }
    if (wouldExpire(attempt, reverted?.topic ?? topic, sums)) {
      const config = removed.configs.get(topic.id) ?? topic.config
      if (!wouldExpire(attempt, { ...topic, config }, sums)) shortened.push(topic.name)
      warnings.push(`the retention of ${topic.name} will delete some of the restored records again`)
    }
    for (const group of sums.records > 0 ? (removed.lagging.get(topic.id) ?? []) : [])
      warnings.push(
        `group ${group} had not committed all records of ${topic.name} when they were deleted: ` +
          'if it has skipped them, reset it to read them',
      )
    // An earlier attempt has put a part back.
    const { records = 0, bytes = 0 } = attempt.operation.report?.topics[i] ?? {}
    described.push({
      ...describeInPlace(topic, Math.max(records, sums.records), Math.max(bytes, sums.bytes)),
      ...(reverted && { settings: reverted.settings }),
    })
  }
  const { position, time } = moment
  const report = { position, time, topics: described, groups: [], kept: [], warnings }
  const compacted = mayCompact ? (removed.compacted.get(ids[0] ?? 0) ?? 0) : 0
  const hasChanges = parts.flat().length > 0
  if (!hasChanges && event === undefined) checkRepeated(attempt, topics[0] as TopicState)
  const needs = { ...indexer.needs, partitions: 0 }
  if (hasChanges && (await attempt.approve(report, needs, indexer.lowest))) {
    const count = attempt.beginStage('restoring', needs.indexedBytes + needs.copiedBytes)
    for (const { state, start, of } of parts.flat()) {
      for (const range of removed.rangesBelow(state, start)) {
        await indexer.add(state.topicId, of, range)
        count(range.entries.reduce((sum, { length }) => sum + length, 0))
      }
    }
    await indexer.flush()
  }
  return { report, hasChanges, compacted, shortened }
}

/** A restore to a time, with nothing to put back, was probably meant to rewind the topic. @throws TOPIC_EXISTS */
function checkRepeated({ context, operation }: Attempt, topic: TopicState): void {
  const all = context.broker.undo.operations.byId.values()
  if (
    all.some(
      ({ key, revived, outcome }) => key === operation.key && (revived || outcome === 'restored'),
    )
  )
    return
  const message = `${topic.name} exists and has lost no records since then, and a restore overwrites nothing`
  throw topicExists(topic.name, topic, message)
}

/** `oldest` is an append time, and `largest` the size of a partition. */
function wouldExpire(
  { context: { broker, settings } }: Attempt,
  topic: TopicState,
  { oldest, largest }: { readonly oldest: number; readonly largest: number },
): boolean {
  const ms = numberOf(topic, 'retention.ms', settings.logRetentionMs)
  const bytes = numberOf(topic, 'retention.bytes', settings.logRetentionBytes)
  const isOver = (ms >= 0 && oldest + ms < broker.now) || (bytes >= 0 && largest > bytes)
  return cleanupPolicy(topic).delete && isOver
}
