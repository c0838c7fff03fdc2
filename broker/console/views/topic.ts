// The Topic view: a summary, and tabs for the records, partitions, settings, groups, dead letters and ACLs.

import type { TopicDescription } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { failedTopicName } from '../../../wire/jobs.ts'
import { fill, h, heading, refill, tiles } from '../dom.ts'
import { bytes, count, dateTime, sum } from '../format.ts'
import { jobQueueLink } from '../jobs/queue-link.ts'
import { RecordBrowser } from '../records/browser.ts'
import { href, queryLink, tabs } from '../route.ts'
import { repeat, type View } from '../view.ts'
import { aclList } from './acls.ts'
import { groupList } from './groups.ts'
import { produceButton } from './produce.ts'
import type { TopicContext } from './topic-context.ts'
import { deadLettersTab } from './topic-dead-letters.ts'
import { partitionsTab } from './topic-partitions.ts'
import { settingsTab } from './topic-settings.ts'

export const topicView: View = (view, [topic = '', tab]) => {
  const listeners: ((description: TopicDescription) => void)[] = []
  const context: TopicContext = { ...view, topic, watch: listener => listeners.push(listener) }
  const errors = h('div')
  const summary = h('div')
  context.watch(description => refill(summary, ...summaryOf(description)))
  const content = h(
    'div',
    {},
    summary,
    ...tabs(['topics', topic], tab, {
      records: { title: 'Records', render: () => new RecordBrowser(context, topic).element },
      partitions: { title: 'Partitions', render: () => partitionsTab(context) },
      settings: { title: 'Settings', render: () => settingsTab(context) },
      groups: { title: 'Groups', render: () => groupList(view, topic) },
      'dead-letters': { title: 'Dead letters', render: () => deadLettersTab(context) },
      acls: { title: 'ACLs', render: () => aclList(view, topic) },
    }),
  )
  fill(
    view.main,
    heading(
      ['Topic ', h('code', {}, topic)],
      jobQueueLink(view, queue => topic === queue || topic === failedTopicName(queue)),
      queryLink(topic),
      produceButton(view, topic),
    ),
    errors,
    content,
  )
  let shownId: number | undefined
  repeat(view, 2000, errors, async () => {
    const description = await view.client
      .admin()
      .describeTopic(topic)
      .catch((error: unknown) => {
        content.hidden ||= shownId !== undefined && hasCode(error, ['UNKNOWN_TOPIC'])
        throw error
      })
    if (view.signal.aborted) return
    shownId ??= description.topicId
    // The tabs show what belonged to an earlier topic of this name.
    if (description.topicId !== shownId || content.hidden)
      return void dispatchEvent(new HashChangeEvent('hashchange'))
    for (const listener of listeners) listener(description)
  })
}

function summaryOf(description: TopicDescription): readonly (HTMLElement | false)[] {
  const { topic, partitions, createdAt, owner, table } = description
  const tableLink = h('a', { href: href('tables', topic) }, 'table')
  return [
    tiles([
      ['Partitions', count(partitions.length)],
      ['Records', count(sum(partitions, p => p.endOffset - p.startOffset - (p.skipped ?? 0)))],
      ['Size', bytes(sum(partitions, p => p.bytes))],
      ['Created', dateTime(createdAt)],
      ...(owner === undefined ? [] : [['Owner', owner] as const]),
    ]),
    table === true && h('p', {}, 'This topic is the changelog of a ', tableLink, '.'),
  ]
}
