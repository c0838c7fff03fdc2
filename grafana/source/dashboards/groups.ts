// The dashboard for consumer groups, transactions, jobs and queues.

import { RowBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import { baseDashboard, labelFilter, topicFilter } from '../base-dashboard.ts'
import { collapsedRow, eventGraph, graph, table } from '../presets.ts'
import { aggregate, ofCluster, rateFromZero, stateReporter } from '../queries.ts'
import {
  failedJobs,
  jobLateness,
  jobQueues,
  jobUsage,
  scheduledJobs,
  skippedRuns,
  unfinishedJobs,
} from './jobs.ts'

const selected = 'group=~"$group"'
// Replicated state moves to another broker in a failover. These queries drop `instance`, so that its lines continue.
const byGroup = (metric: string): string => aggregate('max', ofCluster(metric, selected), 'group')
const byTopic = (metric: string, by = 'group, topic'): string =>
  aggregate('max', ofCluster(metric, selected, 'topic=~"$topic"'), by)
const stateRate = (metric: string): string =>
  rateFromZero(ofCluster(metric, selected), 'group', stateReporter)

const lagRecords = byTopic('logloom_consumer_group_lag_records')
const partitionLag = byTopic(
  'logloom_consumer_group_partition_lag_records',
  'group, topic, partition',
)
const members = ofCluster('', '__name__=~"logloom_(consumer|share)_group_members"')
const noGroups = 'No consumer groups reported'
const noQueues = 'No queues reported'

export const groups = baseDashboard(
  'logloom-groups',
  'Consumer groups',
  'Lag, failures, membership, transactions, jobs and queues.',
)
  .withVariable(labelFilter('group', members))
  .withVariable(topicFilter())
  .withRow(new RowBuilder('Lag'))
  .withPanel(
    graph('Lag in seconds', 'Age of the oldest uncommitted record, from its append time.', 's', {
      '{{group}} {{topic}}': byTopic('logloom_consumer_group_lag_seconds'),
    })
      .noValue(noGroups)
      .span(12),
  )
  .withPanel(
    graph('Lag in records', 'End offsets minus committed offsets.', 'short', {
      '{{group}} {{topic}}': lagRecords,
    })
      .noValue(noGroups)
      .span(12),
  )
  .withPanel(
    table(
      'Highest lag',
      'By topic, or by partition with --metrics-per-partition.',
      { group: 'Group', topic: 'Topic', partition: 'Partition' },
      [
        {
          header: 'Lag in records',
          unit: 'locale',
          expr: `sort_desc(topk(20, ${partitionLag} or on (group, topic) ${lagRecords}))`,
        },
      ],
    ).noValue(noGroups),
  )

  .withRow(new RowBuilder('Failures'))
  .withPanel(
    graph(
      'Failures',
      'Of groups, queues and jobs. `logloom group describe` names the records.',
      'ops',
      {
        '{{group}} {{kind}}': rateFromZero(
          ofCluster('logloom_group_failures_total', selected),
          'group, kind',
        ),
      },
    )
      .noValue('No failures reported')
      .span(12),
  )
  .withPanel(
    eventGraph(
      'Expired records',
      'Deleted before the group read them, and not skipped yet.',
      'short',
      {
        '{{group}}': byGroup('logloom_consumer_group_expired_records'),
      },
    ).span(12),
  )

  .withRow(
    collapsedRow('Members')
      .withPanel(
        graph('Members', 'Includes disconnected members in their grace period.', 'locale', {
          '{{group}}': byGroup('logloom_consumer_group_members'),
        })
          .noValue(noGroups)
          .span(6),
      )
      .withPanel(
        eventGraph(
          'Stalled members',
          'Connected members that have lag but have not committed for 5 minutes.',
          'locale',
          {
            '{{group}}': byGroup('logloom_consumer_group_stalled_members'),
          },
        ).span(6),
      )
      .withPanel(
        eventGraph('Rebalances', 'Partition reassignments per second.', 'ops', {
          '{{group}}': stateRate('logloom_consumer_group_rebalances_total'),
        }).span(6),
      )
      .withPanel(
        graph('Commits', 'Offset commits across all brokers.', 'ops', {
          '{{group}}': rateFromZero(
            ofCluster('logloom_consumer_group_commits_total', selected),
            'group',
          ),
        })
          .noValue(noGroups)
          .span(6),
      ),
  )

  .withRow(
    collapsedRow('Transactions')
      .withPanel(
        graph('Open transactions', 'Started, but not yet committed or aborted.', 'locale', {
          open: `max(${ofCluster('logloom_transactions_open')})`,
        }).span(12),
      )
      .withPanel(
        graph(
          'Oldest transaction',
          'It blocks read_committed consumers; see `logloom transaction list`.',
          's',
          {
            '{{transactional_id}}': `max by (transactional_id) (${ofCluster('logloom_transaction_oldest_age_seconds')})`,
          },
        )
          .noValue('No open transactions reported')
          .span(12),
      ),
  )

  .withRow(
    collapsedRow('Jobs')
      .withPanel(jobQueues)
      .withPanel(unfinishedJobs)
      .withPanel(failedJobs)
      .withPanel(scheduledJobs)
      .withPanel(jobLateness)
      .withPanel(skippedRuns)
      .withPanel(jobUsage),
  )

  .withRow(
    collapsedRow('Queues (share groups)')
      .withPanel(
        graph('Queue lag', 'Records that are new, in flight or awaiting redelivery.', 'short', {
          '{{group}} {{topic}}': byTopic('logloom_share_group_lag_records'),
        }).noValue(noQueues),
      )
      .withPanel(
        graph('In-flight records', 'Delivered but not yet acknowledged.', 'short', {
          '{{group}} {{topic}}': byTopic('logloom_share_group_held_records'),
        }).noValue(noQueues),
      )
      .withPanel(
        graph('Active members', 'Members with records in flight.', 'locale', {
          '{{group}}': byGroup('logloom_share_group_members'),
        }).noValue(noQueues),
      )
      .withPanel(
        graph('Deliveries', 'All deliveries, and redeliveries.', 'recps', {
          '{{group}}': stateRate('logloom_share_group_delivered_total'),
          '{{group}} redelivered': stateRate('logloom_share_group_redelivered_total'),
        }).noValue(noQueues),
      )
      .withPanel(
        graph('Completed records', 'Acknowledged, or dropped without a dead letter.', 'recps', {
          '{{group}} acknowledged': stateRate('logloom_share_group_acknowledged_total'),
          '{{group}} dropped': stateRate('logloom_share_group_archived_total'),
        }).noValue(noQueues),
      )
      .withPanel(
        graph(
          'Failed records',
          'Dead-lettered, dropped, or removed by retention before they were finished.',
          'recps',
          {
            '{{group}} dead letters': stateRate('logloom_share_group_dead_lettered_total'),
            '{{group}} dropped': stateRate('logloom_share_group_archived_total'),
            '{{group}} expired': stateRate('logloom_share_group_expired_total'),
          },
        ).noValue(noQueues),
      ),
  )
