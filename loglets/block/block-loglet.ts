// A loglet for any object store with an atomic create-if-absent (`block-store.ts`), such as S3 or etcd.
//
//   keys.ts     key layout      blocks.ts   which blocks are valid      markers.ts   safety against deleted keys
//   writer.ts   append          seal.ts, trim.ts, read.ts               the other loglet operations
//
// Objects are immutable, so they can be cached anywhere. Concurrent writers are safe but slow, so `sequencing.ts`
// routes appends through one node. Recent entries are read from memory (`recent-entries.ts`), this node's or that one's
// (`feed-client.ts`).

import { setMaxListeners } from 'node:events'
import { abortable } from '../../wire/async/abortable.ts'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletError,
  LogletUnavailableError,
  type Position,
  position,
  type RunReads,
  type Runs,
  type Slice,
  type SliceResult,
  type SliceTable,
  type TailState,
} from '../contract.ts'
import { copyHead } from '../entry-head.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import type { SplitEntry } from '../pieces.ts'
import type { NodeId } from '../ports/net.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { routeRuns } from '../runs.ts'
import { copySlices, positionOfSlice, readSorted } from '../slices.ts'
import { TailWatch } from '../tail-watch.ts'
import { AppendRouter } from './append-router.ts'
import { BlockReader } from './block-reader.ts'
import type { BlockStore } from './block-store.ts'
import { Blocks } from './blocks.ts'
import { FeedClient, type ReadSlices } from './feed-client.ts'
import { FeedServer } from './feed-server.ts'
import { GroupedReader } from './grouped-reader.ts'
import type { Block } from './index-page.ts'
import { Markers } from './markers.ts'
import type { PartCache } from './part-cache.ts'
import { readNext, readSlices } from './read.ts'
import { type EntryRing, RecentEntries } from './recent-entries.ts'
import { RetryingStore } from './retrying-store.ts'
import { seal } from './seal.ts'
import type { Sequencing } from './sequencing.ts'
import { StoredHeads } from './stored-heads.ts'
import { TailPoller } from './tail-poller.ts'
import { Trimmer } from './trim.ts'
import { backlogBytesOf, copyBytesOf, sealedError, Writer } from './writer.ts'

export interface BlockLogletOptions {
  readonly kind: string
  readonly id: string
  readonly store: BlockStore
  readonly clock: Clock
  readonly random: Random
  readonly cache: PartCache
  /** Prefix of this loglet's keys in the shared cache. */
  readonly cachePrefix: string
  readonly ring: EntryRing
  /** See `flush-interval.ts`; 0 for none. */
  readonly flushMs: number
  /** This handle created the loglet, so no other process uses it yet. */
  readonly isNew: boolean
  /** In a cluster, appends go through a sequencer; `preferred` is the first choice. */
  readonly sequencing?: Sequencing
  readonly preferred: NodeId
  /** See {@link Markers}. */
  readonly graceMs: number
  /** See `BlockProviderOptions.writesHeads`. */
  readonly writesHeads: boolean
  /** See `BlockProviderOptions.split`. */
  readonly split: SplitEntry | undefined
  readonly onClosed: () => Promise<void>
}

export class BlockLoglet implements Loglet {
  readonly kind: string
  readonly copyBytes: number
  readonly blockBytes: number
  readonly markers: Markers
  readonly feedServer: FeedServer
  readonly runs: RunReads = {
    isByBlock: true,
    sortedEnd: at => {
      const block = this.findGrouped(at)
      return block === undefined ? at : position(block.first + block.count)
    },
    readRuns: (slices, signal) => this.run(signal, () => this.readRuns(slices)),
  }
  private readonly options: BlockLogletOptions
  private readonly watch = new TailWatch()
  private readonly closeController = new AbortController()
  private readonly blocks: Blocks
  private readonly reader: BlockReader
  /** Like `reader`, but does not read ahead into blocks with a trailer. */
  private readonly headsReader: BlockReader
  private readonly grouped: GroupedReader
  private readonly writer: Writer
  private readonly trimmer: Trimmer
  private readonly recent: RecentEntries
  private readonly poller: TailPoller
  /** Undefined if the store's blocks never have trailers. */
  private readonly storedHeads: StoredHeads | undefined
  /** Undefined without a cluster, like `feed`. */
  private readonly router: AppendRouter | undefined
  private readonly feed: FeedClient | undefined
  private readonly store: BlockStore
  /** The lowest position that a reader has waited for. */
  private tailedFrom = Number.POSITIVE_INFINITY
  /** The offset of the last `readHeads`. */
  private headOffset: number | undefined
  private hasConflicted = false
  private closed: Promise<void> | undefined

  constructor(options: BlockLogletOptions) {
    const { id, kind, clock, random, cache, cachePrefix, isNew, sequencing, preferred } = options
    const { writesHeads, split, flushMs } = options
    const closing = this.closeController.signal
    // One listener per request.
    setMaxListeners(0, closing)
    const store = new RetryingStore(options.store, clock, closing)
    const markers = new Markers({ id, store, clock, graceMs: options.graceMs })
    const readHeader = (block: number): Promise<Uint8Array | undefined> =>
      this.reader.readHeader(block, this.shouldPrefetch())
    this.kind = kind
    this.copyBytes = copyBytesOf(options.store)
    this.blockBytes = store.blockBytes
    this.options = options
    this.store = store
    this.markers = markers
    this.blocks = new Blocks({
      id,
      store,
      markers,
      readHeader,
      onBlock: (block, header) => {
        this.publishTail()
        if (this.isTailed) this.feedServer.onBlock(block, header)
        this.poller.onBlock(this.writer.onBlock(block, header))
      },
      onSealed: () => {
        const sealed = (wasSent: boolean): Error => sealedError(id, wasSent ? 'unknown' : 'refused')
        // Fail pending appends first: no ack may follow once a caller has seen the final tail.
        for (const appends of [this.router, this.writer]) appends?.fail(sealed)
        this.publishTail()
      },
      onCorrupt: block => this.reader.invalidate(block),
      onSkipped: () => {
        this.publishTail()
        this.writer.onSkipped()
      },
    })
    const reading = { id, store, marks: markers, cache, cachePrefix }
    const nextBlock = this.blocks.nextBlock.bind(this.blocks)
    this.reader = new BlockReader({ ...reading, nextBlock })
    const { blocks, reader } = this
    this.grouped = new GroupedReader({ reader, cache, cachePrefix, nextBlock })
    const recent = new RecentEntries(options.ring, () => markers.trim?.before ?? 0)
    this.recent = recent
    this.writer = new Writer({
      id,
      store,
      markers,
      blocks,
      clock,
      random,
      closing,
      onConflict: () => {
        this.hasConflicted = true
      },
      onCommitted: (first, entries) => this.keepRecent(first, entries),
      flushMs,
      nodes: () => Math.max(1, sequencing?.members().length ?? 1),
      trailerOffset: () => (writesHeads ? (this.headOffset ?? 0) : undefined),
      split,
    })
    this.trimmer = new Trimmer({ id, store, markers, blocks, clock, closing, readHeader })
    const storedHeads = writesHeads
      ? new StoredHeads({ id, store, markers, blocks, cache, cachePrefix })
      : undefined
    this.storedHeads = storedHeads
    this.headsReader =
      storedHeads === undefined
        ? reader
        : new BlockReader({ ...reading, nextBlock: block => storedHeads.nextWithoutTrailer(block) })
    const waitTail = this.waitTail.bind(this)
    this.feedServer = new FeedServer({ blocks, recent, clock, waitTail })
    if (sequencing !== undefined) {
      const { net } = sequencing
      const headOffset = (): number | undefined => this.headOffset
      this.feed = new FeedClient({ kind, id, net, blocks, recent, closing, headOffset })
      this.router = new AppendRouter({
        kind,
        id,
        preferred,
        sequencing,
        clock,
        client: `${sequencing.self}.${random.hex(6)}`,
        closing,
        flushMs,
        backlogBytesMax: backlogBytesOf(options.store),
        write: (entry, size) => this.writer.append(entry, size),
        // For example, only one process writes the copy of a segment.
        isSoleWriter: () => isNew && !this.isTailed && !this.hasConflicted,
      })
    }
    this.poller = new TailPoller({
      blocks,
      clock,
      closing,
      feed: this.feed,
      sequencer: () => this.router?.chooseTarget(),
      idleMs: options.graceMs,
      isWatched: () => this.watch.watched,
      isWriting: () => this.writer.isWriting,
      exists: async block => (await reader.readHeader(block, false)) !== undefined,
    })
  }

  append(entry: Entry): Promise<Position> {
    return this.appendIfValid(entry, bytes => (this.router ?? this.writer).append(entry, bytes))
  }

  appendOnlyAt(entry: Entry, at: Position): Promise<Position> {
    return this.appendIfValid(entry, bytes => this.writer.append(entry, bytes, at))
  }

  /** Appends directly to the store, bypassing the sequencer. */
  write(entry: Entry): Promise<Position> {
    if (this.closed !== undefined) return Promise.reject(this.closedError('refused'))
    return this.writer.append(entry, entryBytes(entry))
  }

  checkTail(signal?: AbortSignal): Promise<TailState> {
    return this.run(signal, async () => {
      await this.blocks.catchUp()
      this.publishTail()
      return this.watch.state
    })
  }

  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.run(signal, async () => {
      const items = this.recent.read(from, to, maxBytes)
      return items.length > 0 ? items : readNext(this.readContext, from, to, maxBytes)
    })
  }

  readHeads(
    from: Position,
    to: Position,
    maxBytes: number,
    offset: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    this.headOffset = offset
    return this.run(signal, async () => {
      const isReadable = from < to && from >= (this.markers.trim?.before ?? 0)
      for (const source of isReadable ? [this.recent, this.feed, this.storedHeads] : []) {
        const items = (await source?.read(from, to, maxBytes, offset)) ?? []
        if (items.length > 0) return items
      }
      if (!isReadable) return readNext(this.readContext, from, to, maxBytes)
      // One block at a time, because the next may have a trailer.
      const block = await this.blocks.find(from)
      const end = block === undefined ? to : position(Math.min(to, block.first + block.count))
      return readNext({ ...this.readContext, reader: this.headsReader }, from, end, maxBytes)
    })
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return this.run(signal, () =>
      readSorted(slices, positionOfSlice, sorted => this.readSortedSlices(sorted)),
    )
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    this.tailedFrom = Math.min(this.tailedFrom, beyond)
    const waiting = this.watch.wait(beyond, signal)
    this.poller.start()
    return waiting
  }

  countBlocks(): Promise<number> {
    return this.run(undefined, async () => {
      await this.blocks.catchUp()
      return this.blocks.end.block - (this.markers.trim?.resumePoint.block ?? 0)
    })
  }

  prefixTrim(before: Position): Promise<Position> {
    return this.run(undefined, () => this.trimmer.trim(before))
  }

  seal(): Promise<void> {
    const { blocks, store } = this
    const { id, random } = this.options
    return this.run(undefined, () => seal({ id, store, blocks, random }))
  }

  close(): Promise<void> {
    this.closed ??= this.shutDown()
    return this.closed
  }

  private appendIfValid(
    entry: Entry,
    append: (bytes: number) => Promise<Position>,
  ): Promise<Position> {
    if (this.closed !== undefined) return Promise.reject(this.closedError('refused'))
    const bytes = entryBytes(entry)
    const sizeError = entrySizeError(bytes)
    return sizeError === undefined ? append(bytes) : Promise.reject(sizeError)
  }

  private get readContext(): Parameters<typeof readNext>[0] {
    const { blocks, reader, grouped, markers } = this
    const { id, store } = this.options
    return { id, blocks, reader, grouped, markers, concurrency: store.concurrency }
  }

  /** A broker caches its own records, so without other nodes only the heads are kept. */
  private keepRecent(first: number, entries: readonly Entry[]): void {
    if (!this.isTailed) return
    const { recent, headOffset = 0 } = this
    const isAlone = this.options.sequencing?.members().length === 1
    entries.forEach((entry, i) => {
      const head = isAlone ? copyHead(entry, headOffset, entryBytes(entry) / 2) : undefined
      if (head === undefined) recent.add(first + i, entry)
      else recent.add(first + i, [head], headOffset)
    })
  }

  /** A reader is tailing the log, so new entries are worth keeping in memory. */
  private get isTailed(): boolean {
    return Number.isFinite(this.tailedFrom)
  }

  /** Whether the entries of a newly discovered block will probably be read from the store. */
  private shouldPrefetch(): boolean {
    // A reader that starts from a checkpoint does not need the earlier blocks.
    const isAwaited = this.blocks.tail >= this.tailedFrom
    return isAwaited && !this.writer.isWriting && this.feed?.isConnected !== true
  }

  private publishTail(): void {
    const { tail, sealed } = this.blocks
    this.watch.merge(tail, sealed)
  }

  private async shutDown(): Promise<void> {
    const error = this.closedError('unknown')
    this.watch.end(error)
    for (const appends of [this.router, this.writer])
      appends?.fail(wasSent => this.closedError(wasSent ? 'unknown' : 'refused'))
    this.closeController.abort(error)
    await Promise.allSettled([this.poller.idle(), this.blocks.idle(), this.trimmer.idle()])
    await this.options.onClosed()
  }

  /** Only if the index of the block is in memory, and the position needs a request to the store. */
  private findGrouped(at: Position): Block | undefined {
    const isTrimmed = at < (this.markers.trim?.before ?? 0)
    if (isTrimmed || this.feed?.isConnected === true || this.recent.has(at)) return undefined
    const block = this.blocks.findLoaded(at)
    return block !== undefined && block.directoryBytes > 0 ? block : undefined
  }

  private readRuns(slices: SliceTable): Promise<Runs> {
    return routeRuns(slices, at => {
      const block = this.findGrouped(position(at))
      if (block === undefined) return { from: at, to: at + 1 }
      const from = Math.max(block.first, this.markers.trim?.before ?? 0)
      return {
        from,
        to: block.first + block.count,
        read: part => this.grouped.readRuns(block, part),
      }
    })
  }

  /** Reads sorted slices from this process's memory, else from the sequencer's, else from the store. */
  private async readSortedSlices(slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    const { recent, feed, markers } = this
    const fromStore: ReadSlices = some => readSlices(this.readContext, some)
    const isTrimmed = (slices[0]?.position ?? 0) < (markers.trim?.before ?? 0)
    const fetch: ReadSlices = some =>
      feed?.isConnected === true && !isTrimmed ? feed.readSlices(some, fromStore) : fromStore(some)
    const views = slices.map(slice => recent.slice(slice))
    const held = slices.filter((_, i) => views[i] !== undefined)
    if (held.length === 0) return fetch(slices)
    const copies = copySlices(held, (slice, target) => {
      target.set(recent.slice(slice) as Uint8Array)
      return target
    })
    if (held.length === slices.length) return copies
    const fetched = await fetch(slices.filter((_, i) => views[i] === undefined))
    let [copy, other] = [0, 0]
    return views.map(
      view => (view === undefined ? fetched[other++] : copies[copy++]) as SliceResult,
    )
  }

  private async run<T>(signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T> {
    if (this.closed !== undefined) throw this.closedError('unknown')
    signal?.throwIfAborted()
    try {
      return await abortable(work(), signal, this.closeController.signal)
    } catch (error) {
      signal?.throwIfAborted()
      if (this.closed !== undefined) throw this.closedError('unknown')
      if (error instanceof LogletError || error instanceof RangeError) throw error
      throw new LogletUnavailableError((error as Error).message, error)
    }
  }

  private closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
    return new LogletClosedError(`loglet ${this.options.id} is closed`, outcome)
  }
}
