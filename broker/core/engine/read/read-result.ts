// The result of a read of one partition: batches and gaps that cover its offsets in order (protocol.md 6.2).
//
// Guarantee: merging changes no record, offset or gap. A gap ends a merged batch, as does one that is not merged.
// So does the end of a partition epoch, where readers stop to keep each key's order (protocol.md 2.1).

import type { Chain } from '../../../../loglets/chain.ts'
import { Knob } from '../../../../loglets/knob.ts'
import type { Allocate } from '../../../../loglets/ports/ports.ts'
import { isMergedComplete, stageIfIntact, takeMerged, tryMerge } from '../../batches/merge.ts'
import { continuesLoss, isPowerCut, isShortJump } from '../../state/topics/lost-ranges.ts'
import { cleanupPolicy } from '../../state/topics/topic-policy.ts'
import type { TopicRegistry } from '../../state/topics/topic-registry.ts'
import { compactedEnd, type IndexEntry, type PartitionState } from '../../state/topics/topics.ts'
import type { AbortedRange } from '../../state/transactions/history.ts'
import { isAborted } from './aborted.ts'

export type ReadItem =
  | {
      readonly kind: 'batch'
      /** Offset of the batch's first record, which may be below the requested offset. */
      readonly offset: number
      readonly span: number
      readonly count: number
      /** The log position at which the batch took effect. A merged batch has the position and time of its last part. */
      readonly lsn: number
      /** Log append time, ms. */
      readonly timestamp: number
      readonly batch: Uint8Array
      /** True if `batch` has only some of the `count` stored records. */
      readonly isSlice?: true
    }
  | GapItem

/** Offsets `[offset, next)` without a readable record. */
export interface GapItem {
  readonly kind: 'gap'
  readonly gap: 'trimmed' | 'compacted' | 'aborted' | 'lost'
  readonly offset: number
  readonly next: number
  /** Only for `lost`. */
  readonly cause?: 'power-cut'
  /** Only for `lost`: a jump of fewer offsets than the default, which a snapshot must tell from unreadable batches. */
  readonly shortJump?: true
}

export interface ReadResult {
  readonly items: readonly ReadItem[]
  /** The offset for the next read. */
  readonly next: number
  readonly start: number
  readonly end: number
  /** Batch bytes in `items`. */
  readonly bytes: number
}

/** Why an indexed batch could not be read. A `removed` one was compacted or aborted. */
export type MissingCause = 'trimmed' | 'removed' | 'lost'

export interface ResultSources {
  readonly topics: TopicRegistry
  readonly log: { readonly chain: Chain }
}

export const allocate: Allocate = bytes => Buffer.allocUnsafe(bytes)

/** Maximum batches per result, regardless of their size. */
export const batchesPerReadMax = new Knob('read.batches', 512)
/** A larger batch costs less to verify and to send on its own than to copy. */
export const smallBatchBytesMax = 4096
/** A reader may bound a record's timestamp by its append time, so a merged batch ends after one this far ahead. */
const clockSkewMsMax = 60_000

/** It MUST be used within one synchronous step. */
export class ResultBuilder {
  readonly items: ReadItem[] = []
  private readonly sources: ResultSources
  private readonly state: PartitionState
  private readonly from: number
  private readonly allocate: Allocate | undefined
  private readonly epochEnds: readonly (number | undefined)[] | undefined
  private next: number
  private bytes = 0
  /** The offsets of the open merged batch are the `mergedCount` before `next`. */
  private mergedCount = 0
  private mergedLsn = 0
  private mergedTimestamp = 0

  /** With `allocate`, small batches are merged into memory from there. */
  constructor(sources: ResultSources, state: PartitionState, from: number, allocate?: Allocate) {
    this.sources = sources
    this.state = state
    this.from = from
    this.next = from
    this.allocate = allocate
    const epochs = allocate && sources.topics.byId.get(state.topicId)?.epochs
    if (epochs !== undefined && epochs.length > 1)
      this.epochEnds = epochs.map(({ ends }) => ends[state.partition])
  }

  /** Adds the next entry of the index. One without bytes needs no `batch`. */
  add(
    entry: IndexEntry,
    batch: Uint8Array | MissingCause | undefined,
    aborted: readonly AbortedRange[],
  ): void {
    const { from, items } = this
    const { base, effectLsn, length, timestamp } = entry
    if (batch instanceof Uint8Array && !isAborted(batch, base, aborted)) {
      const mayMerge = this.allocate !== undefined && length <= smallBatchBytesMax
      // A merged batch gets a new CRC, which would hide a corruption of the tail cache.
      const isStaged = mayMerge && stageIfIntact(batch)
      if (!isStaged || !this.tryMerge(0, batch.length, base, effectLsn, timestamp))
        this.addAsStored(entry, batch)
      return
    }
    this.skipTo(base)
    const [offset, next] = [Math.max(base, from), base + entry.span]
    const last = items.at(-1)
    if (length === 0) addLoss(items, entry, from, this.sources.log.chain)
    else if (batch === 'removed') this.skipTo(next)
    else if (!(batch instanceof Uint8Array))
      items.push({ kind: 'gap', gap: batch ?? 'lost', offset, next })
    else if (last?.kind === 'gap' && last.gap === 'aborted') items.splice(-1, 1, { ...last, next })
    else items.push({ kind: 'gap', gap: 'aborted', offset, next })
    this.next = next
  }

  addAsStored(entry: IndexEntry, batch: Uint8Array): void {
    this.skipTo(entry.base)
    this.push(batchItem(entry, batch, this.sources.topics.appendTime(entry)))
    this.next = entry.base + entry.span
  }

  /** Adds a small, verified batch of the staged range (merge.ts). @returns false if it cannot be merged */
  tryMerge(
    start: number,
    length: number,
    base: number,
    effectLsn: number,
    timestamp: number,
  ): boolean {
    if (base !== this.next || this.epochEnds?.includes(base)) this.skipTo(base)
    let count = tryMerge(start, length, this.mergedCount === 0)
    // A batch that is older than the open one can start the next.
    if (count === 0 && this.mergedCount > 0) {
      this.endMerged()
      count = tryMerge(start, length, true)
    }
    if (count === 0) return false
    this.next = base + count
    this.mergedCount += count
    this.mergedLsn = effectLsn
    this.mergedTimestamp = timestamp
    if (isMergedComplete(timestamp + clockSkewMsMax)) this.endMerged()
    return true
  }

  /** `holeTo` is the end of a possible trailing hole, which no later batch would reveal. */
  finish(holeTo: number | undefined, end: number): ReadResult {
    this.skipTo(holeTo ?? this.next)
    const { bytes, items, next, state } = this
    return { items, next, start: state.start, end, bytes }
  }

  private push(item: BatchItem): void {
    this.items.push(item)
    this.bytes += item.batch.length
  }

  private endMerged(): void {
    const { mergedCount: count, mergedLsn: lsn, next } = this
    if (count === 0) return
    this.mergedCount = 0
    const timestamp = this.sources.topics.timeCorrections.correct(this.mergedTimestamp, lsn)
    const batch = takeMerged(this.allocate as Allocate)
    this.push({ kind: 'batch', offset: next - count, span: count, count, lsn, timestamp, batch })
  }

  /** Ends the merged batch, and reports the offsets before `to` as a hole. */
  private skipTo(to: number): void {
    this.endMerged()
    const { items, next: offset, state } = this
    if (to <= offset) return
    const topic = this.sources.topics.byId.get(state.topicId)
    // A snapshot omits aborted batches, so a restored partition has their holes without having seen a transaction.
    const mayHaveAborts = state.transactions !== undefined || topic?.restore !== undefined
    // From the end of the compacted range on, holes can only come from removed aborted batches.
    const isCompacted = topic === undefined || !mayHaveAborts || cleanupPolicy(topic).compact
    const split = isCompacted ? to : Math.min(Math.max(offset, compactedEnd(state)), to)
    if (offset < split) items.push({ kind: 'gap', gap: 'compacted', offset, next: split })
    if (split < to) items.push({ kind: 'gap', gap: 'aborted', offset: split, next: to })
    this.next = to
  }
}

type BatchItem = Exclude<ReadItem, GapItem>

/** The result for a reader that the partition's start has passed, which gets a gap instead of an error. */
export function trimmedResult(from: number, start: number, end: number): ReadResult {
  const next = Math.max(from, Math.min(start, end))
  return {
    items: [{ kind: 'gap', gap: 'trimmed', offset: from, next }],
    next,
    start,
    end,
    bytes: 0,
  }
}

export function batchItem(
  entry: IndexEntry,
  batch: Uint8Array,
  timestamp = entry.timestamp,
): BatchItem {
  const { base, count, effectLsn, span } = entry
  return { kind: 'batch', offset: base, span, count, lsn: effectLsn, timestamp, batch }
}

/** Adds the gap of an index entry without bytes. */
export function addLoss(items: ReadItem[], entry: IndexEntry, from: number, chain: Chain): void {
  const next = entry.base + entry.span
  const last = items.at(-1)
  if (continuesLoss(entry) && last?.kind === 'gap' && last.gap === 'lost') {
    items[items.length - 1] = { ...last, next }
    return
  }
  const cause = isPowerCut(entry, chain) ? ({ cause: 'power-cut' } as const) : {}
  const size = isShortJump(entry) && ({ shortJump: true } as const)
  const offset = Math.max(entry.base, from)
  items.push({ kind: 'gap', gap: 'lost', offset, next, ...cause, ...size })
}
