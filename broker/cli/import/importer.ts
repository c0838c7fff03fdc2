// Copies Kafka topics into hidden topics, in rounds. A round reads the ends of all partitions, checks that the source
// still continues the copy, and copies up to those ends. docs/internals/adr/0019-import.md has the design.

import type { Connection } from '../../../client/connection/connection.ts'
import { KafkaError } from '../../../loglets/kafka/errors.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { array, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { zeroUuid } from '../../../wire/kafka/messages/records.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { RequestWindow } from '../base/request-window.ts'
import { type ComparedRange, compareRanges, DeletedKeys } from './compare.ts'
import { HiddenTopic, type ImportState } from './hidden-topic.ts'
import { IdentityCheck } from './identity-check.ts'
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
import { classifyTopic, type Selection } from './selection.ts'
import { readSettings } from './source-settings.ts'
import { TopicCopy } from './topic-copy.ts'
import type { TopicSettings } from './topic-settings.ts'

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
  /** The service's own topics that the last selection has left out. */
  skipped: readonly string[] = []
  /** Topics that rounds leave alone. */
  readonly paused = new Set<string>()
  /** Whether a named topic that Kafka no longer lists is only a warning. */
  allowsMissing = false
  private readonly options: ImporterOptions
  private readonly identity = new IdentityCheck()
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

  /** The restore ids of the topics that it copies. An outage of Kafka does not change them. */
  get restores(): readonly string[] {
    const followed = [...this.names].filter(name => !this.paused.has(name))
    return followed.map(name => this.hiddenTopic(name).restore)
  }

  /** The selected topics. @throws UNKNOWN_TOPIC */
  async select(): Promise<readonly SourceTopic<Leader>[]> {
    const { topics: named = [], pattern } = this.options
    const isNamed = named.length > 0 && pattern === undefined
    const skipped: string[] = []
    const topics = await listTopics(this.cluster, isNamed ? named : null, topic => {
      const verdict = classifyTopic(this.options, topic)
      if (verdict === 'skipped') skipped.push(topic.name)
      return verdict === 'selected'
    })
    this.skipped = skipped.sort()
    const missing = named.filter(name => !topics.some(each => each.name === name))
    if ((missing.length === 0 || this.allowsMissing) && topics.length > 0)
      return topics.filter(({ name }) => !this.paused.has(name))
    const what = missing.length > 0 ? formatList(missing) : 'that matches'
    const hint =
      missing.length === 0 && skipped.length > 0
        ? `name the service's own topics with --topic: ${formatList(skipped)}`
        : 'check the name, and that the Kafka user may describe the topic'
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
    try {
      for (const copy of this.copies.values()) copy.checkEnds()
      await this.checkResumed(states)
    } catch (error) {
      // Otherwise the next attempt would take the remaining topics for checked.
      this.copies.clear()
      throw error
    }
  }

  /** After a failure, the next round starts from what the broker has. */
  async round(): Promise<void> {
    const startedAt = this.cluster.clock.wall()
    try {
      await this.inspect()
      await this.compare(copy => copy.identityTails)
      await this.updateRows(this.copies.values())
      await this.copyPending()
      await this.forEachCopy(copy => this.checkTombstones(copy, startedAt))
      this.copiedAt = startedAt
    } catch (error) {
      this.copies.clear()
      throw error
    }
  }

  /** Compares the last records of each partition, and without topic ids also the first. @throws SOURCE_CHANGED */
  async compareEnds(): Promise<void> {
    await this.compare(({ tails }) => tails)
    await this.compare(({ heads }) => heads)
  }

  forEachCopy(work: (copy: TopicCopy) => Promise<void>): Promise<void> {
    return forEachConcurrentDrained([...this.copies.values()], topicsInFlightMax, work)
  }

  /** The names of the broker's topics that the user may describe. */
  async visibleTopics(): Promise<ReadonlySet<string>> {
    const response = await this.options.connection.call('listTopics', {})
    return new Set((array(response, 'topics') as Frame[]).map(row => str(row, 'topic')))
  }

  private compare(
    rangesOf: (copy: TopicCopy) => readonly ComparedRange[],
    copies: Iterable<TopicCopy> = this.copies.values(),
  ): Promise<void> {
    return compareRanges(this.cluster, [...copies].flatMap(rangesOf))
  }

  /** A source that has reported a topic's settings before is failing if it reports none. */
  private async readSettings(
    names: readonly string[],
  ): Promise<ReadonlyMap<string, TopicSettings>> {
    const settings = await readSettings(this.cluster, names)
    const lost = names.filter(
      name => this.settings.get(name)?.isReported && !settings.get(name)?.isReported,
    )
    if (lost.length > 0)
      throw new KafkaError(`Kafka no longer reports the settings of ${formatList(lost)}`)
    return settings
  }

  private async refreshSettings(topics: readonly SourceTopic<Leader>[]): Promise<void> {
    const now = this.cluster.clock.now()
    const names = topics.map(({ name }) => name)
    if (now - this.settingsAt < settingsIntervalMs && names.every(name => this.settings.has(name)))
      return
    this.settings = await this.readSettings(names)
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
      if (state !== undefined) this.identity.check(source, state, this.cluster.clock.now())
      const known = states.has(name) ? undefined : this.copies.get(name)
      const copy = known ?? new TopicCopy(this.hiddenTopic(name), source, settings, state)
      copies.set(name, copy.observe(source, settings))
    }
    for (const name of this.names)
      if (!copies.has(name) && !finished.has(name) && !this.paused.has(name))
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
    await this.compare(({ tails }) => tails, resumed)
  }

  /** With fresh settings, because older ones could replace those that a cutover has just written. */
  private async updateRows(copies: Iterable<TopicCopy>): Promise<void> {
    const outdated = [...copies].filter(({ isOutdated }) => isOutdated)
    const fresh = await this.readSettings(outdated.map(({ target }) => target.name))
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
