// Restores an archive into a cluster. Verifies the whole file, creates and fills hidden topics, then publishes them all
// atomically.
//
// Guarantees: nothing is written if the file is incomplete. A partial restore is never visible. Rerunning a restore
// resumes it without duplicates. No local files are written.

import { createHash } from 'node:crypto'
import type { Connection } from '../../../client/connection/connection.ts'
import { copyOfConfigKey } from '../../../wire/copies.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { array, bool, optBool, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { renamedGroups } from '../../../wire/renames.ts'
import { tableConfigKey } from '../../../wire/tables.ts'
import { formatList } from '../../../wire/text/list.ts'
import { isInternalTopicName, isManagedTopicName } from '../../../wire/topic-name.ts'
import { isLongerThanDefault } from '../../core/config/retention-defaults.ts'
import { ArchiveReader, type Chunk } from '../../core/snapshot/archive-reader.ts'
import {
  type ApplicationTotals,
  type CheckedArchive,
  checkArchive,
  parseBatchesChunk,
  type Totals,
} from '../../core/snapshot/check-archive.ts'
import { type ChunkType, chunkBytesMax, corrupt } from '../../core/snapshot/format.ts'
import { parseItems } from '../../core/snapshot/items.ts'
import { renameGroups } from '../../core/snapshot/rename-groups.ts'
import {
  packPage,
  parseTopicStatePage,
  type TopicRow,
  topicRow,
  unpackNumbers,
} from '../../core/snapshot/rows.ts'
import { withRestoreSource } from '../../core/state/restore/restore-source.ts'
import { lostOffsets } from '../../core/state/topics/topics.ts'
import { whileRenewing } from '../base/renew-restores.ts'
import { RequestWindow } from '../base/request-window.ts'
import { selectTopics, type TopicSelection, topicFilter } from './restore-names.ts'
import { copyConfigs } from './restored-copies.ts'

export interface RestoreOptions extends TopicSelection {
  /** Checks everything but writes nothing. */
  readonly dryRun?: boolean | undefined
  /** Also creates API keys, ACLs and quotas that do not exist yet. */
  readonly security?: boolean | undefined
  /** False leaves out the state of applications, as selecting or renaming topics does. */
  readonly applications?: boolean | undefined
  /**
   * Ends each open partition with a jump of this many offsets. `auto` skips all that the source can have used, unless
   * each topic gets a new name, under which no reader has seen any. Default: none.
   */
  readonly offsetJump?: number | 'auto' | undefined
  readonly warn?: (warning: string) => void
  readonly onProgress?: (stage: 'checking' | 'restoring', done: number, total: number) => void
}

export interface RestoredTopic {
  /** Name in the archive. */
  readonly from: string
  /** Name in the cluster. */
  readonly topic: string
  readonly partitions: number
  /** Number of offsets between start and end, without the lost ones. */
  readonly records: number
  /** For a copy: the name of its original. */
  readonly copyOf?: string
}

export interface RestoreResult {
  /** The restore id, derived from the file and the topic selection. */
  readonly restore: string
  readonly position: number
  readonly time: number
  readonly topics: readonly RestoredTopic[]
  /** Topics that belong to a selected one, but were not restored because they exist. */
  readonly kept?: readonly string[]
  /** Totals for the selected topics. */
  readonly totals: Totals
  /** Totals of the whole archive. */
  readonly archive: Totals
  /** Whether the snapshot was taken of this log, whose API keys, ACLs and quotas are therefore newer. */
  readonly isOwnSnapshot: boolean
  /** Whether the offsets of the restored topics jump. */
  readonly offsetsJump: boolean
  /** The restored items of each application. */
  readonly applications: ApplicationTotals
  /** Batch bytes sent by this run, and skipped because an earlier run had restored them. */
  readonly sentBytes: number
  readonly skippedBytes: number
  readonly outcome: 'restored' | 'already restored' | 'dry run'
}

const requestTimeoutMs = 120_000
const inFlightBytesMax = 8 << 20
const inFlightMax = 32
const topicsInFlightMax = 16
const conflictsShown = 10

/** @throws SNAPSHOT_CORRUPT, TOPIC_EXISTS, INVALID_REQUEST, … */
export async function restoreSnapshot(
  connection: Connection,
  path: string,
  o: RestoreOptions = {},
): Promise<RestoreResult> {
  const progress = o.onProgress ?? (() => {})
  const { archive, selected, restore, restorer, restored, conflicts, kept } = await planRestore(
    connection,
    path,
    o,
  )
  if (conflicts.length > 0) throw topicsExist(conflicts)
  const { isOwnSnapshot } = restorer
  if (o.security === true && isOwnSnapshot) throw wouldReviveAccess()
  const jump = planJump(archive, selected, o)
  if (jump !== undefined) await restorer.checkOffsetJump(jump.offsetJump)
  const withApplications = includesApplications(archive, o)
  const isDone = restored.size === selected.size && [...restored.values()].every(({ done }) => done)
  const report = (outcome: RestoreResult['outcome']): RestoreResult => ({
    restore,
    position: archive.head.position,
    time: archive.head.time,
    topics: [...selected].map(([index, topic]) => {
      const copyOf = restorer.configOf(index)[copyOfConfigKey]
      return { ...listed(archive, index, topic), ...(copyOf !== undefined && { copyOf }) }
    }),
    totals: { ...archive.chosen, rights: o.security === true ? archive.totals.rights : 0 },
    archive: archive.totals,
    isOwnSnapshot,
    offsetsJump: jump !== undefined,
    applications: withApplications ? archive.applications : {},
    sentBytes: restorer.sentBytes,
    skippedBytes: restorer.skippedBytes,
    ...(kept.length > 0 && { kept }),
    outcome,
  })
  if (o.dryRun === true) {
    if (!isDone || selected.size === 0)
      await restorer.check(withApplications ? Object.keys(archive.applications) : [])
    return report('dry run')
  }
  if (isDone && selected.size > 0) return report('already restored')
  const send = async (): Promise<void> => {
    // First, because an application rejects them if it has state of its own.
    if (withApplications) await restorer.sendPages(['application'])
    await restorer.createTopics()
    await restorer.sendBatches((done, total) => progress('restoring', done, total))
    await restorer.sendState(o.security === true)
  }
  await whileRenewing(connection, () => [restore], send, o.warn)
  // Any time restarts retention. With one that has not come yet, rows keep their expiry times.
  const finished = await restorer.finish({ ...jump, asOfTime: Number.MAX_SAFE_INTEGER })
  return report(finished || selected.size === 0 ? 'restored' : 'already restored')
}

/**
 * Discards an unfinished restore.
 * @returns the number of topics dropped
 * @throws SNAPSHOT_CORRUPT, INVALID_REQUEST
 */
export async function dropRestore(
  connection: Connection,
  path: string,
  o: RestoreOptions = {},
): Promise<number> {
  const { restore } = await planRestore(connection, path, o)
  const response = await connection.call(
    'dropRestore',
    { restore },
    { timeoutMs: requestTimeoutMs },
  )
  return uint(response, 'topics')
}

interface RestorePlan extends Pick<RestoreResult, 'restore'> {
  readonly archive: CheckedArchive
  readonly selected: ReadonlyMap<number, string>
  readonly restorer: SnapshotRestorer
  readonly restored: ReadonlyMap<number, TopicProgress>
  /** The names that other topics have. */
  readonly conflicts: readonly string[]
  readonly kept: readonly string[]
}

/** Verifies the archive, and compares it with the cluster. Writes nothing. */
async function planRestore(
  connection: Connection,
  path: string,
  o: RestoreOptions,
  kept: readonly string[] = [],
): Promise<RestorePlan> {
  const archive = await checkArchive(
    path,
    (done, total) => o.onProgress?.('checking', done, total),
    topicFilter(o, kept),
  )
  const selected = selectTopics(archive.topics, o, kept)
  const restore = restoreId(archive, selected, o)
  const restorer = new SnapshotRestorer(connection, path, archive, selected, restore)
  const restored = await restorer.describe()
  const conflicts = await restorer.findConflicts(restored)
  // Deleting a queue leaves its failed jobs, which must not prevent its restore.
  const { topics = [] } = o
  const existing = conflicts
    .filter(
      ([index, name]) =>
        archive.topics[index]?.topic === name && topics.length > 0 && !topics.includes(name),
    )
    .map(([, name]) => name)
  if (existing.length > 0 && kept.length === 0) return planRestore(connection, path, o, existing)
  return {
    archive,
    selected,
    restore,
    restorer,
    restored,
    conflicts: conflicts.map(([, name]) => name),
    kept,
  }
}

function topicsExist(conflicts: readonly string[]): LogloomError {
  return new LogloomError(
    'TOPIC_EXISTS',
    `these topics already exist: ${formatList(conflicts, conflictsShown)}`,
    { topics: conflicts.slice(0, conflictsShown), actual: conflicts.length },
    { hint: 'restore into a fresh cluster, or under other names with --prefix or --rename' },
  )
}

function wouldReviveAccess(): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    'the snapshot is of this log, so --with-security would bring back revoked API keys and deleted ACLs',
    {},
    {
      hint: 'omit --with-security; to look up the old entries, restore the file into a new broker',
    },
  )
}

/** The fields of `finishRestore` that make offsets jump. */
function planJump(
  { head, topics }: CheckedArchive,
  selected: ReadonlyMap<number, string>,
  { offsetJump, topics: requested = [] }: RestoreOptions,
): (Frame & { readonly offsetJump: number }) | undefined {
  if (offsetJump === undefined) return undefined
  const isPartial = requested.length > 0
  if (offsetJump !== 'auto') return { offsetJump, isPartial }
  const keepsNames = [...selected].some(([index, name]) => topics[index]?.topic === name)
  return keepsNames ? { offsetJump: lostOffsets, snapshotTime: head.time, isPartial } : undefined
}

function includesApplications(archive: CheckedArchive, o: RestoreOptions): boolean {
  const { applications = true, topics = [], prefix = '', rename = {} } = o
  const isWhole = topics.length === 0 && prefix === '' && Object.keys(rename).length === 0
  return applications && isWhole && Object.keys(archive.applications).length > 0
}

function restoreId(
  archive: CheckedArchive,
  selected: ReadonlyMap<number, string>,
  o: RestoreOptions,
): string {
  const applications = includesApplications(archive, o) ? ['applications'] : []
  const jump = typeof o.offsetJump === 'number' ? [o.offsetJump] : []
  const text = JSON.stringify([archive.sha256, [...selected], ...applications, ...jump])
  const id = createHash('sha256').update(text).digest('hex').slice(0, 32)
  const { logId, position } = archive.head
  return logId === undefined ? id : withRestoreSource(id, { logId, position })
}

function listed(
  { topics, lostOffsets: lost }: CheckedArchive,
  index: number,
  topic: string,
): RestoredTopic {
  const { topic: from, ranges } = topics[index] as CheckedArchive['topics'][number]
  const offsets = ranges.reduce((sum, [start, end]) => sum + end - start, 0)
  const records = offsets - (lost.get(index) ?? 0)
  return { from, topic, partitions: ranges.length, records }
}

/** A topic's restore progress in the cluster. */
interface TopicProgress {
  readonly done: boolean
  /** The offset up to which each partition has been restored. */
  readonly next: readonly number[]
}

class SnapshotRestorer {
  sentBytes = 0
  skippedBytes = 0
  /** Known after {@link describe}. */
  isOwnSnapshot = false
  private hasDefaultRetention = false
  /** Whether the brokers know the setting that marks a copy. */
  private hasCopies = false
  /** Known after {@link findConflicts}. */
  private copyConfigs: ReadonlyMap<number, TopicRow['config']> = new Map()
  private readonly connection: Connection
  private readonly path: string
  private readonly archive: CheckedArchive
  private readonly selected: ReadonlyMap<number, string>
  private readonly restore: string

  constructor(
    connection: Connection,
    path: string,
    archive: CheckedArchive,
    selected: ReadonlyMap<number, string>,
    restore: string,
  ) {
    this.connection = connection
    this.path = path
    this.archive = archive
    this.selected = selected
    this.restore = restore
  }

  async describe(): Promise<ReadonlyMap<number, TopicProgress>> {
    const restored = new Map<number, TopicProgress>()
    for (let from = 0, more = true; more; ) {
      const response = await this.call('describeRestore', { from })
      for (const row of array(response, 'topics') as Frame[]) {
        const index = uint(row, 'index')
        restored.set(index, {
          done: bool(row, 'done'),
          next: unpackNumbers(row['next'], this.archive.totals.partitions),
        })
        from = index + 1
      }
      more = bool(response, 'more')
      this.hasDefaultRetention = optBool(response, 'hasDefaultRetention') ?? false
      this.hasCopies = optBool(response, 'hasCopies') ?? false
      this.isOwnSnapshot = optBool(response, 'isOwnSnapshot') ?? false
    }
    return restored
  }

  /** The indexes and names of the selected topics whose name is taken. */
  async findConflicts(
    restored: ReadonlyMap<number, TopicProgress>,
  ): Promise<readonly [number, string][]> {
    const response = await this.call('listTopics', {})
    const names = new Set((array(response, 'topics') as Frame[]).map(row => str(row, 'topic')))
    const { archive, isOwnSnapshot, selected } = this
    if (this.hasCopies)
      this.copyConfigs = copyConfigs(archive.topics, selected, { isOwnSnapshot, names })
    return [...selected].filter(
      ([index, name]) => names.has(name) && restored.get(index)?.done !== true,
    )
  }

  /** Has the broker check the applications and topics, without writing. */
  async check(applications: readonly string[]): Promise<void> {
    const window = new RequestWindow(topicsInFlightMax, Number.MAX_SAFE_INTEGER)
    // The responses need not list any progress.
    const from = this.archive.topics.length
    for (const application of applications)
      await this.call('describeRestore', { from, application })
    for (const [index, topic] of this.selected) {
      const page = this.pageOf(index, topic)
      await window.run(page.length, signal => this.call('describeRestore', { from, page }, signal))
    }
    await window.drained()
  }

  async createTopics(selected: Iterable<readonly [number, string]> = this.selected): Promise<void> {
    const window = new RequestWindow(topicsInFlightMax, Number.MAX_SAFE_INTEGER)
    // An internal topic needs its source.
    for (const isInternal of [false, true]) {
      for (const [index, topic] of selected) {
        if (isInternalTopicName(topic) !== isInternal) continue
        const page = this.pageOf(index, topic)
        await window.run(page.length, signal => this.call('restoreTopic', { index, page }, signal))
      }
      await window.drained()
    }
  }

  async sendBatches(onProgress: (done: number, total: number) => void): Promise<void> {
    const { selected, archive } = this
    const restored = await this.describe()
    const window = new RequestWindow(inFlightMax, inFlightBytesMax)
    const total = archive.totals.batchBytes
    let at = { index: -1, partition: -1, next: 0 }
    let done = 0
    for await (const chunk of this.chunks()) {
      if (chunk.type !== 'batches') continue
      const { index, partition, items } = parseBatchesChunk(this.path, chunk)
      if (index !== at.index || partition !== at.partition) at = { index, partition, next: 0 }
      const last = parseItems(items, chunkBytesMax).at(-1)
      if (last === undefined) throw corrupt(this.path, chunk.at, 'a chunk of batches is empty')
      const after = at.next
      at.next = last.next
      done += items.length
      onProgress(Math.min(done, total), total)
      if (!selected.has(index)) continue
      if ((restored.get(index)?.next[partition] ?? 0) >= last.next) {
        this.skippedBytes += items.length
        continue
      }
      this.sentBytes += items.length
      const fields = { index, partition, after, items }
      await window.run(
        items.length,
        (signal, failOn) => this.call('restoreBatches', fields, signal, failOn),
        `${index} ${partition}`,
      )
      // Storing rows is often throttled, and the requests after a throttled one would back off as out of order.
      if (tableConfigKey in (archive.topics[index]?.config ?? {})) await window.drained()
    }
    await window.drained()
    // The compacted offsets in a topic's row take effect only once its batches are there.
    await this.createTopics([...selected].filter(([index]) => archive.topics[index]?.compactedEnds))
  }

  /** Restores groups, producers and the state that applications keep for the topics. */
  async sendState(security: boolean): Promise<void> {
    // Do this first, so that no restored producer id is issued again.
    await this.call('restoreState', { nextProducerId: this.archive.head.nextProducerId })
    const types: ChunkType[] = ['groups', 'shares', 'producers', 'groupConfigs', 'topicState']
    await this.sendPages(security ? [...types, 'security'] : types)
  }

  async sendPages(types: readonly ChunkType[]): Promise<void> {
    const groups = renamedGroups(this.archive.topics, this.selected)
    for await (const { type, payload } of this.chunks()) {
      if (type === 'batches' || type === 'footer') break
      if (type === 'topicState' && !this.selected.has(parseTopicStatePage(payload).index)) continue
      if (!types.includes(type)) continue
      await this.call('restoreState', { kind: type, page: renameGroups(type, payload, groups) })
    }
  }

  /** Has the broker validate the jump, without writing. */
  async checkOffsetJump(offsetJump: number): Promise<void> {
    await this.call('describeRestore', { from: this.archive.topics.length, offsetJump })
  }

  /** @returns true if this call completed the restore */
  async finish(fields: Frame): Promise<boolean> {
    const response = await this.call('finishRestore', { topics: this.selected.size, ...fields })
    return optBool(response, 'finished') ?? false
  }

  private pageOf(index: number, topic: string): Uint8Array {
    const row = this.archive.topics[index] as CheckedArchive['topics'][number]
    return packPage([topicRow({ ...row, topic, config: this.configOf(index) })])
  }

  /** The settings with which a selected topic is created. */
  configOf(index: number): TopicRow['config'] {
    const row = this.archive.topics[index] as TopicRow
    const config = {
      ...this.inheritedRetention(row),
      ...row.config,
      ...this.copyConfigs.get(index),
    }
    // A copy that gets the name of its original is an ordinary topic.
    if (config[copyOfConfigKey] === this.selected.get(index)) delete config[copyOfConfigKey]
    return config
  }

  /** A topic keeps a long retention that it had from its broker, unless this broker has set one. */
  private inheritedRetention({ topic, config }: TopicRow): TopicRow['config'] {
    const { logRetentionMs: ms = 0 } = this.archive.head
    const isOrdinary =
      !isInternalTopicName(topic) && !isManagedTopicName(topic) && !(tableConfigKey in config)
    const isNeeded = isOrdinary && config['cleanup.policy'] !== 'compact' && isLongerThanDefault(ms)
    return isNeeded && this.hasDefaultRetention ? { 'retention.ms': String(ms) } : {}
  }

  /** Reads the file again, and checks that it has not changed. */
  private async *chunks(): AsyncGenerator<Chunk> {
    const reader = await ArchiveReader.open(this.path)
    try {
      let digest = ''
      const chunks = reader.chunks(found => {
        digest = Buffer.from(found).toString('hex')
      })
      for await (const chunk of chunks) {
        if (chunk.type === 'footer' && digest !== this.archive.sha256)
          throw corrupt(this.path, chunk.at, 'the file changed during the restore')
        yield chunk
      }
    } finally {
      await reader.close()
    }
  }

  private call(
    op: string,
    fields: Frame,
    signal?: AbortSignal,
    failOn?: readonly string[],
  ): Promise<Frame> {
    return this.connection.call(
      op,
      { restore: this.restore, ...fields },
      { timeoutMs: requestTimeoutMs, signal, failOn },
    )
  }
}
