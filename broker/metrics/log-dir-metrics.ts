// Log directory metrics. A node without a broker serves no metrics, so the maintenance leader exports them for it.

import type { LogDirStatus } from '../../wire/responses/log.ts'
import type { BrokerCore } from '../core/api.ts'
import type { Families } from './families.ts'

interface NodeLogDirs {
  readonly node: string
  readonly logDirs?: readonly LogDirStatus[]
}

export interface LogDirSources {
  readonly nodeId: string
  readonly broker: BrokerCore
  readonly logDirs?: () => readonly LogDirStatus[]
  /** The live nodes that run no broker. */
  readonly logServers?: () => readonly NodeLogDirs[]
}

const labels = ['node', 'path'] as const
type Row = readonly [Record<(typeof labels)[number], string>, number]

export function logDirMetrics(families: Families, sources: LogDirSources): void {
  const { nodeId, broker, logDirs = () => [], logServers = () => [] } = sources
  const rows = (valueOf: (dir: LogDirStatus) => number | undefined) => (): readonly Row[] =>
    [{ node: nodeId, logDirs: logDirs() }, ...(broker.isLeader ? logServers() : [])].flatMap(
      ({ node, logDirs: dirs = [] }) =>
        dirs.flatMap((dir): Row[] => {
          const value = valueOf(dir)
          return value === undefined ? [] : [[{ node, path: dir.path }, value]]
        }),
    )
  families.gauge(
    'logloom_log_dir_online',
    '0 if the log directory is missing or has failed, otherwise 1',
    labels,
    rows(dir => (dir.state === 'offline' ? 0 : 1)),
  )
  families.gauge(
    'logloom_log_dir_free_bytes',
    "Free space on the log directory's disk",
    labels,
    rows(dir => dir.freeBytes),
  )
  families.gauge(
    'logloom_log_dir_total_bytes',
    "Size of the log directory's disk",
    labels,
    rows(dir => dir.totalBytes),
  )
  families.gauge(
    'logloom_log_dir_used_bytes',
    "Size of the log's files in the log directory",
    labels,
    rows(dir => dir.usedBytes),
  )
  families.gauge(
    'logloom_log_dir_io_pending_seconds',
    'Age of the oldest pending I/O call in the directory; 0 below one second',
    labels,
    rows(({ ioPendingMs = 0 }) => ioPendingMs / 1000),
  )
  families.counter(
    'logloom_log_dir_io_errors_total',
    'Failed I/O calls in the directory, except on a full disk',
    labels,
    rows(({ ioErrors = 0 }) => ioErrors),
  )
  families.counter(
    'logloom_log_dir_written_bytes_total',
    'Bytes appended to the log directory and synced',
    labels,
    rows(dir => dir.writtenBytes),
  )
  families.gauge(
    'logloom_sort_backlog_bytes',
    "Estimated size of the directory's log files that are yet to be sorted by partition",
    labels,
    rows(({ state, sortBacklogBytes = 0 }) => (state === 'offline' ? undefined : sortBacklogBytes)),
  )
}
