// Panels for log directories. They group by node, because one broker also reports the nodes that run no broker.

import { ascending, graph, stackedGraph, table, usageGraph } from '../presets.ts'
import { aggregate, ofCluster, rate } from '../queries.ts'

const by = 'node, path'
const legend = '{{node}} {{path}}'
const perDirectory = (metric: string): string => aggregate('max', ofCluster(metric), by)

const free = perDirectory('logloom_log_dir_free_bytes')
const total = perDirectory('logloom_log_dir_total_bytes')
const written = rate(ofCluster('logloom_log_dir_written_bytes_total'), by)

export const directoryOnline = perDirectory('logloom_log_dir_online')
export const directoryDiskUsed = `1 - ${free} / ${total}`
/** The fraction from which a disk's usage is red. */
export const diskUsedMax = 0.85

export const directoryWrites = stackedGraph(
  'Bytes written by directory',
  'Appended and synced. Stripes on several disks add up.',
  'Bps',
  { [legend]: written },
)

export const sortBacklog = graph(
  'Files to sort',
  'Log files that are yet to be sorted by partition. It grows while a node has no spare disk or CPU.',
  'bytes',
  { [legend]: perDirectory('logloom_sort_backlog_bytes') },
).fillOpacity(0)

export const sortWrites = graph(
  'Bytes written by sorting',
  'The sorted copies of log files, on the nodes that run a broker.',
  'Bps',
  { '{{instance}}': rate(ofCluster('logloom_sort_written_bytes_total'), 'instance') },
)

export const sortOutcomes = graph(
  'Files examined for sorting',
  'A file that would gain little is skipped. One that has failed is tried again later.',
  'ops',
  { '{{outcome}}': rate(ofCluster('logloom_sort_files_total'), 'outcome') },
)

export const directoryUsage = usageGraph(
  'Disk used by directory',
  'Includes the files of other programs on the same disk.',
  diskUsedMax,
  { [legend]: directoryDiskUsed },
).fillOpacity(0)

export const directoryTable = table(
  'Log directories',
  'The data directory is always listed. An offline directory has no sizes.',
  { node: 'Node', path: 'Path' },
  [
    { header: 'Online', unit: 'bool_yes_no', expr: directoryOnline, widthPx: 80 },
    { header: 'Log files', unit: 'bytes', expr: perDirectory('logloom_log_dir_used_bytes') },
    { header: 'Free', unit: 'bytes', expr: free, widthPx: 100 },
    { header: 'Disk size', unit: 'bytes', expr: total, widthPx: 100 },
    { header: 'Writes', unit: 'Bps', expr: written, widthPx: 110 },
    { header: 'Pending I/O', unit: 's', expr: perDirectory('logloom_log_dir_io_pending_seconds') },
    { header: 'I/O errors', unit: 'short', expr: perDirectory('logloom_log_dir_io_errors_total') },
  ],
)
  .sortBy(ascending('Node', 'Path'))
  .overrideByName('node', [{ id: 'custom.width', value: 90 }])
  .overrideByName('path', [{ id: 'custom.width', value: 400 }])
