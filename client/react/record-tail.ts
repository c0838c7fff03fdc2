// Fills a `RecordWindow`: with the last records of a topic, then with new ones, and on request with older pages.
//
// The last records are a read of their own, because only its end tells an empty topic from one that is still loading.
// Records that cannot be read become gaps, so that one bad value does not stop the app for every user.
//
// After a disconnect, or when it falls behind, it skips the records that the window would drop anyway.

import type { LogloomError } from '../../wire/index.ts'
import { asLogloomError, ifMissing } from '../base/failures.ts'
import { formatResumeToken, type Position, parseResumeToken } from '../base/positions.ts'
import type { Topic } from '../base/topic.ts'
import type { ClientStatus } from '../connection/status.ts'
import type { ReadAs, ReadableTopic } from '../reader/decoder.ts'
import type { ReadFilter, ReadOptions } from '../reader/read-options.ts'
import type { ReadRecord } from '../reader/read-record.ts'
import type { Reader } from '../reader/reader.ts'
import { type OffsetRange, type Page, type RecordGap, RecordWindow } from './record-window.ts'
import type { LoadState, SourceContext } from './subscription.ts'

export interface RecordsState<V> extends LoadState {
  /** Oldest first. Partitions are merged by timestamp, and each keeps its offset order. */
  readonly records: readonly ReadRecord<V>[]
  /** Records within the loaded range that are missing or cannot be decoded; at most 100 ranges. */
  readonly gaps: readonly RecordGap[]
  /** True if there may be records before `records`. */
  readonly hasOlder: boolean
  readonly isLoadingOlder: boolean
  /** True if `records` has reached `maxRecords`. Each new record then drops the oldest, and `loadOlder` stops. */
  readonly isFull: boolean
  /** Loads up to `last` older records. From then on, new records drop old ones only at `maxRecords`. */
  readonly loadOlder: () => void
}

export interface TailSettings {
  readonly topic: ReadableTopic
  readonly as: ReadAs | undefined
  readonly filter: ReadFilter | undefined
  readonly last: number
  readonly maxRecords: number
}

/** Bounds what the broker sends into a stalled connection. Those records may be outdated when they arrive. */
const liveBytesMax = 64 << 10

export class RecordTail<V> {
  readonly #context: SourceContext<RecordsState<V>>
  readonly #settings: TailSettings
  readonly #window: RecordWindow<V>
  /** Where to continue. Undefined while the topic does not exist. */
  #position: { readonly resumeToken: string } | undefined
  #liveReader: Reader<V> | undefined
  #mayBeBehind = false
  /** The offsets to which partitions have skipped, until something arrives from there. */
  readonly #skips = new Map<number, number>()
  #isLoadingOlder = false
  #olderError: LogloomError | undefined

  constructor(context: SourceContext<RecordsState<V>>, settings: TailSettings) {
    this.#context = context
    this.#settings = settings
    this.#window = new RecordWindow(settings.last)
  }

  /** Follows the topic until that fails. @throws CONNECTION_CLOSED if the client is closed */
  async run(): Promise<never> {
    const statuses = this.#context.client.status()
    void this.#watchDisconnects(statuses)
    try {
      await this.#readLast()
      this.#publish()
      for (;;) await this.#follow()
    } finally {
      await statuses.return?.()
      // The failure aborts a page that is loading.
      if (this.#isLoadingOlder) this.#endLoadingOlder()
    }
  }

  /** Closes the reader before it can resume, which would download all that it has missed. */
  async #watchDisconnects(statuses: AsyncIterable<ClientStatus>): Promise<void> {
    for await (const status of statuses) {
      if (status.type !== 'recovering') continue
      // The window may show records that are gone.
      if (status.error.code === 'HISTORY_CHANGED') this.#context.restart()
      this.#mayBeBehind = true
      void this.#liveReader?.close()
    }
  }

  async #readLast(): Promise<void> {
    const { filter, last } = this.#settings
    const counts: number[] = []
    const reader = this.#read({ from: { last }, until: 'end' }, gap => {
      counts[gap.partition] = (counts[gap.partition] ?? 0) + 1
      this.#window.addGap(gap)
    })
    const positions = await reader.opened().catch(ifMissing(undefined))
    // The next read waits for the topic to be created.
    if (positions === undefined) return
    for (const { partition, next } of positions) this.#window.begin(partition, next)
    this.#position = { resumeToken: formatResumeToken(positions) }
    for await (const batch of reader.batches()) {
      const { partition, records } = batch
      counts[partition] = (counts[partition] ?? 0) + records.length
      this.#window.append(partition, records)
      this.#position = batch
    }
    // The offset of a filter's oldest match does not show that it is the oldest.
    for (const { partition, next } of filter ? positions : []) {
      if ((counts[partition] ?? 0) < last)
        this.#window.prepend({ partition, from: 0, to: next, records: [], gaps: [] })
    }
  }

  /** Reads new records until it may be behind. @throws CONNECTION_CLOSED if the client is closed */
  async #follow(): Promise<void> {
    const window = this.#window
    if (this.#mayBeBehind) await this.#skipAhead()
    this.#mayBeBehind = false
    const from = this.#position?.resumeToken ?? 'beginning'
    this.#liveReader = this.#read({ from, maxBytes: liveBytesMax }, gap => {
      this.#applySkip(gap.partition)
      window.addGap(gap)
      this.#publish()
    })
    const firstEnds = new Map<number, number>()
    // With a filter, most of the lag may be other records, so it first sees how many arrive.
    let lateRecordsLeft = this.#settings.filter ? window.capacity : 0
    for await (const batch of this.#liveReader.batches()) {
      const { partition, records, next, end } = batch
      this.#applySkip(partition)
      window.append(partition, records)
      this.#position = batch
      this.#publish()
      const firstEnd = firstEnds.get(partition) ?? end
      firstEnds.set(partition, firstEnd)
      const isLate = next >= firstEnd && end - next > 2 * window.capacity
      if (isLate) lateRecordsLeft -= records.length
      if (lateRecordsLeft < 0) break
    }
    this.#mayBeBehind = true
  }

  /** Moves the position of each partition forward to its last records that fit in the window. */
  async #skipAhead(): Promise<void> {
    const reader = this.#read(
      { from: { last: this.#window.capacity }, until: 'end', limit: 0 },
      () => {},
    )
    const starts = await reader.opened().catch(ifMissing(undefined))
    await reader.close()
    if (starts === undefined) return
    const token = this.#position?.resumeToken
    const positions = token === undefined ? [] : parseResumeToken(token)
    // The next read reports a topic that was recreated.
    if (positions.some(({ topicId }) => topicId !== starts[0]?.topicId)) return
    const nexts = new Map(positions.map(({ partition, next }) => [partition, next]))
    const skipped = starts.map((start): Position => {
      const next = nexts.get(start.partition) ?? 0
      if (start.next <= next) return { ...start, next }
      this.#skips.set(start.partition, start.next)
      return start
    })
    this.#position = { resumeToken: formatResumeToken(skipped) }
  }

  /** The old records stay on screen until their replacements arrive. */
  #applySkip(partition: number): void {
    const from = this.#skips.get(partition)
    if (from !== undefined) this.#window.begin(partition, from)
    this.#skips.delete(partition)
  }

  readonly #loadOlder = (): void => {
    if (!this.#isLoadingOlder && !this.#context.signal.aborted) void this.#prependPage()
  }

  /** Never rejects. */
  async #prependPage(): Promise<void> {
    const { last, maxRecords } = this.#settings
    const window = this.#window
    if (window.trim().length >= maxRecords || !window.hasOlder) return
    window.capacity = maxRecords
    this.#isLoadingOlder = true
    this.#olderError = undefined
    this.#publish()
    try {
      // Compaction can leave a range without records, so look further back until there are some.
      for (let count = last; window.hasOlder; count *= 2) {
        const pages = await Promise.all(window.olderRanges(count).map(each => this.#readPage(each)))
        // The step has gone too far past the empty range, so its page is incomplete. Halve it.
        if (pages.some(({ records }) => records.length > maxRecords)) {
          count /= 4
          continue
        }
        const size = window.trim().length
        for (const page of pages) window.prepend(page)
        const newSize = window.trim(Math.min(size + last, maxRecords)).length
        if (newSize > size || newSize === maxRecords) break
      }
    } catch (error) {
      this.#olderError = asLogloomError(error)
    }
    this.#endLoadingOlder()
  }

  #endLoadingOlder(): void {
    this.#isLoadingOlder = false
    this.#publish()
  }

  async #readPage(range: OffsetRange): Promise<Page<V>> {
    const { partition, from, to } = range
    const records: ReadRecord<V>[] = []
    const gaps: RecordGap[] = []
    const { filter, maxRecords } = this.#settings
    const last = to - from
    // Only the broker can count back across an offset jump.
    const countsBack = filter || this.#window.gaps.some(gap => gap.type === 'lost')
    const options = {
      partition,
      from: countsBack ? { last } : from,
      until: to,
      limit: maxRecords + 1,
    }
    const reader = this.#read(options, gap => gaps.push(gap))
    const [start] = countsBack ? await reader.opened() : []
    for await (const record of reader) records.push(record)
    if (start === undefined) return { ...range, records, gaps }
    // A short page has reached the partition's start.
    const count = filter ? records.length + gaps.length : to - start.next
    return { ...range, from: count < last ? 0 : start.next, records, gaps }
  }

  #read(options: ReadOptions, onGap: (gap: RecordGap) => void): Reader<V> {
    const { client, signal } = this.#context
    const { topic, as, filter } = this.#settings
    return client.read(topic as Topic<V>, {
      ...options,
      ...filter,
      ...(as && { as }),
      keyAs: 'text',
      signal,
      onCorrupt: 'skip',
      onGap: ({ type, ...range }) => {
        if (type !== 'compacted' && type !== 'aborted') onGap({ ...range, type })
      },
      onInvalid: ({ topic, partition, offset }, error) =>
        onGap({ type: 'invalid', topic, partition, offset, next: offset + 1, error }),
    })
  }

  #publish(): void {
    this.#context.publish(() => {
      const records = this.#window.trim()
      return {
        records,
        gaps: this.#window.gaps,
        hasOlder: this.#window.hasOlder,
        isFull: records.length >= this.#settings.maxRecords,
        isLoading: false,
        isLoadingOlder: this.#isLoadingOlder,
        error: this.#olderError,
        loadOlder: this.#loadOlder,
      }
    })
  }
}
