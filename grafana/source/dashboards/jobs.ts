// Panels for job queues. One broker reports their state, so the queries drop `instance` to continue after a failover.

import { eventGraph, graph, table, usageGraph } from '../presets.ts'
import { aggregate, ofCluster, quantile, rate } from '../queries.ts'

const noJobs = 'No job queues reported'
const byTopic = (metric: string, ...matchers: readonly string[]): string =>
  aggregate('max', ofCluster(metric, 'topic=~"$topic"', ...matchers), 'topic')
const inState = (state: string): string => byTopic('logloom_jobs', `state="${state}"`)

export const jobQueues = table(
  'Job queues',
  'Jobs by state. See them with `logloom job list`, or in the console.',
  { topic: 'Topic' },
  [
    { header: 'Scheduled', unit: 'locale', expr: inState('scheduled') },
    { header: 'Waiting', unit: 'locale', expr: inState('waiting') },
    { header: 'Running', unit: 'locale', expr: inState('running') },
    { header: 'Failed', unit: 'locale', expr: inState('failed') },
    { header: 'Paused', unit: 'bool_yes_no', expr: byTopic('logloom_jobs_paused') },
  ],
)
  .noValue(noJobs)
  .height(6)

export const unfinishedJobs = graph(
  'Waiting and running jobs',
  'Waiting includes the backoff between two attempts.',
  'locale',
  { '{{topic}} waiting': inState('waiting'), '{{topic}} running': inState('running') },
).noValue(noJobs)

export const failedJobs = graph(
  'Failed jobs',
  'Jobs that failed their last attempt, until they are retried or discarded.',
  'locale',
  { '{{topic}}': inState('failed') },
).noValue(noJobs)

export const scheduledJobs = graph(
  'Scheduled jobs',
  'Not yet in the queue. A repeating job counts once.',
  'locale',
  { '{{topic}}': inState('scheduled') },
).noValue(noJobs)

export const jobLateness = graph(
  'Scheduling delay',
  'From the due time until a job is in its queue, and the age of the oldest job that is still due.',
  's',
  {
    p50: quantile(0.5, 'logloom_jobs_lateness_seconds'),
    p99: quantile(0.99, 'logloom_jobs_lateness_seconds'),
    'oldest overdue': aggregate('max', ofCluster('logloom_jobs_overdue_seconds')),
  },
)

export const skippedRuns = eventGraph(
  'Skipped runs',
  'Scheduled runs that were missed, denied by ACLs, deleted with their topic, or would have overlapped.',
  'ops',
  { '{{reason}}': rate(ofCluster('logloom_jobs_skipped_total'), 'reason') },
)

export const jobUsage = usageGraph(
  'Job storage used',
  'Scheduled jobs and the rows of jobs with an id, as a fraction of jobsBytesMax.',
  0.9,
  { used: aggregate('max', ofCluster('logloom_jobs_usage_ratio')) },
)
