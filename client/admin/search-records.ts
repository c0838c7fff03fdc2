// Searches a topic on the broker, one page at a time (protocol.md 6.6).

import type { SearchPage } from '../../wire/search.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { type OffsetSpec, toWirePosition } from '../base/start-position.ts'
import type { AdminOptions } from './admin-options.ts'
import type { AdminSender } from './admin-sender.ts'

/** Options of {@link Admin.searchRecords}. `timeoutMs` applies to each page. */
export interface SearchOptions extends AdminOptions {
  /** Plain text to find in keys, values and headers, ignoring case. Default: all records match. */
  readonly text?: string | undefined
  /** Searches only the records with exactly this key. */
  readonly key?: string | Uint8Array
  /** Which records come first. Default: `'oldest'`. */
  readonly order?: 'oldest' | 'newest' | undefined
  /** Searches only this partition. Default: all partitions. */
  readonly partition?: number | undefined
  /** Excludes the records before this position. Default: `'beginning'`. */
  readonly from?: OffsetSpec | undefined
  /** The `end` of an earlier search. Replaces `from`. */
  readonly after?: Uint8Array | undefined
  /** The `cursor` of a page, to resume after it. Replaces `partition`, `from` and `after`. */
  readonly cursor?: Uint8Array | undefined
  /** The maximum number of records per page, up to 5000. Default: 100. */
  readonly limit?: number | undefined
  /** Larger records are returned `truncated`. Default and maximum: 1 MiB. */
  readonly recordBytesMax?: number | undefined
}

const searchOptions: KnownOptions<SearchOptions> = {
  call: 'searchRecords',
  names: {
    text: true,
    key: true,
    order: ['oldest', 'newest'],
    partition: true,
    from: true,
    after: true,
    cursor: true,
    limit: true,
    recordBytesMax: true,
    signal: true,
    timeoutMs: true,
  },
  selectors: ['key'],
}

export async function* searchRecords(
  sender: AdminSender,
  topic: string,
  options: SearchOptions,
): AsyncGenerator<SearchPage, void> {
  checkOptions(searchOptions, options)
  const { key, limit, order, partition, recordBytesMax, signal, text, timeoutMs } = options
  const common = { topic, key, text, order, limit, recordBytesMax }
  const start = { partition, from: toWirePosition('from', options.from), after: options.after }
  const callOptions = withoutUndefined({ signal, timeoutMs }) as AdminOptions
  let { cursor } = options
  do {
    const fields = withoutUndefined({ ...common, ...(cursor === undefined ? start : { cursor }) })
    const page = await sender.query('searchRecords', fields, callOptions)
    cursor = page.cursor
    yield page
  } while (cursor !== undefined)
}
