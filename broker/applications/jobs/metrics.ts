// Job metrics (docs/reference/metrics.md). All brokers have the same state, so only the maintenance leader reports the
// counts.

import { isCopy } from '../../../wire/copies.ts'
import {
  type JobQueueListing,
  listedStates,
  pausedConfigKey,
  workersGroupName,
} from '../../../wire/jobs.ts'
import { type TopicState } from '../../core/state/topics/topics.ts'
import { cappedSeries, type MetricRegistry } from '../../core/stats/metric-registry.ts'
import { latencyBuckets } from '../../core/stats/stats.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { describeQueue, jobTopics } from './counts.ts'
import type { Scheduler } from './scheduler.ts'
import { jobState } from './state/machine.ts'

export function jobMetrics(
  registry: MetricRegistry,
  { broker, settings }: ApplicationContext,
  scheduler: Scheduler,
): void {
  const { store } = broker.machineOf(jobState)
  // The waiting and failed jobs of a copy would raise alerts before any worker has opened it.
  const isInUse = (topic: TopicState): boolean => {
    const workers = broker.shareGroup(workersGroupName(topic.name))
    return !isCopy(topic) || (workers !== undefined && !broker.isInactiveIn(workers, topic.id))
  }
  const reportedTopics = () => (broker.isLeader ? [...jobTopics(broker)].filter(isInUse) : [])
  registry.gauge(
    'logloom_jobs',
    'Jobs that are scheduled, waiting, running or failed',
    ['topic', 'state'],
    function* () {
      const queues: (JobQueueListing & { readonly name: string })[] = []
      for (const topic of reportedTopics()) {
        if (broker.topicById(topic.id) === undefined) continue
        queues.push({ name: topic.name, ...describeQueue(broker, topic) })
        yield
      }
      for (const state of listedStates)
        for (const [labels, count] of cappedSeries(
          'topic',
          queues,
          settings.metricsTopicsMax,
          queue => queue[state],
        ))
          yield [{ ...labels, state }, count]
    },
  )
  registry.gauge(
    'logloom_jobs_paused',
    '1 while a job queue is paused; for _other, the number of paused queues',
    ['topic'],
    () =>
      cappedSeries('topic', reportedTopics(), settings.metricsTopicsMax, ({ config }) =>
        Number(config[pausedConfigKey] === 'true'),
      ),
  )
  registry.scalarGauge(
    'logloom_jobs_usage_ratio',
    'Size of the scheduled jobs and the stored state of jobs with an id, as a fraction of jobsBytesMax',
    () => store.bytes / Math.max(1, settings.jobsBytesMax),
  )
  registry.scalarGauge(
    'logloom_jobs_overdue_seconds',
    'Longest time that a scheduled job is overdue: due, but not yet appended to its topic',
    () => (broker.isLeader ? scheduler.overdueMs / 1000 : undefined),
  )
  registry.histogram(
    'logloom_jobs_lateness_seconds',
    'Time from the due time of a scheduled job until its record is appended',
    undefined,
    latencyBuckets,
    () => [['', scheduler.lateness]],
  )
  registry.counterBy(
    'logloom_jobs_skipped_total',
    'Scheduled runs that did not happen',
    'reason',
    () => scheduler.skipped,
  )
}
