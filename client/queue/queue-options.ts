// Queue options and their defaults. The names are those of KIP-932, in camelCase.

import type { Backoff } from '../../wire/async/backoff.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { checkTopicName } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { errorOrSkip, type KnownOptions, noFilters } from '../base/check-options.ts'
import type { PartitionOffset } from '../base/positions.ts'
import { type TopicOrName, topicName, unwrapTopic } from '../base/topic.ts'
import { clampedOption, numberOption } from '../base/validate-number.ts'
import { checkDeadLetterTopic } from '../consumer/dead-letter.ts'
import { type DecodeOptions, decodeOptionNames, type ReadableTopic } from '../reader/decoder.ts'
import type { OnLost, ReadGap } from '../reader/read-options.ts'

/** The broker's limits on lock duration, redelivery delay and delivery count. */
export const recordLockDurationMsMax = 3_600_000
export const releaseDelayMsMax = 86_400_000
const deliveryCountLimitMax = 100
/** The broker's limit on records per fetch. */
export const recordsPerFetchMax = 2000
/** The broker's limit on the records that one request can list. */
export const concurrencyMax = 10_000
export const defaultBackoff: Backoff = { baseMs: 1000, maxMs: 60_000 }

/** The record of a failed attempt, and what happens to it. */
export interface QueueErrorInfo extends PartitionOffset {
  /** The id of a job that was added with one. */
  readonly id?: string
  /** The record's stored value. */
  readonly bytes: Uint8Array | null
  readonly deliveryCount: number
  /** `dropped` means that it is never delivered again, and that it has no dead letter. */
  readonly outcome: 'retry' | 'deadLetter' | 'dropped'
}

/** Options of {@link Client.queue}. */
export interface QueueOptions extends DecodeOptions {
  /** The share group to join. Its members share the records. */
  readonly group: string
  /**
   * The topics to consume, as names or typed topics. The queue waits for topics that do not exist yet, and reads those
   * from the beginning.
   */
  readonly topics: ReadableTopic | readonly ReadableTopic[]
  /** Where a new group starts: `earliest` (or `beginning`) or `latest` (or `end`). Default: `latest`. */
  readonly autoOffsetReset?: 'earliest' | 'latest' | undefined
  /**
   * How long a record stays locked after this process stops responding, in ms. While the process is alive, locks are
   * renewed automatically up to {@link maxProcessingMs}. Default: 30000.
   */
  readonly recordLockDurationMs?: number | undefined
  /**
   * How long the application may take for a record, in ms. Then its signal aborts, the attempt fails with `TIMEOUT`,
   * and {@link Queue.run} starts the next record. Default: 300000.
   */
  readonly maxProcessingMs?: number | undefined
  /** The number of delivery attempts after which a record is dead-lettered. Default: 5. */
  readonly deliveryCountLimit?: number | undefined
  /**
   * The topic for records that are rejected or reach the delivery limit. They are copied unchanged, atomically with
   * their acknowledgment. `false` drops them. Default: `__dlq.TOPIC`, which the broker creates and writes.
   */
  readonly deadLetter?: TopicOrName | false | undefined
  /**
   * The number of records to hold at a time, however slow the handlers are. Default: one per handler, plus those that
   * will start within about 50 ms or three round trips.
   */
  readonly maxRecords?: number | undefined
  /** The maximum size of one fetch in bytes. Default: 1 MiB. */
  readonly maxBytes?: number | undefined
  /**
   * How long acknowledgments are batched before they are sent, in ms. Default: no wait while none are in flight and the
   * broker responds quickly, and otherwise up to 2.
   */
  readonly ackLingerMs?: number | undefined
  /** What to do if the log has lost records. Default: warn and continue, or `'skip'` if `onGap` is set. */
  readonly onLost?: OnLost | undefined
  /**
   * Called for each gap of type `lost` that this member skips, and of type `trimmed` if retention has removed
   * unfinished records. Default: a warning.
   */
  readonly onGap?: ((gap: ReadGap) => void) | undefined
  /**
   * Called when a handler throws or times out, and for each record that is dead-lettered or dropped. Default: a
   * rate-limited warning.
   */
  readonly onError?: ((error: unknown, info: QueueErrorInfo) => unknown) | undefined
}

export const queueOptions: KnownOptions<QueueOptions> = {
  call: 'queue',
  names: {
    group: true,
    topics: true,
    autoOffsetReset: ['earliest', 'latest'],
    recordLockDurationMs: true,
    maxProcessingMs: true,
    deliveryCountLimit: true,
    deadLetter: true,
    maxRecords: true,
    maxBytes: true,
    ackLingerMs: true,
    ...decodeOptionNames,
    onLost: errorOrSkip,
    onGap: true,
    onError: true,
  },
  unsupported: [noFilters],
  aliases: {
    frombeginning: "autoOffsetReset: 'earliest'",
    from: 'autoOffsetReset',
    groupid: 'group',
  },
}

export interface QueueRunOptions {
  /** The maximum number of handlers running in parallel. Default: 1. */
  readonly concurrency?: number | undefined
  /**
   * The redelivery delay after a handler fails. It starts at `backoffMs` (default 1000) and doubles with each delivery,
   * up to `maxBackoffMs` (default 60000). `attempts` is another way to set `deliveryCountLimit`.
   */
  readonly retry?:
    | {
        readonly attempts?: number
        readonly backoffMs?: number
        readonly maxBackoffMs?: number
      }
    | undefined
}

export const queueRunOptions: KnownOptions<QueueRunOptions> = {
  call: 'queue.run',
  names: { concurrency: true, retry: true },
  aliases: { retries: 'retry' },
}

export interface QueueSettings {
  readonly group: string
  readonly topics: readonly ReadableTopic[]
  readonly autoOffsetReset: 'earliest' | 'latest'
  readonly recordLockDurationMs: number
  readonly maxProcessingMs: number
  readonly deliveryCountLimit: number
  /** False if `deliveryCountLimit` is the default. */
  readonly hasDeliveryCountLimit: boolean
  /** Undefined for the default topic. */
  readonly deadLetter: string | false | undefined
  readonly maxRecords: number | undefined
  readonly maxBytes: number
  readonly ackLingerMs: number | undefined
  readonly decode: DecodeOptions
  readonly onLost: OnLost | undefined
  readonly onGap: QueueOptions['onGap']
  readonly onError: QueueOptions['onError']
}

/** Validates options and applies defaults. @throws INVALID_REQUEST, INVALID_TOPIC_NAME */
export function queueSettings(o: QueueOptions): QueueSettings {
  if (typeof o.group !== 'string' || o.group === '') throw invalidRequest('a queue needs a group')
  const topics = (Array.isArray(o.topics) ? o.topics : [o.topics]) as readonly ReadableTopic[]
  if (topics.length === 0) throw invalidRequest('a queue needs topics')
  const names = topics.map(topic => topicName(topic))
  for (const name of names) checkTopicName(name)
  const deadLetter = o.deadLetter === false ? false : unwrapTopic(o.deadLetter)
  if (deadLetter !== undefined && deadLetter !== false) checkDeadLetterTopic(deadLetter, names)
  if (o.onError !== undefined && typeof o.onError !== 'function') {
    throw invalidRequest('onError must be a function', { field: 'onError' })
  }
  return {
    group: o.group,
    topics,
    autoOffsetReset: o.autoOffsetReset ?? 'latest',
    recordLockDurationMs: numberOption(
      'recordLockDurationMs',
      o.recordLockDurationMs,
      30_000,
      100,
      recordLockDurationMsMax,
    ),
    maxProcessingMs: numberOption('maxProcessingMs', o.maxProcessingMs, 300_000, 1),
    deliveryCountLimit: numberOption(
      'deliveryCountLimit',
      o.deliveryCountLimit,
      5,
      1,
      deliveryCountLimitMax,
    ),
    hasDeliveryCountLimit: o.deliveryCountLimit !== undefined,
    deadLetter,
    maxRecords:
      o.maxRecords === undefined
        ? undefined
        : numberOption('maxRecords', o.maxRecords, 1, 1, Number.MAX_SAFE_INTEGER),
    maxBytes: numberOption('maxBytes', o.maxBytes, 1 << 20, 1, Number.MAX_SAFE_INTEGER),
    ackLingerMs:
      o.ackLingerMs === undefined ? undefined : numberOption('ackLingerMs', o.ackLingerMs, 0, 0),
    decode: { ...(o.as && { as: o.as }), ...(o.keyAs && { keyAs: o.keyAs }) },
    onLost: o.onLost ?? (o.onGap ? 'skip' : undefined),
    onGap: o.onGap,
    onError: o.onError,
  }
}

export interface RunSettings {
  readonly settings: QueueSettings
  /** Undefined for a `for await` loop. */
  readonly concurrency: number | undefined
  readonly backoff: Backoff
}

/** Validates the options of `run` and applies defaults. @throws INVALID_REQUEST */
export function runSettings(
  settings: QueueSettings,
  { concurrency, retry }: QueueRunOptions,
): RunSettings {
  const baseMs = numberOption('backoffMs', retry?.backoffMs, defaultBackoff.baseMs, 0)
  const maxMs = numberOption('maxBackoffMs', retry?.maxBackoffMs, defaultBackoff.maxMs, 0)
  const limit = settings.deliveryCountLimit
  const attempts = numberOption('attempts', retry?.attempts, limit, 1, deliveryCountLimitMax)
  if (settings.hasDeliveryCountLimit && attempts !== limit) {
    throw invalidRequest(
      `retry.attempts is ${attempts}, but deliveryCountLimit is ${limit}: set only one of them`,
      { field: 'attempts' },
    )
  }
  const { maxRecords = Infinity } = settings
  if (maxRecords < (concurrency ?? 1))
    warnOnce(
      'queue.run',
      'maxRecords',
      () => `maxRecords limits the concurrency to ${maxRecords}: raise or remove it`,
    )
  return {
    settings: { ...settings, deliveryCountLimit: attempts },
    concurrency: Math.min(
      Math.floor(clampedOption('concurrency', concurrency, 1, 1)),
      concurrencyMax,
    ),
    backoff: { baseMs, maxMs: Math.min(maxMs, releaseDelayMsMax) },
  }
}
