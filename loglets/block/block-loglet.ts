// A loglet for any object store with an atomic create-if-absent (`block-store.ts`), such as S3 or etcd.
//
//   keys.ts     key layout      blocks.ts   which blocks are valid      markers.ts   safety against deleted keys
//   writer.ts   append          seal.ts, trim.ts, read.ts               the other loglet operations
//
// Objects are immutable, so they can be cached anywhere. Concurrent writers are safe but slow, so `sequencing.ts`
// routes appends through one node.

import { setMaxListeners } from 'node:events'
import { abortable, sleepUnless } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletError,
  LogletUnavailableError,
  type Position,
  type Slice,
  type SliceResult,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import type { NodeId } from '../ports/net.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { TailWatch } from '../tail-watch.ts'
import { AppendRouter } from './append-router.ts'
import { BlockReader } from './block-reader.ts'
import type { BlockStore } from './block-store.ts'
import { Blocks } from './blocks.ts'
import { Markers } from './markers.ts'
import type { PartCache } from './part-cache.ts'
import { readNext, readSlices } from './read.ts'
import { RetryingStore } from './retrying-store.ts'
import { seal } from './seal.ts'
import type { Sequencing } from './sequencing.ts'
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
  /** This handle created the loglet, so no other process uses it yet. */
  readonly isNew: boolean
  /** In a cluster, appends go through a sequencer; `preferred` is the first choice. */
  readonly sequencing?: Sequencing
  readonly preferred: NodeId
  /** See {@link Markers}. */
  readonly graceMs: number
  /** See `BlockProviderOptions.writesChecksums`. */
  readonly writesChecksums: () => boolean
  readonly onClosed: () => Promise<void>
}

const pollBackoff = { baseMs: 20, maxMs: 500 }

export class BlockLoglet implements Loglet {
  readonly kind: string
  readonly copyBytes: number
  readonly blockBytes: number
  readonly markers: Markers
  private readonly options: BlockLogletOptions
  private readonly watch = new TailWatch()
  private readonly closeController = new AbortController()
  private readonly blocks: Blocks
  private readonly reader: BlockReader
  private readonly writer: Writer
  private readonly trimmer: Trimmer
  /** Undefined without a cluster. */
  private readonly router: AppendRouter | undefined
  private readonly store: BlockStore
  /** A reader is tailing the log, so newly discovered blocks are prefetched. */
  private isTailed = false
  private hasConflicted = false
  private polling: Promise<void> | undefined
  private closed: Promise<void> | undefined

  constructor(options: BlockLogletOptions) {
    const { id, kind, clock, random, cache, cachePrefix, isNew, sequencing, preferred } = options
    const { writesChecksums } = options
    const closing = this.closeController.signal
    // One listener per request.
    setMaxListeners(0, closing)
    const store = new RetryingStore(options.store, clock, closing)
    const markers = new Markers({ id, store, clock, graceMs: options.graceMs })
    const readHeader = (block: number): Promise<Uint8Array | undefined> =>
      this.reader.readHeader(block, this.isTailed)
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
        this.writer.onBlock(block, header)
      },
      onSealed: () => {
        const sealed = (wasSent: boolean): Error => sealedError(id, wasSent ? 'unknown' : 'refused')
        // Fail pending appends first: no ack may follow once a caller has seen the final tail.
        for (const appends of [this.router, this.writer]) appends?.fail(sealed)
        this.publishTail()
      },
      onCorrupt: block => this.reader.invalidate(block),
      writesChecksums,
      onSkipped: () => {
        this.publishTail()
        this.writer.onSkipped()
      },
    })
    this.reader = new BlockReader({
      id,
      store,
      marks: markers,
      cache,
      cachePrefix,
      nextBlock: block => this.blocks.nextBlock(block),
    })
    const { blocks, reader } = this
    this.writer = new Writer({
      id,
      store,
      markers,
      blocks,
      reader,
      clock,
      random,
      closing,
      onConflict: () => {
        this.hasConflicted = true
      },
      isTailed: () => this.isTailed,
      writesChecksums,
    })
    this.trimmer = new Trimmer({ id, store, markers, blocks, clock, closing, readHeader })
    if (sequencing !== undefined)
      this.router = new AppendRouter({
        kind,
        id,
        preferred,
        sequencing,
        clock,
        client: `${sequencing.self}.${random.hex(6)}`,
        closing,
        backlogBytesMax: backlogBytesOf(options.store),
        write: (entry, size) => this.writer.append(entry, size),
        // For example, only one process writes the copy of a segment.
        isSoleWriter: () => isNew && !this.isTailed && !this.hasConflicted,
      })
  }

  append(entry: Entry): Promise<Position> {
    if (this.closed !== undefined) return Promise.reject(this.closedError('refused'))
    const reader = entryBytes(entry)
    const sizeError = entrySizeError(reader)
    if (sizeError !== undefined) return Promise.reject(sizeError)
    return (this.router ?? this.writer).append(entry, reader)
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
    return this.run(signal, () => readNext(this.readContext, from, to, maxBytes))
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return this.run(signal, () => readSlices(this.readContext, slices))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    this.isTailed = true
    const waiting = this.watch.wait(beyond, signal)
    if (this.watch.watched) this.polling ??= this.poll()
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
    const { id, random, writesChecksums } = this.options
    return this.run(undefined, () => seal({ id, store, blocks, random, writesChecksums }))
  }

  close(): Promise<void> {
    this.closed ??= this.shutDown()
    return this.closed
  }

  private get readContext(): Parameters<typeof readNext>[0] {
    const { blocks, reader, markers } = this
    const { id, store } = this.options
    return { id, blocks, reader, markers, concurrency: store.concurrency }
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
    await Promise.allSettled([this.polling, this.blocks.idle(), this.trimmer.idle()])
    await this.options.onClosed()
  }

  /** Polls for blocks from other writers while a caller is waiting for the tail. */
  private async poll(): Promise<void> {
    let emptyPolls = 0
    while (this.watch.watched && !this.closeController.signal.aborted) {
      const { tail } = this.blocks
      const wasNotified = (await this.router?.wait(tail)) ?? false
      await this.blocks.catchUp().catch(() => {})
      this.publishTail()
      emptyPolls = this.blocks.tail > tail ? 0 : emptyPolls + 1
      const delayMs = backoffMs(pollBackoff, emptyPolls)
      if (this.watch.watched && !(wasNotified && this.blocks.tail > tail))
        await sleepUnless(this.options.clock, delayMs, this.closeController.signal)
    }
    this.polling = undefined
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
