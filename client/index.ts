// The SDK, for Node and browsers. Start with {@link connect}.

export type {
  Bottleneck,
  BottleneckResource,
  LogAdvice,
  SwitchRecommendation,
  SwitchTradeoff,
} from '../wire/bottleneck.ts'
export type { DeadLetter } from '../wire/dead-letters.ts'
export type { HealthFinding } from '../wire/health.ts'
export {
  type Codec,
  type ErrorCode,
  errorTable,
  type HeadersInput,
  LogloomError,
  type RecordInput,
  type WireError,
} from '../wire/index.ts'
export type {
  JobCounts,
  JobEntry,
  JobFailure,
  JobLimit,
  JobQueueListing,
  JobRepeat,
  JobState,
  ListedState,
} from '../wire/jobs.ts'
export type {
  LoadDescription,
  LoadEvent,
  LoadPoint,
  LoadWindow,
  SwitchComparison,
  SwitchVerdict,
} from '../wire/load-history.ts'
export type {
  BrokerDescription,
  BrokerHealth,
  BucketCounts,
  ConnectionDescription,
  TransactionDescription,
} from '../wire/responses/broker.ts'
export type {
  FailureKind,
  GroupError,
  GroupFailure,
  GroupFailures,
} from '../wire/responses/group-failures.ts'
export type {
  CommittedOffset,
  GroupDescription,
  GroupListing,
  GroupMemberDescription,
  GroupPartition,
  OffsetReset,
  ShareGroupDescription,
  SharePartitionDescription,
} from '../wire/responses/groups.ts'
export type {
  HistoryDescription,
  HistoryEventKind,
  HistoryWindow,
  ListedEvent,
  RestoreSelection,
} from '../wire/responses/history.ts'
export type {
  DiskCondition,
  LinkState,
  LinkStatus,
  NodeCondition,
} from '../wire/responses/links.ts'
export type {
  ClusterNodeStatus,
  DrainStatus,
  LaggingReplicas,
  LogDescription,
  LogDirDrain,
  LogDirStatus,
  LogSegment,
  LogSwitch,
  LogVerification,
  LostSegmentCopies,
  MirrorStatus,
  SegmentLoss,
  SegmentMove,
  SwitchCheck,
} from '../wire/responses/log.ts'
export type {
  RestoreDescription,
  RestoredGroup,
  RestoredTopic,
  RestoreOutcome,
  RestoreProgress,
} from '../wire/responses/restores.ts'
export type {
  AclBinding,
  ClientQuota,
  ClientQuotaListing,
  Quota,
  QuotaEntity,
  RevokedSubject,
  ScopeGrant,
  ScramCredential,
  TokenListing,
} from '../wire/responses/security.ts'
export type {
  AlteredTopic,
  CreatedTable,
  CreatedTopic,
  TableListing,
  TopicDescription,
  TopicListing,
  TopicSetting,
} from '../wire/responses/topics.ts'
export type { Decoded, DecodedFields, EncodedRecord, SchemaType } from '../wire/schemas.ts'
export type { FoundRecord, SearchGap, SearchPage } from '../wire/search.ts'
export type { SqlCell, SqlColumn, SqlSummary } from '../wire/sql.ts'
export type { StreamDescription, StreamState } from '../wire/streams.ts'
export { JsonNumber } from '../wire/text/json-number.ts'
export type { Admin } from './admin/admin.ts'
export type { AdminOptions } from './admin/admin-options.ts'
export type { DeadLetterOptions, ReplayOptions, ReplayResult } from './admin/dead-letter-admin.ts'
export type { ResetOffsetsOptions } from './admin/group-admin.ts'
export type { RestoreOptions } from './admin/restores.ts'
export type { SearchOptions } from './admin/search-records.ts'
export type {
  AclFilter,
  CreatedToken,
  NewAclBinding,
  NewScopedToken,
  NewToken,
  RevokeSubjectOptions,
} from './admin/security-admin.ts'
export type { NewTopic, TopicSettings } from './admin/topic-admin.ts'
export type { DryRunOption } from './base/check-options.ts'
export type { ClientClock } from './base/clock.ts'
export { jsonNull } from './base/json-null.ts'
export {
  formatResumeToken,
  type Lsn,
  type Offset,
  type Position,
  parseResumeToken,
} from './base/positions.ts'
export type { Ack, OutgoingRecord, SealMet, Ticket } from './base/records.ts'
export type { OffsetSpec } from './base/start-position.ts'
export {
  type JsonTopic,
  type PlainValue,
  type SchemaOptions,
  type Topic,
  type TopicCodec,
  type TopicOrName,
  topic,
} from './base/topic.ts'
export { type Client, connect } from './client.ts'
export { type CloudEvent, type CloudEventOptions, ce, fromCloudEvent } from './cloud-event.ts'
export type { ExpiryOptions } from './commit/commit-request.ts'
export type { TokenSource } from './connection/credential.ts'
export type { ClientOptions } from './connection/open-connection.ts'
export type { ClientStatus } from './connection/status.ts'
export type { Consumer } from './consumer/consumer.ts'
export type { ConsumerListener } from './consumer/consumer-events.ts'
export type { ConsumerErrorInfo, ConsumerOptions } from './consumer/consumer-options.ts'
export type { GroupBatch, GroupRecord, OffsetToCommit } from './consumer/group-record.ts'
export type { GiveUp, Handler, RunOptions } from './consumer/runner.ts'
export type { Job } from './jobs/job.ts'
export type {
  AddJobOptions,
  FailedJobs,
  FinishedJobs,
  ListJobsOptions,
  WorkOptions,
} from './jobs/job-options.ts'
export type { JobStatus, Jobs, ListedJob } from './jobs/jobs.ts'
export type { JobHandler } from './jobs/worker.ts'
export type { Producer } from './producer/producer.ts'
export type {
  BatchEntry,
  Partitioner,
  ProducerOptions,
  RejectedBatch,
  SendBatchOptions,
  SendOptions,
} from './producer/producer-options.ts'
export type { Queue } from './queue/queue.ts'
export type { QueueErrorInfo, QueueOptions, QueueRunOptions } from './queue/queue-options.ts'
export type { QueueHandler, QueueRecord } from './queue/queue-record.ts'
export { connectReader, type ReadClient } from './read-client.ts'
export type { BatchOptions } from './reader/batch-options.ts'
export type { ReadAs } from './reader/decoder.ts'
export type {
  OnInvalid,
  ReadFilter,
  ReadFrom,
  ReadGap,
  ReadOptions,
  ReadRetry,
} from './reader/read-options.ts'
export type { ReadBatch, ReadRecord } from './reader/read-record.ts'
export type { ReadTopics } from './reader/read-topics.ts'
export type { Reader } from './reader/reader.ts'
export type { SchemaIssue, StandardSchema } from './schema/standard-schema.ts'
export type { SqlProgress } from './sql/cursor.ts'
export type { SqlBatch, SqlOptions, SqlQuery, SqlResult, SqlRow } from './sql/query.ts'
export type { SqlValue } from './sql/values.ts'
export type { StreamSource } from './stream/pipe.ts'
export type { ReadOnlyStream, StreamReader, StreamRecord } from './stream/read-only-stream.ts'
export type { CreateStreamOptions, PipeOptions, Stream } from './stream/stream.ts'
export type {
  StreamBytesOptions,
  StreamOptions,
  StreamReadOptions,
} from './stream/stream-options.ts'
export type { Lease, LeaseOptions } from './table/lease.ts'
export type { Lock, LockOptions, TryLockOptions, TryLockResult } from './table/lock.ts'
export type { RowRange } from './table/lookup.ts'
export type { Row } from './table/row.ts'
export type { Table } from './table/table.ts'
export type {
  DeleteOptions,
  GetOptions,
  ListOptions,
  PutOptions,
  TableOptions,
  UpdateOptions,
} from './table/table-options.ts'
export type { TransactionRow } from './table/table-view.ts'
export type { RowChange, TableState, WatchOptions } from './table/watch.ts'
export type { TracingApi, TracingMeter, TracingOptions } from './tracing/api.ts'
export type { Transaction, TransactionOptions } from './transaction.ts'
export { aggregate } from './window/aggregate.ts'
export type {
  AggregateOptions,
  WindowBounds,
  WindowDefinition,
  WindowRecord,
  WindowResult,
} from './window/aggregate-options.ts'
export { connectWriter, type WriteClient } from './write-client.ts'
