// The dashboard for event loop, memory and disk.

import { RowBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import { baseDashboard } from '../base-dashboard.ts'
import { ascending, collapsedRow, eventGraph, graph, table, usageGraph } from '../presets.ts'
import { aggregate, ofBrokers, onlyBrokers, rate } from '../queries.ts'

const gauge = (metric: string): string => onlyBrokers(ofBrokers(metric))
const counter = (metric: string): string =>
  onlyBrokers(`rate(${ofBrokers(metric)}[$__rate_interval])`)

const uptime =
  `(time() - ${ofBrokers('process_start_time_seconds')})` +
  ` * on (instance) group_left (version, commit) ${ofBrokers('logloom_build_info')}` +
  ` * on (instance) group_left (node, role) ${ofBrokers('logloom_node_info')}`

export const process = baseDashboard(
  'logloom-process',
  'Process',
  'Event loop, CPU, memory and disk per broker process.',
)
  .withRow(new RowBuilder('Event loop and CPU'))
  .withPanel(
    graph(
      'Event loop delay',
      'p99 over the last scrape interval. It includes the sampling interval, so an idle broker has about 10 ms.',
      's',
      {
        '{{instance}}': gauge('nodejs_eventloop_lag_p99_seconds'),
      },
    ).span(6),
  )
  .withPanel(
    graph(
      'CPU (100% is one core)',
      'The event loop uses at most one core; fsync and zlib threads add to it.',
      'percentunit',
      {
        '{{instance}}': counter('process_cpu_seconds_total'),
      },
    ).span(6),
  )
  .withPanel(
    graph('Garbage collection', 'Fraction of time spent in GC.', 'percentunit', {
      '{{instance}}': aggregate('sum', counter('nodejs_gc_duration_seconds_sum'), 'instance'),
    }).span(6),
  )
  .withPanel(
    eventGraph(
      'Maintenance task failures',
      'They are retried; `logloom health` shows the cause.',
      'ops',
      {
        '{{instance}} {{name}}': rate(
          ofBrokers('logloom_background_job_failures_total'),
          'instance, name',
        ),
      },
    ).span(6),
  )

  .withRow(new RowBuilder('Memory'))
  .withPanel(
    graph('Resident memory', 'Process RSS.', 'bytes', {
      '{{instance}}': gauge('process_resident_memory_bytes'),
    }),
  )
  .withPanel(
    graph('Heap', 'JavaScript heap; batches are stored outside it.', 'bytes', {
      '{{instance}}': gauge('nodejs_heap_size_used_bytes'),
    }),
  )
  .withPanel(
    graph(
      'Tail cache and backlog',
      'Recent entries cached for consumers, and entries waiting to be appended.',
      'bytes',
      {
        '{{instance}} cache': ofBrokers('logloom_held_bytes', 'kind="tail_cache"'),
        '{{instance}} backlog': ofBrokers('logloom_backlog_bytes'),
      },
    ),
  )

  .withRow(
    collapsedRow('Disk, files and versions')
      .withPanel(
        graph('Free disk space', 'On the data disk.', 'bytes', {
          '{{instance}}': ofBrokers('logloom_storage_disk_free_bytes'),
        }),
      )
      .withPanel(
        usageGraph(
          'Open files (% of limit)',
          'Open file descriptors, as a percentage of their limit.',
          0.9,
          {
            '{{instance}}': `${gauge('process_open_fds')} / ${ofBrokers('process_max_fds')}`,
          },
        ),
      )
      .withPanel(
        eventGraph('Log lines dropped', 'stderr was not read fast enough.', 'ops', {
          '{{instance}}': rate(ofBrokers('logloom_log_lines_dropped_total'), 'instance'),
        }),
      )
      .withPanel(
        table(
          'Nodes',
          'Versions and roles.',
          {
            node: 'Node',
            instance: 'Instance',
            role: 'Roles',
            version: 'Version',
            commit: 'Commit',
          },
          [
            {
              header: 'Uptime',
              unit: 's',
              expr: `max by (node, instance, role, version, commit) (${uptime})`,
            },
          ],
        ).sortBy(ascending('Node')),
      ),
  )
