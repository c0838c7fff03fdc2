// Stores the rows of rows.ts, and keeps what is derived from them: the expiry index and each topic's counters.
//
// Only a small cache, and the counters and two times per topic, are in memory, so the heap does not grow with the
// number of jobs.

import { type KeyRange, rangeOfPrefix } from '../../../../wire/bytes/key-range.ts'
import { type Frame, packFrame, packFrameView } from '../../../../wire/frames/frame.ts'
import { latin1Bytes, latin1Of } from '../../../core/batches/latin1.ts'
import type { ApplicationHost, Rows } from '../../../core/state/application.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import {
  type Counters,
  expiryKey,
  parseDueKey,
  type ResolvedRange,
  sectionKey,
  sections,
  timeOfKey,
} from './rows.ts'

export type StoredRow = readonly [key: Buffer, value: Uint8Array]

/** Called inside apply, before a row changes. `key` is Latin-1, or undefined if all rows of the topic go. */
export type RowListener = (topicId: number, key?: string, old?: Uint8Array) => void

export interface ScanRange extends KeyRange {
  readonly reverse?: boolean
}

interface DecodedRow {
  readonly value: Uint8Array
  readonly row: Frame
}

/** What a row costs beyond its key and value, including its entry in the expiry index. */
export const rowOverheadBytes = 32

const noCounters: Readonly<Counters> = {
  bytes: 0,
  scheduled: 0,
  cancelled: 0,
  resolved: 0,
  nextSequence: 0,
}
const noValue = new Uint8Array(0)
const prefixBytes = 5
const cachedRowsMax = 512
const cachedRowBytesMax = 1024

export class JobStore {
  /** The sum of all topics' `Counters.bytes`. */
  bytes = 0
  readonly listeners = new Set<RowListener>()
  private readonly host: ApplicationHost
  private readonly rows: Rows
  /** Recent reads, because a request and its command read a row up to three times. Null if there is no row. */
  private readonly cache = new Map<string, DecodedRow | null>()
  private readonly byTopic = new Map<number, Counters>()
  private readonly changed = new Set<number>()
  /** For the two sections that are ordered by time, each topic's first time, if it is known. */
  private readonly firstTimes = new Map<number, Map<number, number>>([
    [sections.due, new Map()],
    [sections.expiry, new Map()],
  ])

  constructor(host: ApplicationHost) {
    const { rows } = host
    this.host = host
    this.rows = rows
    for (const [key, value] of rows.range({ ...rangeOfPrefix(Buffer.of(0)), limit: Infinity })) {
      const counters = unpackTrusted(value) as Counters
      this.byTopic.set(Buffer.from(key).readUInt32BE(1), counters)
      this.bytes += counters.bytes
    }
  }

  /** The topics that have had rows. */
  topicIds(): Iterable<number> {
    return this.byTopic.keys()
  }

  get isEmpty(): boolean {
    return this.bytes === 0 && [...this.byTopic.values()].every(({ skipped }) => !skipped)
  }

  counters(topicId: number): Readonly<Counters> {
    return this.byTopic.get(topicId) ?? noCounters
  }

  /** The earliest due time or expiry time of a topic; Infinity if there is none. */
  firstTime(topicId: number, section: typeof sections.due | typeof sections.expiry): number {
    const known = this.firstTimes.get(section) as Map<number, number>
    let time = known.get(topicId)
    if (time === undefined) {
      const [first] = this.scan(topicId, rangeOfPrefix(sectionKey(section)), 1)
      time = first === undefined ? Infinity : timeOfKey(first[0])
      known.set(topicId, time)
    }
    return time
  }

  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the key decides the row's type
  get<Row extends Frame>(topicId: number, key: Buffer | string): Row | undefined {
    return this.read(textKey(topicId, toText(key)))?.row as Row | undefined
  }

  /** Without `to`, the range ends with the topic's rows. */
  scan(topicId: number, { from, to, reverse }: ScanRange, limit: number): readonly StoredRow[] {
    const end = to === undefined ? topicKey(1, topicId + 1) : fullKey(topicId, to)
    return this.rows
      .range({ from: fullKey(topicId, from), to: end, reverse, limit })
      .map(([key, value]) => [Buffer.from(key.subarray(prefixBytes)), value])
  }

  /** Replaces the row, or deletes it if `row` is undefined. Call {@link flush} at the end of the command. */
  set(topicId: number, rowKey: Buffer | string, row: Frame | undefined): void {
    const key = toText(rowKey)
    const stored = textKey(topicId, key)
    const old = this.read(stored)
    if (old === undefined && row === undefined) return
    for (const listener of this.listeners) listener(topicId, key, old?.value)
    this.cache.delete(stored)
    const oldRow = old?.row ?? {}
    if (old !== undefined) this.account(topicId, key, old.value.length, oldRow, -1)
    if (oldRow['expiresAt'] !== row?.['expiresAt']) {
      this.indexExpiry(topicId, key, oldRow['expiresAt'], -1)
      this.indexExpiry(topicId, key, row?.['expiresAt'], 1)
    }
    if (row === undefined) {
      this.rows.delete(stored)
      return
    }
    // Each add with an id writes such a row. The encoding of older kinds is part of their state hash.
    const value =
      row['keptUntil'] !== undefined && row['progress'] === undefined
        ? packFrameView(row)
        : packFrame(row)
    this.put(stored, value)
    this.account(topicId, key, value.length, row, 1)
  }

  /** A sequence that none of the topic's schedules has. */
  nextSequence(topicId: number): number {
    return this.mutableCounters(topicId).nextSequence++
  }

  /** Tells the existing schedules from later ones. */
  markJump(): void {
    for (const [topicId, { nextSequence }] of [...this.byTopic].sort(([a], [b]) => a - b)) {
      this.mutableCounters(topicId).sequenceAtJump = nextSequence
    }
    this.flush()
  }

  /** Writes the counters that have changed. */
  flush(): void {
    for (const topicId of this.changed)
      this.rows.put(topicKey(0, topicId), packFrame(this.counters(topicId)))
    this.changed.clear()
  }

  /** Deletes all rows of a topic, in constant time. */
  drop(topicId: number): void {
    if (!this.byTopic.has(topicId)) return
    for (const listener of this.listeners) listener(topicId)
    this.bytes -= this.counters(topicId).bytes
    this.byTopic.delete(topicId)
    this.cache.clear()
    for (const known of this.firstTimes.values()) known.delete(topicId)
    this.rows.delete(topicKey(0, topicId))
    this.rows.deleteRange(rangeOfPrefix(topicKey(1, topicId)))
  }

  private read(key: string): DecodedRow | undefined {
    const cached = this.cache.get(key)
    if (cached !== undefined) return cached ?? undefined
    const value = this.rows.get(key)
    const decoded = value && { value, row: unpackTrusted(value) }
    if (this.cache.size >= cachedRowsMax) this.cache.clear()
    if ((value?.length ?? 0) <= cachedRowBytesMax) this.cache.set(key, decoded ?? null)
    return decoded
  }

  /** A key that is given as text is cheaper, but has another state hash. */
  private put(key: string, value: Uint8Array): void {
    this.rows.put(this.host.flags().hashesJobKeysAsText ? key : latin1Bytes(key), value)
  }

  private account(
    topicId: number,
    key: string,
    valueBytes: number,
    row: Frame,
    sign: 1 | -1,
  ): void {
    const counters = this.mutableCounters(topicId)
    const section = key.charCodeAt(0)
    if (section === sections.skipped) {
      counters.skipped = (counters.skipped ?? 0) + sign
      return
    }
    const bytes = sign * (rowOverheadBytes + key.length + valueBytes)
    counters.bytes += bytes
    this.bytes += bytes
    if (section === sections.due) {
      const { dueAt, sequence } = parseDueKey(latin1Bytes(key))
      counters.scheduled += sign
      // A restore brings its own sequences.
      counters.nextSequence = Math.max(counters.nextSequence, sequence + 1)
      this.timeChanged(topicId, section, dueAt, sign)
    } else if (section === sections.cancelled) {
      counters.cancelled += sign
      if (row['wasRunning'] === true)
        counters.cancelledRunning = (counters.cancelledRunning ?? 0) + sign
    } else if (section === sections.ids && row['keptUntil'] !== undefined) {
      counters.unindexed = (counters.unindexed ?? 0) + sign
    } else if (section === sections.resolved) {
      const { from, to } = row as ResolvedRange
      counters.resolved += sign * (to - from)
    }
  }

  private indexExpiry(topicId: number, key: string, expiresAt: unknown, sign: 1 | -1): void {
    if (typeof expiresAt !== 'number') return
    const indexKey = textKey(topicId, latin1Of(expiryKey(expiresAt)) + key)
    if (sign > 0) this.put(indexKey, noValue)
    else this.rows.delete(indexKey)
    this.timeChanged(topicId, sections.expiry, expiresAt, sign)
  }

  private timeChanged(topicId: number, section: number, time: number, sign: 1 | -1): void {
    const known = this.firstTimes.get(section) as Map<number, number>
    const first = known.get(topicId)
    if (first === undefined || time > first) return
    if (sign > 0) known.set(topicId, time)
    else known.delete(topicId)
  }

  private mutableCounters(topicId: number): Counters {
    const counters = this.byTopic.get(topicId) ?? { ...noCounters }
    this.byTopic.set(topicId, counters)
    this.changed.add(topicId)
    return counters
  }
}

function topicKey(kind: number, topicId: number, more = 0): Buffer {
  const key = Buffer.allocUnsafe(prefixBytes + more)
  key[0] = kind
  key.writeUInt32BE(topicId, 1)
  return key
}

/** Like {@link fullKey}, with one character per byte. */
const textKey = (id: number, key: string): string =>
  String.fromCharCode(1, id >>> 24, (id >>> 16) & 255, (id >>> 8) & 255, id & 255) + key

const toText = (key: Buffer | string): string => (typeof key === 'string' ? key : latin1Of(key))

function fullKey(topicId: number, key: Uint8Array): Buffer {
  const full = topicKey(1, topicId, key.length)
  full.set(key, prefixBytes)
  return full
}
