// Re-exports the parts of the core that applications share (docs/design/applications.md). It is not exported from the
// package, because an exception inside apply stops the cluster (ADR 12). Prefer a hook to a new export.

// The contract of an application.

export { invalidConfig } from './core/config/setting-value.ts'
export type { Settings } from './core/config/settings.ts'
export type { Task } from './core/host/background-tasks.ts'
export * from './core/state/application.ts'
export type {
  AnyOperation,
  Application,
  ApplicationOperation,
  ApplicationRequest,
  ApplicationRoute,
  ApplicationService,
} from './gateway/application.ts'
export type { PreparedPart, TransactionPart, TransactionRequest } from './gateway/transaction.ts'
export type { ApplicationBroker, ApplicationContext } from './service/application-context.ts'
export type { OwnedBatch, ServiceRules, TopicServiceHooks } from './service/topic-hooks.ts'

// Deterministic code. Only these, and state/application.ts, may be used inside apply.

export { Knob } from '../loglets/knob.ts'
export { checkWholeBatch, headerMemoryBytes } from './core/batches/batch-part.ts'
export { latin1Bytes, latin1Of } from './core/batches/latin1.ts'
export { walkStored } from './core/batches/stored-batch.ts'
export type { Command, PartitionBatch, PartitionOffset } from './core/state/commands.ts'
export {
  type ApplyContext,
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejected,
  rejectedUnstored,
  unknownTopic,
} from './core/state/decisions.ts'
export { applicationsLevel, clockJumpsLevel, longRunLevel } from './core/state/feature-level.ts'
export { minterOwnerIn } from './core/state/producers/subject-owner.ts'
export { topicRestoring } from './core/state/restore/restore-machine.ts'
export type { DeliveryLimit } from './core/state/share/delivery-limit.ts'
export { topicPartitionKey } from './core/state/share/share-group.ts'
export type { SharePartition } from './core/state/share/share-partition.ts'
export { lowerBound, SortedMap } from './core/state/sorted-map.ts'
export { type ClockWait, deletionWaitMs, unverifiedMs } from './core/state/time/clock-wait.ts'
export {
  clockLeadMsMax,
  hasMovedTimes,
  isStep,
  type TimeCorrection,
} from './core/state/time/corrections.ts'
export { beginningOf, type ManagedTopicIndex } from './core/state/topics/managed-topics.ts'
export { cleanupPolicy, numberOf } from './core/state/topics/topic-policy.ts'
export {
  isHidden,
  lastStableOffset,
  mergeConfig,
  type PartitionState,
  partitionsMax,
  type TopicState,
  type TopicStatus,
} from './core/state/topics/topics.ts'
export { unpackTrusted } from './core/state/trusted-frame.ts'

// Reads and writes.

export { GroupWatch } from './core/engine/group-watch.ts'
export type { ProposalResult } from './core/engine/proposal.ts'
export { readPage, readRange } from './core/engine/read/read-range.ts'
export { afterCorrection } from './core/engine/time/after-correction.ts'
export { skewMsMax } from './core/engine/time/clock-guard.ts'
export { acceptedOrThrow, proposeOrThrow, rejectionError } from './service/propose.ts'
export { appendOrTimeout, existingTopic } from './service/read/fetch.ts'
export { RecordBudget } from './service/read/items.ts'
export { openReservedGroup } from './service/share/reserved-group.ts'
export { type AtomicWrite, appendRecords, type WriteAction } from './service/write/append.ts'
export { sequenceReused } from './service/write/duplicates.ts'
export { ownerName } from './service/write/producer-owner.ts'
export { WritePolicy } from './service/write/write-policy.ts'

// Requests, permissions and quotas.

export type { Access } from './core/security/authorizer.ts'
export { mechanisms, type Principal } from './core/security/principal.ts'
export { requireWrite } from './core/security/record-key.ts'
export { hashOf } from './core/security/secrets.ts'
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
export { checkTopicQuota, ownership } from './service/admin/topic-quota.ts'
export type { Call, Caller } from './service/caller.ts'
export { anyPrincipal, type Rule, topic as topicRule } from './service/permissions.ts'
export { chargeQuota } from './service/request-pipeline.ts'

// Time, health, logs and metrics.

export type { Clock } from '../loglets/ports/ports.ts'
export { logUnexpected, unavailableCodes } from './core/host/background-proposals.ts'
export { type Finding, finding } from './core/host/health.ts'
export type { BrokerLogger } from './core/host/logger.ts'
export { cappedSeries, type MetricRegistry } from './core/load/metric-registry.ts'
export { Histogram, latencyBuckets } from './core/load/stats.ts'
export { withoutStack } from './core/load/without-stack.ts'
export { heapWeights } from './core/state/heap-size.ts'
export { formatTimelineToken, parseTimelineToken } from './core/state/history/timeline-token.ts'
export { topicBytes } from './core/state/topics/topic-registry.ts'
export { smallReadBytes } from './service/read/read-size.ts'
export { allTopicRows, sumRows } from './service/response-rows.ts'
