// What Kafka's error codes mean for a loglet: whether to retry, whether a write may have happened, and the remedy.

import { type AppendOutcome, LogletUnavailableError } from '../contract.ts'

export interface KafkaErrorDetails {
  /** The request may succeed later without an operator, for example after a leader election. Default: true. */
  readonly isTransient?: boolean
  /** Default: `unknown`. */
  readonly outcome?: AppendOutcome
  readonly errorName?: ErrorName | undefined
  /** The connection ended after the request was sent. */
  readonly isDisconnect?: boolean
}

/** A request failed. Without `errorName`, Kafka did not return an error code, or an unlisted one. */
export class KafkaError extends LogletUnavailableError {
  readonly isTransient: boolean
  readonly errorName: ErrorName | undefined
  readonly isDisconnect: boolean

  constructor(message: string, details: KafkaErrorDetails = {}) {
    super(message, undefined, details.outcome)
    this.isTransient = details.isTransient ?? true
    this.errorName = details.errorName
    this.isDisconnect = details.isDisconnect ?? false
  }
}

/** An error that only an operator can fix. The request had no effect. */
export const permanentError = (message: string): KafkaError =>
  new KafkaError(message, { isTransient: false, outcome: 'refused' })

export const isTransient = (error: unknown): boolean =>
  error instanceof KafkaError && error.isTransient

export const hasErrorName = (error: unknown, ...names: readonly ErrorName[]): boolean =>
  error instanceof KafkaError && names.some(name => name === error.errorName)

export const aclRemedy =
  "allow this broker's Kafka user Create, Delete, Describe, DescribeConfigs, Read and Write on the topic prefix"
const sizeRemedy = "restore the topic's max.message.bytes and segment.bytes"

interface Meaning {
  readonly code: number
  /** Present if a retry does not help. */
  readonly remedy?: string
  /** The leader returns it before it appends anything. NOT_LEADER_OR_FOLLOWER can also follow an append. */
  readonly isRefusal?: true
}

const meanings = {
  OFFSET_OUT_OF_RANGE: { code: 1 },
  CORRUPT_MESSAGE: { code: 2, isRefusal: true },
  UNKNOWN_TOPIC_OR_PARTITION: { code: 3 },
  LEADER_NOT_AVAILABLE: { code: 5 },
  NOT_LEADER_OR_FOLLOWER: { code: 6 },
  REQUEST_TIMED_OUT: { code: 7 },
  MESSAGE_TOO_LARGE: { code: 10, isRefusal: true, remedy: sizeRemedy },
  COORDINATOR_LOAD_IN_PROGRESS: { code: 14 },
  COORDINATOR_NOT_AVAILABLE: { code: 15 },
  NOT_COORDINATOR: { code: 16 },
  INVALID_TOPIC_EXCEPTION: { code: 17, remedy: 'choose another prefix' },
  RECORD_LIST_TOO_LARGE: { code: 18, isRefusal: true, remedy: sizeRemedy },
  NOT_ENOUGH_REPLICAS: { code: 19, isRefusal: true },
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: { code: 20 },
  TOPIC_AUTHORIZATION_FAILED: { code: 29, isRefusal: true, remedy: aclRemedy },
  GROUP_AUTHORIZATION_FAILED: { code: 30, isRefusal: true, remedy: aclRemedy },
  CLUSTER_AUTHORIZATION_FAILED: { code: 31, isRefusal: true, remedy: aclRemedy },
  INVALID_TIMESTAMP: {
    code: 32,
    isRefusal: true,
    remedy:
      "restore the topic's message.timestamp.after.max.ms and message.timestamp.before.max.ms",
  },
  UNSUPPORTED_VERSION: { code: 35, isRefusal: true, remedy: 'upgrade Kafka' },
  TOPIC_ALREADY_EXISTS: { code: 36, remedy: 'choose another prefix' },
  INVALID_REPLICATION_FACTOR: {
    code: 38,
    remedy:
      'start or add Kafka nodes, or accept fewer copies of the log, as in ?replicas=1 for a single node',
  },
  INVALID_CONFIG: { code: 40, remedy: 'upgrade Kafka, or allow this topic setting' },
  NOT_CONTROLLER: { code: 41, isRefusal: true },
  INVALID_REQUEST: { code: 42 },
  UNSUPPORTED_FOR_MESSAGE_FORMAT: { code: 43 },
  POLICY_VIOLATION: { code: 44, remedy: "exempt the topic prefix from the cluster's topic policy" },
  OUT_OF_ORDER_SEQUENCE_NUMBER: { code: 45, isRefusal: true },
  SECURITY_DISABLED: { code: 54 },
  KAFKA_STORAGE_ERROR: { code: 56 },
  UNKNOWN_PRODUCER_ID: { code: 59, isRefusal: true },
  GROUP_ID_NOT_FOUND: { code: 69 },
  TOPIC_DELETION_DISABLED: { code: 73, remedy: 'set delete.topic.enable=true in Kafka' },
  FENCED_LEADER_EPOCH: { code: 74 },
  UNKNOWN_LEADER_EPOCH: { code: 75 },
  OFFSET_NOT_AVAILABLE: { code: 78 },
  INVALID_RECORD: { code: 87, isRefusal: true, remedy: "set the topic's cleanup.policy to delete" },
  UNSTABLE_OFFSET_COMMIT: { code: 88 },
  THROTTLING_QUOTA_EXCEEDED: { code: 89 },
  UNKNOWN_TOPIC_ID: { code: 100 },
} as const satisfies Record<string, Meaning>

export type ErrorName = keyof typeof meanings

const names = new Map<number, ErrorName>(
  Object.entries(meanings).map(([name, { code }]) => [code, name as ErrorName]),
)

export const codeOf = (name: ErrorName): number => meanings[name].code

interface Result {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Returns the result unless it is missing or has an error code. Unlisted codes are transient. @throws {KafkaError} */
export function checked<T extends Result>(subject: string, result: T | undefined): T {
  if (result === undefined) throw new KafkaError(`${subject}: Kafka's response is incomplete`)
  const { errorCode, errorMessage } = result
  if (errorCode === 0) return result
  const errorName = names.get(errorCode)
  const { remedy, isRefusal }: Partial<Meaning> = errorName === undefined ? {} : meanings[errorName]
  throw new KafkaError(
    `${subject}: Kafka returned ${errorName ?? `error ${errorCode}`}` +
      (errorMessage ? ` (${errorMessage})` : '') +
      (remedy === undefined ? '' : `: ${remedy}`),
    { errorName, isTransient: remedy === undefined, outcome: isRefusal ? 'refused' : 'unknown' },
  )
}
