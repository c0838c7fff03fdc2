// Restores a part of the past into the running cluster: a snapshot of that moment goes to a temporary file, and from
// there into hidden topics, which appear together. Nothing is written before all of it has been read.
//
// The moment and the selection identify the restore, so the same command resumes it.

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import type { Connection } from '../../../client/connection/connection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { array, bool, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { failedTopicName, pausedConfigKey } from '../../../wire/jobs.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import type { PastGroup, PastTopic } from '../../core/snapshot/past-snapshot.ts'
import { withRestoreSource } from '../../core/state/restore/restore-source.ts'
import type { AsOf } from '../../core/undo-admin.ts'
import type { ProgressCount } from '../base/progress.ts'
import { requestTimeoutMs } from '../snapshot/batch-copier.ts'
import { checkTarget } from '../snapshot/restore-names.ts'
import {
  closeSnapshot,
  openSnapshot,
  withNewImage,
  writeSnapshot,
} from '../snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../snapshot/snapshot-restore.ts'
import { withTemporaryDirectory } from './temporary-directory.ts'

export interface PastRestoreOptions {
  readonly asOf: AsOf
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  /** For topics and groups. */
  readonly rename: Readonly<Record<string, string>>
  readonly replaceOffsets: boolean
  readonly dryRun: boolean
  readonly tempDir?: string | undefined
  readonly onProgress?: (stage: string, progress: ProgressCount) => void
}

export interface RestoredPastTopic extends Omit<PastTopic, 'hasShareGroups'> {
  /** Its name at that moment. */
  readonly from: string
  readonly paused: boolean
}

export interface RestoredPastGroup {
  readonly group: string
  readonly from: string
  readonly partitions: number
  /** The offsets that the group had not read, and whose records are gone. */
  readonly deleted: number
  /** The topics whose offsets were left out, because they have been deleted since. */
  readonly skipped: readonly string[]
}

export interface PastRestoreResult {
  readonly outcome: 'restored' | 'already restored' | 'dry run'
  readonly position: number
  readonly time: number
  readonly topics: readonly RestoredPastTopic[]
  /** Topics that belong to a selected one, but were not restored because they exist. */
  readonly kept: readonly string[]
  readonly groups: readonly RestoredPastGroup[]
}

interface Plan extends Omit<PastRestoreResult, 'outcome' | 'groups'> {
  readonly restore: string
  readonly isDone: boolean
  readonly groups: readonly PastGroup[]
}

/** @throws HISTORY_UNAVAILABLE, TOPIC_EXISTS, CONFLICT, UNKNOWN_TOPIC, UNKNOWN_GROUP, … */
export function restorePast(
  connection: Connection,
  o: PastRestoreOptions,
): Promise<PastRestoreResult> {
  return withTemporaryDirectory(o.tempDir, async directory => {
    const path = join(directory, 'past.snapshot')
    const plan = await withNewImage(() => readPast(connection, path, o))
    const { restore, isDone, groups: pastGroups, ...result } = plan
    let hasChanged = false
    if (!o.dryRun && !isDone) {
      const { outcome } = await restoreSnapshot(connection, path, {
        topics: o.topics,
        rename: Object.fromEntries(
          Object.entries(o.rename).filter(([name]) => o.topics.includes(name)),
        ),
        past: { restore, configs: pausedConfigs(plan.topics) },
        onProgress: (stage, done, total) => o.onProgress?.(stage, { done, total, unit: 'bytes' }),
      })
      hasChanged = outcome === 'restored'
    }
    const groups: RestoredPastGroup[] = []
    for (const past of pastGroups) {
      const { changed, ...group } = await restoreGroup(connection, past, plan, o)
      hasChanged ||= changed > 0
      groups.push(group)
    }
    const outcome = o.dryRun ? 'dry run' : hasChanged ? 'restored' : 'already restored'
    return { outcome, ...result, groups }
  })
}

/** Checks the restore against the cluster, and then writes the snapshot, unless it is not needed. */
async function readPast(
  connection: Connection,
  path: string,
  o: PastRestoreOptions,
): Promise<Plan> {
  const { asOf, topics, groups, onProgress } = o
  const opened = await openSnapshot(connection, {
    security: false,
    past: { asOf, topics, groups },
    onReplay: (done, total) => onProgress?.('replaying', { done, total, unit: 'bytes' }),
  })
  try {
    const plan = await makePlan(connection, opened, o)
    for (const group of plan.groups)
      await restoreGroup(connection, group, plan, { ...o, dryRun: true })
    if (o.dryRun || plan.isDone) return plan
    await writeSnapshot(connection, opened, path, {
      past: { asOf },
      isTemporary: true,
      onProgress: (done, total) => onProgress?.('reading', { done, total, unit: 'records' }),
    })
    return plan
  } finally {
    await closeSnapshot(connection, str(opened, 'snapshot'))
  }
}

async function makePlan(
  connection: Connection,
  opened: Frame,
  o: PastRestoreOptions,
): Promise<Plan> {
  const [position, time] = [uint(opened, 'position'), uint(opened, 'time')]
  const restore = restoreId(opened, o)
  const progress = array(await connection.call('describeRestore', { restore }), 'topics') as Frame[]
  const own = new Set(progress.map(row => str(row, 'topic')))
  const listed = array(await connection.call('listTopics', {}), 'topics') as Frame[]
  const taken = new Set(listed.map(row => str(row, 'topic')).filter(name => !own.has(name)))
  const all = (array(opened, 'topics') as unknown as PastTopic[]).map(topic => withTarget(topic, o))
  const conflicts = all.filter(({ topic }) => taken.has(topic))
  // Deleting a queue leaves its failed jobs, which must not prevent its restore.
  const kept = conflicts.filter(({ topic, from }) => topic === from && !o.topics.includes(from))
  const [conflict] = conflicts.filter(each => !kept.includes(each))
  if (conflict !== undefined) throw topicExists(conflict)
  const topics = all.filter(each => !kept.includes(each))
  const isDone =
    topics.every(({ topic }) => own.has(topic)) && progress.every(row => bool(row, 'done'))
  const groups = array(opened, 'groups') as unknown as PastGroup[]
  return { restore, isDone, position, time, topics, kept: kept.map(({ topic }) => topic), groups }
}

function restoreId(opened: Frame, { topics, rename }: PastRestoreOptions): string {
  const [position, logId] = [uint(opened, 'position'), optUint(opened, 'logId')]
  const names = topics.toSorted().map(name => [name, targetOf(rename, name)])
  const text = JSON.stringify([position, uint(opened, 'index'), names])
  const id = createHash('sha256').update(text).digest('hex').slice(0, 32)
  return logId === undefined ? id : withRestoreSource(id, { logId, position })
}

function targetOf(rename: PastRestoreOptions['rename'], name: string): string {
  return Object.hasOwn(rename, name) ? (rename[name] as string) : name
}

/** @throws INVALID_TOPIC_NAME, INVALID_REQUEST */
function withTarget(
  { hasShareGroups, ...past }: PastTopic,
  o: PastRestoreOptions,
): RestoredPastTopic {
  const { topic: from, kind } = past
  const queue = o.topics.includes(from)
    ? undefined
    : o.topics.find(name => failedTopicName(name) === from)
  const topic =
    queue === undefined ? targetOf(o.rename, from) : failedTopicName(targetOf(o.rename, queue))
  if (topic !== from) checkTarget(from, topic)
  return {
    ...past,
    topic,
    from,
    paused: queue === undefined && (kind === 'queue' || hasShareGroups),
  }
}

function pausedConfigs(
  topics: readonly RestoredPastTopic[],
): ReadonlyMap<string, Record<string, string>> {
  return new Map(
    topics.filter(each => each.paused).map(({ from }) => [from, { [pausedConfigKey]: 'true' }]),
  )
}

function topicExists({ topic, from, kind }: RestoredPastTopic): LogloomError {
  const other = shellCommand([
    '--rename',
    `${from}=${topic}${kind === 'table' ? '_' : '-'}restored`,
  ])
  const hint =
    `to keep both, add ${other}. To get the name back, stop the clients, because a producer may create it again, ` +
    'delete it, and repeat this command'
  return new LogloomError(
    'TOPIC_EXISTS',
    `${topic} exists, and a restore overwrites nothing`,
    { topic },
    { hint },
  )
}

/** A restored topic brings the offsets of its groups, under their own names. @throws UNKNOWN_TOPIC, CONFLICT */
async function restoreGroup(
  connection: Connection,
  { group: from, type, offsets: all }: PastGroup,
  { topics, position }: Plan,
  { rename, replaceOffsets: replace, dryRun }: PastRestoreOptions,
): Promise<RestoredPastGroup & { readonly changed: number }> {
  const group = targetOf(rename, from)
  const targets = new Map(topics.map(each => [each.from, each.topic]))
  const offsets =
    group === from
      ? all.filter(({ topic }) => targets.get(topic) !== topic)
      : all.map(each => ({ ...each, topic: targets.get(each.topic) ?? each.topic }))
  const fields = { group, isShare: type === 'share', offsets, position, replace, dryRun }
  const response = await connection.call('restoreOffsets', fields, { timeoutMs: requestTimeoutMs })
  const restored = new Set([...targets].flat())
  const skipped = (array(response, 'skipped') as string[]).filter(name => !restored.has(name))
  const partitions = all.filter(({ topic }) => !skipped.includes(topic)).length
  const [topic] = skipped
  if (topic !== undefined && partitions === 0) {
    throw new LogloomError(
      'UNKNOWN_TOPIC',
      `topic ${topic} no longer has the records that the offsets of group ${from} refer to`,
      { topic },
      { hint: `restore it together with the group: add ${shellCommand(['--topic', topic])}` },
    )
  }
  const [deleted, changed] = [uint(response, 'deleted'), uint(response, 'changed')]
  return { group, from, partitions, deleted, skipped, changed }
}
