// Prometheus metrics (docs/reference/metrics.md). Hot paths update plain numbers, which a scrape reads in time slices.

import type { Steps } from '../core/state/steps.ts'
import type { MetricRegistry, RenderMetrics } from '../core/stats/metric-registry.ts'
import { latencyBuckets } from '../core/stats/stats.ts'
import { type BackendSources, backendMetrics } from './backend-metrics.ts'
import { bottleneckMetrics } from './bottleneck-metrics.ts'
import type { CanaryStats } from './canary.ts'
import { Families, type MetricDescription, type MetricSources } from './families.ts'
import { groupMetrics, shareGroupMetrics } from './group-metrics.ts'
import { healthMetrics } from './health-metrics.ts'
import { historyMetrics } from './history-metrics.ts'
import { kafkaExporterPage } from './kafka-exporter.ts'
import { type LinkSources, linkMetrics } from './link-metrics.ts'
import { type LogDirSources, logDirMetrics } from './log-dir-metrics.ts'
import { type LogSources, logMetrics } from './log-metrics.ts'
import { mirrorMetrics } from './mirror-metrics.ts'
import { contentType, processPage } from './process-metrics.ts'
import { runScrape } from './run-scrape.ts'
import { type SecuritySources, securityMetrics } from './security-metrics.ts'
import { type SortSources, sortMetrics } from './sort-metrics.ts'
import { switchMetrics } from './switch-metrics.ts'
import { TextWriter } from './text-format.ts'
import { topicMetrics } from './topic-metrics.ts'
import { connectionMetrics, loadMetrics, trafficMetrics } from './traffic-metrics.ts'
import { transactionMetrics } from './transaction-metrics.ts'

export interface MetricsOptions
  extends LogDirSources,
    SortSources,
    BackendSources,
    LinkSources,
    LogSources,
    MetricSources,
    SecuritySources {
  readonly version: string
  /** The commit of this build, or `unknown`. */
  readonly commit: string
  readonly nodeId: string
  /** Roles of this node: broker, logserver. */
  readonly role: string
  /** Declares the metrics of the applications. */
  readonly applications?: (registry: MetricRegistry) => void
  readonly canary?: CanaryStats
  readonly droppedLogLines?: () => number
  /** The directory whose file system is reported; absent for an in-memory broker. */
  readonly dataPath?: string
}

/** The content of `/metrics`. */
export interface Metrics {
  readonly render: RenderMetrics
  /** Lists the broker's own metrics, for the test that generates their reference. */
  list(): readonly MetricDescription[]
}

/** Several brokers can run in one process, each with its own metrics. */
export function createMetrics(options: MetricsOptions): Metrics {
  const { broker, gateway } = options
  const families = new Families()
  nodeMetrics(families, options)
  trafficMetrics(families, options)
  topicMetrics(families, options)
  groupMetrics(families, options)
  shareGroupMetrics(families, options)
  transactionMetrics(families, broker)
  healthMetrics(families, broker)
  logMetrics(families, options)
  bottleneckMetrics(families, broker, gateway)
  switchMetrics(families, broker, gateway)
  logDirMetrics(families, options)
  sortMetrics(families, options)
  historyMetrics(families, options.broker)
  linkMetrics(families, options)
  mirrorMetrics(families, broker)
  connectionMetrics(families, gateway)
  securityMetrics(families, options)
  backendMetrics(families, options)
  loadMetrics(families, gateway)
  options.applications?.(families)
  return {
    render: async (names, isCancelled) => {
      const steps =
        names === 'kafka_exporter'
          ? kafkaExporterPage(options)
          : defaultPage(await processPage(), families)
      const chunks = await runScrape(steps, isCancelled)
      return chunks && { contentType, chunks }
    },
    list: () => families.list(),
  }
}

function* defaultPage(processText: string, families: Families): Steps<readonly Uint8Array[]> {
  const writer = new TextWriter()
  writer.write(processText)
  yield* families.render(writer)
  return writer.finish()
}

function nodeMetrics(families: Families, options: MetricsOptions): void {
  const { version, commit, nodeId: node, role, dataPath, canary, droppedLogLines } = options
  families.gauge(
    'logloom_build_info',
    'Version of this broker; always 1',
    ['version', 'commit'],
    () => [[{ version, commit }, 1]],
  )
  families.gauge('logloom_node_info', 'Identity of this node; always 1', ['node', 'role'], () => [
    [{ node, role }, 1],
  ])
  families.scalarCounter(
    'logloom_log_lines_dropped_total',
    'Log lines dropped because stderr was not read fast enough',
    () => droppedLogLines?.() ?? 0,
  )
  families.counterBy(
    'logloom_background_job_failures_total',
    'Failed maintenance task runs',
    'name',
    () => options.broker.taskFailures,
  )
  if (canary !== undefined) {
    families.histogram(
      'logloom_canary_roundtrip_seconds',
      'Time to write a canary record and read it back',
      undefined,
      latencyBuckets,
      () => [['', canary.roundtrips]],
    )
    families.scalarCounter(
      'logloom_canary_lost_total',
      'Acked canary records that could not be found',
      () => canary.lost,
    )
    families.scalarCounter(
      'logloom_canary_failed_total',
      'Canary records that could not be written or read',
      () => canary.failed,
    )
  }
  if (dataPath === undefined) return
  // The last measurement, since a scrape must not wait for a hung disk.
  const dataDir = () => options.logDirs?.().find(({ path }) => path === dataPath)
  families.scalarGauge(
    'logloom_storage_disk_free_bytes',
    'Free space on the data disk',
    () => dataDir()?.freeBytes,
  )
  families.scalarGauge(
    'logloom_storage_disk_total_bytes',
    'Size of the data disk',
    () => dataDir()?.totalBytes,
  )
}
