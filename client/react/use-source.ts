// Connects a component to its provider's store. Each public hook describes its data as a `Source` and passes it here.

import { type Context, createContext, useContext, useMemo, useSyncExternalStore } from 'react'
import { invalidRequest } from '../../wire/errors.ts'
import { topicName } from '../base/topic.ts'
import type { ReadableTopic } from '../reader/decoder.ts'
import type { Store } from './store.ts'
import type { LoadState, Source } from './subscription.ts'

/** In place of a topic or table, makes a hook read nothing. */
export type Skip = null | undefined

export interface Retry {
  /** After an error, loads the data again. It also reconnects if the provider's own connection has closed. */
  readonly retry: () => void
}

interface Provided {
  readonly store?: Store
}

export const StoreContext: Context<Provided> = createContext<Provided>({})

/** @throws INVALID_REQUEST if there is no provider */
export function useStore(hook: string): Store {
  const { store } = useContext(StoreContext)
  if (store !== undefined) return store
  throw invalidRequest(`${hook} needs a provider: render this component inside <LogloomProvider>`)
}

/** Like {@link useStore}, for a hook that needs a `Client`. @throws INVALID_REQUEST */
export function useFullStore(hook: string): Store {
  const store = useStore(hook)
  if (!store.isReadOnly) return store
  throw invalidRequest(
    `${hook} needs the full client: use <LogloomProvider> instead of <LogloomReaderProvider>`,
  )
}

/**
 * The state of the source's shared subscription. The result keeps its identity until the state changes.
 * @param source may be a new object on each render; only a change of its key resubscribes
 */
export function useSource<S extends LoadState>(store: Store, source: Source<S>): S & Retry {
  const { key, initial } = source
  const { subscribe, getSnapshot, getServerSnapshot, retry } = useMemo(
    () => ({
      subscribe: (listener: () => void) => store.subscribe(source, listener),
      getSnapshot: () => (store.snapshot(key) as S | undefined) ?? initial,
      getServerSnapshot: () => initial,
      retry: () => store.retry(key),
    }),
    [store, key],
  )
  const state = useSyncExternalStore(subscribe, getSnapshot, getServerSnapshot)
  return useMemo(() => ({ ...state, retry }), [state, retry])
}

/** The source of a hook that was given {@link Skip}. */
export function skippedSource<S extends LoadState>(hook: string, initial: S): Source<S> {
  return { key: hook, initial: { ...initial, isLoading: false }, run: () => Promise.resolve() }
}

const codecIds = new WeakMap<object, number>()
let codecCount = 0

/**
 * The topic to read, and its part of a source's key. Different codecs must not share decoded values, but an inline
 * `topic(name)` has a new codec on each render. A component therefore keeps its first codec until the name changes.
 * @throws INVALID_TOPIC_NAME
 */
export function useStableTopic(
  topic: ReadableTopic | Skip,
): { readonly topic: ReadableTopic; readonly id: string } | undefined {
  const name = topic === undefined || topic === null ? undefined : topicName(topic)
  return useMemo(() => {
    if (topic === undefined || topic === null) return undefined
    if (typeof topic === 'string') return { topic, id: `text:${name}` }
    if (!codecIds.has(topic.deserialize)) codecIds.set(topic.deserialize, codecCount++)
    return { topic, id: `${codecIds.get(topic.deserialize)}:${name}` }
  }, [name, typeof topic])
}
