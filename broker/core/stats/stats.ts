// Gateway counters: plain numbers on the hot path, converted to metrics on each scrape.

import { count } from '../../../wire/count.ts'
import type { ErrorCode } from '../../../wire/errors.ts'
import { isManagedTopicName } from '../../../wire/topic-name.ts'
import { type ThrottleKind, throttleKinds } from '../load/account.ts'
import { type Api, apis } from '../load/apis.ts'
import { WriteMeter } from '../load/bottleneck/write-meter.ts'
import type { LoadHistory } from '../load/history/load-history.ts'
import { LoadMeter } from '../load/history/sample.ts'
import type { LoadControl } from '../load/load-control.ts'
import { checkedOn } from '../security/check-binding.ts'
import { GroupFailures } from './group-failures.ts'

/** The label for topics beyond the cardinality cap. A real topic with this name shares it. */
const overflowTopic = '_other'

export interface TopicTraffic {
  produceRecords: number
  produceBytes: number
  fetchRecords: number
  fetchBytes: number
}

/** Bucket bounds of the request latency histogram, in seconds (docs/reference/metrics.md). */
export const latencyBuckets = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
] as const

export class Histogram {
  readonly counts: number[]
  sum = 0
  count = 0
  private readonly bounds: readonly number[]

  constructor(bounds: readonly number[] = latencyBuckets) {
    this.bounds = bounds
    this.counts = bounds.map(() => 0)
  }

  observe(value: number, times = 1): void {
    this.sum += value * times
    this.count += times
    for (let i = 0; i < this.bounds.length; i++)
      if (value <= (this.bounds[i] as number)) {
        this.counts[i] = (this.counts[i] as number) + times
        return
      }
  }
}

/** Bucket bounds for records per batch. */
export const recordBuckets = [1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000] as const
/** Bucket bounds for bytes per batch. */
export const byteBuckets = [100, 1000, 4096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304] as const

/** The stages of a produce request. docs/reference/metrics.md defines where each begins and ends. */
export const stages = ['queue', 'append', 'replicate', 'sync', 'apply', 'reply'] as const
export type Stage = (typeof stages)[number]

/** The `topic` label of all managed topics. */
const allManaged = '/'

/** Error codes whose series are initialized to 0, so that `increase()` sees their first occurrence. */
const watchedCodes: readonly ErrorCode[] = [
  'INTERNAL',
  'INVALID_REQUEST',
  'AUTHORIZATION_FAILED',
  'LIMIT_EXCEEDED',
  'LOG_LOST',
  'LOG_UNAVAILABLE',
  'MESSAGE_TOO_LARGE',
  'OUTCOME_UNKNOWN',
  'OUT_OF_ORDER_SEQUENCE',
  'STORAGE_FULL',
  'THROTTLED',
  'UNKNOWN_TOPIC',
]

export class GatewayStats {
  /** Commits by group; groups beyond the cap are counted together. */
  readonly groupCommits = new Map<string, number>()
  connections = 0
  pausedConnections = 0
  opened = 0
  /** Connections that were closed to free their memory. */
  evicted = 0
  /** Exceptions while handling requests. */
  internalErrors = 0
  /** Total size of all send buffers, read on each scrape. */
  bufferedBytes: () => number = () => 0
  keyIndexes: () => { readonly bytes: number; readonly lagRecords: number } = () => ({
    bytes: 0,
    lagRecords: 0,
  })
  readonly closed = zeros([1001, 1006, 1008, 1009, 1013, 3005, 3008])
  readonly rejected = zeros<string>([
    'FORBIDDEN_HOST',
    'FORBIDDEN_ORIGIN',
    'AUTHENTICATION_REQUIRED',
    'AUTHENTICATION_FAILED',
    'TOKEN_IN_URL',
    'WRONG_PORT',
    'LIMIT_EXCEEDED',
    'BAD_FRAME',
    'HELLO_REQUIRED',
    'QUOTA_EXCEEDED',
    'HANDSHAKE_RATE',
    'ADDRESS_LIMIT',
    'STRANGER_LIMIT',
  ])
  /** Seconds for which principals were throttled by their quotas. */
  readonly throttles = zeros<ThrottleKind>(throttleKinds)
  /** Set once the gateway exists. */
  load: LoadControl | undefined
  /** The current second of the load history. */
  readonly meter = new LoadMeter()
  readonly writes = new WriteMeter()
  /** Set once the log is open. */
  history: LoadHistory | undefined
  /** `api` → code → count. */
  readonly requests = new Map<Api, Map<string, number>>(
    apis.map(api => [api, zeros<string>(['ok', ...watchedCodes])]),
  )
  /** The results of each operation that an application has added. */
  readonly operations = new Map<string, Map<string, number>>()
  readonly durations = new Map<Api, Histogram>(apis.map(api => [api, new Histogram()]))
  /** Kafka request latency by API name. */
  readonly kafka = new Map<string, Histogram>()
  /** Kafka fetch sessions. */
  readonly fetchSessions = { sessions: 0, partitions: 0, evictions: 0 }
  readonly stages = new Map<Stage, Histogram>(stages.map(stage => [stage, new Histogram()]))
  readonly batchRecords = new Histogram(recordBuckets)
  readonly batchBytes = new Histogram(byteBuckets)
  /** Subscriptions that started at an explicit offset, by whether it still existed or was trimmed. */
  readonly resumes = zeros<string>(['resumed', 'trimmed'])
  /** Denied requests by missing permission, keyed `operation resource`. */
  readonly denied = zeros<string>(
    Object.entries(checkedOn).flatMap(([resource, all]) => all.map(op => `${op} ${resource}`)),
  )
  readonly traffic = new Map<string, TopicTraffic>()
  readonly topicsMax: number
  readonly groupFailures: GroupFailures

  constructor(topicsMax: number) {
    this.groupFailures = new GroupFailures(topicsMax)
    this.topicsMax = topicsMax
  }

  request(api: Api, code: string, seconds: number): void {
    count(this.requests.get(api) as Map<string, number>, code)
    this.durations.get(api)?.observe(seconds)
  }

  /** Records the result of a completed request, if its operation is in {@link operations}. */
  operation(op: string, code: string): void {
    const codes = this.operations.get(op)
    if (codes !== undefined) count(codes, code)
  }

  /** Records a completed Kafka request. */
  kafkaRequest(api: string, seconds: number): void {
    this.kafka.getOrInsertComputed(api, () => new Histogram()).observe(seconds)
  }

  throttled(kind: ThrottleKind, seconds: number): void {
    this.throttles.set(kind, (this.throttles.get(kind) ?? 0) + seconds)
  }

  deny(operation: string | undefined, resource: string | undefined): void {
    const key = `${operation ?? ''} ${resource ?? ''}`
    if (this.denied.has(key)) count(this.denied, key)
  }

  stage(stage: Stage, seconds: number, times = 1): void {
    this.stages.get(stage)?.observe(seconds, times)
    if (stage === 'append') this.meter.appendLatencies.observe(seconds * 1000, times)
  }

  /** Records an accepted batch. */
  produced(topic: string, records: number, bytes: number): void {
    const traffic = this.topic(topic)
    traffic.produceRecords += records
    traffic.produceBytes += bytes
    this.batchRecords.observe(records)
    this.batchBytes.observe(bytes)
    this.meter.records += records
    this.meter.bytes += bytes
    this.meter.batches++
  }

  /** Counts records that were sent to a reader. */
  fetched(topic: string, records: number, bytes: number): void {
    const traffic = this.topic(topic)
    traffic.fetchRecords += records
    traffic.fetchBytes += bytes
    this.meter.fetchRecords += records
  }

  /** The bytes that were sent to the readers of the current topics. */
  get fetchedBytes(): number {
    let bytes = 0
    for (const { fetchBytes } of this.traffic.values()) bytes += fetchBytes
    return bytes
  }

  /** A topic's traffic counters. Topics beyond the cap share `_other`, and all managed topics share `/`. */
  topic(topic: string): TopicTraffic {
    const name = isManagedTopicName(topic) ? allManaged : topic
    const known = this.traffic.get(name)
    if (known !== undefined) return known
    if (name !== overflowTopic && name !== allManaged && this.traffic.size >= this.topicsMax)
      return this.topic(overflowTopic)
    const traffic = { produceRecords: 0, produceBytes: 0, fetchRecords: 0, fetchBytes: 0 }
    this.traffic.set(name, traffic)
    return traffic
  }

  /** Drops the series of deleted and expired groups. */
  keepGroups(exists: (name: string) => boolean): void {
    for (const name of this.groupCommits.keys()) {
      if (name !== overflowTopic && !exists(name)) this.groupCommits.delete(name)
    }
  }

  /** Drops the series of deleted topics. */
  keepTopics(exists: (name: string) => boolean): void {
    for (const name of this.traffic.keys())
      if (name !== overflowTopic && name !== allManaged && !exists(name)) this.traffic.delete(name)
  }
}

function zeros<K>(keys: readonly K[]): Map<K, number> {
  return new Map(keys.map(key => [key, 0]))
}
