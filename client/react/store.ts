// The subscriptions of one provider, shared by key and reference-counted, and the client that they use.
//
// Only `subscribe` has side effects, and React calls it from effects. A render on the server, or one that React
// discards, therefore opens nothing. A connection that the store has opened closes with its last subscription.

import { warn } from '../../wire/index.ts'
import { asLogloomError } from '../base/failures.ts'
import { type BaseClient, type LoadState, type Source, Subscription } from './subscription.ts'

export class Store {
  /** The application's client, which the store never closes. */
  readonly givenClient: BaseClient | undefined
  /** True if the client may have only the members of a `ReadClient`. */
  readonly isReadOnly: boolean
  /** Called when the store has closed its own client. */
  onClose: (() => void) | undefined
  readonly #connect: () => Promise<BaseClient>
  readonly #subscriptions = new Map<string, Subscription<LoadState>>()
  #connecting: Promise<BaseClient> | undefined
  #client: BaseClient | undefined

  constructor(client: BaseClient | (() => Promise<BaseClient>), isReadOnly: boolean) {
    this.givenClient = typeof client === 'function' ? undefined : client
    this.#connect = typeof client === 'function' ? client : () => Promise.resolve(client)
    this.isReadOnly = isReadOnly
  }

  /** Undefined if the key has no subscription. */
  snapshot(key: string): LoadState | undefined {
    return this.#subscriptions.get(key)?.snapshot
  }

  /** Starts the source unless one with its key is running. @returns a function that unsubscribes */
  subscribe(source: Source<LoadState>, listener: () => void): () => void {
    const { key } = source
    const subscription = this.#subscriptions.get(key) ?? new Subscription(source)
    if (!this.#subscriptions.has(key)) {
      this.#subscriptions.set(key, subscription)
      subscription.start(this.#open())
    }
    subscription.listeners.add(listener)
    return () => {
      subscription.listeners.delete(listener)
      // StrictMode, and a component that replaces another, subscribe again in the same task.
      queueMicrotask(() => this.#releaseIfUnused(key))
    }
  }

  /** Restarts a failed subscription. If the store's own connection has closed, reconnects and restarts all. */
  retry(key: string): void {
    const subscription = this.#subscriptions.get(key)
    if (this.givenClient === undefined && this.#client?.currentStatus.type === 'closed') {
      this.#close()
      for (const each of this.#subscriptions.values()) each.start(this.#open())
    } else if (subscription?.snapshot.error !== undefined) subscription.start(this.#open())
  }

  #releaseIfUnused(key: string): void {
    const subscription = this.#subscriptions.get(key)
    if (subscription === undefined || subscription.listeners.size > 0) return
    subscription.stop()
    this.#subscriptions.delete(key)
    if (this.#subscriptions.size === 0) this.#close()
  }

  #open(): Promise<BaseClient> {
    if (this.#connecting !== undefined) return this.#connecting
    const connecting: Promise<BaseClient> = this.#connect().then(client => {
      if (this.#connecting === connecting) this.#client = client
      return client
    })
    this.#connecting = connecting
    return connecting
  }

  #close(): void {
    if (this.givenClient !== undefined) return
    void this.#connecting?.then(closeClient, () => {
      // There is no client to close, and the subscriptions have reported the error.
    })
    this.#connecting = undefined
    this.#client = undefined
    this.onClose?.()
  }
}

/** No component is left to show an error, so it becomes a warning. */
async function closeClient(client: BaseClient): Promise<void> {
  try {
    await client.close()
  } catch (error) {
    warn(`cannot close the client: ${asLogloomError(error).message}`, 'LOGLOOM_CONNECTION')
  }
}
