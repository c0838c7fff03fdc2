// `useRecords`: the last records of a topic, kept up to date.

import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import type { Topic } from '../base/topic.ts'
import { numberOption } from '../base/validate-number.ts'
import { decodeOptionNames, type ReadAs, type ReadableTopic } from '../reader/decoder.ts'
import type { ReadFilter } from '../reader/read-options.ts'
import { type RecordsState, RecordTail } from './record-tail.ts'
import {
  type Retry,
  type Skip,
  skippedSource,
  useSource,
  useStableTopic,
  useStore,
} from './use-source.ts'

/** Options of {@link useRecords}. */
export interface RecordsOptions {
  /** The number of records to show, and the page size of `loadOlder`. Default: 100. */
  readonly last?: number | undefined
  /** The number of records to keep once `loadOlder` has been called; at least `last`. Default: 10000. */
  readonly maxRecords?: number | undefined
  /** Filters, as for `client.read`. With a value of `null` or `undefined`, such as a missing user, it reads nothing. */
  readonly key?: ReadFilter['key'] | Skip
  readonly keyPrefix?: ReadFilter['keyPrefix'] | Skip
  readonly headers?: ReadFilter['headers'] | Skip
}

/** What {@link useRecords} returns. */
export interface RecordsResult<V> extends RecordsState<V>, Retry {}

type AnyOptions = RecordsOptions & { readonly as?: ReadAs }

const recordsOptions: KnownOptions<AnyOptions> = {
  call: 'useRecords',
  names: {
    last: true,
    maxRecords: true,
    as: decodeOptionNames.as,
    key: true,
    keyPrefix: true,
    headers: true,
  },
  aliases: { limit: 'last' },
}

const recordsMax = 1_000_000

const initial: RecordsState<never> = {
  records: [],
  gaps: [],
  hasOlder: false,
  isFull: false,
  isLoading: true,
  isLoadingOlder: false,
  error: undefined,
  loadOlder: () => {},
}

/**
 * The last records of a topic, and new ones as they arrive. A topic that does not exist yet is empty. Values are
 * decoded as for `client.read`, and keys as text. With `null` or `undefined`, it reads nothing.
 * @throws INVALID_REQUEST for invalid options, or outside a provider. Other errors are returned as `error`.
 */
export function useRecords<T>(
  topic: Pick<Topic<T>, 'name' | 'deserialize'> | Skip,
  options?: RecordsOptions & { readonly as?: never },
): RecordsResult<T>
export function useRecords<T = unknown>(
  topic: string | Skip,
  options: RecordsOptions & { readonly as: 'json' },
): RecordsResult<T>
export function useRecords(
  topic: string | Skip,
  options: RecordsOptions & { readonly as: 'bytes' },
): RecordsResult<Uint8Array>
export function useRecords(
  topic: string | Skip,
  options?: RecordsOptions & { readonly as?: 'text' },
): RecordsResult<string>
export function useRecords(
  topic: ReadableTopic | Skip,
  options: AnyOptions = {},
): RecordsResult<unknown> {
  const store = useStore('useRecords')
  const stable = useStableTopic(topic)
  checkOptions(recordsOptions, options)
  const { as, last: _last, maxRecords: _maxRecords, ...conditions } = options
  const values = [...Object.values(conditions), ...Object.values(conditions.headers ?? {})]
  const filter = values.length === 0 ? undefined : (conditions as ReadFilter)
  const last = numberOption('last', options.last, 100, 1, recordsMax)
  const maxDefault = Math.max(last, 10_000)
  const maxRecords = numberOption('maxRecords', options.maxRecords, maxDefault, last, recordsMax)
  return useSource<RecordsState<unknown>>(
    store,
    stable === undefined || values.some(value => value === undefined || value === null)
      ? skippedSource('useRecords', initial)
      : {
          key: JSON.stringify(['useRecords', stable.id, as, filter, last, maxRecords]),
          initial,
          run: context =>
            new RecordTail(context, { topic: stable.topic, as, filter, last, maxRecords }).run(),
        },
  )
}
