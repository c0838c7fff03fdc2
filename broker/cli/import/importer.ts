// Copies Kafka topics into hidden topics, in rounds. A round reads the ends of all partitions, checks that the source
// still continues the copy, and copies up to those ends. docs/adr/0019-import.md has the design.

import type { Connection } from '../../../client/connection/connection.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { array, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { zeroUuid } from '../../../wire/kafka/messages/records.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { matchesPattern } from '../../state/groups/pattern.ts'
import { RequestWindow } from '../base/request-window.ts'
import { formatList } from '../base/table.ts'
import { compareRanges, DeletedKeys } from './compare.ts'
import { HiddenTopic, type ImportState } from './hidden-topic.ts'
import { sourceChanged } from './import-error.ts'
import {
  endsOfEpochs,
  type Leader,
  listTopics,
  nameOf,
  readRanges,
  type SourceCluster,
  type SourcePartition,
  type SourceTopic,
  withOffsets,
} from './kafka-source.ts'
import { checkIdentity, TopicCopy } from './topic-copy.ts'
import { readSettings, type TopicSettings } from './topic-settings.ts'

/** Without names or a pattern, all topics. */
export interface Selection {
  readonly topics?: readonly string[] | undefined
  readonly pattern?: string | undefined
}

export interface ImporterOptions extends Selection {
  readonly cluster: SourceCluster
  readonly connection: Connection
  readonly warn: (message: string) => void
}

/** A topic that is writable. */
export interface FinishedTopic {
  readonly source: SourceTopic
  readonly state: ImportState
}

export const topicsInFlightMax = 32
const requestsInFlightMax = 128
const inFlightBytesMax = 16 << 20
const settingsIntervalMs = 10_000
/** A tombstone check reads the records that arrived during it at most this often. */
const tombstonePassesMax = 3

export class Importer {
  readonly cluster: SourceCluster
  copies = new Map<string, TopicCopy>()
  finished = new Map<string, FinishedTopic>()
  /** Batch bytes and offsets that this importer has read. */
  readonly copied = { bytes: 0, offsets: 0 }
  /** When the last complete round began; ms since the epoch. */
  copiedAt: number | undefined
  private readonly options: ImporterOptions
  private settings: ReadonlyMap<string, TopicSettings> = new Map()
  private settingsAt = -Infinity
  private names: ReadonlySet<string> = new Set()

  constructor(options: ImporterOptions) {
    this.options = options
    this.cluster = options.cluster
  }

  /** In offsets, as of the start of the round. */
  get lag(): number {
    return [...this.copies.values()].reduce((sum, { lag }) => sum + lag, 0)
  }

  /** The selected topics. @throws UNKNOWN_TOPIC */
  async select(): Promise<readonly SourceTopic<Leader>[]> {
    const { topics: named = [], pattern } = this.options
    const isNamed = named.length > 0 && pattern === undefined
    const all = await listTopics(this.cluster, isNamed ? named : null)
    const isSelected = (name: string): boolean =>
      named.includes(name) || (pattern === undefined ? !isNamed : matchesPattern(pattern, name))
    const topics = all.filter(({ name }) => isSelected(name))
    const missing = named.filter(name => !topics.some(each => each.name === name))
    if (missing.length === 0 && topics.length > 0) return topics
    const what = missing.length > 0 ? formatList(missing) : 'that matches'
    const hint = 'check the name, and that the Kafka user may describe the topic'
    throw new LogloomError(
      'UNKNOWN_TOPIC',
      `${this.cluster.name} has no topic ${what}`,
      {},
      { hint },
    )
  }

  hiddenTopic(name: string): HiddenTopic {
    return new HiddenTopic(this.options.connection, this.cluster.id, name)
  }

  /** Makes the next round read the settings again. */
  expireSettings(): void {
    this.settingsAt = -Infinity
  }

  /** Reads both sides and compares them. Writes nothing. @throws SOURCE_CHANGED, TOPIC_EXISTS */
  async inspect(): Promise<void> {
    const { copies, finished } = this
    const [leaders, visible] = await Promise.all([this.select(), this.visibleTopics()])
    const isCurrent = (topic: SourceTopic<Leader>): boolean =>
      finished.has(topic.name) ||
      (!visible.has(topic.name) && hasSameLeaders(copies.get(topic.name)?.source, topic))
    // Before the offsets, which are then at least as new.
    const states = new Map<string, ImportState | undefined>()
    await forEachConcurrentDrained(
      leaders.filter(each => !isCurrent(each)),
      topicsInFlightMax,
      async ({ name }) => {
        states.set(name, await this.hiddenTopic(name).describe())
      },
    )
    const taken = [...states].flatMap(([name, state]) =>
      state === undefined && visible.has(name) ? name : [],
    )
    if (taken.length > 0) throw topicsExist(taken)
    const [topics] = await Promise.all([
      withOffsets(this.cluster, leaders),
      this.refreshSettings(leaders),
    ])
    this.adopt(topics, states)
    for (const copy of this.copies.values()) copy.checkEnds()
    await this.checkResumed(states)
  }

  /** After a failure, the next round starts from what the broker has. */
  async round(): Promise<void> {
    const startedAt = this.cluster.clock.wall()
    try {
      await this.inspect()
      await this.updateRows(this.copies.values())
      await this.copyPending()
      await this.forEachCopy(copy => this.checkTombstones(copy, startedAt))
      this.copiedAt = startedAt
    } catch (error) {
      this.copies.clear()
      throw error
    }
  }

  /** Compares the last records of each partition. @throws SOURCE_CHANGED */
  compareTails(copies: Iterable<TopicCopy> = this.copies.values()): Promise<void> {
    return compareRanges(
      this.cluster,
      [...copies].flatMap(({ tails }) => tails),
    )
  }

  forEachCopy(work: (copy: TopicCopy) => Promise<void>): Promise<void> {
    return forEachConcurrentDrained([...this.copies.values()], topicsInFlightMax, work)
  }

  private async visibleTopics(): Promise<ReadonlySet<string>> {
    const response = await this.options.connection.call('listTopics', {})
    return new Set((array(response, 'topics') as Frame[]).map(row => str(row, 'topic')))
  }

  private async refreshSettings(topics: readonly SourceTopic<Leader>[]): Promise<void> {
    const now = this.cluster.clock.now()
    const names = topics.map(({ name }) => name)
    if (now - this.settingsAt < settingsIntervalMs && names.every(name => this.settings.has(name)))
      return
    this.settings = await readSettings(this.cluster, names)
    this.settingsAt = now
  }

  /** `states` has the topics that were loaded in this round. */
  private adopt(
    topics: readonly SourceTopic[],
    states: ReadonlyMap<string, ImportState | undefined>,
  ): void {
    const [copies, finished] = [new Map<string, TopicCopy>(), new Map<string, FinishedTopic>()]
    for (const source of topics) {
      const { name } = source
      const settings = this.settings.get(name) as TopicSettings
      const state = states.get(name) ?? this.finished.get(name)?.state
      if (state?.isFinished) {
        finished.set(name, { source, state })
        continue
      }
      if (state !== undefined) checkIdentity(source, state)
      const known = states.has(name) ? undefined : this.copies.get(name)
      const copy = known ?? new TopicCopy(this.hiddenTopic(name), source, settings, state)
      copies.set(name, copy.observe(source, settings))
    }
    for (const name of this.names)
      if (!copies.has(name) && !finished.has(name))
        this.options.warn(
          `Kafka no longer lists the topic ${name}; its copy stays in \`logloom snapshot unfinished\``,
        )
    this.names = new Set(copies.keys())
    this.copies = copies
    this.finished = finished
  }

  /** Kafka may have lost records and written others in their place, in a crash or an unclean leader election. */
  private async checkResumed(states: ReadonlyMap<string, ImportState | undefined>): Promise<void> {
    const resumed = [...states].flatMap(([name, state]) => (state && this.copies.get(name)) ?? [])
    const stored = resumed.flatMap(copy =>
      (states.get(copy.target.name)?.partitions ?? []).map((each, i) => {
        const partition = copy.source.partitions[i] as SourcePartition
        return { ...each, partition, next: Math.max(each.next, each.end) }
      }),
    )
    // A new leader can also have an earlier start, since each replica deletes its own segments. Topic ids are exact.
    for (const { partition, leaderEpoch, start } of stored)
      if (
        partition.topicId === zeroUuid &&
        partition.leaderEpoch <= leaderEpoch &&
        partition.start < start
      )
        throw sourceChanged(
          partition.topic,
          `${nameOf(partition)} was recreated in Kafka: its start has moved back from ${start} to ${partition.start}`,
        )
    const moved = stored.filter(({ partition, leaderEpoch, next }) => {
      return partition.leaderEpoch > leaderEpoch && next > partition.start
    })
    const endOf = await endsOfEpochs(
      this.cluster,
      new Map(moved.map(each => [each.partition, each.leaderEpoch])),
    )
    for (const { partition, next } of moved)
      if (endOf(partition) >= 0 && endOf(partition) < next)
        throw sourceChanged(
          partition.topic,
          `${nameOf(partition)} was truncated in Kafka to offset ${endOf(partition)}, but was copied up to ${next}`,
        )
    await this.compareTails(resumed)
  }

  /** With fresh settings, because older ones could replace those that a cutover has just written. */
  private async updateRows(copies: Iterable<TopicCopy>): Promise<void> {
    const outdated = [...copies].filter(({ isOutdated }) => isOutdated)
    const fresh = await readSettings(
      this.cluster,
      outdated.map(({ target }) => target.name),
    )
    this.settings = new Map([...this.settings, ...fresh])
    await forEachConcurrentDrained(outdated, topicsInFlightMax, copy =>
      copy.observe(copy.source, fresh.get(copy.target.name) as TopicSettings).update(false),
    )
  }

  private async copyPending(): Promise<void> {
    const copies = [...this.copies.values()]
    const overtaken = copies.flatMap(copy => copy.overtaken).map(nameOf)
    if (overtaken.length > 0)
      this.options.warn(
        `Kafka has deleted records of ${formatList(overtaken)} before they were copied`,
      )
    const window = new RequestWindow(requestsInFlightMax, inFlightBytesMax)
    const ranges = copies.flatMap(({ pending }) => pending)
    try {
      await readRanges(this.cluster, ranges, async ({ copy, partition }, page, from) => {
        await copy.send(partition, page, window, this.cluster.clock.wall())
        this.copied.offsets += page.next - from
        for (const { bytes } of page.batches) this.copied.bytes += bytes.length
      })
    } finally {
      await window.drained()
    }
  }

  private async checkTombstones(copy: TopicCopy, startedAt: number): Promise<void> {
    const unverified = copy.takeUnverified(this.cluster.clock.wall())
    for (const partition of unverified) {
      const readOffsets = async (): Promise<SourcePartition> => {
        const [topic] = await withOffsets(this.cluster, [
          { ...copy.source, partitions: [partition] },
        ])
        return topic?.partitions[0] as SourcePartition
      }
      // Kafka may have deleted segments since the round began. The copy cannot keep them unverified.
      const start = Math.min((await readOffsets()).start, partition.stable)
      if (start > partition.start) copy.moveStart(partition, start)
      const keys = new DeletedKeys()
      let range = copy.rangeOf(partition, start, partition.stable)
      for (let pass = 0; pass < tombstonePassesMax && (pass === 0 || keys.count > 0); pass++) {
        await keys.scan(this.cluster, range, partition.stable)
        // The later record of a key may have arrived since.
        if (keys.count > 0) range = copy.rangeOf(partition, range.to, (await readOffsets()).stable)
      }
      if (keys.count > 0)
        throw sourceChanged(
          partition.topic,
          `Kafka has deleted ${pluralize(keys.count, 'key')} of ${nameOf(partition)}, and removed the ` +
            'tombstones before they were copied (delete.retention.ms)',
        )
    }
    copy.markCopied(startedAt)
    // An error in another topic must not repeat this scan.
    if (unverified.length > 0) await this.updateRows([copy])
  }
}

function hasSameLeaders(
  known: SourceTopic | undefined,
  { id, partitions }: SourceTopic<Leader>,
): boolean {
  return (
    known?.id === id &&
    known.partitions.length === partitions.length &&
    known.partitions.every(({ leaderEpoch }, i) => leaderEpoch === partitions[i]?.leaderEpoch)
  )
}

function topicsExist(names: readonly string[]): LogloomError {
  const hint =
    'delete them here with `logloom topic delete`, or choose other topics with --topic or --pattern'
  const message = `these topics already exist: ${formatList(names, 10)}`
  return new LogloomError('TOPIC_EXISTS', message, { actual: names.length }, { hint })
}
