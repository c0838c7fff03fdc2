// The three ways to run an importer: copy what exists now, follow the source, or cut over once the source is idle.

import { isTransient, KafkaError } from '../../../loglets/kafka/errors.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { activityBetween, type Observation, uncopiedOf, unlistedSince } from './activity.ts'
import { Follower } from './follower.ts'
import { ImportError } from './import-error.ts'
import { Importer, type ImporterOptions } from './importer.ts'
import { nameOf, type SourcePartition } from './kafka-source.ts'
import { type ListedGroup, listAllGroups, lookUpGroup } from './listed-groups.ts'
import { findRemainingConsumers } from './remaining-consumers.ts'
import { type GroupOffset, readGroups, type SourceGroup } from './source-groups.ts'
import type { TopicCopy } from './topic-copy.ts'

export interface MigrationOptions extends ImporterOptions {
  /** Default: all that use the topics. */
  readonly groups?: readonly string[] | undefined
  /** Called while a cutover waits for the source, with the reason. */
  readonly onWait?: (reason: string) => void
}

/** A source is idle once nothing has changed for this long. */
export const idleMs = 3000
const roundPauseMs = 200
/** How long a step is retried without progress, except by {@link Migration.follow}. */
const outageMsMax = 60_000
const outageWarningMs = 10_000
const retryBackoff = { baseMs: 50, maxMs: 1000 }

export class Migration {
  readonly importer: Importer
  readonly follower: Follower
  /** The groups whose offsets were copied. */
  groups: readonly SourceGroup[] = []
  /** Why groups that are not named may be missing. */
  groupListGap: string | undefined
  private readonly options: MigrationOptions
  /** The groups that have been found. Event Hubs keeps the offsets of a group that it no longer lists. */
  private readonly foundGroups = new Set<string>()
  /** Offsets that Kafka has kept for partitions that no longer exist, by {@link describeOffset}. */
  private readonly orphans = new Set<string>()
  /** Since when a group has had an offset in a partition that Kafka does not list. */
  private unlistedAt: number | undefined

  constructor(options: MigrationOptions) {
    this.options = options
    this.importer = new Importer(options)
    this.follower = new Follower(this.importer, options.warn)
  }

  /** Copies the records that are committed now, and makes the topics writable. @throws SOURCE_ACTIVE */
  async copy(): Promise<void> {
    const copied = await this.retry(async () => {
      const first = await this.observe()
      // No node lists a group while its coordinator moves.
      const known = new Set(first.groups.map(({ group }) => group))
      const groups = await this.readGroups(new Set(first.topics.keys()))
      const observation = groups.every(({ group }) => known.has(group))
        ? first
        : await this.observe()
      await this.importer.compareEnds()
      return observation
    })
    await this.publish(copied)
    const activity = activityBetween(copied, await this.observeFinished(copied))
    if (activity.length > 0)
      this.options.warn(
        `what Kafka commits from now on is not copied, and ${formatList(activity, 3)}: ` +
          'to move running clients, use --follow and --cutover',
      )
    this.checkFinished(name => !copied.topics.has(name))
  }

  /** Copies until another process has cut over. Outages of either side are retried without limit. */
  async follow(): Promise<void> {
    while (await this.retry(() => this.follower.round(), Infinity))
      await this.options.cluster.clock.sleep(roundPauseMs)
    this.checkFinished()
  }

  /** Publishes the topics once the source is idle. `timeoutMs` starts after the first round. @throws SOURCE_ACTIVE */
  async cutOver(timeoutMs: number): Promise<void> {
    const idle = await this.untilIdle(timeoutMs)
    await this.publish(idle)
    const activity = [
      ...activityBetween(idle, await this.observeFinished(idle)),
      ...[...this.importer.copies.keys()].map(name => `the topic ${name} is new`),
    ]
    this.checkFinished()
    if (activity.length > 0)
      throw new ImportError(
        'SOURCE_ACTIVE',
        `the topics are writable, but Kafka is in use again: ${formatList(activity)}`,
        'stop those clients; what they do in Kafka is not copied',
      )
    await this.checkConsumers(
      [...this.importer.finished.keys()].filter(name => !idle.topics.has(name)),
    )
  }

  /** The groups of the topics. @throws UNKNOWN_GROUP */
  async readGroups(topics: ReadonlySet<string>): Promise<readonly SourceGroup[]> {
    const { cluster, groups: named = [] } = this.options
    const { groups: all, gap } = await listAllGroups(cluster)
    this.groupListGap = named.length === 0 ? gap : undefined
    const listed = named.length === 0 ? all : all.filter(({ group }) => named.includes(group))
    const unlisted = new Set([...named, ...this.foundGroups])
    for (const { group } of listed) unlisted.delete(group)
    const lookedUp: ListedGroup[] = []
    for (const name of unlisted) {
      const found = await lookUpGroup(cluster, name)
      if (found !== undefined) lookedUp.push(found)
    }
    const groups = await readGroups(cluster, [...listed, ...lookedUp], topics)
    for (const { group } of groups) this.foundGroups.add(group)
    await this.checkExist(
      named.filter(name => unlisted.has(name) && !this.foundGroups.has(name)),
      lookedUp,
    )
    return groups.map(each => ({
      ...each,
      offsets: each.offsets.filter(offset => !this.orphans.has(describeOffset(each.group, offset))),
    }))
  }

  /** Repeats `work` after errors that may end by themselves, until it has made no progress for `limitMs`. */
  async retry<T>(work: () => Promise<T>, limitMs = outageMsMax): Promise<T> {
    const { cluster, warn } = this.options
    const { clock } = cluster
    let outage: { since: number; warnedAt: number; bytes: number; attempts: number } | undefined
    for (;;) {
      try {
        return await work()
      } catch (error) {
        const [now, { bytes }] = [clock.now(), this.importer.copied]
        if (outage?.bytes !== bytes) outage = { since: now, warnedAt: now, bytes, attempts: 0 }
        if (!isOutage(error) || now - outage.since >= limitMs) throw error
        if (now - outage.warnedAt >= outageWarningMs) {
          warn(`retrying: ${(error as Error).message}`)
          outage.warnedAt = now
        }
        await clock.sleep(backoffMs(retryBackoff, outage.attempts++))
      }
    }
  }

  /** An unlisted group exists if it has offsets in a selected topic, even a finished one. @throws UNKNOWN_GROUP */
  private async checkExist(
    names: readonly string[],
    lookedUp: readonly ListedGroup[],
  ): Promise<void> {
    if (names.length === 0) return
    const { cluster } = this.options
    const selected = new Set((await this.importer.select()).map(({ name }) => name))
    for (const { group } of await readGroups(cluster, lookedUp, selected))
      this.foundGroups.add(group)
    const missing = names.filter(name => !this.foundGroups.has(name))
    if (missing.length === 0) return
    const hint = 'check the name, and that the Kafka user may describe the group'
    throw new LogloomError(
      'UNKNOWN_GROUP',
      `${cluster.name} has no group ${formatList(missing)}`,
      {},
      { hint },
    )
  }

  /** The groups come first, so that no offset is ahead of the records that are copied. */
  private async observe(): Promise<Observation> {
    const { importer } = this
    const selected = (await importer.select()).map(({ name }) => name)
    const groups = await this.readGroups(
      new Set(selected.filter(name => !importer.finished.has(name))),
    )
    await importer.round()
    const topics = new Map([...importer.copies].map(([name, { source }]) => [name, source]))
    // The round has found topics that are new, or already finished.
    const isComplete = [...topics.keys()].every(name => selected.includes(name))
    const hasFinished = groups.some(({ offsets }) =>
      offsets.some(({ topic }) => !topics.has(topic)),
    )
    if (!isComplete || hasFinished || this.findOrphans({ topics, groups })) return this.observe()
    return { topics, groups }
  }

  /** Stale metadata also omits a partition, so that is retried first. @returns whether there are new orphans */
  private findOrphans({ topics, groups }: Observation): boolean {
    const unlisted = groups.flatMap(({ group, offsets }) =>
      offsets
        .filter(({ topic, partition }) => topics.get(topic)?.partitions[partition] === undefined)
        .map(each => describeOffset(group, each)),
    )
    const now = this.options.cluster.clock.now()
    this.unlistedAt = unlisted.length === 0 ? undefined : (this.unlistedAt ?? now)
    if (this.unlistedAt === undefined) return false
    const reason = `Kafka does not list the partition of ${formatList(unlisted)}`
    if (now - this.unlistedAt < idleMs) throw new KafkaError(reason)
    this.options.warn(`${reason}, which is not copied`)
    for (const each of unlisted) this.orphans.add(each)
    this.unlistedAt = undefined
    return true
  }

  /** Observes the topics of `before` after they were published. */
  private observeFinished(before: Observation): Promise<Observation> {
    const { importer } = this
    return this.retry(async () => {
      const groups = await this.readGroups(new Set(before.topics.keys()))
      await importer.inspect()
      const finished = [...importer.finished].filter(([name]) => before.topics.has(name))
      return { groups, topics: new Map(finished.map(([name, { source }]) => [name, source])) }
    })
  }

  private async untilIdle(timeoutMs: number): Promise<Observation> {
    const { cluster, onWait } = this.options
    const { clock } = cluster
    let last = await this.retry(() => this.observe())
    const deadline = clock.now() + timeoutMs
    let [idleSince, isCompared] = [clock.now(), false]
    while (last.topics.size > 0) {
      await clock.sleep(roundPauseMs)
      const isLast = clock.now() - idleSince >= idleMs && isCompared
      if (isLast) this.importer.expireSettings()
      const next = await this.retry(() => this.observe())
      const activity = [...activityBetween(last, next), ...unlistedSince(last, next)]
      last = next
      if (activity.length > 0) {
        if (clock.now() >= deadline) throw stillActive(activity)
        onWait?.(formatList(activity, 3))
        idleSince = clock.now()
        isCompared = false
      } else if (isLast) break
      else if (!isCompared && clock.now() - idleSince >= idleMs / 3) {
        await this.retry(() => this.importer.round().then(() => this.importer.compareEnds()))
        isCompared = true
      }
    }
    return last
  }

  /** After a crash, the same command publishes the remaining topics. */
  private async publish({ groups }: Observation): Promise<void> {
    const { importer } = this
    const time = importer.cluster.clock.wall()
    await importer.forEachCopy(async copy => {
      await copy.update(true)
      for (const { group, isShare, offsets } of groups) {
        const own = offsets
          .filter(({ topic }) => topic === copy.target.name)
          .map(each => this.withinEnd(group, each, copy))
        await (isShare
          ? copy.target.startShareGroup(group, own)
          : copy.target.commit(group, own, time))
      }
    })
    await importer.forEachCopy(({ target }) => target.finish())
    this.groups = groups.filter(({ offsets }) => offsets.length > 0)
  }

  /** A reader of uncommitted records may be ahead of the copy, and would then skip the next records here. */
  private withinEnd(group: string, committed: GroupOffset, { source }: TopicCopy): GroupOffset {
    const partition = source.partitions[committed.partition] as SourcePartition
    if (committed.offset <= partition.stable) return committed
    this.options.warn(
      `the group ${group} is at offset ${committed.offset} of ${nameOf(partition)}, ` +
        `and continues at the end of the copy, ${partition.stable}`,
    )
    return { ...committed, offset: partition.stable }
  }

  /** @throws SOURCE_ACTIVE if consumers in Kafka use these topics, which an earlier command has made writable */
  private async checkConsumers(names: readonly string[]): Promise<void> {
    if (names.length === 0) return
    const { importer } = this
    const { connection, warn } = this.options
    const found = await this.retry(async () => {
      // The broker omits the offsets in the other topics.
      const visible = await importer.visibleTopics()
      const groups = await this.readGroups(new Set(names.filter(name => visible.has(name))))
      return findRemainingConsumers(connection, groups, importer.finished, warn)
    })
    if (found.length > 0)
      throw new ImportError(
        'SOURCE_ACTIVE',
        `${pluralize(names.length, 'topic is', 'topics are')} writable, but Kafka has consumers: ${formatList(found)}`,
        'move those consumers to Logloom; they may repeat the records that they have read in Kafka since the cutover',
      )
  }

  /** @throws SOURCE_ACTIVE if Kafka has more records in a writable topic */
  private checkFinished(isChecked = (_name: string): boolean => true): void {
    const topics = [...this.importer.finished].filter(([name]) => isChecked(name))
    const uncopied = topics.flatMap(([, topic]) => uncopiedOf(topic))
    if (uncopied.length > 0)
      throw new ImportError(
        'SOURCE_ACTIVE',
        `${pluralize(topics.length, 'topic is', 'topics are')} writable, but Kafka has more: ${formatList(uncopied)}`,
        'stop its producers, and copy those records by hand; or delete the topic here, which discards the writes ' +
          'since the cutover, and import it again',
      )
  }
}

function describeOffset(group: string, { topic, partition, offset }: GroupOffset): string {
  return `the offset ${offset} of the group ${group} in ${topic}[${partition}]`
}

function isOutage(error: unknown): boolean {
  // The last is a race with another importer after a leader change.
  const codes = ['TIMEOUT', 'OUTCOME_UNKNOWN', 'CONNECTION_CLOSED', 'PRODUCER_FENCED'] as const
  return (
    isTransient(error) ||
    hasCode(error, codes) ||
    (error instanceof LogloomError && error.retriable)
  )
}

function stillActive(activity: readonly string[]): ImportError {
  const hint =
    'stop its producers and consumers, and repeat the command; the topics are not writable yet'
  return new ImportError('SOURCE_ACTIVE', `Kafka is still in use: ${formatList(activity)}`, hint)
}
