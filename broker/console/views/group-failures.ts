// The card with the failures of a consumer group, a queue or job workers. It is hidden while there are none.

import type { FailureKind, GroupFailure } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { type Column, numberColumn, table, textColumn } from '../data-table.ts'
import { badge, card, h, note, refill } from '../dom.ts'
import { dateTime } from '../format.ts'
import { href } from '../route.ts'
import { polled, type ViewContext } from '../view.ts'

const kinds: Readonly<Record<FailureKind, readonly [tone: 'warn' | 'bad', meaning: string]>> = {
  retried: ['warn', 'A handler failed, and the record got another attempt.'],
  'dead-lettered': ['bad', 'A record was moved to the dead letters.'],
  dropped: ['bad', 'A record was dropped without a dead letter.'],
  stopped: ['bad', 'A record stopped a consumer.'],
  crashed: ['bad', 'Processes keep exiting at this record or a later one.'],
  hung: ['warn', 'A handler took longer than its limit.'],
  reassigned: ['warn', 'An unfinished record went to another member, and may run twice.'],
  paused: ['warn', 'Records wait because of a pause.'],
  expired: ['bad', 'Retention or a trim deleted unread records.'],
  'topic-deleted': ['bad', 'A topic was deleted while the group read it.'],
}

const columns: readonly Column<GroupFailure>[] = [
  { title: 'Failure', cell: ({ kind }) => badge(kind, kinds[kind]?.[0] ?? 'warn') },
  numberColumn('Count', f => f.count),
  {
    title: 'Latest record',
    cell: ({ kind, topic, partition, offset }) =>
      kind === 'topic-deleted'
        ? topic
        : h('a', { href: href('topics', topic) }, `${topic}[${partition}] ${offset}`),
  },
  textColumn('Time', f => dateTime(f.at)),
  textColumn('Meaning', f => kinds[f.kind]?.[1]),
]

export function groupFailures(context: ViewContext, group: string): HTMLElement {
  const rows = h('div')
  const footer = note("Counted since the brokers started. The members' warnings have the errors.")
  const element = card('Failures', rows, footer)
  const load = (): Promise<readonly GroupFailure[]> =>
    context.client
      .admin()
      .describeFailures(group)
      .then(
        ({ failures }) => failures,
        (error: unknown) => {
          // The rest of the page explains a denial.
          if (hasCode(error, ['AUTHORIZATION_FAILED'])) return []
          throw error
        },
      )
  const render = (failures: readonly GroupFailure[]): void => {
    element.hidden = failures.length === 0
    if (failures.length > 0) refill(rows, table('Failures', columns, failures))
  }
  return polled(context, load, render, element)
}
