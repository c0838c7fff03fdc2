// The two sides of the recovery test. All clients run concurrently through one occurrence of an event:
//
//   client   start             advance   interrupt         overtake               resume
//   event            prepare                         run               reconnect
//                            |----- may be lost -----|

import type * as Sdk from '../../../client/index.ts'
import type { Deployment } from './deployment.ts'

export type SdkModule = typeof Sdk

export interface RecoveryEvent {
  readonly name: string
  /** The numbers of nodes on which the event exists. */
  readonly sizes: readonly (1 | 3)[]
  /**
   * - `tail`: the entries after `prepare`, with all their effects.
   * - `records`: the records of those entries. The state can keep their other effects, such as rows and offsets.
   */
  readonly loses: 'nothing' | 'tail' | 'records' | 'everything'
  /** How the offsets of new records relate to those that were acknowledged before the event. */
  readonly offsets: 'continue' | 'jump' | 'reused'
  /** The requests in flight get their responses. Otherwise the responses are dropped. */
  readonly isGraceful?: boolean
  /** The log acknowledges entries before it syncs them, which rules out verifiable topics. */
  readonly isUnsynced?: boolean
  /** The outage is longer than `requestTimeoutMs`, and than the timeouts of leases and sessions. */
  readonly isLong?: boolean
  /** Flags for the first start. */
  readonly flags?: (deployment: Deployment) => readonly string[]
  /** Sets the recovery point, for example by taking a backup. Returns the event, which ends when a broker serves. */
  readonly prepare: (deployment: Deployment) => Promise<() => Promise<unknown>>
}

/** The columns of the table in docs/reference/recovery.md. ZooKeeper's clients share that of Kafka's. */
export type ClientKind = 'SDK' | 'HTTP' | 'older SDK' | 'Kafka' | 'ZooKeeper'

export interface RecoveryClient {
  readonly name: string
  readonly kind: ClientKind
  /** The applications and operations that it uses across the event, as completeness.test.ts names them. */
  readonly covers?: readonly string[]
  /** False if the combination cannot exist. */
  readonly appliesTo?: (event: RecoveryEvent) => boolean
  /** It runs each step before the others, so that its old and new ids collide if a counter is rolled back. */
  readonly goesFirst?: (event: RecoveryEvent) => boolean
  /** Connects, and does the work that precedes the recovery point. */
  readonly start: (context: ClientContext) => Promise<RunningClient>
}

/** A step fails its cell by throwing, or by not ending. */
export interface RunningClient {
  /** Does the work that the event may lose, and leaves transactions open. */
  readonly advance: () => Promise<unknown>
  /** Starts requests that are in flight during the event. It must not wait for their responses. */
  readonly interrupt?: () => unknown
  /** Lets new clients use the recovered log at `directUrl()`, before the running ones can reconnect. */
  readonly overtake?: () => Promise<unknown>
  /** Continues the work, and checks the results. */
  readonly resume: () => Promise<unknown>
}

export interface ClientContext {
  readonly event: RecoveryEvent
  /** The client's name, as a prefix for its topics, groups and ids. */
  readonly name: string
  readonly kind: ClientKind
  /** Distinguishes the clients that share these topics, for transactional ids and the like. */
  readonly instance: string
  /** True once the event has ended. */
  readonly isRecovered: () => boolean
  /** The SDK of the checkout under test. */
  readonly sdk: SdkModule
  readonly deployment: Deployment
  /** The advertised address of each node, for all protocols but ZooKeeper's. After the event, some may be down. */
  readonly urls: readonly string[]
  /** The address of a live broker that bypasses the proxies. Kafka's metadata still names the proxies. */
  readonly directUrl: () => string
  /** A shared SDK client at `directUrl()` for setup and checks. After the event, it is a new one. */
  readonly inspector: () => Promise<Sdk.Client>
  /** The codes of the process warnings that this client has caused. */
  readonly warnings: readonly string[]
  /** Records what the application saw, such as `gap` or an error code. The table in the manual must list it. */
  readonly observe: (observation: string) => void
  /** Registers a cleanup. They run in reverse order, while the brokers are still up. */
  readonly defer: (cleanup: () => unknown) => void
}
