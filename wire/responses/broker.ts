// What a broker reports about itself (protocol.md 7.1).

import type { HealthFinding } from '../health.ts'
import type { LogDirStatus } from './log.ts'
import type { Lsn, PartitionOffset } from './positions.ts'

/** Histogram counts: one per bucket bound, plus one for values above the last bound. */
export type BucketCounts = readonly number[]

export interface BrokerDescription {
  readonly serverId: string
  readonly version: string
  /** The log's finalized feature level. */
  readonly featureLevel: number
  /** Whether {@link Admin.decodeRecords} is available. It is false only for a broker of 0.24.0. */
  readonly schemaRegistry: boolean
  readonly uptimeMs: number
  /** Totals since the broker started. */
  readonly counters: {
    readonly produceRecords: number
    readonly produceBytes: number
    readonly fetchRecords: number
    readonly fetchBytes: number
    readonly requests: number
    /** Requests that failed. */
    readonly refused: number
  }
  readonly latency: {
    /** Bucket upper bounds, in seconds. */
    readonly bounds: readonly number[]
    /** Request latency by API. */
    readonly durations: Readonly<Record<'produce' | 'fetch' | 'group' | 'admin', BucketCounts>>
  }
  /** Latency of each stage of a produce request (docs/reference/metrics.md). */
  readonly stages: Readonly<
    Record<'queue' | 'append' | 'replicate' | 'sync' | 'apply' | 'reply', BucketCounts>
  >
  readonly connections: number
  /** Connections paused by backpressure, because they have too much in flight or are not reading their responses. */
  readonly pausedConnections: number
  readonly bufferedBytes: number
  /** Size of the appends in flight. */
  readonly backlogBytes: number
  readonly rssBytes: number
  readonly heapBytes: number
  /** CPU time used since the broker started, in milliseconds. */
  readonly cpuMs: number
}

/** An open transaction of a Kafka client. */
export interface TransactionDescription {
  /** The transaction's number, which is never reused. */
  readonly transaction: number
  readonly transactionalId: string
  /** The principal that owns the transactional ID, such as `User:alice`. Absent if authentication is off. */
  readonly owner?: string
  readonly producerId: number
  readonly producerEpoch: number
  /** Unix time in ms. */
  readonly startedAt: number
  /** The transaction is aborted if it stays open for longer than this. */
  readonly timeoutMs: number
  /** The number of partitions it writes to. */
  readonly partitions: number
  /** A subset of those partitions, each with the offset at which the transaction blocks readers. */
  readonly places: readonly PartitionOffset[]
  /** Consumer groups whose offsets it commits. */
  readonly groups: readonly string[]
}

export interface ConnectionDescription {
  readonly id: number
  /** The client's `clientId`. */
  readonly client: string
  /** The authenticated principal, like `User:alice`. */
  readonly principal: string
  /** The end user that the connection's token was minted for. */
  readonly subject?: string
  readonly remoteAddress: string
  /** Unix time in ms. */
  readonly openedAt: number
  readonly requestsInFlight: number
  readonly subscriptions: number
  /** The number of consumer group memberships. */
  readonly memberships: number
  /** Size of the send buffer. */
  readonly bufferedBytes: number
  readonly paused: boolean
  /** Absent for WebSocket connections. */
  readonly protocol?: 'kafka' | 'postgres' | 'zookeeper'
}

export interface BrokerHealth {
  /**
   * One of:
   * - `ok`
   * - `degraded`: the broker serves requests, but something needs attention
   * - `unavailable`: the broker cannot append, or cannot determine the tail of the log
   */
  readonly status: string
  readonly version: string
  readonly tail: Lsn
  readonly applied: Lsn
  readonly loglet: string
  readonly problems: readonly string[]
  /** The same as `problems`, each with its code and level. */
  readonly findings: readonly HealthFinding[]
  /** Requires the describe permission on the cluster. */
  readonly logDirs?: readonly LogDirStatus[]
  /** With `none`, ACLs are not enforced. */
  readonly authentication?: 'required' | 'none'
  /** Set if the broker rejects all writes. */
  readonly readOnly?: true
  /** Set if the status is `unavailable` only because the log is full: the broker still serves consumers. */
  readonly ready?: true
  /** Set if the broker's links to the other nodes are slow or incomplete, so that clients should not move to it. */
  readonly impaired?: true
  /** Set if the broker runs SQL. */
  readonly sql?: true
  /** This client's principal, and its permissions on the cluster. Absent without authentication. */
  readonly caller?: {
    readonly principal: string
    readonly clusterOperations: readonly (
      | 'describe'
      | 'alter'
      | 'describeConfigs'
      | 'alterConfigs'
    )[]
  }
}
