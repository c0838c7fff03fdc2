// Re-exports the parts of the core that applications share (docs/design/applications.md). It is not exported from the
// package, because an exception inside apply stops the cluster (ADR 12). Prefer a hook to a new export.

// The contract of an application.

export { invalidConfig } from './config/setting-value.ts'
export type { Settings } from './config/settings.ts'
export type {
  AnyOperation,
  Application,
  ApplicationOperation,
  ApplicationRequest,
  ApplicationRoute,
  ApplicationService,
} from './gateway/application.ts'
export type { PreparedPart, TransactionPart, TransactionRequest } from './gateway/transaction.ts'
export type { Task } from './host/background-tasks.ts'
export type { ApplicationBroker, ApplicationContext } from './service/application-context.ts'
export type { OwnedBatch, ServiceRules, TopicServiceHooks } from './service/topic-hooks.ts'
export * from './state/application.ts'

// Deterministic code. Only these, and state/application.ts, may be used inside apply.

export { Knob } from '../loglets/knob.ts'
export { checkWholeBatch, headerMemoryBytes } from './batches/batch-part.ts'
export { latin1Bytes, latin1Of } from './batches/latin1.ts'
export { walkStored } from './batches/stored-batch.ts'
export type { Command, PartitionBatch, PartitionOffset } from './state/commands.ts'
export {
  type ApplyContext,
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejected,
  rejectedUnstored,
  unknownTopic,
} from './state/decisions.ts'
export { applicationsLevel, clockJumpsLevel, longRunLevel } from './state/feature-level.ts'
export { minterOwnerIn } from './state/producers/subject-owner.ts'
export { topicRestoring } from './state/restore/restore-machine.ts'
export type { DeliveryLimit } from './state/share/delivery-limit.ts'
export { topicPartitionKey } from './state/share/share-group.ts'
export type { SharePartition } from './state/share/share-partition.ts'
export { lowerBound, SortedMap } from './state/sorted-map.ts'
export { type ClockWait, deletionWaitMs, unverifiedMs } from './state/time/clock-wait.ts'
export {
  clockLeadMsMax,
  hasMovedTimes,
  isStep,
  type TimeCorrection,
} from './state/time/corrections.ts'
export { beginningOf, type ManagedTopicIndex } from './state/topics/managed-topics.ts'
export { cleanupPolicy, numberOf } from './state/topics/topic-policy.ts'
export {
  isHidden,
  lastStableOffset,
  mergeConfig,
  type PartitionState,
  partitionsMax,
  type TopicState,
  type TopicStatus,
} from './state/topics/topics.ts'
export { unpackTrusted } from './state/trusted-frame.ts'

// Reads and writes.

export { GroupWatch } from './engine/group-watch.ts'
export type { ProposalResult } from './engine/proposal.ts'
export { readPage, readRange } from './engine/read/read-range.ts'
export { afterCorrection } from './engine/time/after-correction.ts'
export { skewMsMax } from './engine/time/clock-guard.ts'
export { acceptedOrThrow, proposeOrThrow, rejectionError } from './service/propose.ts'
export { appendOrTimeout, existingTopic } from './service/read/fetch.ts'
export { RecordBudget } from './service/read/items.ts'
export { openReservedGroup } from './service/share/reserved-group.ts'
export { type AtomicWrite, appendRecords, type WriteAction } from './service/write/append.ts'
export { sequenceReused } from './service/write/duplicates.ts'
export { ownerName } from './service/write/producer-owner.ts'
export { WritePolicy } from './service/write/write-policy.ts'

// Requests, permissions and quotas.

export { invalid as badRequest, sendError } from './gateway/http/http-error.ts'
export { forwardedPrefixOf, respond } from './gateway/http/request.ts'
export {
  invalid,
  optRows,
  optStrings,
  producerOf,
  rows,
  topicPartitionOf,
} from './gateway/parse/fields.ts'
export { parseBoolParam, parseQuery, parseUintParam, percentDecode } from './gateway/query.ts'
export type { Access } from './security/authorizer.ts'
export { mechanisms, type Principal } from './security/principal.ts'
export { requireWrite } from './security/record-key.ts'
export { hashOf } from './security/secrets.ts'
export { checkTopicQuota, ownership } from './service/admin/topic-quota.ts'
export type { Call, Caller } from './service/caller.ts'
export { anyPrincipal, type Rule, topic as topicRule } from './service/permissions.ts'
export { chargeQuota } from './service/request-pipeline.ts'

// Time, health, logs and metrics.

export type { Clock } from '../loglets/ports/ports.ts'
export { logUnexpected, unavailableCodes } from './host/background-proposals.ts'
export { type Finding, finding } from './host/health.ts'
export type { BrokerLogger } from './host/logger.ts'
export { cappedSeries, type MetricRegistry } from './load/metric-registry.ts'
export { Histogram, latencyBuckets } from './load/stats.ts'
export { withoutStack } from './load/without-stack.ts'
export { smallReadBytes } from './service/read/read-size.ts'
export { allTopicRows, sumRows } from './service/response-rows.ts'
export { heapWeights } from './state/heap-size.ts'
export { formatTimelineToken, parseTimelineToken } from './state/history/timeline-token.ts'
export { topicBytes } from './state/topics/topic-registry.ts'
