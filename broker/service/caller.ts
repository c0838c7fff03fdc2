// The protocol-independent view of the client that sent a request.

import type { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { KafkaCodec } from '../../wire/kafka/kafka-batch.ts'
import type { WriteOutcome } from '../core/load/history/sample.ts'
import type { ReadQuota } from '../core/load/read-quota.ts'
import type { Reservation, ResponseBudget } from '../core/load/response-memory.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { Principal } from '../core/security/principal.ts'
import type { Memberships } from './groups/memberships.ts'
import type { LaneSlot, LaneTarget } from './write/lanes.ts'

/** Per-request accounting. */
export interface Call extends Reservation {
  /** Kafka's protocol calls it once no send buffer refers to the response. */
  onSent?: (() => void) | undefined
  /** Time spent long polling, which is excluded from the request latency. */
  parkedMs: number
  /** Bytes of batches in the response. */
  readBytes: number
  /** Limits `readBytes`, if the caller has a consume quota. */
  quota?: ReadQuota | undefined
  /** Gets the throttle time for `readBytes`, and returns the part of it for which the connection is muted. */
  onThrottle?: (ms: number) => number
  /** Monotonic time at which the state machine applied a produce request. */
  decidedAt?: number
  /** Set if a write reports an error inside its response, as Kafka's does for each partition. */
  writeOutcome?: WriteOutcome
  /** Set if the handler makes requests of its own, whose denials have already been reported. */
  reportsDenials?: boolean
}

/** How a request has ended. It has failed if there is a `cause`. */
export interface Result {
  readonly reply: Frame | undefined
  readonly cause: unknown
  /** The monotonic time. */
  readonly now: number
}

export interface Caller {
  readonly principal: Principal
  readonly name: string
  readonly address: string
  /** The codecs of the stored Kafka batches that the client reads, from its `hello`. Default: none. */
  readonly kafkaCodecs?: readonly KafkaCodec[]
  /** Whether it reads native batches with times before 1970, from its `hello`. */
  readonly readsSignedTimes?: boolean | undefined
  /** The caller's permissions; undefined means full access. */
  readonly access: Access | undefined
  /** True after a disconnect or during shutdown. Long polls must complete immediately. */
  readonly isClosing: boolean
  /** True for a client's second connection, which carries only renewals and acks, and may close at any time. */
  readonly isControl?: boolean
  /** The monotonic time of its connection's last input, or the current time while the broker does not read it. */
  readonly activeAt?: number | undefined
  readonly output: ResponseBudget
  /** Calls `fn` on disconnect or shutdown. @returns a function that unsubscribes */
  onClosing(fn: () => void): () => void
  /** Calls `fn` when permissions may have changed. @returns a function that unsubscribes */
  onReauthorize(fn: () => void): () => void
  /** Frees the slot of a waiting request that reserves memory for its response. @returns a function that retakes it */
  beginLongPoll?(): () => void
  /** @throws LIMIT_EXCEEDED if the lane has too much in flight */
  enterLane(producerId: number, target?: LaneTarget): LaneSlot
  /** Closes the connection after an internal error that leaves a request without its response. */
  abort?(): void
  /** Counts and logs an authorization failure, of a new request or of work in progress. */
  reportDenied(op: string, error: LogloomError): void
}

/** A caller that can join groups: it stays connected and receives pushes. */
export interface MemberCaller extends Caller {
  readonly memberships: Memberships
  push(frame: Frame): void
  /** Called when permissions may have changed. Ends whatever is no longer authorized. */
  reauthorize(): void
}
