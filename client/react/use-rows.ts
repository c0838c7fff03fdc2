// `useRows`: the rows of a table, kept up to date by `table.watch`.

import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, checkSelector, type KnownOptions } from '../base/check-options.ts'
import { closedError } from '../base/failures.ts'
import type { Topic } from '../base/topic.ts'
import { numberOption } from '../base/validate-number.ts'
import type { Client } from '../client.ts'
import { decodeOptionNames, type ReadAs, type ReadableTopic } from '../reader/decoder.ts'
import { isInRange, scanOf } from '../table/lookup.ts'
import { encodeKey, type Row } from '../table/row.ts'
import type { LoadState, SourceContext } from './subscription.ts'
import {
  type Retry,
  type Skip,
  skippedSource,
  useFullStore,
  useSource,
  useStableTopic,
} from './use-source.ts'

/** Options of {@link useRows}. Without `prefix` or `key`, it watches the whole table. */
export interface RowsOptions {
  readonly prefix?: string
  /** Watches one row. With `null` or `undefined`, the hook reads nothing. */
  readonly key?: string | Skip
  /** The inclusive lower bound. The client applies it, so use `prefix` to limit what the broker sends. */
  readonly from?: string
  /** The exclusive upper bound, which the client also applies. */
  readonly to?: string
  /** With more rows than this under `prefix`, the hook stops with LIMIT_EXCEEDED. Default: 10000. */
  readonly maxRows?: number | undefined
}

interface RowsState<V> extends LoadState {
  /** In the byte order of the keys. A row that has not changed keeps its identity. */
  readonly rows: readonly Row<V>[]
}

/** What {@link useRows} returns. */
export interface RowsResult<V> extends RowsState<V>, Retry {}

type AnyOptions = RowsOptions & { readonly as?: ReadAs }

const rowsOptions: KnownOptions<AnyOptions> = {
  call: 'useRows',
  names: { prefix: true, key: true, from: true, to: true, maxRows: true, as: decodeOptionNames.as },
}

const initial: RowsState<never> = { rows: [], isLoading: true, error: undefined }

/**
 * The current rows of a table. Each state has whole transactions. Values are decoded as for `client.table`, and keys as
 * text. With `null` or `undefined`, it reads nothing.
 * @throws INVALID_REQUEST for invalid options, or outside a `LogloomProvider`. Other errors are returned as `error`.
 */
export function useRows<T>(
  table: Pick<Topic<T>, 'name' | 'deserialize'> | Skip,
  options?: RowsOptions & { readonly as?: never },
): RowsResult<T>
export function useRows<T = unknown>(
  table: string | Skip,
  options: RowsOptions & { readonly as: 'json' },
): RowsResult<T>
export function useRows(
  table: string | Skip,
  options: RowsOptions & { readonly as: 'bytes' },
): RowsResult<Uint8Array>
export function useRows(
  table: string | Skip,
  options?: RowsOptions & { readonly as?: 'text' },
): RowsResult<string>
export function useRows(
  table: ReadableTopic | Skip,
  options: AnyOptions = {},
): RowsResult<unknown> {
  const store = useFullStore('useRows')
  const stable = useStableTopic(table)
  checkOptions(rowsOptions, options)
  if (stable !== undefined && !('key' in options) && 'prefix' in options)
    checkSelector('useRows', 'prefix', options.prefix)
  const { prefix, key, from, to, as } = options
  const maxRows = numberOption('maxRows', options.maxRows, 10_000, 1)
  // A key that is not known yet must not select the whole table.
  const lacksKey = 'key' in options && (key === undefined || key === null)
  return useSource<RowsState<unknown>>(
    store,
    stable === undefined || lacksKey
      ? skippedSource('useRows', initial)
      : {
          key: JSON.stringify(['useRows', stable.id, as, prefix, key, from, to, maxRows]),
          initial,
          run: context => followRows(context, stable.topic, { ...options, maxRows }),
        },
  )
}

/** @throws CONNECTION_CLOSED if the client is closed */
async function followRows(
  { client, signal, publish }: SourceContext<RowsState<unknown>>,
  name: ReadableTopic,
  { prefix, key, from, to, maxRows, as }: AnyOptions,
): Promise<never> {
  const table = (client as Client).table(name, { ...withoutUndefined({ as }), keyAs: 'text' })
  const bounds = withoutUndefined({ from, to })
  const range = (from ?? to) === undefined ? undefined : scanOf(bounds).range
  const watched = withoutUndefined({
    prefix,
    key: key ?? undefined,
    maxRows,
    conflate: true,
    signal,
  })
  let shown: RowsState<unknown> = initial
  try {
    for await (const state of table.watch(watched)) {
      publish(() => {
        const all = [...state.rows.values()] as Row<unknown>[]
        const rows = range ? all.filter(row => isInRange(encodeKey(row.key), range)) : all
        shown = { rows, isLoading: false, error: undefined }
        return shown
      })
    }
  } catch (error) {
    // The watch updates its Map in place, and may have failed in the middle of a transaction.
    publish(() => shown)
    throw error
  }
  throw closedError('client')
}
