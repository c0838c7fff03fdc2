// Fills a `RecordWindow`: with the last records of a topic, then with new ones, and on request with older pages.
//
// The last records are a read of their own, because only its end tells an empty topic from one that is still loading.
// Records that cannot be read become gaps, so that one bad value does not stop the app for every user.

import type { LogloomError } from '../../wire/index.ts'
import { asLogloomError, closedError, ifMissing } from '../base/failures.ts'
import { formatResumeToken } from '../base/positions.ts'
import type { Topic } from '../base/topic.ts'
import type { ReadAs, ReadableTopic } from '../reader/decoder.ts'
import type { ReadFrom, ReadOptions } from '../reader/read-options.ts'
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
  readonly last: number
  readonly maxRecords: number
}

export class RecordTail<V> {
  readonly #context: SourceContext<RecordsState<V>>
  readonly #settings: TailSettings
  readonly #window: RecordWindow<V>
  #isLoadingOlder = false
  #olderError: LogloomError | undefined

  constructor(context: SourceContext<RecordsState<V>>, settings: TailSettings) {
    this.#context = context
    this.#settings = settings
    this.#window = new RecordWindow(settings.last)
  }

  /** Follows the topic until that fails. @throws CONNECTION_CLOSED if the client is closed */
  async run(): Promise<never> {
    try {
      const from = await this.#readLast()
      this.#publish()
      const reader = this.#read({ from }, gap => {
        this.#window.addGap(gap)
        this.#publish()
      })
      for await (const { partition, records } of reader.batches()) {
        this.#window.append(partition, records)
        this.#publish()
      }
      throw closedError('client')
    } finally {
      // The failure aborts a page that is loading.
      if (this.#isLoadingOlder) this.#endLoadingOlder()
    }
  }

  /** @returns where to continue */
  async #readLast(): Promise<ReadFrom> {
    const { last } = this.#settings
    const reader = this.#read({ from: { last }, until: 'end' }, gap => this.#window.addGap(gap))
    const positions = await reader.opened().catch(ifMissing(undefined))
    // The next read waits for the topic to be created.
    if (positions === undefined) return 'beginning'
    for (const { partition, next } of positions) this.#window.begin(partition, next)
    let end = { resumeToken: formatResumeToken(positions) }
    for await (const batch of reader.batches()) {
      this.#window.append(batch.partition, batch.records)
      end = batch
    }
    return end.resumeToken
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
    const options = { partition, from, until: to, limit: this.#settings.maxRecords + 1 }
    for await (const record of this.#read(options, gap => gaps.push(gap))) records.push(record)
    return { ...range, records, gaps }
  }

  #read(options: ReadOptions, onGap: (gap: RecordGap) => void): Reader<V> {
    const { client, signal } = this.#context
    const { topic, as } = this.#settings
    return client.read(topic as Topic<V>, {
      ...options,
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
