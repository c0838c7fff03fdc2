// The card that says why a group is stuck: its last error, the record, and where its dead letters are.

import type { GroupError, GroupFailures } from '../../../client/index.ts'
import { badge, type Child, card, h, note } from '../dom.ts'
import { dateTime } from '../format.ts'
import { recordLink } from '../records/query.ts'
import { visibleText } from '../records/row.ts'
import { href, withQuery } from '../route.ts'

const hidden =
  'The message may quote the record, so it needs the read permission on the whole topic. ' +
  "It is never shown to an end user's token."

/** `action` is the button for an error whose record is unfinished. */
export function lastErrorCard(
  group: string,
  { lastError, deadLetterTopics = [] }: GroupFailures,
  action: (error: GroupError) => Child,
): Child {
  const letters =
    deadLetterTopics.length > 0 &&
    h('p', {}, 'Its dead letters are in ', ...deadLetterLinks(deadLetterTopics, group), '.')
  if (lastError === undefined) return letters && card('Dead letters', letters)
  const { kind, message, at, isFinished } = lastError
  return card(
    'Last error',
    message === undefined
      ? note(hidden)
      : h(
          'pre',
          { class: isFinished ? 'dim' : 'bad', tabindex: 0 },
          visibleText(message || '(no message)'),
        ),
    h(
      'p',
      {},
      badge(kind, isFinished ? 'dim' : 'bad'),
      ' at ',
      recordLink(lastError),
      `, ${dateTime(at)}.`,
      isFinished === true && ' The group has passed that record since. ',
      isFinished === false && ' That record is unfinished. ',
      isFinished === false && action(lastError),
    ),
    letters,
  )
}

/** Links to the Dead letters tabs of these topics, for one group or for all. */
export function deadLetterLinks(topics: readonly string[], group = ''): readonly Child[] {
  return topics.flatMap((topic, i) => [
    i > 0 && ', ',
    h('a', { href: withQuery({ group }, href('topics', topic, 'dead-letters')) }, topic),
  ])
}
