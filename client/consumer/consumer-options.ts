// Consumer options and their defaults. The names are Kafka's, in camelCase.

import { invalidRequest } from '../../wire/errors.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { errorOrSkip, type KnownOptions, noFilters } from '../base/check-options.ts'
import type { PartitionOffset } from '../base/positions.ts'
import { type TopicOrName, topicName, unwrapTopic } from '../base/topic.ts'
import { numberOption } from '../base/validate-number.ts'
import { type DecodeOptions, decodeOptionNames, type ReadableTopic } from '../reader/decoder.ts'
import type { OnInvalid, OnLost, ReadGap } from '../reader/read-options.ts'
import { checkDeadLetterTopic } from './dead-letter.ts'

/** The longest session timeout that brokers accept, in ms. */
const sessionTimeoutMsMax = 1_800_000
const rebalanceTimeoutMsMax = 3_600_000

/** The record of a failed attempt, and what happens to it. */
export interface ConsumerErrorInfo extends PartitionOffset {
  /** This member's attempts at the record so far. */
  readonly deliveryCount: number
  /**
   * `stopped` means that the consumer ends with an error, and that the record is delivered again at its next start.
   * `uncommitted` means that the automatic commit of `offset` has failed.
   */
  readonly outcome: 'retry' | 'deadLetter' | 'stopped' | 'uncommitted'
}

/** Options of {@link Client.consumer}. Either `topics` or `pattern` is required. */
export interface ConsumerOptions extends DecodeOptions {
  /** The consumer group to join. Its members share the partitions and the committed offsets. */
  readonly groupId: string
  /** The topics to consume, as names or typed topics. */
  readonly topics?: ReadableTopic | readonly ReadableTopic[]
  /**
   * Consumes topics whose whole name matches, including those created later but excluding this consumer's dead-letter
   * topics. Use RE2 syntax, or a RegExp without flags, backreferences or lookaround.
   */
  readonly pattern?: string | RegExp
  /** Enables static membership: a process that restarts with the same ID regains its partitions without a rebalance. */
  readonly groupInstanceId?: string | undefined
  /** The assignment strategy. Default: `sticky`, which balances partitions while moving as few as possible. */
  readonly assignor?: 'sticky' | 'range' | 'roundrobin' | undefined
  /** How long the member may be disconnected before the group removes it, in ms. Default: 45000. */
  readonly sessionTimeoutMs?: number | undefined
  /** How long in-flight work and listeners may take in a rebalance, in ms. Default: 300000. */
  readonly rebalanceTimeoutMs?: number | undefined
  /**
   * Where to start in a topic that existed before the group subscribed to it. Later topics are read from the beginning.
   * `beginning` and `end` are aliases of `earliest` and `latest`. Default: `latest`, as in Kafka.
   */
  readonly autoOffsetReset?: 'earliest' | 'latest' | 'error' | undefined
  /**
   * What to do if retention has deleted the record at the committed offset. Unlike in Kafka, this is separate from
   * {@link autoOffsetReset}, because it means that records were missed. Default: `error`.
   */
  readonly onTrimmed?: 'error' | 'skip' | undefined
  /** Commits processed offsets every {@link autoCommitIntervalMs}, on revocation and on close. Default: true. */
  readonly autoCommit?: boolean | undefined
  /** The auto-commit interval in ms. Default: 5000. */
  readonly autoCommitIntervalMs?: number | undefined
  /** The maximum number of bytes to buffer across all partitions. Default: 4 MiB. */
  readonly maxBytes?: number | undefined
  /**
   * What to do with a value that cannot be decoded. With `{ deadLetter }`, the record is copied unchanged to that topic
   * and counts as processed. Default: the `deadLetter` option of {@link Consumer.run} if set, otherwise `error`.
   */
  readonly onInvalid?: OnInvalid | { readonly deadLetter: TopicOrName } | undefined
  /** What to do with a corrupt batch. Default: `error`. */
  readonly onCorrupt?: 'error' | 'skip' | undefined
  /** What to do if the log has lost records. Default: as for `read`, continue only if the cause was a power failure. */
  readonly onLost?: OnLost | undefined
  /** Called for each range of offsets that the consumer skips. */
  readonly onGap?: ((gap: ReadGap) => void) | undefined
  /**
   * Emits `stalled` if a partition has records but delivers none for this long, in ms. A handler or a pause that lasts
   * this long causes a warning. Default: 30000.
   */
  readonly stalledAfterMs?: number | undefined
  /**
   * Called when a handler throws or an automatic commit fails, and for each record that is dead-lettered or stops the
   * consumer. Default: a rate-limited warning.
   */
  readonly onError?: ((error: unknown, info: ConsumerErrorInfo) => unknown) | undefined
}

export const consumerOptions: KnownOptions<ConsumerOptions> = {
  call: 'consumer',
  names: {
    groupId: true,
    topics: true,
    pattern: true,
    groupInstanceId: true,
    assignor: ['sticky', 'range', 'roundrobin'],
    sessionTimeoutMs: true,
    rebalanceTimeoutMs: true,
    autoOffsetReset: ['earliest', 'latest', 'error'],
    onTrimmed: errorOrSkip,
    autoCommit: [true, false],
    autoCommitIntervalMs: true,
    maxBytes: true,
    ...decodeOptionNames,
    onLost: errorOrSkip,
    onInvalid: errorOrSkip,
    onCorrupt: errorOrSkip,
    onGap: true,
    stalledAfterMs: true,
    onError: true,
  },
  unsupported: [noFilters, [/^(partitions?|until|asof)$/i, 'use client.read']],
  aliases: { frombeginning: "autoOffsetReset: 'earliest'", from: 'autoOffsetReset' },
}

export interface ConsumerSettings {
  readonly groupId: string
  readonly topics: readonly ReadableTopic[]
  readonly pattern: string | undefined
  readonly groupInstanceId: string | undefined
  readonly assignor: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** How long a commit or release may take, including reconnects. Default: `requestTimeoutMs`. */
  readonly commitTimeoutMs: number | undefined
  readonly autoOffsetReset: 'earliest' | 'latest' | 'error'
  readonly autoCommit: boolean
  readonly autoCommitIntervalMs: number
  readonly maxBytes: number
  readonly stalledAfterMs: number
  readonly onError?: ConsumerOptions['onError']
  readonly onInvalid: OnInvalid | { readonly deadLetter: string } | undefined
  readonly read: Pick<
    ConsumerOptions,
    'as' | 'keyAs' | 'onLost' | 'onTrimmed' | 'onCorrupt' | 'onGap'
  >
}

/** Validates options and applies defaults. @throws INVALID_REQUEST */
export function consumerSettings(o: ConsumerOptions, commitTimeoutMs?: number): ConsumerSettings {
  if (typeof o.groupId !== 'string' || o.groupId === '')
    throw invalidRequest('a consumer needs a groupId')
  const topics =
    o.topics === undefined ? [] : Array.isArray(o.topics) ? o.topics : [o.topics as ReadableTopic]
  if (topics.length === 0 && o.pattern === undefined)
    throw invalidRequest('a consumer needs topics or a pattern')
  const names = (topics as readonly ReadableTopic[]).map(topic => topicName(topic))
  const onInvalid =
    typeof o.onInvalid === 'object'
      ? { deadLetter: unwrapTopic(o.onInvalid.deadLetter) }
      : o.onInvalid
  if (typeof onInvalid === 'object') checkDeadLetterTopic(onInvalid.deadLetter, names)
  if (o.onError !== undefined && typeof o.onError !== 'function')
    throw invalidRequest('onError must be a function', { field: 'onError' })
  const { as, keyAs, onLost, onTrimmed, onCorrupt, onGap } = o
  return {
    groupId: o.groupId,
    commitTimeoutMs,
    topics: topics as readonly ReadableTopic[],
    pattern: patternOf(o.pattern),
    groupInstanceId: o.groupInstanceId,
    assignor: o.assignor ?? 'sticky',
    sessionTimeoutMs: numberOption(
      'sessionTimeoutMs',
      o.sessionTimeoutMs,
      45_000,
      0,
      sessionTimeoutMsMax,
    ),
    rebalanceTimeoutMs: numberOption(
      'rebalanceTimeoutMs',
      o.rebalanceTimeoutMs,
      300_000,
      0,
      rebalanceTimeoutMsMax,
    ),
    autoOffsetReset: o.autoOffsetReset ?? 'latest',
    autoCommit: o.autoCommit ?? true,
    autoCommitIntervalMs: numberOption('autoCommitIntervalMs', o.autoCommitIntervalMs, 5000, 1),
    maxBytes: numberOption('maxBytes', o.maxBytes, 4 << 20, 1),
    stalledAfterMs: numberOption('stalledAfterMs', o.stalledAfterMs, 30_000, 1),
    onError: o.onError,
    onInvalid,
    read: withoutUndefined({ as, keyAs, onLost, onTrimmed, onCorrupt, onGap }),
  }
}

function patternOf(pattern: string | RegExp | undefined): string | undefined {
  if (!(pattern instanceof RegExp)) return pattern
  if (pattern.flags !== '')
    throw invalidRequest(
      `pattern ${String(pattern)}: flags are not supported; use (?i) instead of the i flag`,
    )
  return pattern.source
}
