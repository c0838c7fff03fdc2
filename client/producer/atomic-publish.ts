// Atomic multi-record writes (protocol.md 3). A write waits for its topics' partition counts and for buffer space, and
// is then sent as a unit of a `publish`.
//
// Acks are in record order. Nothing is sent if the records do not fit in one frame.

import { abortable } from '../../wire/async/abortable.ts'
import { type Codec, compressBatch, encodeBatch, type RecordInput } from '../../wire/index.ts'
import { isMissingTopic, notSentError } from '../base/failures.ts'
import type { Ack } from '../base/records.ts'
import type { BatchingContext, PublishEntry } from './atomic-batches.ts'
import type { SendBatchOptions } from './producer-options.ts'
import type { Publisher } from './publish-merger.ts'
import type { SendWindow } from './send-window.ts'

export interface PublishContext extends BatchingContext {
  readonly window: SendWindow
  readonly acks: number
  /** Applied only to a single-record publish, which then needs to fit the limits only after compression. */
  readonly codec: Codec
  readonly deliveryTimeoutMs: number
  /**
   * Waits that the producer aborts when it closes. Each has its own controller, because Node warns of a leak when a
   * signal has more than ten listeners.
   */
  readonly waits: Set<AbortController>
  /** Resolves when all waits so far have ended. A write waits for it too, which keeps the writes in call order. */
  lastWait: Promise<void>
}

/** The memory of a waiting record besides its fields. */
const entryOverheadBytes = 128

export async function publishAtomically(
  context: PublishContext,
  publisher: Publisher,
  given: readonly PublishEntry[],
  { signal, expect, commit, ack }: SendBatchOptions,
): Promise<readonly Ack[]> {
  const { connection, metadata, window, waits, acks } = context
  const { clock } = connection
  const deadlineMs = clock.nowMs() + context.deliveryTimeoutMs
  const leftMs = (): number => Math.max(1, deadlineMs - clock.nowMs())
  const since = { divergence: connection.divergence }
  for (let hasReloaded = false; ; hasReloaded = true) {
    let entries = given
    const isCompressed = context.codec !== 'none' && given.length === 1
    // Load every topic, even with an explicit partition, so that missing topics are auto-created first.
    if (waits.size > 0 || isCompressed || given.some(({ topic }) => !metadata.partitions(topic))) {
      const wait = new AbortController()
      const [previous, own] = [context.lastWait, Promise.withResolvers<void>()]
      context.lastWait = previous.then(() => own.promise)
      waits.add(wait)
      try {
        const compressed = isCompressed
          ? compress(context, given[0] as PublishEntry)
          : Promise.resolve(given)
        const ready = [
          compressed,
          loadPartitions(context, given, leftMs(), wait),
          previous,
        ] as const
        ;[entries] = await abortable(Promise.all(ready), wait.signal, signal)
      } finally {
        waits.delete(wait)
        own.resolve()
      }
    }
    const bytes = sizeOf(entries)
    const records = { context, entries, bytes, hasExpect: Boolean(expect?.length) }
    const send = () => {
      window.reserve(bytes)
      const options = { signal, timeoutMs: leftMs(), since }
      return { result: publisher.run({ records, acks, expect, commit, ack }, options) }
    }
    const { result } = await window.admit(send, signal, Math.min(window.blockMs, leftMs()))
    try {
      return (await result).acks
    } catch (error) {
      if (!isMissingTopic(error)) throw error
      // The cache still had a deleted topic. Loading it again auto-creates it, as for a new producer.
      const { topic, autoCreate } = error.details
      metadata.updateFromError(String(topic), error)
      const isUnconditional = (expect ?? commit ?? ack) === undefined
      const isOwn = entries.some(entry => entry.topic === topic)
      if (hasReloaded || autoCreate !== true || !isUnconditional || !isOwn) throw error
    } finally {
      window.release(bytes)
    }
  }
}

async function compress(
  { codec, connection }: PublishContext,
  { topic, partition, record }: PublishEntry,
): Promise<readonly PublishEntry[]> {
  const plain = encodeBatch([record], { now: connection.clock.wallMs() })
  const batch = await compressBatch(plain, codec)
  return [{ topic, partition, record: { key: record.key ?? null, value: null }, batch }]
}

/** It counts a character as one byte. */
function sizeOf(entries: readonly PublishEntry[]): number {
  let bytes = 0
  for (const { record, batch } of entries)
    bytes += entryOverheadBytes + (batch?.length ?? fieldBytes(record))
  return bytes
}

function fieldBytes({ key, value, headers = [] }: RecordInput): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0)
  const pairs = Array.isArray(headers) ? headers : Object.entries(headers)
  for (const [name, field] of pairs as readonly (readonly [string, string | Uint8Array])[])
    bytes += name.length + field.length
  return bytes
}

function loadPartitions(
  { metadata, connection }: PublishContext,
  entries: readonly PublishEntry[],
  timeoutMs: number,
  wait: AbortController,
): Promise<unknown> {
  const topics = [...new Set(entries.map(entry => entry.topic))]
  const loaded = Promise.all(topics.map(topic => metadata.loadOrCreate(topic, { timeoutMs })))
  // The lookup may be shared with callers that have a longer timeout, so apply this caller's own.
  const cancel = connection.clock.schedule(timeoutMs, () => {
    const message = `timed out while looking up the partitions of ${topics.join(', ')}`
    wait.abort(notSentError(message, connection.lastError, connection.link !== undefined))
  })
  return abortable(loaded, wait.signal).finally(cancel)
}
