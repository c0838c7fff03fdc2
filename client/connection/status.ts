// The connection status as a stream: one async iterator of a discriminated union instead of events, as in nats.js.
//
// Each iterator yields the current status, then each change in order, and ends after `closed`. Its queue is bounded, so
// a slow reader misses the oldest statuses, never the newest.

import type { LogloomError } from '../../wire/index.ts'
import { interruptible } from '../base/interruptible.ts'
import { Notifier } from '../base/notifier.ts'

/**
 * The status of a client's connection. `recovering` carries the error that broke the connection; the client reconnects
 * automatically. `throttled` and `waiting` are notifications that leave the connection open, and `open` follows when
 * the last of them has ended. `recovering` with HISTORY_CHANGED precedes `open` if the log lacks what it saw.
 */
export type ClientStatus =
  | { readonly type: 'connecting'; readonly url: string; readonly attempt: number }
  | {
      readonly type: 'open'
      readonly url: string
      readonly serverId: string
      readonly version: string
    }
  | {
      /** The client exceeded a quota, and its requests are delayed by `throttleMs`. */
      readonly type: 'throttled'
      readonly url: string
      readonly throttleMs: number
    }
  | {
      /** A reader, consumer or queue is waiting for a topic that does not exist yet. */
      readonly type: 'waiting'
      readonly topic: string
      readonly error: LogloomError
    }
  | { readonly type: 'recovering'; readonly url: string; readonly error: LogloomError }
  | { readonly type: 'closed'; readonly error?: LogloomError }

const pendingStatusesMax = 64

interface StatusReader {
  readonly pending: ClientStatus[]
  readonly changed: Notifier
  isDone: boolean
}

/** Broadcasts statuses to any number of iterators. */
export class StatusFeed {
  #current: ClientStatus
  /** The status that was broadcast last. */
  #latest: ClientStatus
  /** The notifications that have not ended, oldest first. */
  readonly #notifications = new Set<ClientStatus>()
  readonly #readers = new Set<StatusReader>()

  constructor(first: ClientStatus) {
    this.#current = first
    this.#latest = first
  }

  get current(): ClientStatus {
    return this.#current
  }

  publish(status: ClientStatus): void {
    if (this.#current.type === 'closed') return
    this.#current = status
    this.#broadcast(status)
  }

  /**
   * Broadcasts a notification without changing `current`.
   * @returns a function that ends it. If it is still the latest status, the one that it has replaced is sent again.
   */
  notify(status: ClientStatus): () => void {
    if (this.#current.type !== 'closed') this.#broadcast(status)
    this.#notifications.add(status)
    return () => {
      this.#notifications.delete(status)
      if (this.#latest === status) this.#broadcast([...this.#notifications].at(-1) ?? this.#current)
    }
  }

  #broadcast(status: ClientStatus): void {
    this.#latest = status
    for (const reader of this.#readers) {
      reader.pending.push(status)
      if (reader.pending.length > pendingStatusesMax) reader.pending.shift()
      reader.changed.notify()
    }
  }

  read(): AsyncGenerator<ClientStatus, void, void> {
    const reader: StatusReader = { pending: [], changed: new Notifier(), isDone: false }
    return interruptible(this.#read(reader), () => {
      reader.isDone = true
      reader.changed.notify()
    })
  }

  async *#read(reader: StatusReader): AsyncGenerator<ClientStatus, void, void> {
    reader.pending.push(this.#current)
    this.#readers.add(reader)
    try {
      while (!reader.isDone) {
        for (let status = reader.pending.shift(); status; status = reader.pending.shift()) {
          yield status
          if (status.type === 'closed') return
        }
        await reader.changed.wait()
      }
    } finally {
      this.#readers.delete(reader)
    }
  }
}
