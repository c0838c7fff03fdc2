// The Partitions tab of a topic: offsets and sizes, adding partitions, and deleting records.

import type { TopicDescription } from '../../../client/index.ts'
import type { Preview } from '../../../wire/text/previews/preview.ts'
import { previewTrim } from '../../../wire/text/previews/topic-previews.ts'
import { actionsColumn, numberColumn, pagedTable } from '../data-table.ts'
import { field, h, note } from '../dom.ts'
import { bytes, count } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { previewBox } from '../preview.ts'
import { nonNegativeInteger } from '../typed-values.ts'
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
  const total = input('total', { inputmode: 'numeric', required: true })
  return {
    title: `Add partitions to ${topic}`,
    submit: 'Add',
    body: [
      h('p', {}, `It has ${count(current)} now. Partitions cannot be removed.`),
      field('Total partitions', total),
    ],
    run: async () => {
      const { partitions } = await client
        .admin()
        .createPartitions(topic, nonNegativeInteger(total.value))
      return `${topic} now has ${count(partitions)} partitions.`
    },
  }
}

function deleteRecords(
  context: TopicContext,
  { partition, startOffset, endOffset }: Partition,
): DialogAction {
  const { client, connection, topic } = context
  const before = input('before', { inputmode: 'numeric', required: true, value: endOffset })
  const offsetOf = (): number => {
    const offset = nonNegativeInteger(before.value)
    if (offset >= startOffset && offset <= endOffset) return offset
    throw new Error(`enter an offset from ${startOffset} to ${endOffset}`)
  }
  const preview = async (): Promise<Preview> => {
    const admin = client.admin()
    const offset = offsetOf()
    const description = await admin.describeTopic(topic)
    const [{ skipped = 0 } = {}] = await admin.listOffsets(topic, offset, { partition })
    const deleted = offset - (description.partitions[partition]?.startOffset ?? 0) - skipped
    return previewTrim(connection, description, [{ partition, deleted }])
  }
  return {
    title: `Delete records of partition ${partition}?`,
    submit: 'Delete',
    typed: topic,
    body: [
      h('p', {}, `The partition starts at offset ${startOffset} and ends at ${endOffset}.`),
      field('Before offset', before),
      previewBox(context, preview, before),
    ],
    run: async () => {
      const deleted = await client.admin().deleteRecords(topic, partition, offsetOf())
      return `Partition ${partition} now starts at offset ${deleted.startOffset}.`
    },
  }
}
