// `useStream`: the content of a stream from its beginning, kept up to date until the stream is closed.

import { LogloomError } from '../../wire/index.ts'
import type { StreamState } from '../../wire/streams.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import type { Topic } from '../base/topic.ts'
import { numberOption } from '../base/validate-number.ts'
import { decodeOptionNames } from '../reader/decoder.ts'
import type { StreamOptions } from '../stream/stream-options.ts'
import type { LoadState, SourceContext } from './subscription.ts'
import {
  type Retry,
  type Skip,
  skippedSource,
  useSource,
  useStableTopic,
  useStore,
} from './use-source.ts'

/** Options of {@link useStream}. */
export interface StreamHookOptions {
  /** With a longer stream, the hook stops with LIMIT_EXCEEDED. Default: 1,000,000 characters, or 10,000 values. */
  readonly maxLength?: number | undefined
}

interface StreamContent<V> extends LoadState {
  /** The content of a text stream. */
  readonly text: string
  /** The values of any other stream. */
  readonly values: readonly V[]
  /** Undefined while it loads, and after an error that says nothing about the stream. */
  readonly state: StreamState | 'missing' | undefined
}

/** What {@link useStream} returns for a text stream. */
export interface TextStreamResult extends Omit<StreamContent<never>, 'values'>, Retry {}

/** What {@link useStream} returns with `as`. */
export interface StreamResult<V> extends Omit<StreamContent<V>, 'text'>, Retry {}

const hookOptions: KnownOptions<StreamHookOptions & StreamOptions> = {
  call: 'useStream',
  names: { maxLength: true, as: decodeOptionNames.as },
}

const initial: StreamContent<never> = {
  text: '',
  values: [],
  state: undefined,
  isLoading: true,
  error: undefined,
}

const statesByError: Readonly<Record<string, StreamContent<never>['state']>> = {
  STREAM_FAILED: 'failed',
  UNKNOWN_TOPIC: 'missing',
}

/**
 * The text of a stream, or with `as` its values. With `null` or `undefined`, it reads nothing. A stream that has failed
 * or is missing also sets `error`.
 * @throws INVALID_REQUEST for invalid options, or outside a provider
 */
export function useStream(
  name: string | Skip,
  options?: StreamHookOptions & { readonly as?: 'text' },
): TextStreamResult
export function useStream(
  name: string | Skip,
  options: StreamHookOptions & { readonly as: 'bytes' },
): StreamResult<Uint8Array>
export function useStream<T = unknown>(
  name: string | Skip,
  options: StreamHookOptions & { readonly as: 'json' | Topic<T, never> },
): StreamResult<T>
export function useStream(
  name: string | Skip,
  options: StreamHookOptions & StreamOptions = {},
): TextStreamResult | StreamResult<unknown> {
  const store = useStore('useStream')
  checkOptions(hookOptions, options)
  const { as = 'text' } = options
  const format = useStableTopic(typeof as === 'string' ? as : { ...as, name: name ?? '' })
  const maxLength = numberOption('maxLength', options.maxLength, as === 'text' ? 1e6 : 1e4, 1)
  return useSource<StreamContent<unknown>>(
    store,
    name === undefined || name === null
      ? skippedSource('useStream', initial)
      : {
          key: JSON.stringify(['useStream', name, format?.id, maxLength]),
          initial,
          run: context => follow(context, name, format?.topic as typeof as, maxLength),
        },
  )
}

async function follow(
  { client, signal, publish }: SourceContext<StreamContent<unknown>>,
  name: string,
  as: NonNullable<StreamOptions['as']>,
  maxLength: number,
): Promise<void> {
  const stream = client.stream(name, { as })
  const values: unknown[] = []
  let text = ''
  const show = (state: StreamContent<never>['state'], error?: LogloomError): void =>
    publish(() => ({ text, values: [...values], state, isLoading: !(state ?? error), error }))
  // Like the reader, this outlasts any outage.
  const describe = (): ReturnType<typeof stream.describe> =>
    stream.describe({ signal }).catch((error: unknown) => {
      if (isTransient(error) && client.currentStatus.type !== 'closed') return describe()
      throw error
    })
  try {
    const reader = stream.read({ signal })
    // The description keeps a closed stream from showing as open while its content loads.
    const [description, [start]] = await Promise.all([describe(), reader.opened()])
    const { state = 'open', endOffset = 0 } = description ?? {}
    const openAt = state === 'open' ? endOffset : Number.POSITIVE_INFINITY
    if (openAt <= (start?.next ?? 0)) show('open')
    for await (const { records, next } of reader.batches()) {
      for (const { value } of records) {
        if (values.length + text.length + (as === 'text' ? String(value).length : 1) > maxLength)
          throw tooLong(name, maxLength)
        if (as === 'text') text += String(value)
        else values.push(value)
      }
      show(next >= openAt ? 'open' : undefined)
    }
    show('ended')
  } catch (cause) {
    const error = asLogloomError(cause)
    show(statesByError[error.code], error)
    throw error
  }
}

function tooLong(name: string, limit: number): LogloomError {
  const message = `stream ${name} is longer than ${limit} (maxLength)`
  const hint = 'raise maxLength, or read it with client.stream(name).read()'
  return new LogloomError('LIMIT_EXCEEDED', message, { limit }, { hint })
}
