// Groups entries into blocks and writes the blocks to the store.
//
//   queued  e e e e │ in flight   block 7 → block 8 → block 9      each links to its predecessor
//
// Normally one block is in flight, and entries that arrive meanwhile form the next one. With a flush interval, that
// block also waits until the interval since the previous one has passed. A large block waits for neither. This
// minimizes requests to a store that charges for each, while a heavy load still uses its full concurrency.
//
// Only `blocks.ts` decides whether a block is valid, based on these results and on what other writers stored:
//
//   created          the block exists; if the markers show that its key had been deleted, the outcome is unknown
//   key exists       the key is read; the nonce shows whether an earlier attempt created it
//   no response      the same bytes are resent to the same key until the store responds
//   foreign block    at the first in-flight key: all in-flight blocks are void, and their entries are requeued
//
// An entry appears in two blocks only if the first is void. A writer that stops retrying reports outcome `unknown`.

import { sleepUnless } from '../../wire/async/abortable.ts'
import {
  type Entry,
  LogletRefusedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
} from '../contract.ts'
import type { PendingAppend } from '../pending-append.ts'
import type { SplitEntry } from '../pieces.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { type BlockStore, StoreError } from './block-store.ts'
import type { Blocks } from './blocks.ts'
import { type BlockHeader, encodePreamble } from './format.ts'
import { groupEntries, isWorthGrouping } from './group-entries.ts'
import { blockKey } from './keys.ts'
import type { Markers } from './markers.ts'
import { encodeTrailer } from './stored-heads.ts'

export interface WriterOptions {
  readonly id: string
  readonly store: BlockStore
  readonly markers: Markers
  readonly blocks: Blocks
  readonly clock: Clock
  readonly random: Random
  readonly closing: AbortSignal
  /** Called after losing a key to another writer. */
  readonly onConflict: () => void
  /** Called with the entries of a block before their appends resolve. */
  readonly onCommitted: (first: number, entries: readonly Entry[]) => void
  /** See `flush-interval.ts`; 0 for none. */
  readonly flushMs: number
  /** How many nodes append through this writer. Each may have a full backlog. */
  readonly nodes: () => number
  /** Where the entries' heads start; undefined if blocks must not get a trailer (`stored-heads.ts`). */
  readonly trailerOffset: () => number | undefined
  /** Undefined if blocks must not be grouped. */
  readonly split: SplitEntry | undefined
}

interface InFlightBlock {
  readonly block: number
  /** Gets the size of the directory if the block is grouped, before it is sent. */
  header: BlockHeader
  readonly group: readonly PendingAppend[]
  /** `created`: the store created the block, as the markers confirm. `exists`: the key holds this or another one. */
  state: 'sent' | 'created' | 'exists'
}

const entriesMax = 16_384
const backlogBytesMin = 64 << 20
/** For this long after a conflict, the writer pauses between blocks to let other writers make progress. */
const conflictBackoffMs = 1000
/** The random pause is at most this multiple of the last write latency. */
const backoffFactorMax = 2

export class Writer {
  private readonly options: WriterOptions
  private queued: PendingAppend[] = []
  private queuedBytes = 0
  private inFlight: InFlightBlock[] = []
  private inFlightBytes = 0
  private isFlushScheduled = false
  /** Nothing is sent while the writer is looking for the tail. */
  private resyncing: Promise<void> | undefined
  private hasStarted = false
  private conflictAt = Number.NEGATIVE_INFINITY
  private createMs = 0
  /** No partial block is sent before this time. */
  private flushAt = Number.NEGATIVE_INFINITY
  private isTimerSet = false

  constructor(options: WriterOptions) {
    this.options = options
  }

  /** Whether a block is in flight. */
  get isWriting(): boolean {
    return this.inFlight.length > 0
  }

  append(entry: Entry, bytes: number, onlyAt?: Position): Promise<Position> {
    if (this.options.blocks.sealed) return Promise.reject(sealedError(this.options.id, 'refused'))
    const backlogBytes = this.queuedBytes + this.inFlightBytes + bytes
    let backlogBytesMax = backlogBytesOf(this.options.store)
    if (backlogBytes > backlogBytesMax) backlogBytesMax *= this.options.nodes()
    if (backlogBytes > backlogBytesMax)
      return Promise.reject(
        new LogletRefusedError(
          'backlog',
          `loglet ${this.options.id} has ${this.queuedBytes + this.inFlightBytes} bytes to write, ` +
            `the limit is ${backlogBytesMax}: the store cannot keep up with the appends`,
        ),
      )
    return new Promise((resolve, reject) => {
      this.queued.push({ entry, bytes, onlyAt, resolve, reject })
      this.queuedBytes += bytes
      if (!this.hasStarted) this.resync()
      this.hasStarted = true
      this.scheduleFlush()
    })
  }

  /** Called for every block of the log, in order. Returns whether this writer was waiting for it. */
  onBlock(block: number, header: BlockHeader): boolean {
    const [head] = this.inFlight
    if (head === undefined || block < head.block) return false
    const isOwn = header.nonce === head.header.nonce
    if (isOwn) this.commit(head)
    else this.requeueInFlight()
    return isOwn
  }

  /** Rejects all queued and in-flight appends. */
  fail(error: (wasSent: boolean) => Error): void {
    const { inFlight, queued } = this
    this.inFlight = []
    this.queued = []
    this.inFlightBytes = 0
    this.queuedBytes = 0
    for (const { group } of inFlight) for (const { reject } of group) reject(error(true))
    for (const { reject } of queued) reject(error(false))
  }

  /** The log was trimmed past the in-flight blocks, so their outcome is unknown. */
  onSkipped(): void {
    const abandoned = this.inFlight
    this.inFlight = []
    this.inFlightBytes = 0
    const error = new LogletUnavailableError(
      `loglet ${this.options.id} was trimmed past the last block that this process had seen`,
    )
    for (const { group } of abandoned) for (const { reject } of group) reject(error)
    this.scheduleFlush()
  }

  private commit(head: InFlightBlock): void {
    const { onCommitted, clock } = this.options
    const { header, group } = head
    this.inFlight.shift()
    this.inFlightBytes -= header.entryBytes
    const entries = group.map(({ entry }) => entry)
    onCommitted(header.first, entries)
    group.forEach(({ resolve }, i) => resolve(position(header.first + i)))
    if (clock.now() - this.conflictAt < conflictBackoffMs) this.resync()
    this.scheduleFlush()
  }

  /** Another writer took the key of the first in-flight block, so all in-flight entries are requeued. */
  private requeueInFlight(): void {
    const requeued = this.inFlight.flatMap(({ group }) => group)
    this.inFlight = []
    this.queuedBytes += this.inFlightBytes
    this.inFlightBytes = 0
    this.queued = [...requeued, ...this.queued]
    this.conflictAt = this.options.clock.now()
    // If it waited again, the other writer could take the next key first every time.
    this.flushAt = Number.NEGATIVE_INFINITY
    this.options.onConflict()
    this.resync()
  }

  /** Finds the current tail, then resumes writing. */
  private resync(): void {
    this.resyncing ??= this.resyncNow()
      .catch(error => this.failFrom(0, error as Error))
      .finally(() => {
        this.resyncing = undefined
        this.advance()
        this.scheduleFlush()
      })
  }

  private async resyncNow(): Promise<void> {
    const { clock, random, blocks, closing } = this.options
    if (clock.now() - this.conflictAt < conflictBackoffMs)
      await clock.sleep(this.createMs * backoffFactorMax * random.next(), closing)
    await blocks.catchUp()
  }

  /** Defers sending, so that appends made in the same tick share a block. */
  private scheduleFlush(): void {
    if (this.isFlushScheduled || this.queued.length === 0) return
    this.isFlushScheduled = true
    void Promise.resolve().then(() => {
      this.isFlushScheduled = false
      this.flush()
    })
  }

  private flush(): void {
    const { store, clock, closing, flushMs } = this.options
    while (this.queued.length > 0 && this.resyncing === undefined && !closing.aborted) {
      if (this.inFlight.length >= (this.isLarge() ? store.concurrency : 1)) return
      if (!this.isLarge() && clock.now() < this.flushAt) {
        if (!this.isTimerSet) void this.flushLater()
        return
      }
      this.flushAt = clock.now() + flushMs
      const group = this.rejectMisplaced(this.takeGroup())
      if (group.length > 0) this.send(group)
    }
  }

  /**
   * Whether the queue is worth a request of its own. While few blocks are in flight, half a block is: clients that wait
   * for their acks may never fill a whole one.
   */
  private isLarge(): boolean {
    const { blockBytes, concurrency } = this.options.store
    const bytesMin = this.inFlight.length < concurrency / 4 ? blockBytes / 2 : blockBytes
    return this.queuedBytes >= bytesMin || this.queued.length >= entriesMax
  }

  private async flushLater(): Promise<void> {
    const { clock, closing } = this.options
    this.isTimerSet = true
    await sleepUnless(clock, Math.ceil(this.flushAt - clock.now()), closing)
    this.isTimerSet = false
    this.scheduleFlush()
  }

  private takeGroup(): readonly PendingAppend[] {
    let count = 0
    let bytes = 0
    for (const next of this.queued) {
      if (count > 0 && (count === entriesMax || bytes + next.bytes > this.options.store.blockBytes))
        break
      count++
      bytes += next.bytes
    }
    this.queuedBytes -= bytes
    return this.queued.splice(0, count)
  }

  /** The position of the next block's first entry. */
  private get nextPosition(): number {
    const last = this.inFlight.at(-1)?.header
    return last === undefined ? this.options.blocks.resumePoint.first : last.first + last.count
  }

  /** Rejects the appends that would not get the position that they require, and returns the others. */
  private rejectMisplaced(group: readonly PendingAppend[]): readonly PendingAppend[] {
    const { nextPosition } = this
    const kept: PendingAppend[] = []
    for (const append of group) {
      const next = nextPosition + kept.length
      if ((append.onlyAt ?? next) === next) kept.push(append)
      else {
        const message = `the next position of loglet ${this.options.id} is ${next}, not ${append.onlyAt}`
        append.reject(new LogletRefusedError('out-of-order', message))
      }
    }
    return kept
  }

  private send(group: readonly PendingAppend[]): void {
    const { blocks, random } = this.options
    const last = this.inFlight.at(-1)
    const resumePoint = blocks.resumePoint
    const header: BlockHeader = {
      kind: 'entries',
      first: this.nextPosition,
      count: group.length,
      entryBytes: group.reduce((sum, { bytes }) => sum + bytes, 0),
      nonce: random.hex(8),
      previous: last?.header.nonce ?? resumePoint.nonce,
      hasChecksums: true,
    }
    const block = last === undefined ? resumePoint.block : last.block + 1
    const sent: InFlightBlock = { block, header, group, state: 'sent' }
    this.inFlight.push(sent)
    this.inFlightBytes += header.entryBytes
    this.writeBlock(sent).catch(error => {
      const at = this.inFlight.indexOf(sent)
      if (at >= 0) this.failFrom(at, error as Error)
    })
  }

  private async writeBlock(sent: InFlightBlock): Promise<void> {
    const { store, markers, clock, id, closing, trailerOffset } = this.options
    const entries = sent.group.map(({ entry }) => entry)
    const { entryBytes } = sent.header
    // A mirror is rarely read, and grouping its blocks would delay the acks of its primary.
    const isMirrored = sent.group[0]?.onlyAt !== undefined
    const split = !isMirrored && isWorthGrouping(entryBytes, store) ? this.options.split : undefined
    const grouped = split && (await groupEntries(sent.header, entries, split, clock, closing))
    // Once its appends are settled or requeued, the block must not use their buffers.
    if (!this.inFlight.includes(sent)) return
    sent.header = grouped?.header ?? sent.header
    const parts = [...(grouped?.parts ?? [encodePreamble(sent.header, entries), ...entries.flat()])]
    const offset = trailerOffset()
    const trailer =
      offset === undefined ? undefined : encodeTrailer(entries, entryBytes, offset, store)
    if (trailer !== undefined) parts.push(trailer)
    const key = blockKey(id, sent.block)
    const sentAt = clock.now()
    const created = await markers.withFreshMarkers(() => store.create(key, parts, closing))
    this.createMs = clock.now() - sentAt
    if (!this.inFlight.includes(sent)) return
    const isDeleted = markers.isRemoved || sent.block < (markers.trim?.resumePoint.block ?? 0)
    if (created && (isDeleted || markers.isGone)) {
      // An empty listing is not enough reason to delete a block that other brokers may have read.
      if (isDeleted) void this.deleteLater(key)
      throw new LogletUnavailableError(
        `block ${sent.block} of loglet ${id} was written after its range was trimmed or removed`,
      )
    }
    sent.state = created ? 'created' : 'exists'
    this.advance()
  }

  /**
   * The marker may be new, and the block one that others have read. Until the grace period of `markers.ts` is over, a
   * slower process would take its absence for the tail.
   */
  private async deleteLater(key: string): Promise<void> {
    const { store, markers, clock, closing } = this.options
    try {
      await clock.sleep(markers.graceMs, closing)
      await store.remove([key])
    } catch {
      // No reader accepts the block, and the next trim deletes it.
    }
  }

  /** Reports the leading run of created blocks to `blocks`. */
  private advance(): void {
    for (let [head] = this.inFlight; head?.state === 'created'; [head] = this.inFlight) {
      this.options.blocks.addBlock(head.block, head.header)
      if (this.inFlight[0] === head) return
    }
    if (this.inFlight[0]?.state === 'exists') this.resync()
  }

  /** Fails the in-flight blocks from index `from` on. If their outcome is unknown, queued appends fail too. */
  private failFrom(from: number, error: Error): void {
    const abandoned = this.inFlight.splice(from)
    for (const { header } of abandoned) this.inFlightBytes -= header.entryBytes
    const failed = abandoned.flatMap(({ group }) => group)
    const refusal = isRefusal(error)
      ? new LogletRefusedError('no-space', error.message, error)
      : undefined
    // Blocks after a refused one are void, so they are refused too.
    if (refusal === undefined || abandoned.length === 0) {
      failed.push(...this.queued)
      this.queued = []
      this.queuedBytes = 0
    }
    for (const { reject } of failed) reject(refusal ?? unavailable(error))
    this.scheduleFlush()
  }
}

/** Enough bytes for a full block in every concurrent request, plus one being filled. */
export const copyBytesOf = ({ blockBytes: size, concurrency }: BlockStore): number =>
  size * (concurrency + 1)

/** Limit on queued plus in-flight bytes; beyond it, appends are refused. */
export const backlogBytesOf = (store: BlockStore): number =>
  Math.max(backlogBytesMin, 2 * copyBytesOf(store))

const isRefusal = (error: unknown): error is StoreError =>
  error instanceof StoreError && error.reason === 'full' && error.outcome === 'refused'

function unavailable(error: Error): Error {
  return error instanceof StoreError ? new LogletUnavailableError(error.message, error) : error
}

export function sealedError(id: string, outcome: 'refused' | 'unknown'): LogletSealedError {
  return new LogletSealedError(`loglet ${id} is sealed`, outcome)
}
