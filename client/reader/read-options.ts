// Reader options and their defaults.

import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { errorOrSkip, type KnownOptions } from '../base/check-options.ts'
import {
  isResumeToken,
  parseResumeToken,
  type TopicPartition,
  timelineKey,
} from '../base/positions.ts'
import { type OffsetSpec, toWirePosition } from '../base/start-position.ts'
import { nonNegativeInteger, numberOption } from '../base/validate-number.ts'
import { type DecodeOptions, decodeOptionNames } from './decoder.ts'
import type { ReadRecord } from './read-record.ts'

/** The default buffer limit of a fast reader. */
const readAheadBytesMax = 4 << 20

/** Where to start reading: an {@link OffsetSpec}, which applies to each partition, or a resume token. */
export type ReadFrom = OffsetSpec | (string & {})

/** A range of offsets `[offset, next)` that has no readable records. `type` gives the reason. */
export interface ReadGap extends TopicPartition {
  readonly type: 'trimmed' | 'compacted' | 'aborted' | 'lost' | 'corrupt'
  readonly offset: number
  readonly next: number
  /** Present if the records were `lost` in a power failure on a log with `sync=`, or when a mirror was promoted. */
  readonly cause?: 'power-cut'
}

/** Whether to stop at lost records or to skip them. */
export type OnLost = 'error' | 'skip'

/** The records that the broker sends: those that meet all conditions. Strings are compared as UTF-8. */
export interface ReadFilter {
  /** Only records with this key. */
  readonly key?: string | Uint8Array
  /** Only records whose key starts with this. */
  readonly keyPrefix?: string | Uint8Array
  /** Only records with these header values. A repeated header counts with its last value. */
  readonly headers?: Readonly<Record<string, string | Uint8Array>>
}

/** Options of {@link Client.read}. With a filter, `from: { last }` and `limit` count the matching records. */
export interface ReadOptions extends DecodeOptions, ReadFilter {
  /** Reads only this partition. Default: all partitions. */
  readonly partition?: number
  /** Where to start. Default: `'end'` (new records only), or `'beginning'` with `until` or `asOf`. */
  readonly from?: ReadFrom | undefined
  /**
   * Reads the topics as they were at this log position (see {@link Client.snapshot}): exactly the records that took
   * effect before it. Transactions that were open at that point count as aborted. If compaction has since removed
   * records, the gaps are handled according to `onTrimmed`. Implies `until: 'end'`.
   */
  readonly asOf?: number | undefined
  /**
   * With `'end'`, stops at each partition's end as of when reading began. With an offset, also stops before that
   * offset, from which `from: { last: N }` then counts back. Default: waits for new records.
   */
  readonly until?: 'end' | number | undefined
  /** Stops after this many records, of all partitions together. */
  readonly limit?: number | undefined
  /**
   * The maximum number of bytes to buffer across all partitions. Default: 1 MiB, growing to 4 MiB while the application
   * keeps up.
   */
  readonly maxBytes?: number | undefined
  /** Aborts the read. The iteration then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
  /** What to do if retention deleted unread records. Default: `'error'`, or `'skip'` if `onGap` is set. */
  readonly onTrimmed?: 'error' | 'skip' | undefined
  /**
   * What to do if the log has lost records. Default: warn and continue after a power failure on a log with `sync=`, and
   * `'error'` after any other loss, such as disk corruption. If `onGap` is set, the default is `'skip'`.
   */
  readonly onLost?: OnLost | undefined
  /** What to do with a corrupt batch. Default: `'error'`. */
  readonly onCorrupt?: 'error' | 'skip' | undefined
  /**
   * What to do with a value that the typed topic's codec or the JSON parser rejects. A function receives the record as
   * bytes, and reading continues once it resolves. Default: `'error'`.
   */
  readonly onInvalid?: OnInvalid | undefined
  /**
   * Called for each gap, possibly before the records that precede it are delivered. With this set, lost and trimmed
   * records end the read only if `onLost` or `onTrimmed` is explicitly `'error'`.
   */
  readonly onGap?: ((gap: ReadGap) => void) | undefined
  /**
   * Called when a partition is temporarily unreadable, for example with LOG_UNAVAILABLE when too few nodes respond. The
   * reader keeps retrying with backoff and resumes where it left off. Abort it to give up.
   */
  readonly onRetry?: ((retry: ReadRetry) => void) | undefined
}

export const readOptions: KnownOptions<ReadOptions> = {
  call: 'read',
  names: {
    partition: true,
    from: true,
    asOf: true,
    until: true,
    limit: true,
    maxBytes: true,
    signal: true,
    key: true,
    keyPrefix: true,
    headers: true,
    ...decodeOptionNames,
    onLost: errorOrSkip,
    onTrimmed: errorOrSkip,
    onCorrupt: errorOrSkip,
    onInvalid: errorOrSkip,
    onGap: true,
    onRetry: true,
  },
  selectors: ['key', 'keyPrefix', 'headers', 'partition'],
  aliases: {
    autooffsetreset: 'from',
    offset: 'from',
    since: 'from',
    start: 'from',
    to: 'until',
    end: 'until',
  },
  unsupported: [
    [/^(keys?|(key)?prefix|filter|where|match|headers?)$/i, 'use key, keyPrefix or headers'],
    [/^frombeginning$/i, "use from: 'beginning'"],
    [/^(last|tail)$/i, 'use from: { last: N }'],
    [/^(after|timestamp|resumetoken)$/i, 'use from'],
    [/^(count|max(records|messages))$/i, 'use limit, or batches({ maxRecords })'],
    [/^group(id)?$/i, 'use client.consumer or client.queue'],
  ],
}

/** What to do with a record that cannot be decoded. */
export type OnInvalid =
  'error' | 'skip' | ((record: ReadRecord<Uint8Array, Uint8Array>, error: LogloomError) => unknown)

/** A partition that is temporarily unreadable, and the reason. */
export interface ReadRetry extends TopicPartition {
  readonly error: LogloomError
}

/** A start position (protocol.md 6.1), or the positions from a resume token. */
export type Start =
  | {
      readonly from: unknown
      readonly positions?: undefined
      readonly topicIds?: undefined
      readonly timeline?: undefined
    }
  | {
      readonly positions: ReadonlyMap<string, unknown>
      readonly topicIds?: ReadonlyMap<string, number>
      readonly timeline?: string
    }

export interface ReadSettings {
  readonly topics: readonly string[]
  readonly partition: number | undefined
  readonly start: Start
  /** Whether it stops at the end or at `until`, instead of waiting. */
  readonly untilEnd: boolean
  readonly until: number | undefined
  readonly limit: number | undefined
  readonly asOf: number | undefined
  readonly filter: ReadFilter | undefined
  /** The buffer limit across all partitions. */
  readonly maxBytes: number
  /** The limit while the application keeps up. */
  readonly fastMaxBytes: number
  readonly onTrimmed: 'error' | 'skip'
  readonly onLost: OnLost | undefined
  readonly onCorrupt: 'error' | 'skip'
  readonly onInvalid: OnInvalid
  readonly onGap: (gap: ReadGap) => void
  readonly onRetry: (retry: ReadRetry) => void
}

/** Validates options and applies defaults. @throws INVALID_REQUEST */
export function readSettings(topics: readonly string[], o: ReadOptions): ReadSettings {
  if (topics.length === 0) throw invalidRequest('read needs at least one topic')
  const { asOf, key, keyPrefix, headers } = o
  const filter = withoutUndefined({ key, keyPrefix, headers })
  if (asOf !== undefined && !(Number.isSafeInteger(asOf) && asOf >= 0))
    throw invalidRequest(`asOf ${String(asOf)}: a log position must be an integer ≥ 0`)
  if (typeof o.until === 'string' && o.until !== 'end')
    throw invalidRequest(`read: until must be "end" or an offset, not ${JSON.stringify(o.until)}`, {
      field: 'until',
    })
  const until = o.until === 'end' ? undefined : optionalInteger('until', o.until)
  const isBounded = asOf !== undefined || until !== undefined || o.until === 'end'
  const maxBytes = numberOption('maxBytes', o.maxBytes, 1 << 20, 1)
  return {
    topics: [...new Set(topics)],
    partition: o.partition,
    start: startOf(o.from ?? (isBounded ? 'beginning' : 'end')),
    untilEnd: isBounded,
    until,
    limit: optionalInteger('limit', o.limit),
    asOf,
    filter: Object.keys(filter).length > 0 ? filter : undefined,
    maxBytes,
    fastMaxBytes: o.maxBytes === undefined ? readAheadBytesMax : maxBytes,
    onTrimmed: o.onTrimmed ?? (o.onGap ? 'skip' : 'error'),
    onLost: o.onLost ?? (o.onGap ? 'skip' : undefined),
    onCorrupt: o.onCorrupt ?? 'error',
    onInvalid: o.onInvalid ?? 'error',
    onGap: o.onGap ?? (() => {}),
    onRetry: o.onRetry ?? (() => {}),
  }
}

function optionalInteger(name: string, value: unknown): number | undefined {
  return value === undefined || value === null ? undefined : nonNegativeInteger(name, value)
}

function startOf(given: ReadFrom): Start {
  const from = toWirePosition('from', given)
  if (typeof from !== 'string' || from === 'beginning' || from === 'end') return { from }
  if (!isResumeToken(from)) {
    const known = `'beginning', 'end', an offset, { timestamp }, { last } or a resume token`
    throw invalidRequest(`from must be ${known}, not ${JSON.stringify(from)}`)
  }
  const positions = new Map<string, number>()
  const topicIds = new Map<string, number>()
  for (const { topic, partition, next, topicId } of parseResumeToken(from)) {
    positions.set(`${topic}-${partition}`, next)
    if (topicId !== undefined) topicIds.set(topic, topicId)
  }
  return { positions, topicIds, timeline: from.split(timelineKey).slice(1).join('.') }
}

/** Where to start in a partition. One that is not in the token was added later, so it is read from the beginning. */
export function startOfPartition(start: Start, topic: string, partition: number): unknown {
  if (!start.positions) return start.from
  return start.positions.get(`${topic}-${partition}`) ?? 'beginning'
}
