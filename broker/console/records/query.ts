// What the record browser shows. It is stored in the URL, after the `?` of the fragment, so that it can be shared.

import type { SearchOptions } from '../../../client/index.ts'
import { replayedTopicName } from '../../../wire/topic-name.ts'
import { h } from '../dom.ts'
import { currentQuery, href, withQuery } from '../route.ts'
import { parsePosition } from '../start-position.ts'
import { nonNegativeInteger } from '../typed-values.ts'

export const startLabels = {
  newest: 'Newest',
  beginning: 'Beginning',
  time: 'Time',
  offset: 'Offset',
} as const

/** The form's fields, as typed. */
export interface Query {
  readonly from: keyof typeof startLabels
  /** The time or the offset. */
  readonly at: string
  /** Empty for all partitions. */
  readonly partition: string
  /** Empty for all keys. */
  readonly key: string
  /** The search text. */
  readonly q: string
}

export function queryInUrl(): Query {
  const parameters = currentQuery()
  const get = (name: keyof Query): string => parameters.get(name) ?? ''
  const from = Object.hasOwn(startLabels, get('from')) ? (get('from') as Query['from']) : 'newest'
  return { from, at: get('at'), partition: get('partition'), key: get('key'), q: get('q') }
}

/** The URL of the current page with this query. */
export function urlOf(query: Query): string {
  return withQuery({ ...query, from: query.from === 'newest' ? '' : query.from })
}

/** A link that opens the record in its topic. */
export function recordLink(
  {
    topic,
    partition,
    offset,
  }: { readonly topic: string; readonly partition: number; readonly offset: number },
  text = `${topic}[${partition}]\u00a0${offset}`,
): HTMLElement {
  // A replayed record is in an internal topic.
  if (replayedTopicName(topic) !== topic) return h('span', {}, text)
  const query = { from: 'offset', at: `${offset}`, partition: `${partition}` }
  return h('a', { href: withQuery(query, href('topics', topic)), class: 'record-link' }, text)
}

/** @throws Error with a message for the user */
export function searchOptionsOf({ at, from, key, partition, q }: Query): SearchOptions {
  return {
    text: q,
    ...(key !== '' && { key }),
    order: from === 'newest' ? 'newest' : 'oldest',
    from:
      from === 'newest' ? 'beginning' : parsePosition(from, at || (from === 'offset' ? '0' : '')),
    partition: partition === '' ? undefined : nonNegativeInteger(partition),
  }
}
