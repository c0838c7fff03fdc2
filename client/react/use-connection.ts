// The hooks for the provider's client and its status.

import { useMemo } from 'react'
import type { Client } from '../client.ts'
import type { ClientStatus } from '../connection/status.ts'
import type { BaseClient, LoadState, Source } from './subscription.ts'
import { type Retry, useFullStore, useSource, useStore } from './use-source.ts'

/** What {@link useStatus} returns. */
export type StatusResult = ClientStatus & Retry

const loading = { isLoading: true, error: undefined }
const loaded = { isLoading: false, error: undefined }

export const clientSource: Source<LoadState & { readonly client?: BaseClient }> = {
  key: 'useClient',
  initial: loading,
  run: async ({ client, publish }) => publish(() => ({ ...loaded, client })),
}

export const statusSource: Source<LoadState & { readonly status: ClientStatus }> = {
  key: 'useStatus',
  initial: { ...loading, status: { type: 'connecting', url: '', attempt: 0 } },
  async run({ client, signal, publish }) {
    const statuses = client.status()
    signal.addEventListener('abort', () => void statuses.return?.())
    for await (const status of statuses) publish(() => ({ ...loaded, status }))
  },
}

/**
 * The provider's client, for writes and other calls. If the provider has a `url`, this is undefined on the server and
 * until the provider has mounted. It does not wait for the connection to open.
 * @throws INVALID_REQUEST outside a `LogloomProvider`, or if its URL or an option is invalid
 */
export function useClient(): Client | undefined {
  const store = useFullStore('useClient')
  const { client, error } = useSource(store, clientSource)
  if (error !== undefined) throw error
  return (store.givenClient ?? client) as Client | undefined
}

/**
 * The connection status. It is `connecting` on the server, and `closed` with an `error` if the URL or an option is
 * invalid.
 * @throws INVALID_REQUEST outside a provider
 */
export function useStatus(): StatusResult {
  const { status, error, retry } = useSource(useStore('useStatus'), statusSource)
  return useMemo(
    () => (error === undefined ? { ...status, retry } : { type: 'closed', error, retry }),
    [status, error, retry],
  )
}
