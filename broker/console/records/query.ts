// What the record browser shows. It is stored in the URL, after the `?` of the fragment, so that it can be shared.

import type { SearchOptions } from '../../../client/index.ts'
import { nonNegativeInteger, parsePosition } from '../start-position.ts'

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
  const parameters = new URLSearchParams(/\?.*/.exec(location.hash)?.[0])
  const get = (name: keyof Query): string => parameters.get(name) ?? ''
  const from = Object.hasOwn(startLabels, get('from')) ? (get('from') as Query['from']) : 'newest'
  return { from, at: get('at'), partition: get('partition'), key: get('key'), q: get('q') }
}

/** The URL of the current page with this query. */
export function urlOf(query: Query): string {
  const fields = Object.entries({ ...query, from: query.from === 'newest' ? '' : query.from })
  const text = String(new URLSearchParams(fields.filter(([, value]) => value !== '')))
  return `${location.hash.split('?')[0]}${text === '' ? '' : `?${text}`}`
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
