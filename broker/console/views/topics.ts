// The Topics view: lists and creates topics.

import type { TopicListing } from '../../../client/index.ts'
import { numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { field, fill, heading, panel } from '../dom.ts'
import { bytes } from '../format.ts'
import { actionButton, type DialogAction, input, select } from '../forms.ts'
import { linkColumn } from '../route.ts'
import { nonNegativeInteger, quantityOf } from '../typed-values.ts'
import { polled, type View, type ViewContext } from '../view.ts'
import { topicView } from './topic.ts'

export const topicsView: View = (context, path) => {
  if (path.length > 0) return topicView(context, path)
  const list = pagedTable<TopicListing>(
    'Topics',
    [
      linkColumn('Topic', 'topics', t => t.topic),
      textColumn('Kind', kindOf),
      numberColumn('Partitions', t => t.partitions),
      numberColumn('Records', t => t.records),
      numberColumn('Size', t => t.bytes, bytes),
    ],
    context.stats.health?.caller === undefined
      ? 'No topics yet. Create one, or produce to a new topic.'
      : 'There are no topics that you may describe.',
  )
  // Each job queue has a topic for its failed jobs, which is usually empty.
  const show = (topics: readonly TopicListing[]): void => list.show(topics.filter(isListed))
  fill(
    context.main,
    heading(
      ['Topics'],
      actionButton(context, 'New topic', () => createTopic(context), { isMain: true }),
    ),
    polled(context, () => context.client.admin().listTopics(), show, panel(list.element)),
  )
}

export const isListed = ({ jobs, records }: TopicListing): boolean =>
  jobs !== 'failed' || records > 0

function kindOf({ table, verifiable, jobs }: TopicListing): string {
  const kinds = [
    table && 'table',
    verifiable && 'verifiable',
    jobs && (jobs === 'failed' ? 'failed jobs' : 'job queue'),
  ]
  return kinds.filter(kind => kind !== undefined).join(', ') || 'topic'
}

function createTopic({ client }: ViewContext): DialogAction {
  const name = input('topic', { required: true })
  const partitions = input('partitions', { inputmode: 'numeric', value: 1, required: true })
  const policy = select('policy', ['delete', 'compact', 'compact,delete'])
  const retention = input('retention', { placeholder: 'default, or 12h, 30d, -1' })
  return {
    title: 'New topic',
    submit: 'Create',
    body: [
      field('Name', name, true),
      field('Partitions', partitions),
      field('Cleanup policy', policy),
      field('Retention', retention, true),
    ],
    run: async () => {
      const retentionMs = /^(-1|unlimited)$/.test(retention.value.trim())
        ? -1
        : quantityOf(retention, 'ms')
      if (retentionMs !== undefined && policy.value === 'compact')
        throw new Error('A retention has no effect with the policy compact. Choose compact,delete.')
      const config = {
        ...(policy.value !== 'delete' && { 'cleanup.policy': policy.value }),
        ...(retentionMs !== undefined && {
          'retention.ms': retentionMs > 0 ? `${retentionMs}ms` : `${retentionMs}`,
        }),
      }
      const options = { partitions: nonNegativeInteger(partitions.value), config }
      return `Created ${(await client.admin().createTopic(name.value.trim(), options)).topic}.`
    },
  }
}
