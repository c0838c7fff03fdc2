// Log metrics as seen by this broker: appends, syncs, replication, positions, size, segments, reconfigurations,
// cleaning and tiering.

import type { RepairStats } from '../../loglets/native/backfill/repair-messages.ts'
import type { Replication } from '../cluster/repair/replication.ts'
import type { BrokerCore } from '../core/api.ts'
import type { CleaningStats } from '../core/maintenance/cleaner/cleaner.ts'
import type { TieringState } from '../core/maintenance/tiering/tiering.ts'
import { latencyBuckets } from '../core/stats/stats.ts'
import type { Families } from './families.ts'
import { type LogStats, syncBuckets } from './log-stats.ts'

export interface LogSources {
  readonly broker: BrokerCore
  readonly log: LogStats
  /** Only in a cluster. */
  readonly replication?: Pick<Replication, 'counts' | 'progress' | 'stats'>
}

export function logMetrics(families: Families, { broker, log, replication }: LogSources): void {
  families.histogram(
    'logloom_append_duration_seconds',
    'Time until an appended entry is durable',
    'loglet_kind',
    latencyBuckets,
    function* () {
      for (const [kind, stats] of log.appends) yield [kind, stats.seconds]
    },
  )
  families.histogram(
    'logloom_fsync_duration_seconds',
    'Duration of fdatasync calls, and of writes with O_DSYNC',
    'loglet_kind',
    syncBuckets,
    () => log.syncs,
  )
  families.histogram(
    'logloom_replication_duration_seconds',
    'Time for the sequencer to replicate an entry to a quorum',
    'loglet_kind',
    latencyBuckets,
    () => log.replications,
  )
  const appended = (name: string, help: string, pick: 'bytes' | 'records'): void =>
    families.counter(name, help, ['loglet_kind'], function* () {
      for (const [kind, stats] of log.appends) yield [{ loglet_kind: kind }, stats[pick]]
    })
  appended('logloom_append_bytes_total', 'Entry bytes appended', 'bytes')
  appended('logloom_append_records_total', 'Records appended', 'records')
  const gauge = families.scalarGauge.bind(families)
  gauge('logloom_log_available', '0 while health is unavailable, otherwise 1', () =>
    Number(broker.health().status !== 'unavailable'),
  )
  gauge('logloom_log_tail_position', 'Log tail as known to this broker', () => broker.tail)
  gauge('logloom_log_applied_position', 'Next position to apply', () => broker.applied)
  gauge('logloom_log_trim_position', 'First untrimmed position', () => broker.describeLog().trim)
  gauge(
    'logloom_log_bytes',
    'Size of the untrimmed log; may be overestimated by up to 1/4096 of the size, or by 64 KiB if that is more',
    () => broker.logBytes.total,
  )
  gauge('logloom_log_live_bytes', 'Size of the live data in the log', () => broker.logBytes.live)
  gauge(
    'logloom_log_damaged_ranges',
    'Lost or corrupt ranges found since startup',
    () => broker.damagedRanges,
  )
  segments(families, broker)
  replicas(families, replication)
  families.scalarGauge(
    'logloom_checkpoint_lag_bytes',
    'Log bytes after the newest checkpoint on the storage backend',
    () => broker.checkpointStats?.lagBytes,
  )
  families.scalarCounter(
    'logloom_checkpoint_uploaded_bytes_total',
    'Checkpoint bytes sent to the storage backend',
    () => broker.checkpointStats?.uploadedBytes,
  )
  tiering(families, broker)
  reconfigurations(families, log)
  const cleaned = (name: string, help: string, pick: keyof CleaningStats): void =>
    families.scalarCounter(name, help, () => broker.cleaning[pick])
  cleaned('logloom_relocated_bytes_total', 'Batch bytes relocated to the tail', 'relocatedBytes')
  cleaned('logloom_relocated_batches_total', 'Batches relocated to the tail', 'relocatedBatches')
  cleaned('logloom_compaction_runs_total', 'Compaction passes', 'compactionRuns')
  cleaned(
    'logloom_compaction_removed_records_total',
    'Records removed by compaction',
    'compactionRemovedRecords',
  )
}

function segments(families: Families, broker: BrokerCore): void {
  families.gauge(
    'logloom_log_segments',
    'Segments in the chain: open, sealed or lost',
    ['loglet_kind', 'state'],
    function* () {
      const counts = new Map<string, number>()
      for (const { spec, state } of broker.describeLog().segments)
        counts.set(`${spec}\n${state}`, (counts.get(`${spec}\n${state}`) ?? 0) + 1)
      for (const [key, n] of counts) {
        const [kind = '', state = ''] = key.split('\n')
        yield [{ loglet_kind: kind, state }, n]
      }
    },
  )
  families.gauge(
    'logloom_log_segment_bytes',
    'Size of the untrimmed log, by loglet',
    ['loglet_kind'],
    function* () {
      const sums = new Map<string, number>()
      for (const { spec, bytes } of broker.describeLog().segments)
        sums.set(spec, (sums.get(spec) ?? 0) + bytes)
      for (const [kind, bytes] of sums) yield [{ loglet_kind: kind }, bytes]
    },
  )
  families.gauge(
    'logloom_log_open_segment_index',
    'Index of the open segment; increases with each reconfiguration',
    ['loglet_kind'],
    function* () {
      const open = broker.describeLog().segments.at(-1)
      if (open !== undefined) yield [{ loglet_kind: open.spec }, open.index]
    },
  )
}

function replicas(families: Families, replication: LogSources['replication']): void {
  const replicaGauge = (name: string, help: string, pick: 'replicas' | 'inSync'): void =>
    families.gauge(name, help, ['loglet_kind', 'state'], function* () {
      for (const count of replication?.counts() ?? [])
        yield [{ loglet_kind: count.spec, state: count.state }, count[pick]]
    })
  replicaGauge('logloom_loglet_replicas', 'Replication factor of the segments', 'replicas')
  replicaGauge(
    'logloom_loglet_replicas_in_sync',
    'Replicas whose log server is up and has the data, in the segment or stripe that lacks the most',
    'inSync',
  )
  families.scalarGauge(
    'logloom_repair_pending_bytes',
    'Estimated bytes that replicas have yet to fetch',
    () => replication?.progress().bytes,
  )
  families.scalarGauge(
    'logloom_repair_blocked',
    '1 while a replica repair waits for disk space, a replica to copy from, another node or an upgrade',
    () => replication && Number(replication.progress().blocker !== undefined),
  )
  const total = (name: string, help: string, pick: keyof RepairStats): void =>
    families.counter(name, help, ['server'], function* () {
      for (const { node, stats } of replication?.stats() ?? [])
        yield [{ server: node }, stats[pick]]
    })
  total(
    'logloom_repair_copied_bytes_total',
    'Bytes that a log server has fetched from other replicas',
    'backfilledBytes',
  )
  total(
    'logloom_replica_corruptions_total',
    'Corrupt replicas that a log server has found',
    'corruptions',
  )
  total('logloom_scrub_read_bytes_total', 'Bytes that a log server has scrubbed', 'scrubbedBytes')
  total(
    'logloom_scrub_passes_total',
    'Completed scrubs of all replicas on a log server',
    'scrubPasses',
  )
}

/** These series are absent unless `tierTo` is set. Only the maintenance leader knows what is waiting. */
function tiering(families: Families, broker: BrokerCore): void {
  const pick = (value: (state: TieringState) => number | undefined) => () => {
    const state = broker.tieringState
    return state === undefined ? undefined : value(state)
  }
  families.scalarCounter(
    'logloom_tier_moved_bytes_total',
    'Bytes moved to tiered storage',
    pick(({ movedBytes }) => movedBytes),
  )
  families.scalarCounter(
    'logloom_tier_failures_total',
    'Failed attempts to move a segment or reach tiered storage',
    pick(({ failures }) => failures),
  )
  families.scalarGauge(
    'logloom_tier_waiting_bytes',
    'Bytes waiting to move to tiered storage',
    pick(({ waiting }) => (broker.isLeader ? waiting.bytes : undefined)),
  )
  families.scalarGauge(
    'logloom_tier_oldest_wait_seconds',
    'How long the oldest segment has waited for tiering',
    pick(({ waiting }) => (broker.isLeader ? waiting.ms / 1000 : undefined)),
  )
}

function reconfigurations(families: Families, log: LogStats): void {
  families.counter(
    'logloom_reconfigurations_total',
    'Log reconfigurations; outcome is installed, or lost-race if a concurrent reconfiguration won',
    ['reason', 'from_kind', 'to_kind', 'outcome'],
    function* () {
      for (const [key, n] of log.reconfigurations) {
        const [reason = '', from = '', to = '', outcome = ''] = key.split('\n')
        yield [{ reason, from_kind: from, to_kind: to, outcome }, n]
      }
    },
  )
  families.histogram(
    'logloom_reconfiguration_duration_seconds',
    'Duration of a switch or failover, including the preparation of the new loglet, during which writes continue',
    undefined,
    latencyBuckets,
    () => [['', log.reconfigurationSeconds]],
  )
  families.histogram(
    'logloom_seal_duration_seconds',
    'Time to seal a segment and find its tail',
    undefined,
    latencyBuckets,
    () => [['', log.sealSeconds]],
  )
  families.counterBy(
    'logloom_metastore_cas_total',
    'Compare-and-swap writes to the metastore: installed, mismatch, or failed with an unknown outcome',
    'outcome',
    () => log.cas,
  )
}
