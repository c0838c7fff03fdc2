// What the metrics must be after the load of protocol-load.ts and one switch of the log.

import { totalmem } from 'node:os'
import type { Admin, LogDescription, TopicDescription } from '../../../../client/index.ts'
import { type Brokers, type Measured, measure } from './brokers.ts'
import { batchRecords, Clients } from './clients.ts'
import {
  absent,
  atLeast,
  type Expectation,
  each,
  lasting,
  near,
  only,
  type Range,
  type Scenario,
  sum,
  type Table,
  total,
  type Value,
  zero,
} from './compare.ts'
import { steps } from './protocol-load.ts'

const MiB = 1 << 20
/** These are passed to the brokers. */
export const limits = {
  'memory-budget-bytes': 200 * MiB,
  'backlog-bytes-max': 48 * MiB,
  'tables-bytes-max': 3 * MiB,
  'jobs-bytes-max': 5 * MiB,
  'zookeeper-bytes-max': 7 * MiB,
} as const

interface Truth extends Omit<Brokers, 'nodes'> {
  readonly nodes: readonly Measured[]
  readonly clients: Clients
  readonly log: LogDescription
  readonly topics: readonly TopicDescription[]
  readonly version: string
  /** The specs before and after the switch. */
  readonly specs: readonly [string, string]
  /** Unix times in seconds: of the whole load, of each of its steps, and of the switch. */
  readonly load: Range
  readonly times: Readonly<Record<string, Range>>
  readonly switched: Range
  readonly linkBytes: number
  readonly now: number
}

export async function runProtocols(brokers: Brokers): Promise<Scenario<Truth>> {
  const { cluster, nodes } = brokers
  const clients = await Clients.connect(nodes)
  const admin = clients.sdk().admin()
  const specs = cluster
    ? (['native', 'striped:2,servers=shared:native'] as const)
    : (['striped:auto:file', 'file'] as const)
  const times: Record<string, Range> = {}
  let switched: Range = [0, 0]
  const load = await timed(async () => {
    for (const step of steps) times[step.name] = await timed(() => step(clients))
    // The window before the switch is the last whole second, which must have writes.
    for (const end = Date.now() + 2500; Date.now() < end; ) await clients.fill('switched', 33)
    switched = await timed(() => admin.switchLog(specs[1], { measureSeconds: 1 }))
    await clients.fill('switched', 33)
  })
  const { version } = await admin.describeBroker()
  const fixed = { ...brokers, clients, version, specs, load, times, switched }
  const observe = async (): Promise<Truth> => ({
    ...fixed,
    topics: await describeTopics(admin),
    log: await admin.describeLog(),
    nodes: nodes.map(measure),
    linkBytes: cluster?.linkBytes(() => true) ?? 0,
    now: Date.now() / 1000,
  })
  return {
    table: protocolTable,
    observe,
    urls: nodes.map(({ port }) => `http://127.0.0.1:${port}`),
  }
}

async function timed(work: () => Promise<unknown>): Promise<Range> {
  const from = Date.now() / 1000
  await work()
  return [from, Date.now() / 1000]
}

async function describeTopics(admin: Admin): Promise<readonly TopicDescription[]> {
  return Promise.all((await admin.listTopics()).map(({ topic }) => admin.describeTopic(topic)))
}

type Partition = TopicDescription['partitions'][number]

const seconds = ([from, to]: Range): number => to - from
/** Of what a step of the load has created. */
const age = (t: Truth, step: string): Range => {
  const [from = 0, to = 0] = t.times[step] ?? []
  return [t.now - to, t.now - from]
}
const sizeOf = (t: Truth, name: string): number =>
  total(t.topics.find(({ topic }) => topic === name)?.partitions.map(({ bytes }) => bytes) ?? [])
const storedBytes = (t: Truth): number => total(t.topics.map(({ topic }) => sizeOf(t, topic)))
const byTopic = (t: Truth, value: (topic: TopicDescription) => Value): Expectation =>
  only(Object.fromEntries(t.topics.map(it => [it.topic, value(it)])), 'topic')
const byPartition = (t: Truth, value: (partition: Partition) => number): Expectation =>
  only(
    Object.fromEntries(
      t.topics.flatMap(({ topic, partitions }) =>
        partitions.map(it => [`topic=${topic} partition=${it.partition}`, value(it)]),
      ),
    ),
  )
/** Streams have no series of their own, and the table also has the tombstones of its expired rows. */
const endOffsets = ({ clients }: Truth): Expectation => {
  const { '/': _, ...written } = clients.written.counts
  return only({ ...written, rows: 5 + 2 }, 'topic')
}
/** For each broker, of its data directory. */
const ofDirectory = (t: Truth, value: (node: Measured) => Value): Expectation =>
  each(t.nodes, node => ({ [`path=${node.data}`]: value(node) }))
const inCluster = (expect: (t: Truth) => Expectation) => (t: Truth) =>
  t.cluster ? expect(t) : absent()
/** For each broker, of each of its links. */
const ofLinks = (value: Value, selector = '') =>
  inCluster(({ nodes }) =>
    each(nodes, node =>
      Object.fromEntries(
        nodes.filter(it => it !== node).map(it => [`peer=${it.name} ${selector}`, value]),
      ),
    ),
  )
const bySpec = ({ specs }: Truth, value: (index: number) => Value, selector = '') =>
  Object.fromEntries(specs.map((spec, i) => [`loglet_kind=${spec} ${selector}`, value(i)]))
const entriesOf = ({ log }: Truth, index: number): number => {
  const { start = 0, end } = log.segments[index] ?? {}
  return (end ?? log.tail) - start
}
const fileBytes = ({ nodes }: Truth): number => nodes[0]?.logFileBytes ?? 0
/** Each entry in a log file has a header of less than 100 bytes. */
const entryBytes = (t: Truth): Range => [fileBytes(t) - 100 * t.log.tail, fileBytes(t)]
/** Other programs write to the same disk between two measurements. */
const freeBytes = ({ freeBytes }: Measured): Range => [freeBytes - 64 * MiB, freeBytes + 64 * MiB]
const replicas = (t: Truth): number => t.nodes.length
const lags = {
  'live topic=sdk-group': 0,
  'behind topic=sdk-trimmed': 17,
  'late topic=sdk-trimmed': 20,
  'kafka topic=kafka-group': 8,
}
const offsets = { live: 40, behind: 13, late: 4, kafka: 15 }
const openSockets = ({ clients }: Truth): number =>
  [...clients.sockets].filter(it => !it.destroyed).length

// biome-ignore format: one line for each family
export const protocolTable: Table<Truth> = {
  // Records and requests. SQL reads a sample of a topic before the statement, to infer its columns.
  logloom_produce_records_total: t => only(t.clients.written.counts, 'topic'),
  logloom_fetch_records_total: t => only({ ...t.clients.read.counts, sql: [120, 360] }, 'topic'),
  logloom_produce_bytes_total: t => sum(Object.fromEntries(['sdk-whole', 'http-posted', 'kafka-group', 'jobs', 'dead'].map(topic => [`topic=${topic}`, sizeOf(t, topic)]))),
  logloom_fetch_bytes_total: t => sum({
    'topic=sdk-whole': sizeOf(t, 'sdk-whole'),
    'topic=http-pages': near(sizeOf(t, 'http-pages'), 0.01),
    'topic=sse': near((sizeOf(t, 'sse') * 1250) / batchRecords, 0.01),
    'topic=kafka-group': near(sizeOf(t, 'kafka-group'), 0.05),
  }),
  logloom_produce_batch_records: t => sum({ 'of=count': t.clients.batches, 'of=sum': t.clients.written.total }),
  logloom_produce_batch_bytes: t => sum({ 'of=count': t.clients.batches, 'of=sum': near(storedBytes(t), 0.01) }),
  logloom_requests_total: () => sum({ 'api=admin code=TOPIC_EXISTS': 1, 'api=produce code=CONFLICT': 1, 'code=SQL_ERROR': 1, 'code=INTERNAL': 0 }),
  logloom_operations_total: () => sum({ 'op=commit code=ok': 5, 'op=commit code=CONFLICT': 1, 'op=lookup': 2, 'op=createStream': 3, 'op=sql': 2 }),
  logloom_kafka_request_duration_seconds: t => sum({
    ...Object.fromEntries(Object.entries(t.clients.kafkaRequests.counts).map(([api, count]) => [`api=${api} of=count`, count])),
    ...lasting(t.clients.kafkaRequests.total, seconds(t.load)),
  }),
  logloom_kafka_fetch_sessions: () => sum(1),
  logloom_kafka_fetch_session_partitions: () => sum(2),
  logloom_kafka_fetch_session_evictions_total: zero,

  // Topics, groups, queues and transactions. A queue's deliveries include the aborted offsets that it skips.
  logloom_topics: t => sum(t.topics.length),
  logloom_topic_partitions: t => byTopic(t, ({ partitions }) => partitions.length),
  logloom_topic_size_bytes: t => byTopic(t, ({ topic }) => sizeOf(t, topic)),
  logloom_partition_start_offset: () => only({ 'sdk-trimmed': 10, 'queue-absent': 5 }, 'topic'),
  logloom_partition_end_offset: endOffsets,
  logloom_partition_size_bytes: t => byPartition(t, ({ bytes }) => bytes),
  logloom_consumer_group_lag_records: () => only(lags, 'group'),
  logloom_consumer_group_partition_lag_records: () => only(lags, 'partition=0 group'),
  logloom_consumer_group_lag_seconds: t => only({ live: 0, behind: age(t, 'sdkGroups'), late: age(t, 'sdkGroups'), kafka: age(t, 'kafkaJs') }, 'group'),
  logloom_consumer_group_expired_records: () => only({ late: 6 }, 'group'),
  logloom_consumer_group_members: () => only({ live: 1, kafka: 0 }, 'group'),
  logloom_consumer_group_stalled_members: zero,
  logloom_consumer_group_rebalances_total: () => only({ live: 1, kafka: 2 }, 'group'),
  logloom_consumer_group_commits_total: t => only(t.clients.commits.counts, 'group'),
  logloom_group_failures_total: () => only({ 'workers kind=dead-lettered': 2, 'droppers kind=dropped': 3, 'jobs.workers kind=dead-lettered': 1 }, 'type=share group'),
  logloom_share_group_lag_records: () => only({ holders: 5, absent: 7, sharers: 8, 'jobs.workers': 3 }, 'group'),
  logloom_share_group_held_records: () => only({ holders: 5, sharers: 8 }, 'group'),
  logloom_share_group_members: () => only({ holders: 1, sharers: 1 }, 'group'),
  logloom_share_group_delivered_total: () => only({ workers: 13, droppers: 12, holders: 5, absent: 1, sharers: 8, skippers: 6 + 2, 'jobs.workers': 1 }, 'group'),
  logloom_share_group_redelivered_total: () => only({ workers: 1 }, 'group'),
  logloom_share_group_acknowledged_total: () => only({ workers: 10, droppers: 9, absent: 1, skippers: 2 }, 'group'),
  logloom_share_group_archived_total: () => only({ droppers: 3 }, 'group'),
  logloom_share_group_dead_lettered_total: () => only({ workers: 2, 'jobs.workers': 1 }, 'group'),
  logloom_share_group_expired_total: () => only({ absent: 4 }, 'group'),
  logloom_transactions_open: () => sum(1),
  logloom_transaction_oldest_age_seconds: t => only({ open: age(t, 'kafkaJs') }, 'transactional_id'),

  // kafka_exporter's names
  kafka_brokers: t => sum(t.nodes.length),
  kafka_topic_partitions: t => byTopic(t, ({ partitions }) => partitions.length),
  kafka_topic_partition_current_offset: endOffsets,
  kafka_topic_partition_oldest_offset: () => only({ 'sdk-trimmed': 10, 'queue-absent': 5 }, 'topic'),
  kafka_topic_partition_leader: zero,
  kafka_topic_partition_replicas: t => byPartition(t, () => replicas(t)),
  kafka_topic_partition_in_sync_replica: t => byPartition(t, () => replicas(t)),
  kafka_topic_partition_under_replicated_partition: zero,
  kafka_consumergroup_current_offset: () => only(offsets, 'consumergroup'),
  kafka_consumergroup_lag: () => only(lags, 'partition=0 consumergroup'),
  kafka_consumergroup_lag_sum: () => only(lags, 'consumergroup'),
  kafka_consumergroup_members: () => only({ live: 1, kafka: 0 }, 'consumergroup'),

  // Applications. A row counts with 32 more bytes, and a new tree has 4 znodes.
  logloom_table_rows: () => only({ rows: 3 }, 'table'),
  logloom_table_size_bytes: () => only({ rows: 3 * 7 }, 'table'),
  logloom_tables_usage_ratio: t => each(t.nodes, (3 * (7 + 32)) / limits['tables-bytes-max']),
  logloom_table_expired_rows_total: () => sum(2),
  logloom_table_watchers: () => sum(1),
  logloom_leases: () => sum(2),
  logloom_unstored_row_bytes: t => each(t.nodes, [0, entryBytes(t)[1]]),
  logloom_jobs: () => only({ scheduled: 2, waiting: 3, running: 0, failed: 1 }, 'topic=jobs state'),
  logloom_jobs_paused: () => only({ jobs: 1 }, 'topic'),
  logloom_jobs_usage_ratio: t => each(t.nodes, [2 * 5 / limits['jobs-bytes-max'], 2 * 200 / limits['jobs-bytes-max']]),
  logloom_jobs_overdue_seconds: zero,
  logloom_jobs_lateness_seconds: t => sum(lasting(1, seconds(t.times['jobs'] as Range))),
  logloom_jobs_skipped_total: () => only({ deleted: 1 }, 'reason'),
  logloom_streams: () => sum(2),
  logloom_streams_expired_total: () => sum(1),
  logloom_verifiable_lag_records: () => only({ audit: 0 }, 'topic'),
  logloom_verifiable_hashed_records_total: () => sum(19),
  logloom_sql_executions_total: () => only({ ok: 2, error: 1 }, 'result'),
  logloom_sql_engines: t => only({ busy: 0, idle: total(t.nodes.map(({ children }) => children)) }, 'state'),
  logloom_sql_queued: zero,
  logloom_zookeeper_nodes: t => each(t.nodes, 4 + 3),
  logloom_zookeeper_ephemeral_nodes: t => each(t.nodes, 1),
  logloom_zookeeper_sessions: t => each(t.nodes, 1),
  logloom_zookeeper_usage_ratio: t => each(t.nodes, [7 * 100 / limits['zookeeper-bytes-max'], 7 * 150 / limits['zookeeper-bytes-max']]),
  logloom_zookeeper_connections: () => sum(1),
  logloom_zookeeper_watches: () => sum(1),
  logloom_zookeeper_watch_events_total: () => sum(1),
  logloom_zookeeper_requests_total: () => only({ create: 3, getData: 2, setData: 1, delete: 1 }, 'op'),
  logloom_zookeeper_errors_total: () => only({ NoNode: 1 }, 'code'),
  logloom_zookeeper_request_seconds_total: t => sum([1e-4, seconds(t.times['zookeeper'] as Range)]),

  // The log. Its records include those of maintenance, such as the tombstones of expired rows, and rejected ones.
  logloom_log_available: t => each(t.nodes, 1),
  logloom_health_finding: t => each(t.nodes, { 'code=GROUP_RECORDS_EXPIRED': 1, 'level=unavailable': 0 }),
  logloom_log_tail_position: t => each(t.nodes, t.log.tail),
  logloom_log_applied_position: t => each(t.nodes, t.log.tail),
  logloom_log_bytes: t => each(t.nodes, entryBytes(t)),
  logloom_log_live_bytes: t => each(t.nodes, [storedBytes(t), 1.01 * storedBytes(t)]),
  logloom_log_segments: t => each(t.nodes, { '': 2, [`loglet_kind=${t.specs[0]} state=sealed`]: 1, [`loglet_kind=${t.specs[1]} state=open`]: 1 }),
  logloom_log_segment_bytes: t => each(t.nodes, { '': entryBytes(t), [`loglet_kind=${t.specs[0]}`]: atLeast(storedBytes(t) - sizeOf(t, 'switched')) }),
  logloom_log_open_segment_index: t => each(t.nodes, { [`loglet_kind=${t.specs[1]}`]: 1 }),
  logloom_log_damaged_ranges: zero,
  logloom_append_duration_seconds: t => sum({ ...bySpec(t, i => entriesOf(t, i), 'of=count'), 'of=sum': [1e-5 * t.log.tail, 10 * seconds(t.load)] }),
  logloom_append_bytes_total: t => sum(entryBytes(t)),
  logloom_append_records_total: t => only(bySpec(t, i => (i === 0 ? near(t.clients.written.total - 33, 0.005) : [33, 66]))),
  logloom_fsync_duration_seconds: t => each(t.nodes, lasting([t.clients.batches, 2 * t.log.tail], t.now - t.started[0])),
  logloom_replication_duration_seconds: inCluster(t => sum(lasting(t.log.tail, 10 * seconds(t.load)))),
  logloom_reconfigurations_total: t => only({ [`reason=operator from_kind=${t.specs[0]} to_kind=${t.specs[1]} outcome=installed`]: 1 }),
  logloom_reconfiguration_duration_seconds: t => sum(lasting(1, seconds(t.switched))),
  logloom_seal_duration_seconds: t => sum(lasting(1, seconds(t.switched))),
  logloom_metastore_cas_total: t => sum({ 'outcome=installed': t.log.version, 'outcome=failed': 0 }),
  logloom_loglet_replicas: inCluster(t => each(t.nodes, bySpec(t, () => 3))),
  logloom_loglet_replicas_in_sync: inCluster(t => each(t.nodes, bySpec(t, () => 3))),
  logloom_repair_pending_bytes: inCluster(zero),
  logloom_repair_blocked: inCluster(zero),
  logloom_replica_corruptions_total: inCluster(zero),
  logloom_history_window_seconds: t => each(t.nodes, { 'place=log': 3600 }),
  logloom_history_restorable_seconds: t => each(t.nodes, [t.now - t.load[1], t.now - t.started[0]]),
  logloom_history_bytes: t => sum([0, fileBytes(t) - storedBytes(t)]),
  logloom_history_limit_bytes: t => each(t.nodes, node => [MiB, 0.05 * node.diskBytes]),
  logloom_log_bottleneck: () => only({ producers: 1 }, 'resource'),

  // The switch
  logloom_switch_timestamp_seconds: t => only({ [`segment=1 from_kind=${t.specs[0]} to_kind=${t.specs[1]}`]: t.switched }),
  logloom_switch_window_seconds: t => sum({ 'window=before': [1, seconds(t.load) + 1] }),
  logloom_switch_records_per_second: t => sum({ 'window=before': [1, t.clients.written.total] }),
  logloom_switch_bytes_per_second: t => sum({ 'window=before': [20, storedBytes(t)] }),
  logloom_switch_latency_p50_seconds: t => sum({ 'window=before': [1e-5, seconds(t.load)] }),
  logloom_switch_latency_p99_seconds: t => sum({ 'window=before': [1e-5, seconds(t.load)] }),
  logloom_switch_saturated: zero,
  logloom_switch_verdict: () => only({ 'not-measurable': 1 }, 'segment=1 verdict'),
  logloom_switch_gain_ratio: absent,
  logloom_log_unplanned_segments_total: zero,

  // Disks
  logloom_log_dir_online: t => ofDirectory(t, () => 1),
  logloom_log_dir_total_bytes: t => ofDirectory(t, ({ diskBytes }) => diskBytes),
  logloom_log_dir_free_bytes: t => ofDirectory(t, freeBytes),
  logloom_log_dir_used_bytes: t => ofDirectory(t, ({ logFileBytes }) => near(logFileBytes, 0.03)),
  logloom_log_dir_written_bytes_total: t => ofDirectory(t, ({ logFileBytes }) => near(logFileBytes, 0.03)),
  logloom_log_dir_io_pending_seconds: zero,
  logloom_log_dir_io_errors_total: zero,
  logloom_storage_disk_total_bytes: t => each(t.nodes, ({ diskBytes }) => diskBytes),
  logloom_storage_disk_free_bytes: t => each(t.nodes, freeBytes),
  logloom_sort_backlog_bytes: zero,
  logloom_sort_files_total: zero,
  logloom_sort_written_bytes_total: zero,

  // Links. The proxies between the nodes also count WebSocket's handshakes and frame headers.
  logloom_peer_link_state: ofLinks(1, 'state=up'),
  logloom_peer_condition: ofLinks(1, 'condition=healthy'),
  logloom_disk_condition: inCluster(t => each(t.nodes, { '': 1, 'condition=healthy': 1 })),
  logloom_peer_round_trip_seconds: ofLinks([1e-5, 0.1]),
  logloom_peer_latency_seconds: ofLinks([0, 0.1]),
  logloom_peer_queued_bytes: ofLinks(0),
  logloom_peer_sent_bytes_total: inCluster(t => sum([0.9 * t.linkBytes, t.linkBytes])),
  logloom_peer_received_bytes_total: inCluster(t => sum([0.9 * t.linkBytes, t.linkBytes])),

  // Connections and memory. The subscriptions are those of the group `live` and of the watch.
  logloom_ws_opened_total: t => sum(t.clients.sockets.size),
  logloom_ws_connections: t => sum(openSockets(t)),
  logloom_ws_closed_total: t => only({ 1000: t.clients.sockets.size - openSockets(t) - 1, 4001: 1 }, 'code'),
  logloom_ws_resumes_total: () => only({ resumed: 2 }, 'outcome'),
  logloom_ws_paused_connections: zero,
  logloom_ws_buffered_bytes: zero,
  logloom_subscriptions: () => sum(2),
  logloom_subscriptions_limit: t => each(t.nodes, limits['memory-budget-bytes'] / 2048),
  logloom_memory_budget_bytes: t => each(t.nodes, limits['memory-budget-bytes']),
  logloom_held_bytes: t => each(t.nodes, { 'kind=tail_cache': [storedBytes(t), 8 * MiB], 'kind=output': 0, 'kind=backlog': 0 }),
  logloom_write_window_bytes: t => each(t.nodes, [1, limits['backlog-bytes-max']]),
  logloom_state_heap_bytes: t => each(t.nodes, { 'kind=topics': [500 * t.topics.length, 5000 * t.topics.length], 'kind=transactions': [100, 5000] }),
  logloom_state_heap_limit_bytes: t => each(t.nodes, [16 * MiB, totalmem()]),
  logloom_memory_waiting_requests: zero,
  logloom_memory_evictions_total: zero,
  logloom_shed_total: zero,
  logloom_internal_errors_total: zero,
  logloom_background_job_failures_total: zero,
  logloom_log_lines_dropped_total: zero,

  // The process. Of prom-client's metrics, these are the ones that dashboards and rules use, except for GC time.
  logloom_build_info: t => each(t.nodes, { [`version=${t.version}`]: 1 }),
  logloom_node_info: t => each(t.nodes, ({ name }) => ({ [name ? `node=${name} role=broker,logserver` : 'role=broker']: 1 })),
  process_start_time_seconds: t => each(t.nodes, [t.started[0] - 1, t.started[1] + 1]),
  process_cpu_seconds_total: t => each(t.nodes, ({ cpuSeconds }) => near(cpuSeconds, 0.05)),
  process_resident_memory_bytes: t => each(t.nodes, ({ residentBytes }) => near(residentBytes, 0.05)),
  process_open_fds: t => each(t.nodes, ({ openFiles }) => [openFiles - 2, openFiles + 2]),
  process_max_fds: t => each(t.nodes, ({ openFilesMax }) => openFilesMax),
  nodejs_heap_size_used_bytes: t => each(t.nodes, ({ residentBytes }) => [10 * MiB, residentBytes]),
  nodejs_eventloop_lag_p99_seconds: t => each(t.nodes, [1e-3, 1]),
}
