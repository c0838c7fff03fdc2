// Traffic metrics: records and bytes by topic, requests by API and result, and the latency of each produce stage.

import type { LoadControl } from '../core/load/load-control.ts'
import { labelCap } from '../core/stats/metric-registry.ts'
import {
  byteBuckets,
  type GatewayStats,
  latencyBuckets,
  recordBuckets,
  type TopicTraffic,
} from '../core/stats/stats.ts'
import { type Families, type MetricSources, uncounted } from './families.ts'

/** A client can choose any close code from 3000 to 4999. */
const privateCloseCodesMax = 50

export function trafficMetrics(families: Families, { broker, gateway }: MetricSources): void {
  const traffic = (name: string, help: string, pick: keyof TopicTraffic): void =>
    families.counter(name, help, ['topic'], function* () {
      gateway.keepTopics(topic => broker.topicByName(topic) !== undefined)
      for (const [topic, counts] of gateway.traffic) yield [{ topic }, counts[pick]]
      for (const topic of uncounted(broker.topics(), gateway.traffic, gateway.topicsMax))
        yield [{ topic }, 0]
    })
  traffic(
    'logloom_produce_records_total',
    'Records accepted, excluding duplicates',
    'produceRecords',
  )
  traffic('logloom_produce_bytes_total', 'Batch bytes accepted', 'produceBytes')
  traffic('logloom_fetch_records_total', 'Records sent to consumers', 'fetchRecords')
  traffic('logloom_fetch_bytes_total', 'Batch bytes sent to consumers', 'fetchBytes')
  families.counter(
    'logloom_requests_total',
    'Completed requests; code is ok or the error code, and each batch of a produceMany counts as a request',
    ['api', 'code'],
    function* () {
      for (const [api, codes] of gateway.requests)
        for (const [code, n] of codes) yield [{ api, code }, n]
    },
  )
  families.counter(
    'logloom_operations_total',
    'Completed requests for applications, such as tables, streams and SQL; code is ok or the error code',
    ['op', 'code'],
    function* () {
      for (const [op, codes] of gateway.operations)
        for (const [code, n] of codes) yield [{ op, code }, n]
    },
  )
  families.counter(
    'logloom_authorization_denied_total',
    'Requests denied, by missing permission',
    ['operation', 'resource'],
    function* () {
      for (const [permission, n] of gateway.denied) {
        const [operation = '', resource = ''] = permission.split(' ')
        yield [{ operation, resource }, n]
      }
    },
  )
  families.histogram(
    'logloom_request_duration_seconds',
    'Latency of produce, fetch, group and admin requests, excluding long-poll waits',
    'api',
    latencyBuckets,
    () => gateway.durations,
  )
  families.histogram(
    'logloom_kafka_request_duration_seconds',
    'Kafka request latency, excluding long-poll waits',
    'api',
    latencyBuckets,
    () => gateway.kafka,
  )
  families.scalarGauge(
    'logloom_kafka_fetch_sessions',
    'Cached Kafka fetch sessions',
    () => gateway.fetchSessions.sessions,
  )
  families.scalarGauge(
    'logloom_kafka_fetch_session_partitions',
    'Partitions in cached Kafka fetch sessions',
    () => gateway.fetchSessions.partitions,
  )
  families.scalarCounter(
    'logloom_kafka_fetch_session_evictions_total',
    'Kafka fetch sessions evicted because the cache was full',
    () => gateway.fetchSessions.evictions,
  )
  families.histogram(
    'logloom_request_stage_duration_seconds',
    'Latency of each produce stage',
    'stage',
    latencyBuckets,
    () => gateway.stages,
    { api: 'produce' },
  )
  families.histogram(
    'logloom_produce_batch_records',
    'Records per batch',
    undefined,
    recordBuckets,
    () => [['', gateway.batchRecords]],
  )
  families.histogram(
    'logloom_produce_batch_bytes',
    'Bytes per batch',
    undefined,
    byteBuckets,
    () => [['', gateway.batchBytes]],
  )
  families.scalarGauge(
    'logloom_backlog_bytes',
    'Bytes proposed to the log and not yet applied',
    () => broker.backlogBytes,
  )
  families.scalarGauge(
    'logloom_unstored_row_bytes',
    'Size of the row changes not yet committed to the state store; writes are throttled at 64 MiB',
    () => broker.unstoredRowBytes,
  )
  families.gauge(
    'logloom_state_heap_bytes',
    'Estimated heap that topics, groups, producers and other state take',
    ['kind'],
    () => Object.entries(broker.heapGate.usage).map(([kind, bytes]) => [{ kind }, bytes]),
  )
  families.scalarGauge(
    'logloom_state_heap_limit_bytes',
    'Size of the state at which new topics and groups are rejected; the lowest among the brokers of a cluster',
    () => broker.heapGate.limit.bytes,
  )
}

/** Metrics for client memory, admission control and throttling. */
export function loadMetrics(families: Families, gateway: GatewayStats): void {
  const load = (): LoadControl | undefined => gateway.load
  families.gauge(
    'logloom_held_bytes',
    'Memory that each holder takes from the budget',
    ['kind'],
    function* () {
      for (const [kind, bytes] of load()?.budget.holders() ?? []) yield [{ kind }, bytes] as const
    },
  )
  families.scalarGauge(
    'logloom_memory_budget_bytes',
    'Memory budget for requests, responses and caches',
    () => load()?.budget.hardBytes,
  )
  families.scalarGauge(
    'logloom_memory_waiting_requests',
    'Requests that wait for memory to be received or responded to',
    () => {
      const budget = load()?.budget
      return budget && budget.responses.waiting + budget.uploads.waiting
    },
  )
  families.scalarCounter(
    'logloom_memory_evictions_total',
    'Connections closed because they held memory without progress while it was short',
    () => gateway.evicted,
  )
  families.scalarCounter(
    'logloom_internal_errors_total',
    'Exceptions while handling requests; each is logged, and fails only its request or connection',
    () => gateway.internalErrors,
  )
  families.scalarGauge(
    'logloom_subscriptions',
    'Open subscriptions',
    () => load()?.subscriptions.open,
  )
  families.scalarGauge(
    'logloom_subscriptions_limit',
    'Subscriptions allowed by the memory budget',
    () => load()?.subscriptions.limit,
  )
  families.scalarGauge(
    'logloom_writes_under_way_bytes',
    'Bytes of in-flight writes',
    () => load()?.admission.admittedBytes,
  )
  families.scalarGauge(
    'logloom_write_window_bytes',
    'Limit on in-flight write bytes at the current throughput',
    () => load()?.admission.windowBytes,
  )
  families.counterBy(
    'logloom_shed_total',
    'Writes rejected with THROTTLED; reason is memory (low on memory) or queue (too many queued writes)',
    'reason',
    () => Object.entries(load()?.admission.shed ?? {}),
  )
  families.counterBy(
    'logloom_quota_throttle_seconds_total',
    'Time that principals were throttled by produce, consume or request quotas',
    'kind',
    () => gateway.throttles,
  )
  families.scalarGauge(
    'logloom_ws_strangers',
    'Connections with a pending handshake',
    () => load()?.connectionLimiter.pendingHandshakes,
  )
}

export function connectionMetrics(families: Families, gateway: GatewayStats): void {
  families.scalarGauge('logloom_ws_connections', 'Open connections', () => gateway.connections)
  families.scalarGauge(
    'logloom_ws_buffered_bytes',
    'Bytes in the send buffers of all connections',
    () => gateway.bufferedBytes(),
  )
  families.scalarGauge(
    'logloom_key_index_bytes',
    'Size of the key indexes',
    () => gateway.keyIndexes().bytes,
  )
  families.scalarGauge(
    'logloom_key_index_lag_records',
    'Records not yet added to the key indexes',
    () => gateway.keyIndexes().lagRecords,
  )
  families.scalarGauge(
    'logloom_ws_paused_connections',
    'Connections paused by backpressure',
    () => gateway.pausedConnections,
  )
  families.scalarCounter('logloom_ws_opened_total', 'Connections opened', () => gateway.opened)
  families.counterBy(
    'logloom_ws_closed_total',
    'Connections closed, by close code; 1006 is a broken socket',
    'code',
    () => {
      const label = labelCap(privateCloseCodesMax)
      return [...gateway.closed].map(([code, n]) => [code < 3000 ? code : label(String(code)), n])
    },
  )
  families.counterBy(
    'logloom_ws_rejected_total',
    'Rejected connections and WebSocket upgrades; reason is the error code or the connection limit that was ' +
      'reached',
    'reason',
    () => gateway.rejected,
  )
  families.counterBy(
    'logloom_ws_resumes_total',
    'Subscriptions that started at an explicit offset; outcome is resumed, or trimmed if the offset was ' +
      'already deleted',
    'outcome',
    () => gateway.resumes,
  )
}
