// The reads of a subscription with a filter (protocol.md 6.8). With `{ last }`, it first searches for its start. That is
// done in steps like its reads, so that the quota paces the search and `unsubscribe` ends it.

import type { ServiceContext } from '../service/context.ts'
import type { CursorStart, FilterCursor } from '../service/read/filter/filter-cursor.ts'
import { LastMatches } from '../service/read/filter/last-matches.ts'
import type { ReadFormat } from '../service/read/items.ts'
import { type PackedRead, packRead } from '../service/read/shared-reads.ts'
import { lastStableOffset, type TopicState } from '../state/topics/topics.ts'
import type { PushScheduler } from './push-scheduler.ts'

/** The credit that a push without records costs, so that they cannot pile up at a client that has paused. */
const progressBytes = 1024

/** Where a search has found the start, and the end from which it counted. */
export interface FoundStart {
  readonly offset: number
  readonly end: number
}

export class FilteredStream {
  private readonly pushes: PushScheduler
  private readonly open: (next: number) => FilterCursor
  private readonly firstEnd: number
  private search: LastMatches | undefined
  private searchFailure: { readonly error: unknown } | undefined
  /** Undefined during the search. */
  private cursor: FilterCursor | undefined

  /** With `last`, it starts at that many matches before the end, instead of at `start.next`. It MUST be ended. */
  constructor(
    context: ServiceContext,
    pushes: PushScheduler,
    topic: TopicState,
    start: CursorStart & { readonly last: number | undefined },
    onChange: () => void,
  ) {
    this.pushes = pushes
    this.open = next => context.filtered.open(topic, { ...start, next }, onChange)
    this.firstEnd = start.until ?? lastStableOffset(start.state)
    if (start.last === undefined) this.cursor = this.open(start.next)
    else this.search = new LastMatches(context.filtered, start, start.last, this.firstEnd)
  }

  get isSearching(): boolean {
    return this.cursor === undefined
  }

  get isReady(): boolean {
    return this.cursor?.isReady ?? true
  }

  get isAtTail(): boolean {
    return this.cursor?.isLive ?? false
  }

  /** @returns the start, once, after the search has found it @throws the error of the search */
  takeStart(): FoundStart | undefined {
    const { search } = this
    if (this.searchFailure !== undefined) throw this.searchFailure.error
    if (search?.isDone !== true) return undefined
    this.search = undefined
    this.cursor = this.open(search.offset)
    return { offset: search.offset, end: this.firstEnd }
  }

  /** Runs a step of the search, if there is one. Never rejects. */
  prepare(): Promise<void> | undefined {
    const { pushes } = this
    const step = this.search?.step(pushes.pushBytes)
    if (step === undefined) return undefined
    return pushes.trackRead(pushes.pushBytes, step).then(
      scannedBytes => void pushes.charge(scannedBytes),
      (error: unknown) => {
        this.searchFailure = { error }
      },
    )
  }

  /** The first item starts at the subscriber's position, so that a client can treat all offsets alike. */
  async read(maxBytes: number, format: ReadFormat): Promise<PackedRead> {
    const { pushes } = this
    const cursor = this.cursor as FilterCursor
    const from = cursor.next
    const found = await cursor.read({ maxBytes, scanBytesMax: pushes.pushBytes }, format)
    const first = found.items[0]?.offset ?? found.next
    const skipped = { kind: 'gap', gap: 'filtered', offset: from, next: first } as const
    const items = first > from ? [skipped, ...found.items] : found.items
    const read = await packRead({ ...found, items }, from, format, false)
    const bytes = found.bytes === 0 ? progressBytes : found.bytes
    // The push itself is charged when it is sent.
    if (found.scannedBytes > bytes) pushes.charge(found.scannedBytes - bytes)
    return { ...read, bytes, compacted: found.isCompacted }
  }

  advance(next: number): void {
    this.cursor?.advance(next)
  }

  end(): void {
    this.cursor?.close()
  }
}
