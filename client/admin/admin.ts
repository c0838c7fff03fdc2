// The admin client: topics, groups, the log, the cluster and security (protocol.md 2 and 7).
//
// Topic changes carry a producer ID, so they take effect at most once however often they are retried. Read-only and
// idempotent requests are retried until the timeout. A log switch or seal is sent only once, and an unknown outcome is
// reported as such. Responses are passed through uninterpreted.

import type { LogAdvice } from '../../wire/bottleneck.ts'
import type { DeadLetter } from '../../wire/dead-letters.ts'
import {
  dryAlterTopic,
  dryDeleteGroup,
  dryDeleteRecords,
  dryDeleteTopic,
  dryTrimLog,
} from '../../wire/dry-runs.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type Frame } from '../../wire/index.ts'
import type { JobEntry, JobQueueListing } from '../../wire/jobs.ts'
import type { LoadDescription } from '../../wire/load-history.ts'
import type {
  BrokerDescription,
  BrokerHealth,
  ConnectionDescription,
  TransactionDescription,
} from '../../wire/responses/broker.ts'
import type { GroupFailures } from '../../wire/responses/group-failures.ts'
import type {
  CommittedOffset,
  GroupDescription,
  GroupListing,
  OffsetReset,
  ShareGroupDescription,
} from '../../wire/responses/groups.ts'
import type { HistoryDescription } from '../../wire/responses/history.ts'
import type {
  ClusterNodeStatus,
  DrainStatus,
  LaggingReplicas,
  LogDescription,
  LogDirDrain,
  LogSwitch,
  LogVerification,
  LostSegmentCopies,
  MirrorStatus,
  SegmentLoss,
  SegmentMove,
  SwitchCheck,
} from '../../wire/responses/log.ts'
import type { PartitionOffset } from '../../wire/responses/positions.ts'
import type { RestoreDescription } from '../../wire/responses/restores.ts'
import type {
  AclBinding,
  ClientQuota,
  ClientQuotaListing,
  Quota,
  QuotaEntity,
  RevokedSubject,
  ScopeGrant,
  ScramCredential,
  TokenListing,
} from '../../wire/responses/security.ts'
import type {
  AlteredTopic,
  CreatedTable,
  CreatedTopic,
  TableListing,
  TopicDescription,
  TopicListing,
} from '../../wire/responses/topics.ts'
import type { DecodedFields, EncodedRecord } from '../../wire/schemas.ts'
import type { SearchPage } from '../../wire/search.ts'
import type { StreamDescription } from '../../wire/streams.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, checkSelector } from '../base/check-options.ts'
import type { Lsn, Offset } from '../base/positions.ts'
import { type OffsetSpec, toWirePosition } from '../base/start-position.ts'
import {
  type TopicOrName,
  unwrapTopic,
  unwrapTopicField,
  type WithTypedTopic,
} from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import type { ListJobsOptions } from '../jobs/job-options.ts'
import { type AdminOptions, commonOptions, type DestructiveOptions } from './admin-options.ts'
import { AdminSender } from './admin-sender.ts'
import {
  type DeadLetterOptions,
  listDeadLetters,
  type ReplayOptions,
  type ReplayResult,
  replayDeadLetters,
} from './dead-letter-admin.ts'
import { decodeRecords } from './decode-records.ts'
import {
  describeGroup,
  type ResetOffsetsOptions,
  resetFields,
  resetOffsets,
} from './group-admin.ts'
import { listJobs } from './job-admin.ts'
import { type RestoreOptions, restore } from './restores.ts'
import { type SearchOptions, searchRecords } from './search-records.ts'
import {
  type AclFilter,
  aclFilterFields,
  type CreatedToken,
  createAcls,
  createToken,
  deleteAcls,
  deleteScramCredential,
  listTokens,
  mintToken,
  type NewAclBinding,
  type NewScopedToken,
  type NewToken,
  newScopedTokenFields,
  newTokenFields,
  type RevokeSubjectOptions,
  revokeSubject,
  revokeToken,
} from './security-admin.ts'
import { createTopic, type NewTopic, type TopicSettings } from './topic-admin.ts'

/** Default timeout of calls that read or copy large parts of the log. */
const longTimeoutMs = 10 * 60_000

/** Manages topics, groups, the log, the cluster and security. Get one from {@link Client.admin}. */
export class Admin {
  readonly #connection: Connection
  readonly #sender: AdminSender

  /** Use {@link Client.admin} instead. */
  constructor(connection: Connection) {
    this.#connection = connection
    this.#sender = new AdminSender(connection)
  }

  /**
   * Creates a topic.
   * @throws TOPIC_EXISTS unless `ifNotExists` is set; INVALID_TOPIC_NAME, INVALID_PARTITIONS, INVALID_CONFIG
   */
  async createTopic(
    topic: TopicOrName | WithTypedTopic<NewTopic, 'topic'>,
    options: AdminOptions & TopicSettings & { readonly ifNotExists?: boolean | undefined } = {},
  ): Promise<CreatedTopic> {
    return createTopic(this.#sender, topic, options)
  }

  /** Creates topics in order and stops at the first error. Topics created before the error remain. */
  async createTopics(
    topics: readonly (TopicOrName | WithTypedTopic<NewTopic, 'topic'>)[],
    options: AdminOptions & TopicSettings & { readonly ifNotExists?: boolean | undefined } = {},
  ): Promise<readonly CreatedTopic[]> {
    if (!Array.isArray(topics))
      throw invalidRequest('createTopics expects an array of names or topics')
    const created: CreatedTopic[] = []
    for (const topic of topics) created.push(await this.createTopic(topic, options))
    return created
  }

  /**
   * Creates a table, which is also a topic: {@link deleteTopic} deletes it.
   * @throws TOPIC_EXISTS unless `ifNotExists` is set; NOT_A_TABLE if a plain topic has the name; INVALID_CONFIG
   */
  async createTable(
    table: TopicOrName,
    options: AdminOptions &
      Pick<TopicSettings, 'config'> & { readonly ifNotExists?: boolean | undefined } = {},
  ): Promise<CreatedTable> {
    const { config, ifNotExists = false } = options
    const fields = { table: unwrapTopic(table), ifNotExists, ...withoutUndefined({ config }) }
    return this.#sender.mutate('createTable', fields, commonOptions('createTable', options))
  }

  /** Lists the tables that the caller may describe. */
  listTables(options: AdminOptions = {}): Promise<readonly TableListing[]> {
    return this.#sender.list('listTables', 'tables', {}, options)
  }

  /** Iterates over the streams whose name starts with `prefix` and that the caller may describe, oldest first. */
  async *listStreams(
    ...args: [prefix?: string | undefined, options?: AdminOptions | undefined]
  ): AsyncGenerator<StreamDescription> {
    const [prefix = '', options = {}] = args
    // Before options, undefined is the usual way to skip an argument.
    if (args.length === 1) checkSelector('listStreams', 'prefix', args[0])
    for (let after: number | undefined = 0; after !== undefined; ) {
      const request: Frame = { prefix, after }
      const page = await this.#sender.query('listStreams', request, options)
      yield* page.streams
      after = page.after
    }
  }

  /**
   * Lists the job queues with their counts. With `workers`, it also counts the workers on all brokers. Use
   * {@link Client.jobs} for the jobs themselves.
   */
  async listJobQueues(
    options: AdminOptions & { readonly workers?: boolean | undefined } = {},
  ): Promise<readonly JobQueueListing[]> {
    const common = commonOptions('listJobQueues', options)
    const fields = withoutUndefined({ workers: options.workers })
    return this.#sender.list('describeJobs', 'queues', fields, common)
  }

  /**
   * Reads one page of undecoded jobs: at most `limit` (default 100, up to 500), and possibly none. Pass the response's
   * `cursor` for the next page; the last page has none. To iterate over all jobs, use {@link Client.jobs}.
   * @throws UNKNOWN_TOPIC
   */
  async listJobs(
    topic: TopicOrName,
    options: AdminOptions & ListJobsOptions,
  ): Promise<{ readonly jobs: readonly JobEntry[]; readonly cursor?: string }> {
    return listJobs(this.#sender, topic, options)
  }

  /** Deletes a topic and its records. @throws UNKNOWN_TOPIC */
  async deleteTopic(
    topic: TopicOrName,
    options: DestructiveOptions = {},
  ): Promise<{ readonly topic: string; readonly topicId: number }> {
    const common = commonOptions('deleteTopic', options)
    if (options.dryRun) return dryDeleteTopic(this.#sender.reads(common), unwrapTopic(topic))
    return this.#sender.mutate('deleteTopic', { topic: unwrapTopic(topic) }, common)
  }

  /**
   * Sets the given configuration keys, resets those in `unset` to their defaults, and leaves the others unchanged.
   * @throws UNKNOWN_TOPIC, INVALID_CONFIG
   */
  async alterTopic(
    topic: TopicOrName,
    config: Readonly<Record<string, string>>,
    options: DestructiveOptions & { readonly unset?: readonly string[] } = {},
  ): Promise<AlteredTopic> {
    const common = commonOptions('alterTopic', options)
    const { unset } = options
    if (options.dryRun)
      return dryAlterTopic(this.#sender.reads(common), unwrapTopic(topic), config, unset)
    return this.#sender.mutate(
      'alterTopic',
      { topic: unwrapTopic(topic), config, ...(unset && { unset }) },
      common,
    )
  }

  /**
   * Increases a topic's partition count to `partitions`, optionally setting configuration keys in the same step. This
   * SDK's producers and readers continue without errors, and per-key ordering is preserved.
   * @throws UNKNOWN_TOPIC, LIMIT_EXCEEDED, INVALID_CONFIG; INVALID_PARTITIONS unless the count increases
   */
  async createPartitions(
    topic: TopicOrName,
    partitions: number,
    options: AdminOptions & { readonly config?: Readonly<Record<string, string>> } = {},
  ): Promise<AlteredTopic & { readonly partitions: number }> {
    const { config } = options
    const fields = { topic: unwrapTopic(topic), partitions, ...(config && { config }) }
    const common = commonOptions('createPartitions', options)
    return { partitions, ...(await this.#sender.mutate('alterTopic', fields, common)) }
  }

  /** Lists the topics that the caller may describe. */
  listTopics(options: AdminOptions = {}): Promise<readonly TopicListing[]> {
    return this.#sender.list('listTopics', 'topics', {}, options)
  }

  /** Returns a topic's configuration and each partition's offsets. @throws UNKNOWN_TOPIC */
  describeTopic(topic: TopicOrName, options: AdminOptions = {}): Promise<TopicDescription> {
    return this.#sender.query('describeTopic', { topic: unwrapTopic(topic) }, options)
  }

  /**
   * Resolves `at` to an offset in each partition, optionally as of the log position `asOf`.
   * @throws UNKNOWN_TOPIC, OFFSET_OUT_OF_RANGE, OFFSET_TRIMMED
   */
  async listOffsets(
    topic: TopicOrName,
    at: OffsetSpec,
    options: AdminOptions & { partition?: number; asOf?: number } = {},
  ): Promise<
    readonly { readonly partition: number; readonly offset: Offset; readonly skipped?: number }[]
  > {
    const { partition, asOf } = options
    const fields = {
      topic: unwrapTopic(topic),
      at: toWirePosition('at', at),
      ...withoutUndefined({ partition, asOf }),
    }
    return this.#sender.list(
      'listOffsets',
      'offsets',
      fields,
      commonOptions('listOffsets', options),
    )
  }

  /**
   * Searches a topic on the broker, and yields a page for each step, with or without matches. It covers the records
   * that were committed when it began, and continues across reconnects. To cancel it, stop iterating or abort it.
   * @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION, INVALID_REQUEST
   */
  searchRecords(topic: TopicOrName, options: SearchOptions = {}): AsyncGenerator<SearchPage, void> {
    return searchRecords(this.#sender, unwrapTopic(topic), options)
  }

  /**
   * Iterates over the dead letters in a topic that have not been replayed, by partition and offset.
   * @throws UNKNOWN_TOPIC, INVALID_REQUEST
   */
  listDeadLetters(
    topic: TopicOrName,
    options: DeadLetterOptions = {},
  ): AsyncGenerator<DeadLetter, void> {
    return listDeadLetters(this.#sender, unwrapTopic(topic), options)
  }

  /**
   * Delivers the selected dead letters again, each to the group or queue that failed and to no other reader. A letter
   * is replayed once, however often this is called. It resolves when the records are queued, not processed.
   * @throws UNKNOWN_TOPIC, INVALID_REQUEST, AUTHORIZATION_FAILED; why letters were skipped, if all of them were
   */
  async replayDeadLetters(topic: TopicOrName, options: ReplayOptions = {}): Promise<ReplayResult> {
    return replayDeadLetters(this.#sender, unwrapTopic(topic), options)
  }

  /**
   * Returns the history window, and the latest `limit` destructive changes (default 50), newest first. `topic` and
   * `group` select the changes of one topic or group.
   */
  async describeHistory(
    options: AdminOptions & {
      readonly topic?: TopicOrName
      readonly group?: string
      readonly limit?: number | undefined
    } = {},
  ): Promise<HistoryDescription> {
    const common = commonOptions('describeHistory', options)
    const { topic, group, limit } = options
    const fields = withoutUndefined({ topic: unwrapTopic(topic), group, limit })
    return this.#sender.query('describeHistory', fields, common)
  }

  /**
   * Undoes a mistake, or restores topics and groups as of a past moment, and waits until that is done. The broker runs
   * the restore, so it continues after a restart, a failover or an abort. A repeated call follows the same restore.
   * @throws HISTORY_UNAVAILABLE, TOPIC_EXISTS, STORAGE_FULL, GROUP_NOT_EMPTY; CONFLICT if it was cancelled, or if a
   * group has other offsets and `replaceOffsets` is not set
   */
  restore(options: RestoreOptions): Promise<RestoreDescription> {
    return restore(this.#sender, this.#connection, options)
  }

  /** Lists the restores that are running or have ended in the last hour, newest first. Dry runs are left out. */
  listRestores(options: AdminOptions = {}): Promise<readonly RestoreDescription[]> {
    return this.#sender.list('listRestores', 'restores', {}, options)
  }

  /**
   * Stops a restore, and drops what it has not made visible yet.
   * @returns the restore, whose `outcome` is `cancelled` unless it had already ended
   * @throws INVALID_REQUEST for an unknown id
   */
  cancelRestore(id: number, options: AdminOptions = {}): Promise<RestoreDescription> {
    return this.#sender.list('cancelRestore', 'restore', { restoreId: id }, options)
  }

  /** Returns the shared log's chain of segments, with its tail and trim point. */
  describeLog(options: AdminOptions = {}): Promise<LogDescription> {
    return this.#sender.query('describeLog', {}, options)
  }

  /**
   * Seals the active loglet and continues the log in a new one built from `spec`. With `expectedIndex`, the switch
   * happens only if that segment is still the active one.
   * `measureSeconds` is the length of the windows that the verdict compares, from 1 to 300; the default is 10.
   * @throws INVALID_SPEC, RECONFIGURE_CONFLICT; OUTCOME_UNKNOWN (check {@link describeLog} before retrying)
   */
  async switchLog(
    spec: string,
    options: AdminOptions & { expectedIndex?: number; measureSeconds?: number } = {},
  ): Promise<LogSwitch> {
    const { expectedIndex, measureSeconds } = options
    return this.#sender.sendOnce(
      'switchLog',
      { spec, ...withoutUndefined({ expectedIndex, measureSeconds }) },
      commonOptions('switchLog', options),
    )
  }

  /**
   * Checks a spec and the permission to switch to it, and reports how durability would change. It changes nothing.
   * @throws INVALID_SPEC
   */
  checkSwitch(spec: string, options: AdminOptions = {}): Promise<SwitchCheck> {
    return this.#sender.query('checkSwitch', { spec }, options)
  }

  /**
   * Returns the cluster's recent load per second, and the load before and after each recent switch. With `since`, Unix
   * time in ms, only the later points are returned.
   */
  async describeLoad(
    options: AdminOptions & { readonly since?: number | undefined } = {},
  ): Promise<LoadDescription> {
    return this.#sender.query(
      'describeLoad',
      withoutUndefined({ since: options.since }),
      commonOptions('describeLoad', options),
    )
  }

  /** Names the bottleneck of the last ten seconds, and the switch that would relieve it. It changes nothing. */
  adviseLog(options: AdminOptions = {}): Promise<LogAdvice> {
    return this.#sender.query('adviseLog', {}, options)
  }

  /**
   * Seals the active loglet and continues the log in a new one with the same spec.
   * @throws RECONFIGURE_CONFLICT, OUTCOME_UNKNOWN
   */
  sealLog(options: AdminOptions = {}): Promise<LogSwitch> {
    return this.#sender.sendOnce('sealLog', {}, options)
  }

  /**
   * Starts to keep a copy of the log in a bucket, or changes the mirror's `acks`. With `both`, a write is acknowledged
   * only once the bucket has it too. It does not wait for the copy: {@link describeLog} shows the progress.
   * @param spec `s3://BUCKET/PREFIX`
   * @returns the mirror's status; undefined if another call has removed it since
   * @throws INVALID_SPEC; INVALID_REQUEST if the log has another mirror, or the prefix holds another log
   */
  async mirrorLog(
    spec: string,
    options: AdminOptions & { readonly acks?: MirrorStatus['acks'] | undefined } = {},
  ): Promise<MirrorStatus | undefined> {
    const fields = withoutUndefined({ action: 'start', spec, acks: options.acks })
    return this.#sender.list('changeMirror', 'mirror', fields, commonOptions('mirrorLog', options))
  }

  /**
   * Stops copying to the mirror. Acks no longer wait for it, so this ends an outage with `acks: 'both'`.
   * {@link describeLog} then lists it in `unnotifiedMirrors`.
   * @throws INVALID_REQUEST if the log has no mirror
   */
  pauseMirror(options: AdminOptions = {}): Promise<MirrorStatus | undefined> {
    return this.#sender.list('changeMirror', 'mirror', { action: 'pause' }, options)
  }

  /** Continues copying to a paused mirror. @throws INVALID_REQUEST if the log has no mirror */
  resumeMirror(options: AdminOptions = {}): Promise<MirrorStatus | undefined> {
    return this.#sender.list('changeMirror', 'mirror', { action: 'resume' }, options)
  }

  /**
   * Prepares a promotion that loses nothing: resumes the mirror with `acks: 'both'`. Promote it once
   * {@link describeLog} shows it as `synchronous`, or cancel with {@link mirrorLog} and `acks: 'primary'`.
   * @throws INVALID_REQUEST if the log has no mirror
   */
  handOverToMirror(options: AdminOptions = {}): Promise<MirrorStatus | undefined> {
    return this.#sender.list('changeMirror', 'mirror', { action: 'handover' }, options)
  }

  /**
   * Stops trying to reach the removed mirrors in `unnotifiedMirrors`, for buckets that no longer exist, and dismisses
   * the mirror's repaired `damage`.
   */
  async forgetMirrors(options: AdminOptions = {}): Promise<void> {
    await this.#sender.query('changeMirror', { action: 'forget' }, options)
  }

  /** Removes the mirror, if there is one. Its objects stay in the bucket. */
  async removeMirror(options: DestructiveOptions = {}): Promise<void> {
    const common = commonOptions('removeMirror', options)
    if (!options.dryRun) await this.#sender.query('changeMirror', { action: 'remove' }, common)
  }

  /**
   * Verifies the log, and then empties the prefix that it has left with `--from-storage`. The object that fences the
   * lost primary stays, and so do the objects of others. It is idempotent, and its default timeout is 10 minutes.
   * @throws INVALID_REQUEST if the prefix is still in use, or was another log's; LOG_LOST, LOG_UNAVAILABLE
   */
  retirePrefix(spec: string, options: AdminOptions = {}): Promise<{ readonly deleted: number }> {
    return this.#sender.query('retirePrefix', { spec }, withLongTimeout(options))
  }

  /**
   * Confirms that the broker's clock is right, and ends the wait after a jump. What has expired by then is deleted.
   * @param time the current time in ms since 1970, such as `Date.now()`
   * @returns the new and the previous log time
   * @throws INVALID_REQUEST if the broker's clock differs from `time` by more than a minute
   */
  confirmTime(
    time: number,
    options: AdminOptions = {},
  ): Promise<{ readonly time: number; readonly previous: number }> {
    return this.#sender.query('confirmTime', { time }, options)
  }

  /**
   * Deletes a partition's records before an offset, like Kafka's DeleteRecords.
   * @returns the partition's new start offset
   * @throws OFFSET_OUT_OF_RANGE if `before` is past the end; POLICY_VIOLATION if the cleanup policy is only `compact`
   */
  async deleteRecords(
    topic: TopicOrName,
    partition: number,
    before: number,
    options: DestructiveOptions = {},
  ): Promise<{ readonly partition: number; readonly startOffset: number }> {
    const common = commonOptions('deleteRecords', options)
    if (options.dryRun)
      return dryDeleteRecords(this.#sender.reads(common), unwrapTopic(topic), partition, before)
    return this.#sender.query(
      'deleteRecords',
      { topic: unwrapTopic(topic), partition, before },
      common,
    )
  }

  /**
   * Lists consumer groups and share groups. With `topic`, it lists those that read the topic, each with its lag on it.
   * @throws UNKNOWN_TOPIC
   */
  async listGroups(
    options: AdminOptions & { readonly topic?: TopicOrName } = {},
  ): Promise<readonly GroupListing[]> {
    return this.#sender.list(
      'listGroups',
      'groups',
      withoutUndefined({ topic: unwrapTopic(options.topic) }),
      commonOptions('listGroups', options),
    )
  }

  /** Describes a consumer group. @throws UNKNOWN_GROUP, INCONSISTENT_GROUP_PROTOCOL */
  describeGroup(group: string, options: AdminOptions = {}): Promise<GroupDescription> {
    return describeGroup(this.#sender, 'consumer', group, options)
  }

  /** Describes a share group. @throws UNKNOWN_GROUP, INCONSISTENT_GROUP_PROTOCOL */
  describeShareGroup(group: string, options: AdminOptions = {}): Promise<ShareGroupDescription> {
    return describeGroup(this.#sender, 'share', group, options)
  }

  /** The failures of a consumer group, a queue or job workers since the brokers started, and its last error. */
  describeFailures(group: string, options: AdminOptions = {}): Promise<GroupFailures> {
    return this.#sender.query('describeFailures', { group }, options)
  }

  /** Returns a group's committed offsets. The list is empty if the group does not exist. */
  fetchOffsets(
    group: string,
    options: AdminOptions = {},
  ): Promise<{ readonly offsets: readonly CommittedOffset[] }> {
    return this.#sender.query('fetchOffsets', { group }, options)
  }

  /**
   * Resets the offsets of a group that has no members. An out-of-range offset is clamped to the partition's start or
   * end. A shift is not retried: it fails with OUTCOME_UNKNOWN if its response is lost.
   * @throws GROUP_NOT_EMPTY, UNKNOWN_GROUP, UNKNOWN_TOPIC, UNKNOWN_PARTITION; INVALID_REQUEST if `partitions` is given
   * without `topics`
   */
  async resetOffsets(
    group: string,
    options: Omit<ResetOffsetsOptions, 'topics'> &
      AdminOptions & { readonly topics?: readonly TopicOrName[] },
  ): Promise<{ readonly offsets: readonly OffsetReset[] }> {
    checkOptions(resetFields, options)
    const topics = options.topics && unwrapEach(options.topics, unwrapTopic<string>)
    return resetOffsets(this.#sender, group, { ...options, topics })
  }

  /** Deletes a group that has no members, including its offsets. @throws GROUP_NOT_EMPTY, UNKNOWN_GROUP */
  async deleteGroup(group: string, options: DestructiveOptions = {}): Promise<void> {
    const common = commonOptions('deleteGroup', options)
    await (options.dryRun
      ? dryDeleteGroup(this.#sender.reads(common), group)
      : this.#sender.sendOnce('deleteGroup', { group }, common))
  }

  /**
   * Deletes the offsets of a group or a queue in topics that it no longer reads. It may keep running on its others.
   * @returns the deleted offsets
   * @throws GROUP_NOT_EMPTY if a member reads one of the topics; UNKNOWN_GROUP, UNKNOWN_TOPIC
   */
  async deleteOffsets(
    group: string,
    options: DestructiveOptions & { readonly topics: readonly TopicOrName[] },
  ): Promise<{ readonly offsets: readonly PartitionOffset[] }> {
    const common = commonOptions('deleteOffsets', options)
    const request = { group, topics: unwrapEach(options.topics, unwrapTopic<string>) }
    const { offsets } = await (options.dryRun
      ? this.#sender.query('deleteOffsets', { ...request, dryRun: true }, common)
      : this.#sender.sendOnce('deleteOffsets', request, common))
    return { offsets }
  }

  /**
   * Copies a sealed segment to a new loglet built from `spec`, then deletes the old loglet. Safe to retry while it is
   * running. The default timeout is 10 minutes.
   * @throws INVALID_SPEC, RECONFIGURE_CONFLICT; INVALID_REQUEST if the segment does not exist or is not sealed
   */
  moveSegment(index: number, spec: string, options: AdminOptions = {}): Promise<SegmentMove> {
    return this.#sender.query('moveSegment', { index, spec }, withLongTimeout(options))
  }

  /**
   * Moves all segments out of the log directory with the absolute path or id `dir`, and keeps new ones out of it. In a
   * cluster, `node` defaults to the connected broker. Safe to retry. The default timeout is 10 minutes.
   * @throws INVALID_REQUEST for an unknown directory or the last usable one; LIMIT_EXCEEDED if a segment does not fit
   */
  async drainLogDir(
    dir: string,
    options: AdminOptions & { readonly node?: string | undefined } = {},
  ): Promise<LogDirDrain> {
    const common = withLongTimeout(commonOptions('drainLogDir', options))
    return this.#sender.query('drainLogDir', withoutUndefined({ dir, node: options.node }), common)
  }

  /**
   * Deletes the log entries before `lsn`.
   * @throws TRIM_BLOCKED if that would delete live records, unless `force` is set; `details.topics` lists their topics
   */
  async trimLog(
    lsn: number,
    options: DestructiveOptions & { force?: boolean | undefined } = {},
  ): Promise<{ readonly trim: Lsn }> {
    const common = commonOptions('trimLog', options)
    if (options.dryRun)
      return dryTrimLog(this.#sender.reads(common), lsn) as Promise<{ readonly trim: Lsn }>
    return this.#sender.query('trimLog', options.force ? { lsn, force: true } : { lsn }, common)
  }

  /** Reads the whole log and checks it for corruption. The default timeout is 10 minutes. */
  verifyLog(options: AdminOptions = {}): Promise<LogVerification> {
    return this.#sender.query('verifyLog', {}, withLongTimeout(options))
  }

  /** Lists the cluster's nodes as the connected broker sees them. The list is empty for a standalone broker. */
  describeCluster(options: AdminOptions = {}): Promise<{
    readonly nodes: readonly ClusterNodeStatus[]
    /** Sealed segments that have permanently lost replicas. */
    readonly lostCopies?: readonly LostSegmentCopies[]
    /** Segments with replicas that are up but not in sync. Absent if there are none. */
    readonly lagging?: readonly LaggingReplicas[]
  }> {
    return this.#sender.query('describeCluster', {}, options)
  }

  /**
   * Adds a node to the cluster. Start the node with `join`; it becomes a member as soon as it is up.
   * @param peerUrl `ws://HOST:PORT` of its peer listener
   * @throws NODE_EXISTS, INVALID_CONFIG
   */
  async addNode(node: string, peerUrl: string, options: AdminOptions = {}): Promise<void> {
    await this.#sender.query('addNode', { node, peerUrl }, options)
  }

  /**
   * Starts moving a node's replicas to the other nodes. Poll {@link describeDrain} until the node is `drained`, then
   * call {@link removeNode}. With `storage` there is nothing to move, and the node stays `active`.
   * @throws UNKNOWN_NODE, TOO_FEW_NODES
   */
  drainNode(node: string, options: AdminOptions = {}): Promise<DrainStatus> {
    return this.#sender.query('drainNode', { node }, options)
  }

  /** Ends a drain. Replicas that have moved stay where they are. @throws UNKNOWN_NODE */
  cancelDrain(node: string, options: AdminOptions = {}): Promise<DrainStatus> {
    return this.#sender.query('drainNode', { node, cancel: true }, options)
  }

  /** @throws UNKNOWN_NODE */
  describeDrain(node: string, options: AdminOptions = {}): Promise<DrainStatus> {
    return this.#sender.query('describeDrain', { node }, options)
  }

  /** Removes a node even if segments lose their quorum or their last copy, and returns those segments. */
  removeNode(
    node: string,
    options: AdminOptions & { readonly force: true },
  ): Promise<readonly SegmentLoss[]>
  /**
   * Removes a node from the cluster at once, whether it is up or not. Its replicas are then repaired from the others.
   * @throws UNKNOWN_NODE; TOO_FEW_NODES if too few others are up, or a segment would lose its quorum or its last copy
   */
  removeNode(
    node: string,
    options?: AdminOptions & { readonly force?: boolean | undefined },
  ): Promise<void>
  async removeNode(
    node: string,
    options: AdminOptions & { readonly force?: boolean | undefined } = {},
  ): Promise<readonly SegmentLoss[] | void> {
    const { force } = options
    const { losses = [] } = await this.#sender.query(
      'removeNode',
      { node, ...(force && { force }) },
      commonOptions('removeNode', options),
    )
    return force === true ? losses : undefined
  }

  /** Creates an API key. Its secret is generated locally and returned only here; no broker ever stores it. */
  async createToken(token: NewToken, options: AdminOptions = {}): Promise<CreatedToken> {
    checkOptions(newTokenFields, token)
    return createToken(this.#sender, token, options)
  }

  /** Lists API keys, without their secrets. */
  listTokens(options: AdminOptions = {}): Promise<readonly TokenListing[]> {
    return listTokens(this.#sender, options)
  }

  /** Revokes an API key and closes the connections that use it. @throws UNKNOWN_TOKEN */
  async revokeToken(
    tokenId: string,
    options: DestructiveOptions = {},
  ): Promise<{ readonly tokenId: string; readonly principal: string }> {
    return revokeToken(this.#sender, tokenId, options)
  }

  /**
   * Mints a short-lived scoped token, for example so that a browser app never sees an API key. The token allows the
   * intersection of `grants` and its principal's permissions, and never outlives this client's own credential.
   * @throws LIMIT_EXCEEDED; AUTHORIZATION_FAILED if `grants` exceed the scope of this client's own token, or if
   * that is a scoped token or a JWT and `subject` is not its own; UNSUPPORTED_VERSION
   */
  async mintToken(
    token: Omit<NewScopedToken, 'grants'> & {
      readonly grants: readonly WithTypedTopic<ScopeGrant, 'name'>[]
    },
    options: AdminOptions = {},
  ): Promise<{ readonly token: string; readonly expiresAt: number }> {
    checkOptions(newScopedTokenFields, token)
    const grants = unwrapEach(token.grants, grant =>
      unwrapTopicField<ScopeGrant, 'name'>(grant, 'name'),
    )
    return mintToken(this.#sender, { ...token, grants }, options)
  }

  /**
   * Invalidates the tokens that an end user has been given so far, and closes their connections on all brokers. New
   * tokens work, so to ban a user, also stop issuing them. For JWTs, it resolves only after `jwtClockToleranceMs`.
   * @throws AUTHORIZATION_FAILED, LIMIT_EXCEEDED, UNSUPPORTED_VERSION
   */
  async revokeSubject(
    subject: string,
    options: RevokeSubjectOptions = {},
  ): Promise<RevokedSubject> {
    return revokeSubject(this.#sender, subject, options)
  }

  /**
   * Adds ACL bindings, skipping those that already exist.
   * @returns the number of new bindings
   * @throws LIMIT_EXCEEDED
   */
  async createAcls(
    bindings: readonly WithTypedTopic<NewAclBinding, 'name'>[],
    options: AdminOptions = {},
  ): Promise<{ readonly created: number }> {
    const named = unwrapEach(bindings, binding =>
      unwrapTopicField<NewAclBinding, 'name'>(binding, 'name'),
    )
    return createAcls(this.#sender, named, options)
  }

  /** Deletes and returns the bindings that match the filter. With `dryRun`, it only returns them. */
  async deleteAcls(
    filter: WithTypedTopic<AclFilter, 'name'>,
    options: DestructiveOptions = {},
  ): Promise<readonly AclBinding[]> {
    const common = commonOptions('deleteAcls', options)
    checkOptions(aclFilterFields, filter)
    const named = unwrapTopicField<AclFilter, 'name'>(filter, 'name')
    return deleteAcls(this.#sender, named, { ...common, dryRun: options.dryRun })
  }

  /** Lists the ACL bindings that match `filter`, or all of them. */
  async listAcls(
    options: AdminOptions & { readonly filter?: WithTypedTopic<AclFilter, 'name'> } = {},
  ): Promise<readonly AclBinding[]> {
    const common = commonOptions('listAcls', options)
    const { filter: given } = options
    if (given !== undefined) checkOptions(aclFilterFields, given)
    const filter = given && unwrapTopicField<AclFilter, 'name'>(given, 'name')
    return this.#sender.list('listAcls', 'bindings', withoutUndefined({ filter }), common)
  }

  /**
   * Replaces a principal's quota, or removes it if `quota` is null. The quota of `User:*` is the default for principals
   * without their own.
   * @throws LIMIT_EXCEEDED
   */
  async setQuota(
    principal: string,
    quota: Quota | null,
    options: DestructiveOptions = {},
  ): Promise<{ readonly principal: string; readonly quota: Quota | null }> {
    const common = commonOptions('setQuota', options)
    return options.dryRun
      ? { principal, quota }
      : this.#sender.mutate('setQuota', { principal, quota }, common)
  }

  /** Lists the quotas set with {@link setQuota}. */
  listQuotas(
    options: AdminOptions = {},
  ): Promise<readonly { readonly principal: string; readonly quota: Quota }[]> {
    return this.#sender.list('listQuotas', 'quotas', {}, options)
  }

  /** Replaces a quota for Kafka clients, or removes it if `quota` is null. @throws LIMIT_EXCEEDED */
  async setClientQuota(
    entity: QuotaEntity,
    quota: ClientQuota | null,
    options: DestructiveOptions = {},
  ): Promise<void> {
    const common = commonOptions('setClientQuota', options)
    if (!options.dryRun) await this.#sender.mutate('setClientQuota', { entity, quota }, common)
  }

  /** Lists the quotas set with {@link setClientQuota} or Kafka's tools. */
  listClientQuotas(options: AdminOptions = {}): Promise<readonly ClientQuotaListing[]> {
    return this.#sender.list('listClientQuotas', 'quotas', {}, options)
  }

  /** Lists the SCRAM users, with one entry per mechanism. */
  listScramCredentials(options: AdminOptions = {}): Promise<readonly ScramCredential[]> {
    return this.#sender.list('listScramCredentials', 'credentials', {}, options)
  }

  /** Deletes a SCRAM user's password for one mechanism, and closes its connections. @throws UNKNOWN_TOKEN */
  async deleteScramCredential(
    { principal, mechanism }: Pick<ScramCredential, 'principal' | 'mechanism'>,
    options: DestructiveOptions = {},
  ): Promise<void> {
    return deleteScramCredential(this.#sender, { principal, mechanism }, options)
  }

  /** Returns the connected broker's health status and any problems that it has found. */
  health(options: AdminOptions = {}): Promise<BrokerHealth> {
    return this.#sender.query('health', {}, options)
  }

  /** Returns the connected broker's statistics since startup. Call it twice to compute rates. */
  describeBroker(options: AdminOptions = {}): Promise<BrokerDescription> {
    return this.#sender.query('describeBroker', {}, options)
  }

  /** Lists the connected broker's client connections, oldest first, up to `limit` (default 1000). */
  async listConnections(
    options: AdminOptions & { readonly limit?: number | undefined } = {},
  ): Promise<{
    readonly total: number
    readonly connections: readonly ConnectionDescription[]
  }> {
    return this.#sender.query(
      'listConnections',
      withoutUndefined({ limit: options.limit }),
      commonOptions('listConnections', options),
    )
  }

  /**
   * Closes a client connection on the connected broker, by its `id` in {@link listConnections}. Clients that use this
   * SDK reconnect automatically.
   * @returns whether the connection existed
   * @throws OUTCOME_UNKNOWN
   */
  async closeConnection(id: number, options: DestructiveOptions = {}): Promise<boolean> {
    const common = commonOptions('closeConnection', options)
    if (options.dryRun) {
      const { connections } = await this.listConnections(common)
      return connections.some(each => each.id === id)
    }
    return (await this.#sender.sendOnce('closeConnection', { connection: id }, common)).closed
  }

  /**
   * Lists the open transactions of Kafka clients, oldest first, up to `limit` (default 1000). Each one holds back the
   * last stable offset of its partitions.
   */
  async listTransactions(
    options: AdminOptions & { readonly limit?: number | undefined } = {},
  ): Promise<{
    readonly total: number
    readonly transactions: readonly TransactionDescription[]
  }> {
    return this.#sender.query(
      'listTransactions',
      withoutUndefined({ limit: options.limit }),
      commonOptions('listTransactions', options),
    )
  }

  /**
   * Aborts an open transaction by its number in {@link listTransactions}, and fences its producer.
   * @returns whether it was open
   * @throws OUTCOME_UNKNOWN
   */
  async abortTransaction(transaction: number, options: DestructiveOptions = {}): Promise<boolean> {
    const common = commonOptions('abortTransaction', options)
    if (options.dryRun) {
      const { transactions } = await this.listTransactions(common)
      return transactions.some(each => each.transaction === transaction)
    }
    return (await this.#sender.sendOnce('abortTransaction', { transaction }, common)).aborted
  }

  /**
   * Decodes Avro, Protobuf and JSON Schema records of a topic with the broker's schema registry. Read them with `as:
   * 'bytes'`. A key or value that cannot be decoded has an `error` in its result.
   * @returns one result per record
   * @throws INVALID_CONFIG if the broker has no registry, also for an empty list
   */
  decodeRecords(
    topic: TopicOrName,
    records: readonly EncodedRecord[],
    options: AdminOptions = {},
  ): Promise<readonly DecodedFields[]> {
    return decodeRecords(records, this.#connection.limits?.writeFrameBytesMax, rows =>
      this.#sender.list(
        'decodeRecords',
        'results',
        { topic: unwrapTopic(topic), records: rows },
        options,
      ),
    )
  }

  /** Measures the round-trip time to the broker, in ms. */
  async ping(options: AdminOptions = {}): Promise<number> {
    const { clock } = this.#connection
    const startMs = clock.nowMs()
    await this.#sender.query('ping', {}, options)
    return clock.nowMs() - startMs
  }
}

/** Maps a list. Anything else is left for the broker to reject. */
function unwrapEach<T, R>(list: readonly T[], unwrap: (item: T) => R): readonly R[] {
  return Array.isArray(list) ? list.map(unwrap) : (list as unknown as readonly R[])
}

function withLongTimeout(options: AdminOptions): AdminOptions {
  return { ...options, timeoutMs: options.timeoutMs ?? longTimeoutMs }
}
