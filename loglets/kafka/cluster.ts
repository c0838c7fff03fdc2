// The connections to one Kafka cluster, requests that any node can serve, and the retry loop for all requests.

import { setMaxListeners } from 'node:events'
import { abortable, sleepUnless, withTimeout } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import { metadata } from '../../wire/kafka/messages/cluster.ts'
import { LogletClosedError } from '../contract.ts'
import type { Clock } from '../ports/ports.ts'
import type { KafkaAddress, KafkaEndpoint } from './address.ts'
import { checked, codeOf, isTransient, KafkaError } from './errors.ts'
import type { ClientApi, Connect, Connection, Received } from './port.ts'

export type Metadata = Received<typeof metadata>
export type TopicMetadata = Metadata['topics'][number]

/** Selects a connection. Kafka serves one request per connection at a time, so slow requests need their own. */
export type Channel = string | symbol

/** An operation that is waiting for Kafka. */
export interface Wait {
  readonly since: number
  /** Why its last attempt failed. */
  reason?: string
}

export interface RetryOptions {
  readonly signal?: AbortSignal | undefined
  /** Runs before each retry. Its transient errors are ignored. */
  readonly recover?: () => Promise<void>
}

/** Kafka replaces a dead leader after `broker.session.timeout.ms`, which is 9 s by default. */
export const retryTimeoutMs = 30_000
const backoff = { baseMs: 10, maxMs: 500 }
/** How long a request that any node can serve waits for one before it also asks the next. */
const hedgeMs = 250
const anyNodeTimeoutMs = 10_000
/** Kafka measures quotas over about this long, and throttles in bursts. */
const quotaWindowMs = 10_000

export class KafkaCluster<Address extends KafkaEndpoint = KafkaAddress> {
  readonly name: string
  readonly address: Address
  readonly clock: Clock
  /** Kafka's cluster id in the latest response; empty before the first. */
  id = ''
  private readonly connect: Connect
  private readonly channels = new Map<Channel, Map<string, Connection>>()
  /** By node id. Includes nodes that are down. */
  private readonly nodes = new Map<number, string>()
  private liveHosts: readonly string[] = []
  private rotation = 0
  private readonly waits = new Set<Wait>()
  /** The first operation that timed out, unless another has succeeded since. */
  private timedOut: Wait | undefined
  private throttledUntil = Number.NEGATIVE_INFINITY
  private readonly closing = new AbortController()

  constructor(address: Address, connect: Connect, clock: Clock) {
    this.name = `Kafka at ${address.hosts.join(', ')}`
    this.address = address
    this.connect = connect
    this.clock = clock
    setMaxListeners(0, this.closing.signal)
  }

  get closed(): AbortSignal {
    return this.closing.signal
  }

  get longestWait(): Wait | undefined {
    return this.timedOut ?? this.waits.values().next().value
  }

  /** True if Kafka has enforced a quota recently. */
  get isThrottled(): boolean {
    return this.clock.now() < this.throttledUntil + quotaWindowMs
  }

  /** Kafka delays the next request itself, so there is nothing to do but report it. */
  recordThrottle(ms: number): void {
    if (ms > 0) this.throttledUntil = Math.max(this.throttledUntil, this.clock.now() + ms)
  }

  /** The connection to a node that Metadata has listed. @throws {KafkaError} */
  connectionTo(nodeId: number, channel: Channel): Connection {
    const host = this.nodes.get(nodeId)
    if (host === undefined)
      throw new KafkaError(`Kafka node ${nodeId} is down`, { outcome: 'refused' })
    return this.connectionAt(host, channel)
  }

  disconnect(channel: Channel): void {
    for (const connection of this.channels.get(channel)?.values() ?? []) connection.close()
    this.channels.delete(channel)
  }

  /** Metadata as one node knows it, which may be stale. Never creates topics. `null`: all topics. */
  async metadataFrom(connection: Connection, names: readonly string[] | null): Promise<Metadata> {
    const response = await connection.send(metadata, {
      topics: names?.map(name => ({ name })) ?? null,
      allowAutoTopicCreation: false,
    })
    for (const { nodeId, host, port } of response.brokers)
      this.nodes.set(nodeId, `${host.includes(':') ? `[${host}]` : host}:${port}`)
    this.id = response.clusterId ?? ''
    this.liveHosts = response.brokers.map(({ nodeId }) => this.nodes.get(nodeId) as string)
    return response
  }

  /** Metadata from any node. Each call starts with another one, so that retries get past a stale node. */
  async metadata(names: readonly string[] | null): Promise<Metadata> {
    const channel = names === null ? 'admin' : 'metadata'
    return this.fromFirstHost(host => this.metadataFrom(this.connectionAt(host, channel), names))
  }

  /** The first response to an idempotent request. */
  sendToAny<Q, R>(api: ClientApi<Q, R>, request: Q): Promise<R> {
    return this.fromFirstHost(host => this.connectionAt(host, 'admin').send(api, request))
  }

  /**
   * The controller's first response to an idempotent request, and the connection that it came from. With KRaft, any
   * node forwards it, but one that is cut off from the controller never responds. In ZooKeeper mode, none forwards it.
   */
  sendToController<Q, R extends { readonly topics: readonly { readonly errorCode: number }[] }>(
    api: ClientApi<Q, R>,
    request: Q,
  ): Promise<R & { readonly via: Connection }> {
    return this.fromFirstHost(async host => {
      let via = this.connectionAt(host, 'admin')
      let response = await via.send(api, request)
      const isMisdirected = (): boolean =>
        response.topics[0]?.errorCode === codeOf('NOT_CONTROLLER')
      if (isMisdirected()) {
        via = this.connectionTo((await this.metadataFrom(via, [])).controllerId, 'admin')
        response = await via.send(api, request)
      }
      if (isMisdirected()) checked(`the controller of ${this.name}`, response.topics[0])
      return { ...response, via }
    })
  }

  /** Repeats `work` after transient errors, for up to `retryTimeoutMs`. @throws the last error, or an abort reason */
  async retry<T>(work: () => Promise<T>, { signal, recover }: RetryOptions = {}): Promise<T> {
    const { clock } = this
    const wait: Wait = { since: clock.now() }
    this.waits.add(wait)
    try {
      for (let attempt = 0; ; attempt++) {
        signal?.throwIfAborted()
        this.closed.throwIfAborted()
        try {
          const result = await abortable(work(), signal)
          this.timedOut = undefined
          return result
        } catch (error) {
          if (!isTransient(error)) throw error
          wait.reason = (error as Error).message
          if (clock.now() - wait.since >= retryTimeoutMs) {
            this.timedOut ??= wait
            throw error
          }
        }
        await sleepUnless(clock, backoffMs(backoff, attempt), signal, this.closed)
        if (recover !== undefined) await abortable(recover().catch(ignoreTransient), signal)
      }
    } finally {
      this.waits.delete(wait)
    }
  }

  close(): void {
    this.closing.abort(new LogletClosedError(`the client of ${this.name} is closed`, 'unknown'))
    for (const channel of this.channels.keys()) this.disconnect(channel)
  }

  private connectionAt(host: string, channel: Channel): Connection {
    this.closed.throwIfAborted()
    const connections = this.channels.get(channel) ?? new Map<string, Connection>()
    this.channels.set(channel, connections)
    const existing = connections.get(host)
    if (existing?.isUsable) return existing
    const connection = this.connect(host, this.address)
    connections.set(host, connection)
    return connection
  }

  /** Tries one host after another, without waiting long for any. */
  private async fromFirstHost<T>(work: (host: string) => Promise<T>): Promise<T> {
    const known = [...new Set([...this.liveHosts, ...this.address.hosts])]
    const first = this.rotation++ % known.length
    const attempts: Promise<T>[] = []
    const errors: unknown[] = []
    let isDone = false
    for (const host of [...known.slice(first), ...known.slice(0, first)]) {
      const attempt = work(host)
      attempts.push(attempt)
      const settled = attempt.then(
        () => (isDone = true),
        error => errors.push(error),
      )
      await withTimeout(this.clock, hedgeMs, settled, () => {})
      if (isDone) break
    }
    try {
      return await withTimeout(this.clock, anyNodeTimeoutMs, Promise.any(attempts), () => {
        throw new KafkaError(`${this.name} did not respond within ${anyNodeTimeoutMs} ms`)
      })
    } catch (error) {
      throw errors.find(each => !isTransient(each)) ?? errors[0] ?? error
    }
  }
}

function ignoreTransient(error: unknown): void {
  if (!isTransient(error)) throw error
}
