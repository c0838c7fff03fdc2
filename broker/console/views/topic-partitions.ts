// The Partitions tab of a topic: offsets and sizes, adding partitions, and deleting records.

import type { TopicDescription } from '../../../client/index.ts'
import { actionsColumn, numberColumn, pagedTable } from '../data-table.ts'
import { field, h, note } from '../dom.ts'
import { bytes, count } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import type { TopicContext } from './topic-context.ts'

type Partition = TopicDescription['partitions'][number]

export function partitionsTab(context: TopicContext): HTMLElement {
  let total = 1
  const list = pagedTable<Partition>(
    'Partitions',
    [
      numberColumn('Partition', p => p.partition, String),
      numberColumn('Start offset', p => p.startOffset),
      numberColumn('End offset', p => p.endOffset),
      numberColumn('Records', p => p.endOffset - p.startOffset - (p.skipped ?? 0)),
      numberColumn('Size', p => p.bytes, bytes),
      actionsColumn(p =>
        actionButton(context, 'Delete records', () => deleteRecords(context, p), {
          subject: `of partition ${p.partition}`,
        }),
      ),
    ],
    '',
    actionButton(context, 'Add partitions', () => addPartitions(context, total)),
  )
  const element = h(
    'section',
    { class: 'card', hidden: true },
    list.element,
    note('Records counts offsets, including those of records that compaction has removed.'),
  )
  context.watch(({ partitions }) => {
    total = partitions.length
    list.show(partitions)
    element.hidden = false
  })
  return element
}

function addPartitions({ client, topic }: TopicContext, current: number): DialogAction {
  const total = input('total', { type: 'number', min: current + 1, required: true })
  return {
    title: `Add partitions to ${topic}`,
    submit: 'Add',
    body: [
      h('p', {}, `It has ${count(current)} now. Partitions cannot be removed.`),
      field('Total partitions', total),
    ],
    run: async () => {
      const { partitions } = await client.admin().createPartitions(topic, Number(total.value))
      return `${topic} now has ${count(partitions)} partitions.`
    },
  }
}

function deleteRecords(
  { client, topic }: TopicContext,
  { partition, startOffset, endOffset }: Partition,
): DialogAction {
  const range = { min: startOffset, max: endOffset, value: endOffset }
  const before = input('before', { type: 'number', required: true, ...range })
  return {
    title: `Delete records of partition ${partition}?`,
    submit: 'Delete',
    typed: topic,
    body: [
      h(
        'p',
        {},
        `The partition starts at offset ${startOffset} and ends at ${endOffset}. ` +
          'This deletes all its records before the offset below. It cannot be undone.',
      ),
      field('Before offset', before),
    ],
    run: async () => {
      const deleted = await client.admin().deleteRecords(topic, partition, Number(before.value))
      return `Partition ${partition} now starts at offset ${deleted.startOffset}.`
    },
  }
}
