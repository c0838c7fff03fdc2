// The Kafka error codes that this broker uses, and the mapping from Logloom's.

import { type ErrorCode, LogloomError } from '../../wire/errors.ts'
import { asUnavailable, isTransient } from '../core/engine/unavailable.ts'

export const kafkaError = {
  unknownServerError: -1,
  offsetOutOfRange: 1,
  corruptMessage: 2,
  unknownTopicOrPartition: 3,
  notLeaderOrFollower: 6,
  requestTimedOut: 7,
  messageTooLarge: 10,
  coordinatorNotAvailable: 15,
  notCoordinator: 16,
  invalidTopic: 17,
  offsetMetadataTooLarge: 12,
  invalidRequiredAcks: 21,
  illegalGeneration: 22,
  inconsistentGroupProtocol: 23,
  invalidGroupId: 24,
  unknownMemberId: 25,
  invalidSessionTimeout: 26,
  rebalanceInProgress: 27,
  invalidCommitOffsetSize: 28,
  topicAuthorizationFailed: 29,
  groupAuthorizationFailed: 30,
  clusterAuthorizationFailed: 31,
  invalidTimestamp: 32,
  unsupportedSaslMechanism: 33,
  illegalSaslState: 34,
  unsupportedVersion: 35,
  topicAlreadyExists: 36,
  invalidPartitions: 37,
  invalidReplicationFactor: 38,
  invalidReplicaAssignment: 39,
  invalidConfig: 40,
  invalidRequest: 42,
  policyViolation: 44,
  outOfOrderSequence: 45,
  invalidProducerEpoch: 47,
  invalidTxnState: 48,
  invalidProducerIdMapping: 49,
  invalidTransactionTimeout: 50,
  transactionalIdAuthorizationFailed: 53,
  operationNotAttempted: 55,
  kafkaStorageError: 56,
  logDirNotFound: 57,
  saslAuthenticationFailed: 58,
  unknownProducerId: 59,
  nonEmptyGroup: 68,
  groupIdNotFound: 69,
  fetchSessionIdNotFound: 70,
  invalidFetchSessionEpoch: 71,
  unsupportedCompressionType: 76,
  memberIdRequired: 79,
  groupMaxSizeReached: 81,
  fencedInstanceId: 82,
  preferredLeaderNotAvailable: 80,
  electionNotNeeded: 84,
  noReassignmentInProgress: 85,
  groupSubscribedToTopic: 86,
  invalidRecord: 87,
  unstableOffsetCommit: 88,
  producerFenced: 90,
  resourceNotFound: 91,
  duplicateResource: 92,
  unacceptableCredential: 93,
  unknownTopicId: 100,
  transactionalIdNotFound: 105,
  fetchSessionTopicIdError: 106,
  fencedMemberEpoch: 110,
  unreleasedInstanceId: 111,
  unsupportedAssignor: 112,
  staleMemberEpoch: 113,
  transactionAbortable: 120,
  mismatchedEndpointType: 114,
  unsupportedEndpointType: 115,
  invalidRecordState: 121,
  shareSessionNotFound: 122,
  invalidShareSessionEpoch: 123,
  invalidRegularExpression: 128,
  shareSessionLimitReached: 133,
} as const

/** An error with a Kafka error code that has no Logloom equivalent. */
export class ApiError extends Error {
  override readonly name = 'ApiError'
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }
}

/** Rejects a request with INVALID_REQUEST. @throws ApiError */
export function invalidRequest(message: string): never {
  throw new ApiError(kafkaError.invalidRequest, message)
}

/** Unlisted codes map to UNKNOWN_SERVER_ERROR. */
const codes: Partial<Record<ErrorCode, number>> = {
  UNKNOWN_TOPIC: kafkaError.unknownTopicOrPartition,
  UNKNOWN_PARTITION: kafkaError.unknownTopicOrPartition,
  TOPIC_RESTORING: kafkaError.unknownTopicOrPartition,
  INVALID_TOPIC_NAME: kafkaError.invalidTopic,
  TOPIC_EXISTS: kafkaError.topicAlreadyExists,
  INVALID_PARTITIONS: kafkaError.invalidPartitions,
  INVALID_CONFIG: kafkaError.invalidConfig,
  OFFSET_OUT_OF_RANGE: kafkaError.offsetOutOfRange,
  OFFSET_TRIMMED: kafkaError.offsetOutOfRange,
  BATCH_CORRUPT: kafkaError.corruptMessage,
  MESSAGE_TOO_LARGE: kafkaError.messageTooLarge,
  UNSUPPORTED_CODEC: kafkaError.unsupportedCompressionType,
  INVALID_RECORD: kafkaError.invalidRecord,
  OUT_OF_ORDER_SEQUENCE: kafkaError.outOfOrderSequence,
  UNKNOWN_PRODUCER: kafkaError.unknownProducerId,
  PRODUCER_FENCED: kafkaError.invalidProducerEpoch,
  INVALID_TXN_STATE: kafkaError.invalidTxnState,
  INVALID_GROUP: kafkaError.invalidGroupId,
  UNKNOWN_GROUP: kafkaError.groupIdNotFound,
  UNKNOWN_MEMBER: kafkaError.unknownMemberId,
  MEMBER_FENCED: kafkaError.fencedInstanceId,
  STALE_GENERATION: kafkaError.illegalGeneration,
  NOT_COORDINATOR: kafkaError.notCoordinator,
  GROUP_NOT_EMPTY: kafkaError.nonEmptyGroup,
  INCONSISTENT_GROUP_PROTOCOL: kafkaError.inconsistentGroupProtocol,
  POLICY_VIOLATION: kafkaError.policyViolation,
  TOPIC_PROTECTED: kafkaError.policyViolation,
  READ_ONLY: kafkaError.policyViolation,
  LIMIT_EXCEEDED: kafkaError.policyViolation,
  QUOTA_EXCEEDED: kafkaError.policyViolation,
  INVALID_REQUEST: kafkaError.invalidRequest,
  NUMBER_OUT_OF_RANGE: kafkaError.invalidRequest,
  STORAGE_FULL: kafkaError.kafkaStorageError,
  // These make clients refresh their metadata and retry.
  THROTTLED: kafkaError.requestTimedOut,
  SHUTTING_DOWN: kafkaError.notLeaderOrFollower,
  LOG_UNAVAILABLE: kafkaError.notLeaderOrFollower,
  // Retriable, since it lasts only until the upgrade has finished.
  UNSUPPORTED_VERSION: kafkaError.notLeaderOrFollower,
  OUTCOME_UNKNOWN: kafkaError.requestTimedOut,
  TIMEOUT: kafkaError.requestTimedOut,
}

/** Authorization errors by resource type. */
const authorizationErrors: Readonly<Record<string, number>> = {
  topic: kafkaError.topicAuthorizationFailed,
  group: kafkaError.groupAuthorizationFailed,
  cluster: kafkaError.clusterAuthorizationFailed,
  transactionalId: kafkaError.transactionalIdAuthorizationFailed,
}

export function kafkaCodeOf(error: unknown): number {
  if (error instanceof ApiError) return error.code
  if (isTransient(error)) return kafkaCodeOf(asUnavailable(error))
  if (!(error instanceof LogloomError)) return kafkaError.unknownServerError
  if (error.code === 'AUTHORIZATION_FAILED')
    return (
      authorizationErrors[String(error.details['resource'])] ??
      kafkaError.clusterAuthorizationFailed
    )
  return codes[error.code as ErrorCode] ?? kafkaError.unknownServerError
}

/** Retriable errors of a partition leader. Clients treat them as fatal if a coordinator sends them. */
const leaderCodes: ReadonlySet<number> = new Set([
  kafkaError.notLeaderOrFollower,
  kafkaError.requestTimedOut,
  kafkaError.kafkaStorageError,
])

/** Maps retriable partition leader errors to COORDINATOR_NOT_AVAILABLE, for coordinator APIs. */
export function coordinatorCode(code: number): number {
  return leaderCodes.has(code) ? kafkaError.coordinatorNotAvailable : code
}

/** Whether the error is meant for the client, unlike an internal one. */
export function isExpected(error: unknown): error is LogloomError | ApiError {
  return error instanceof LogloomError || error instanceof ApiError
}
