// The providers. There is one for each kind of client, so that an app that only reads does not bundle the producer.
//
// The context's value changes only with the client, the URL or an option. Connecting does not change it, because that
// would make React discard the server's HTML of Suspense boundaries that have not hydrated yet.

import {
  createElement,
  type ReactElement,
  type ReactNode,
  useEffect,
  useMemo,
  useState,
} from 'react'
// Through the index, so that bundles start with msgpackr, as that file explains.
import { invalidRequest } from '../../wire/index.ts'
import { classTag } from '../base/values.ts'
import { type Client, connect } from '../client.ts'
import type { BrokerAddresses } from '../connection/broker-url.ts'
import type { ClientOptions } from '../connection/open-connection.ts'
import { connectReader, type ReadClient } from '../read-client.ts'
import { Store } from './store.ts'
import type { BaseClient } from './subscription.ts'
import { clientSource, statusSource } from './use-connection.ts'
import { StoreContext } from './use-source.ts'

/** The options of `connect`. A provider always connects in the background. */
export type ProviderOptions = Omit<ClientOptions, 'lazy' | 'signal'>

export type ProviderProps<C = Client> = { readonly children?: ReactNode } & (
  | {
      /** A client that the application has connected, and closes itself. */
      readonly client: C
      readonly url?: never
      readonly options?: never
    }
  | {
      /** The provider connects when it mounts, and closes the connection when it unmounts. */
      readonly url: BrokerAddresses
      /** Compared by value. A new token function does not reconnect; it is used when a token is next needed. */
      readonly options?: ProviderOptions
      readonly client?: never
    }
)

type Connect = (url: BrokerAddresses, options: ClientOptions) => Promise<BaseClient>

/** Provides a client to the hooks below it. @throws INVALID_REQUEST unless it has either `client` or `url` */
export function LogloomProvider(props: ProviderProps): ReactElement {
  return useProvider(props, connect, false)
}

/** Like {@link LogloomProvider}, with the smaller client of `connectReader`. It lacks `useRows` and `useClient`. */
export function LogloomReaderProvider(props: ProviderProps<ReadClient | Client>): ReactElement {
  return useProvider(props, connectReader, true)
}

function useProvider(
  props: ProviderProps<BaseClient>,
  open: Connect,
  isReadOnly: boolean,
): ReactElement {
  checkProps(props)
  const { client, url = '', options = {}, children } = props
  const { store, latest } = useMemo(() => {
    const latest = { token: options.token }
    const token = () => (typeof latest.token === 'function' ? latest.token() : '')
    const own = { ...options, ...(typeof options.token === 'function' && { token }), lazy: true }
    return { store: new Store(client ?? (() => open(url, own)), isReadOnly), latest }
  }, [client, connectionKey(url, options)])
  useEffect(() => {
    latest.token = options.token
  })
  // These keep the connection open, and give a component that mounts later its client and status in the first render.
  useEffect(() => store.subscribe(clientSource, () => {}), [store])
  useEffect(() => store.subscribe(statusSource, () => {}), [store])
  // A component in a hidden <Activity> is not subscribed, so its effects would run again with the closed client. A new
  // context value renders it first. The callback has no cleanup, because the provider may be hidden too.
  const [closeCount, setCloseCount] = useState(0)
  useEffect(() => {
    store.onClose = () => setCloseCount(count => count + 1)
  }, [store])
  const value = useMemo(() => ({ store }), [store, closeCount])
  return createElement(StoreContext.Provider, { value }, children)
}

/** Equal for props that can keep the connection. Of functions, `tracing` and `clock`, only the presence counts. */
function connectionKey(url: BrokerAddresses, options: ProviderOptions): string {
  const { token, tracing, clock, ...plain } = options
  return JSON.stringify([url, plain, typeof token === 'function' || token, !tracing, !clock])
}

function checkProps({ client, url, options }: ProviderProps<BaseClient>): void {
  if (client === undefined ? url === undefined : (url ?? options) !== undefined) {
    throw invalidRequest('a Logloom provider needs either client, or url and options')
  }
  if (client !== undefined && typeof (client as Partial<BaseClient> | null)?.read !== 'function') {
    throw invalidRequest(`client must be a client that can read, not of type ${classTag(client)}`, {
      field: 'client',
      hint: 'pass the awaited result of connect, or pass url instead',
    })
  }
}
