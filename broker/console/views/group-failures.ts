// The cards with the last error and the failures of a consumer group, a queue or job workers, if there are any.

import type { FailureKind, GroupError, GroupFailure, GroupFailures } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { type Column, numberColumn, table, textColumn } from '../data-table.ts'
import { badge, type Child, card, h, note, refill } from '../dom.ts'
import { dateTime } from '../format.ts'
import { recordLink } from '../records/query.ts'
import { polled, type ViewContext } from '../view.ts'
import { lastErrorCard } from './last-error.ts'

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
    cell: failure => (failure.kind === 'topic-deleted' ? failure.topic : recordLink(failure)),
  },
  textColumn('Time', f => dateTime(f.at)),
  textColumn('Meaning', f => kinds[f.kind]?.[1]),
]

interface Options {
  /** The button for an error whose record is unfinished. */
  readonly action?: (error: GroupError) => Child
  /** For a page that lists the errors of failed records itself. */
  readonly omitsFinished?: boolean
}

export function groupFailures(
  context: ViewContext,
  group: string,
  { action = () => undefined, omitsFinished = false }: Options = {},
): HTMLElement {
  const element = h('div')
  const load = (): Promise<GroupFailures> =>
    context.client
      .admin()
      .describeFailures(group)
      .catch((error: unknown) => {
        // The rest of the page explains a denial.
        if (hasCode(error, ['AUTHORIZATION_FAILED'])) return { failures: [] }
        throw error
      })
  const render = (found: GroupFailures): void =>
    refill(
      element,
      !(omitsFinished && found.lastError?.isFinished) && lastErrorCard(group, found, action),
      found.failures.length > 0 &&
        card(
          'Failures',
          table('Failures', columns, found.failures),
          note('Counted since the brokers started.'),
        ),
    )
  return polled(context, load, render, element)
}
