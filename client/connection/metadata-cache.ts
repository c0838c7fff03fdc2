// Caches each topic's partition count and maximum batch size.
//
// Concurrent lookups of a topic share one request. For producers, a missing topic is auto-created if the broker allows
// it; otherwise they get UNKNOWN_TOPIC. An entry is dropped when an error shows that it is stale. Only the
// latest entries that no producer retains are kept.

import { type Frame, type LogloomError, wireLimits } from '../../wire/index.ts'
import { isMissingTopic, isTransient } from '../base/failures.ts'
import type { CallOptions, Connection } from './connection.ts'
import { isPartitionCount, partitionCount } from './validate-response.ts'

const unretainedTopicsMax = 256

export class MetadataCache {
  readonly #connection: Connection
  readonly #create: ((topic: string) => Promise<void>) | undefined
  readonly #counts = new Map<string, number>()
  /** The largest batch that each topic accepts, if the broker reported it. */
  readonly #bytesMax = new Map<string, number>()
  readonly #pending = new Map<string, Promise<number>>()
  /** The number of producers that have a route for each topic. */
  readonly #retained = new Map<string, number>()
  /** The other topics that may have an entry, oldest first. */
  readonly #unretained = new Set<string>()
  /** The topics that it knew before a divergence. The log may have lost them. */
  readonly #outdated = new Set<string>()

  /** `create` replaces the broker's auto-creation of missing topics. */
  constructor(connection: Connection, create?: (topic: string) => Promise<void>) {
    this.#connection = connection
    this.#create = create
    connection.onLink(link => {
      if (!link?.divergence) return
      for (const topic of this.#counts.keys()) this.#outdated.add(topic)
      this.#counts.clear()
    })
  }

  /** Creates a topic again if the log has lost it. @returns whether the write that got this error can be resent */
  async recreate(error: LogloomError): Promise<boolean> {
    const topic = String(error.details['topic'])
    if (!this.#outdated.has(topic) || error.details['decided']) return false
    this.#counts.delete(topic)
    // If it cannot be created, the write fails with its own error.
    const loaded = this.loadOrCreate(topic, { timeoutMs: this.#connection.requestTimeoutMs })
    return loaded.then(() => true, isTransient)
  }

  get usesAutoCreation(): boolean {
    return this.#create === undefined
  }

  /** Keeps the topic's entry from being evicted until a matching {@link release}. */
  retain(topic: string): void {
    this.#retained.set(topic, (this.#retained.get(topic) ?? 0) + 1)
    this.#unretained.delete(topic)
  }

  release(topic: string): void {
    const count = (this.#retained.get(topic) ?? 0) - 1
    if (count > 0) this.#retained.set(topic, count)
    else this.#retained.delete(topic)
    this.#trackForEviction(topic)
  }

  /** The number of partitions, if known. */
  partitions(topic: string): number | undefined {
    return this.#counts.get(topic)
  }

  /** The topic's last known maximum batch size in bytes. */
  batchBytesMax(topic: string): number {
    return Math.min(this.#bytesMax.get(topic) ?? this.defaultBatchBytesMax, this.anyBatchBytesMax)
  }

  get defaultBatchBytesMax(): number {
    return this.#connection.limits?.batchBytesMax ?? wireLimits.batchBytesMax
  }

  /** The largest batch that the broker accepts for any topic. */
  get anyBatchBytesMax(): number {
    // Between two links the limit is unknown, and the next broker enforces its own.
    return this.#connection.limits?.topicBatchBytesMax ?? wireLimits.topicBatchBytesMax
  }

  /** Returns the partition count, fetching it or auto-creating the topic if needed. @throws UNKNOWN_TOPIC, TIMEOUT */
  async loadOrCreate(topic: string, o: { readonly timeoutMs: number }): Promise<number> {
    const { clock } = this.#connection
    const deadlineMs = clock.nowMs() + o.timeoutMs
    for (;;) {
      const counts = this.#counts.get(topic)
      if (counts !== undefined) return counts
      const pending = this.#pending.get(topic)
      const leftMs = deadlineMs - clock.nowMs()
      if (!pending) return this.#fetch(topic, { timeoutMs: Math.max(1, leftMs) })
      try {
        return await pending
      } catch (error) {
        // The caller that started the shared request may have had a shorter timeout.
        if (!isTransient(error) || leftMs <= 0) throw error
      }
    }
  }

  /** Like {@link loadOrCreate}, without creating the topic. @throws UNKNOWN_TOPIC, TIMEOUT */
  async load(topic: string): Promise<void> {
    if (this.#counts.has(topic)) return
    this.#store(topic, await this.#connection.call('describeTopic', { topic, brief: true }))
  }

  #fetch(topic: string, o: { readonly timeoutMs: number }): Promise<number> {
    const pending = this.#describeOrCreate(topic, o)
      .then(response => this.#store(topic, response))
      .finally(() => this.#pending.delete(topic))
    this.#pending.set(topic, pending)
    return pending
  }

  /** Takes note of a count that a reader has loaded. It may be stale, and a partition count never decreases. */
  observePartitions(topic: string, partitions: number): void {
    if (partitions > (this.#counts.get(topic) ?? 0)) this.#setCount(topic, partitions)
  }

  /** Updates or drops an entry that an error has shown to be stale. */
  updateFromError(topic: string, error: LogloomError): void {
    const { partitions } = error.details
    if (error.code === 'STALE_PARTITIONS' && isPartitionCount(partitions))
      this.#setCount(topic, partitions)
    if (error.code === 'UNKNOWN_TOPIC' || error.code === 'UNKNOWN_PARTITION') {
      this.#counts.delete(topic)
      this.#bytesMax.delete(topic)
    }
    // The limit for the key or value of a table's record says nothing about batches.
    if (error.code === 'MESSAGE_TOO_LARGE' && error.details['record'] === undefined)
      this.#setBytesMax(topic, error.details['limit'])
  }

  #store(topic: string, response: Frame): number {
    const partitions = partitionCount(response)
    this.#setCount(topic, partitions)
    this.#setBytesMax(topic, messageBytesOf(response))
    return partitions
  }

  #setBytesMax(topic: string, bytes: unknown): void {
    const bytesMax = Number(bytes ?? Number.NaN)
    if (bytesMax > 0) this.#bytesMax.set(topic, bytesMax)
    this.#trackForEviction(topic)
  }

  #setCount(topic: string, partitions: number): void {
    this.#counts.set(topic, partitions)
    this.#trackForEviction(topic)
  }

  #trackForEviction(topic: string): void {
    if (!this.#retained.has(topic)) this.#unretained.add(topic)
    for (const oldest of this.#unretained) {
      if (this.#unretained.size <= unretainedTopicsMax) return
      this.#unretained.delete(oldest)
      this.#outdated.delete(oldest)
      this.#counts.delete(oldest)
      this.#bytesMax.delete(oldest)
    }
  }

  async #describeOrCreate(topic: string, o: CallOptions): Promise<Frame> {
    try {
      return await this.#connection.call('describeTopic', { topic, brief: true }, o)
    } catch (error) {
      if (isMissingTopic(error) && this.#create !== undefined) {
        await this.#create(topic)
        return this.#connection.call('describeTopic', { topic, brief: true }, o)
      }
      if (!isMissingTopic(error) || error.details['autoCreate'] !== true) throw error
      return this.#connection.call('createTopic', { topic, ifNotExists: true }, o)
    }
  }
}

/** The `max.message.bytes` in a `describeTopic` response, or NaN. */
export function messageBytesOf(response: Frame): number {
  const config = response['config'] as { readonly [key: string]: unknown } | null | undefined
  return Number(config?.['max.message.bytes'] ?? Number.NaN)
}
