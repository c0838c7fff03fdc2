// Validates the client options, applies defaults and opens the connection, for all kinds of client.

import { abortable } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type LogloomError, warn } from '../../wire/index.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { type ClientClock, systemClock, timerMsMax } from '../base/clock.ts'
import { loadChunk } from '../base/load-chunk.ts'
import { numberOption } from '../base/validate-number.ts'
import { typeName } from '../base/values.ts'
import type { TracingOptions } from '../tracing/api.ts'
import type { Tracing } from '../tracing/tracing.ts'
import { assertNoCredentials, type BrokerAddresses, brokerUrls } from './broker-url.ts'
import { Connection } from './connection.ts'
import type { TokenSource } from './credential.ts'

/** Options of {@link connect}. */
export interface ClientOptions {
  /** Identifies this client in the broker's logs. Default: `logloom-client`. */
  readonly clientId?: string | undefined
  /**
   * An API key, a JWT or a scoped token. If it is a function, it is called for each connection, before the token
   * expires, and after a denial. If it fails, it is retried; if it returns null, the client closes.
   */
  readonly token?: TokenSource | undefined
  /**
   * TLS options for `wss://`, in Node only. `ca` holds the PEM certificates of the CA that signed the broker's
   * certificate, and replaces the default trust store.
   */
  readonly tls?: { readonly ca?: string | readonly string[] } | undefined
  /**
   * If true, a client with several URLs moves between those of one cluster, so that its brokers have similar numbers of
   * clients. If false, it stays on the first broker that works. Default: true.
   */
  readonly balance?: boolean | undefined
  /** The client's rack or availability zone. Balancing prefers the brokers that were started with this `--rack`. */
  readonly rack?: string | undefined
  /** Aborts the initial connection attempt. To close a connected client, use {@link Client.close}. */
  readonly signal?: AbortSignal | undefined
  /** How long `connect` waits for the first connection, and the timeout of each attempt, in ms. Default: 10000. */
  readonly connectTimeoutMs?: number | undefined
  /** How long a request waits for its response, in ms. Default: 30000. */
  readonly requestTimeoutMs?: number | undefined
  /**
   * How long a record may take to be acknowledged, including retries, in ms. The time starts when the record enters the
   * producer's buffer. Default: 120000.
   */
  readonly deliveryTimeoutMs?: number | undefined
  /** The initial retry backoff in ms. It doubles with each attempt, and the actual delay is jittered. Default: 50. */
  readonly retryBackoffMs?: number | undefined
  /** The maximum retry backoff in ms. Default: 2000. */
  readonly retryBackoffMaxMs?: number | undefined
  /** Fail over if the broker sends nothing for this long while requests are pending, in ms. Default: 2000. */
  readonly brokerTimeoutMs?: number | undefined
  /** How often to ping an idle connection, in ms. Default: 20000. */
  readonly keepAliveMs?: number | undefined
  /** If true, `connect` returns immediately and connects in the background. Default: false. */
  readonly lazy?: boolean | undefined
  /** Enables OpenTelemetry spans for sending and processing records, and `traceparent` headers. Default: off. */
  readonly tracing?: TracingOptions | undefined
  /** Replaces the source of time and randomness, for tests. */
  readonly clock?: ClientClock | undefined
}

export const connectOptions: KnownOptions<ClientOptions> = {
  call: 'connect',
  names: {
    clientId: true,
    token: true,
    tls: true,
    balance: [true, false],
    rack: true,
    signal: true,
    connectTimeoutMs: true,
    requestTimeoutMs: true,
    deliveryTimeoutMs: true,
    retryBackoffMs: true,
    retryBackoffMaxMs: true,
    brokerTimeoutMs: true,
    keepAliveMs: true,
    lazy: [true, false],
    tracing: true,
    clock: true,
  },
  aliases: { timeout: 'connectTimeoutMs', apikey: 'token', auth: 'token', ssl: 'tls', ca: 'tls' },
}

const tlsOptions: KnownOptions<NonNullable<ClientOptions['tls']>> = {
  call: 'connect: tls',
  names: { ca: true },
}

const tracingOptions: KnownOptions<TracingOptions> = {
  call: 'connect: tracing',
  names: { api: true, process: ['parent', 'link'], meter: true },
}

/** @throws INVALID_REQUEST */
export function deliveryTimeoutOption(o: ClientOptions): number {
  return numberOption('deliveryTimeoutMs', o.deliveryTimeoutMs, 120_000, 1)
}

/** How long `connect` waits before it warns about the delay, in ms. */
const warnAfterMs = 1000

/**
 * Creates a connection to `url` (see {@link brokerUrls}). Resolves when it is open, or immediately if `lazy`.
 * @throws TIMEOUT, INVALID_REQUEST, or the signal's reason
 */
export async function openConnection(url: BrokerAddresses, o: ClientOptions): Promise<Connection> {
  checkOptions(connectOptions, o)
  if (o.tls) checkOptions(tlsOptions, o.tls)
  if (o.tracing) checkOptions(tracingOptions, o.tracing)
  const urls = brokerUrls(url)
  for (const each of urls) assertNoCredentials(each)
  o.signal?.throwIfAborted()
  const connectTimeoutMs = numberOption('connectTimeoutMs', o.connectTimeoutMs, 10_000, 1)
  const { rack = '' } = o
  if (typeof rack !== 'string')
    throw invalidRequest(`rack must be a string, not ${typeName(rack)}`, { field: 'rack' })
  const clock = o.clock ?? systemClock
  const clientId = o.clientId ?? 'logloom-client'
  const options = {
    urls,
    clientId,
    balance: o.balance !== false && urls.length > 1,
    rack,
    token: o.token,
    ca: o.tls?.ca,
    dialTimeoutMs: connectTimeoutMs,
    requestTimeoutMs: numberOption('requestTimeoutMs', o.requestTimeoutMs, 30_000, 1),
    brokerTimeoutMs: numberOption('brokerTimeoutMs', o.brokerTimeoutMs, 2000, 1),
    keepAliveMs: numberOption('keepAliveMs', o.keepAliveMs, 20_000, 1),
    backoff: {
      baseMs: numberOption('retryBackoffMs', o.retryBackoffMs, 50, 0),
      maxMs: numberOption('retryBackoffMaxMs', o.retryBackoffMaxMs, 2000, 0),
    },
  }
  // The client does not exist until this has loaded, so its first records have spans too.
  const tracing = o.tracing && (await abortable(loadTracing(o.tracing, clientId, clock), o.signal))
  // Sockets, reconnects and timers outlive the caller's span.
  const connection = tracing
    ? tracing.detach(() => new Connection({ ...options, clock: tracing.detachedClock(), tracing }))
    : new Connection({ ...options, clock })
  if (o.lazy) return connection
  // The caller has no client yet whose status it could check. With a short timeout, the error comes soon enough.
  const cancel = clock.schedule(
    connectTimeoutMs > 2 * warnAfterMs ? warnAfterMs : timerMsMax,
    () => {
      const message = `${describeDelay(urls, connection.lastError)}; giving up after ${connectTimeoutMs} ms`
      warn(message, 'LOGLOOM_CONNECTION')
    },
  )
  try {
    await connection.waitForLink({ timeoutMs: connectTimeoutMs, signal: o.signal })
  } catch (error) {
    await connection.close()
    throw error
  } finally {
    cancel()
  }
  return connection
}

async function loadTracing(
  options: TracingOptions,
  clientId: string,
  clock: ClientClock,
): Promise<Tracing | undefined> {
  const loaded = await loadChunk(
    import('../tracing/tracing.ts'),
    'cannot load the tracing code, so this client records no spans or metrics',
  )
  return loaded && new loaded.Tracing(options, clientId, clock)
}

function describeDelay(urls: readonly string[], lastError: LogloomError | undefined): string {
  return lastError?.message ?? `no response yet from ${urls.join(', ')}`
}
