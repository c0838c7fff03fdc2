// A read-only client for browser apps. It bundles to half the size of the full client, because it leaves out the
// producer and the admin client.

import type { Topic } from './base/topic.ts'
import type { BrokerAddresses } from './connection/broker-url.ts'
import type { Connection } from './connection/connection.ts'
import { type ClientOptions, openConnection } from './connection/open-connection.ts'
import type { ClientStatus } from './connection/status.ts'
import { Readers, type ReadTopics } from './reader/read-topics.ts'
import { type ReadOnlyStream, StreamReads } from './stream/read-only-stream.ts'
import type { StreamOptions } from './stream/stream-options.ts'

/** A read-only client. Create one with {@link connectReader}. */
export class ReadClient {
  /** Reads topics: `for await (const record of client.read('orders')) …` */
  readonly read: ReadTopics
  readonly #connection: Connection
  readonly #readers: Readers

  /** Use {@link connectReader} instead. */
  constructor(connection: Connection) {
    this.#connection = connection
    this.#readers = new Readers(connection)
    this.read = this.#readers.read
  }

  /** Yields the current connection status, then each change, and ends after `closed`. */
  status(): AsyncIterableIterator<ClientStatus> {
    return this.#connection.status.read()
  }

  /** The current connection status. */
  get currentStatus(): ClientStatus {
    return this.#connection.status.current
  }

  /**
   * Returns a handle that reads a stream, without contacting the broker. See {@link Client.stream}.
   * @throws INVALID_TOPIC_NAME
   */
  stream(name: string, options?: { readonly as?: 'text' }): ReadOnlyStream
  stream(name: string, options: { readonly as: 'bytes' }): ReadOnlyStream<Uint8Array>
  stream<T = unknown>(name: string, options: { readonly as: 'json' }): ReadOnlyStream<T>
  stream<T>(name: string, options: { readonly as: Topic<T, never> }): ReadOnlyStream<T>
  stream(name: string, options: StreamOptions): ReadOnlyStream<unknown>
  stream(name: string, options: StreamOptions = {}): ReadOnlyStream<unknown> {
    return new StreamReads(this.#connection, this.#readers, name, options)
  }

  /** Calls the token function now, like `Client.refreshToken`. */
  refreshToken(): Promise<void> {
    return this.#connection.refreshToken()
  }

  /** Closes readers and the connection. Idempotent. */
  async close(): Promise<void> {
    await this.#readers.close()
    await this.#connection.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/**
 * Like {@link connect}, but returns a read-only client, which makes a smaller browser bundle.
 * @throws TIMEOUT, UNSUPPORTED_PROTOCOL, INVALID_REQUEST
 */
export async function connectReader(
  url: BrokerAddresses,
  options: ClientOptions = {},
): Promise<ReadClient> {
  return new ReadClient(await openConnection(url, options))
}
