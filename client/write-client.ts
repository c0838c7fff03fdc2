// A write-only client for browser apps. It bundles to half the size of the full client, because it has only producers.

import { checkOptions } from './base/check-options.ts'
import { type CloseOptions, closeOptions } from './base/close-deadline.ts'
import { closedError, notStarted } from './base/failures.ts'
import { numberOption } from './base/validate-number.ts'
import type { BrokerAddresses } from './connection/broker-url.ts'
import type { Connection } from './connection/connection.ts'
import { MetadataCache } from './connection/metadata-cache.ts'
import {
  type ClientOptions,
  deliveryTimeoutOption,
  openConnection,
} from './connection/open-connection.ts'
import type { ClientStatus } from './connection/status.ts'
import { Producer } from './producer/producer.ts'
import { type ProducerOptions, producerOptions } from './producer/producer-options.ts'
import { ProducerRegistry } from './producer/producer-registry.ts'

/** A write-only client. Create one with {@link connectWriter}. */
export class WriteClient {
  readonly #connection: Connection
  readonly #metadata: MetadataCache
  readonly #deliveryTimeoutMs: number
  readonly #producers = new ProducerRegistry()
  #closing: Promise<void> | undefined

  /** Use {@link connectWriter} instead. */
  constructor(connection: Connection, deliveryTimeoutMs: number) {
    this.#connection = connection
    this.#metadata = new MetadataCache(connection)
    this.#deliveryTimeoutMs = deliveryTimeoutMs
  }

  /** Yields the current connection status, then each change, and ends after `closed`. */
  status(): AsyncIterableIterator<ClientStatus> {
    return this.#connection.status.read()
  }

  /** The current connection status. */
  get currentStatus(): ClientStatus {
    return this.#connection.status.current
  }

  /** Calls the token function now, like `Client.refreshToken`. */
  refreshToken(): Promise<void> {
    return this.#connection.refreshToken()
  }

  /**
   * Creates a producer. Producers share the client's connection and are closed with it.
   * @throws INVALID_REQUEST, UNSUPPORTED_CODEC, CONNECTION_CLOSED
   */
  producer(options: ProducerOptions = {}): Producer {
    if (this.#closing) throw notStarted(closedError('client'))
    if (this.#connection.closedBy) throw notStarted(this.#connection.closedBy)
    checkOptions(producerOptions, options)
    return new Producer(this.#connection, this.#metadata, options, {
      deliveryTimeoutMs: this.#deliveryTimeoutMs,
      isTraced: true,
      registry: this.#producers,
    })
  }

  /**
   * Flushes the producers within `timeoutMs` (default 30000), and closes the connection.
   *
   * Idempotent. A later call can shorten the timeout.
   * @throws RECORDS_REJECTED like {@link Producer.flush}, once the client has closed
   */
  close(options: CloseOptions = {}): Promise<void> {
    checkOptions(closeOptions, options)
    const { report } = this.#producers.unobserved
    if (this.#closing && options.timeoutMs === undefined) return this.#closing.then(report)
    const timeoutMs = numberOption('timeoutMs', options.timeoutMs, 30_000, 0)
    const flushed = this.#producers.close({ timeoutMs })
    this.#closing ??= this.#disconnectAfter(flushed)
    return this.#closing.then(report)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #disconnectAfter(flushed: Promise<unknown>): Promise<void> {
    await flushed
    await this.#connection.close()
  }
}

/**
 * Like {@link connect}, but returns a write-only client, which makes a smaller browser bundle.
 * @throws TIMEOUT, UNSUPPORTED_PROTOCOL, INVALID_REQUEST
 */
export async function connectWriter(
  url: BrokerAddresses,
  options: ClientOptions = {},
): Promise<WriteClient> {
  const deliveryTimeoutMs = deliveryTimeoutOption(options)
  return new WriteClient(await openConnection(url, options), deliveryTimeoutMs)
}
