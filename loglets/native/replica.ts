// One log server's replica of one native loglet, stored as a `file` loglet (architecture.md 4.4).
//
//   0        knownTail       local tail         staged
//   |--committed--|--durable here--|--being written--|
//
// Entries reported as `stored` meet the loglet's durability guarantee. After the seal only repairs are written. A
// position is accepted only when everything before it is here or committed elsewhere. Below `knownTail` the replica may
// have holes, which read as `lost`, meaning "not on this server", until they are backfilled (replica-files.ts).

import type { CachePool } from '../cache/cache-pool.ts'
import {
  type Entry,
  type EntryItem,
  type LogItem,
  LogletRefusedError,
  LogletSealedError,
  LogletUnavailableError,
  position,
  type Slice,
  type SliceResult,
  type TailListener,
  type TailState,
} from '../contract.ts'
import { headOf } from '../entry-head.ts'
import { entryBytes } from '../entry-size.ts'
import type { FileLoglet } from '../file/file-loglet.ts'
import { recordHeaderBytes } from '../file/format.ts'
import { TailWatch } from '../tail-watch.ts'
import { HeadCache } from './head-cache.ts'
import type { ReplicaState, StoreStatus } from './messages.ts'
import { ReplicaFiles } from './replica-files.ts'
import { restoredError, type Standing } from './standing.ts'

export interface StoreRequest {
  readonly incarnation: string
  /** Position of the first entry. */
  readonly at: number
  readonly entries: readonly Entry[]
  /** A repair bypasses the seal, which must be durable. Its entries come from a server where a checkTail found them. */
  readonly repair: boolean
}

/** The callback gets an error if the storage has failed. */
export type StoreCallback = (status: StoreStatus | Error) => void

export interface ReplicaOptions {
  /** Whether the replica acknowledges entries before it has synced them. */
  readonly acksEarly: boolean
  /** Whether a power failure may have destroyed entries past the replica's tail. */
  readonly cut: boolean
  /** Default: `intact`. */
  readonly standing?: () => Standing
  /** The pool for the cached heads. */
  readonly caches?: CachePool | undefined
}

export class Replica {
  readonly files: ReplicaFiles
  /** See {@link ReplicaState.end}. */
  end: number | undefined
  /** The end of the last entries that this replica could not write, or that the sequencer has skipped. */
  missed = 0
  private readonly loglet: FileLoglet
  private readonly incarnation: string
  /** The global tail is kept in memory only: after a restart, only trimmed positions are known to be committed. */
  private readonly known: TailWatch
  private readonly local: TailWatch
  private staged: number
  private writing = 0
  /** A write has failed, usually on a full disk: the staged range has holes until all running writes have ended. */
  private writeError: Error | undefined
  private sealing = false
  private isFollowing = false
  /** The cache exists from the first request that says where the heads start, until the seal. */
  private heads: HeadCache | undefined
  private waiters: { readonly end: number; readonly done: StoreCallback }[] = []

  private readonly options: ReplicaOptions

  constructor(
    loglet: FileLoglet,
    incarnation: string,
    { tail, sealed }: TailState,
    options: ReplicaOptions,
  ) {
    this.options = options
    this.loglet = loglet
    this.incarnation = incarnation
    this.known = new TailWatch(loglet.trimPoint, sealed)
    this.local = new TailWatch(tail, sealed)
    this.staged = tail
    this.sealing = sealed
    this.files = new ReplicaFiles(loglet, () => this.local.tail)
  }

  static async open(
    loglet: FileLoglet,
    incarnation: string,
    options: ReplicaOptions = { acksEarly: false, cut: false },
  ): Promise<Replica> {
    const replica = new Replica(loglet, incarnation, await loglet.checkTail(), options)
    try {
      await replica.files.load()
      // A cut replica must not count for the entries that it lacks, and it cannot accept later ones.
      if (options.cut) await replica.seal()
    } catch (error) {
      await replica.close()
      throw error
    }
    return replica
  }

  get state(): ReplicaState {
    return {
      tail: this.local.tail,
      sealed: this.local.sealed,
      knownTail: this.known.tail,
      trimmed: this.loglet.trimPoint,
      cut: this.options.cut,
      original: this.local.sealed && this.standing === 'intact',
      following: this.local.sealed && this.isFollowing,
      end: this.end,
    }
  }

  get standing(): Standing {
    return this.options.standing?.() ?? 'intact'
  }

  /** The first position that this replica has not received. */
  get next(): number {
    return this.staged
  }

  /** Records the global tail carried by a message. */
  observeKnownTail(knownTail: number): void {
    this.known.merge(knownTail, false)
  }

  /** Reports `stored` once the entries are durable here, or why they are not. `done` may be called synchronously. */
  store(request: StoreRequest, done: StoreCallback): void {
    const { at, entries, repair } = request
    const standing = repair ? 'intact' : this.standing
    if (standing === 'unknown') return done(restoredError())
    // A restored replica may have forgotten its seal.
    if (standing !== 'intact') return this.refuseBySeal(done)
    const refusal = this.findRefusal(request)
    if (refusal !== undefined) return done(refusal)
    if (at > this.staged && !repair) {
      // The other servers may not have synced the positions that this one would skip. Sealing makes the log continue in
      // a new loglet, where every replica is complete.
      if (this.options.acksEarly) return this.refuseBySeal(done)
      this.missed = Math.max(this.missed, at)
    }
    this.isFollowing ||= !repair
    this.stage(at, entries, repair)
    this.whenStored(at + entries.length, done)
  }

  private findRefusal({ at, incarnation, repair }: StoreRequest): StoreStatus | undefined {
    // The order of these checks matters for safety. The seal must be checked before a duplicate is acked: the entry may
    // have arrived by repair after the segment's end was decided, and a zombie sequencer would count it as an ack.
    if (repair) {
      if (!this.local.sealed) return 'sealing'
    } else {
      if (this.sealing) return 'sealed'
      if (incarnation !== this.incarnation) return 'foreign'
    }
    if (this.writeError !== undefined && !this.tryResetAfterError()) return 'full'
    if (at > Math.max(this.staged, this.known.tail)) return 'gap'
    return undefined
  }

  /** Calls `listener` with the global tail, now and whenever it advances, until the seal. */
  followKnownTail(listener: TailListener, signal: AbortSignal): Promise<TailState> {
    return this.known.follow(listener, signal)
  }

  /** Resolves once everything below `upTo` is here and synced, or earlier if the signal is aborted. */
  async sync(upTo: number, signal: AbortSignal): Promise<ReplicaState> {
    while (this.local.tail < upTo && !this.local.sealed && !signal.aborted)
      await this.wait('local', this.local.tail, signal)
    await this.loglet.sync()
    return this.state
  }

  /** Resolves once the seal is durable. Running writes finish first. */
  async seal(): Promise<ReplicaState> {
    this.sealing = true
    try {
      await this.loglet.seal()
    } catch (error) {
      if (error instanceof LogletRefusedError) this.sealing = this.local.sealed
      throw error
    }
    const { tail } = await this.loglet.checkTail()
    this.local.merge(tail, true)
    // The seal ends the waits for the global tail too.
    this.known.merge(0, true)
    this.heads?.close()
    this.heads = undefined
    return this.state
  }

  /**
   * Resolves when the tail is past `beyond`, on a seal, or when the signal is aborted. `known` waits for the global
   * tail, `local` for this replica's tail.
   */
  async wait(which: 'known' | 'local', beyond: number, signal: AbortSignal): Promise<ReplicaState> {
    try {
      await this[which].wait(position(beyond), signal)
    } catch (error) {
      if (!signal.aborted) throw error
    }
    return this.state
  }

  /** Items of `[from, to)`, up to the first hole after `from`. `lost` means "not on this server". */
  read(from: number, to: number, maxBytes: number): Promise<readonly LogItem[]> {
    return from < to ? this.files.read(from, to, maxBytes) : Promise.resolve([])
  }

  /** Like `read`, but cuts entries after their heads. Heads that are not cached come from verified whole entries. */
  async readHeads(
    from: number,
    to: number,
    maxBytes: number,
    offset: number,
  ): Promise<readonly LogItem[]> {
    const cached = this.cachedHeads(from, to, offset, maxBytes)
    if (cached.length > 0) return cached
    return (await this.read(from, to, maxBytes)).map(item =>
      item.kind === 'entry' ? { ...item, bytes: headOf(item.bytes, offset) ?? item.bytes } : item,
    )
  }

  /**
   * The consecutive cached heads of `[from, to)`, which must be committed. They may not be durable on this replica yet,
   * but a position never holds two different entries. The first call starts the caching.
   */
  cachedHeads(from: number, to: number, offset: number, maxBytes?: number): readonly EntryItem[] {
    return this.headCache(offset)?.read(from, to, maxBytes) ?? []
  }

  /** The cache of the heads that start at `offset`; undefined after the seal. */
  headCache(offset: number): HeadCache | undefined {
    if (this.local.sealed) return undefined
    if (this.heads?.offset !== offset) {
      this.heads?.close()
      this.heads = new HeadCache(offset, this.options.caches)
    }
    this.heads.dropBelow(this.loglet.trimPoint)
    return this.heads
  }

  readSlices(slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    return this.files.readSlices(slices)
  }

  /** Everything below `before` is committed, so this replica no longer needs the entries that it lacks there. */
  async trim(before: number): Promise<ReplicaState> {
    this.observeKnownTail(before)
    if (this.writeError !== undefined) this.tryResetAfterError()
    this.stage(before, [], false)
    const status = await new Promise<StoreStatus | Error>(done => this.whenStored(before, done))
    if (status instanceof Error) throw status
    await this.loglet.prefixTrim(position(Math.min(before, this.local.tail)))
    await this.files.deleteTrimmed()
    if (status === 'full')
      throw new LogletRefusedError('no-space', `the disk is too full to trim to ${before}`)
    return this.state
  }

  async close(): Promise<void> {
    await this.files.close()
    await this.loglet.close()
    this.heads?.close()
    const closed = new LogletSealedError('the log server is closing', 'unknown')
    this.known.end(closed)
    this.local.end(closed)
  }

  /** Starts writing the entries that are not staged yet. */
  private stage(at: number, entries: readonly Entry[], repair: boolean): void {
    if (at > this.staged) {
      // `knownTail` allows the skip: the entries in between are committed on other servers.
      this.files.onSkip(this.staged, at)
      this.staged = at
      this.trackWrite(this.loglet.skipTo(position(at)), at)
    }
    for (let entryAt = this.staged; entryAt < at + entries.length; entryAt++) {
      const entry = entries[entryAt - at] as Entry
      this.staged = entryAt + 1
      this.heads?.add(entryAt, entry)
      this.files.onAppend(recordHeaderBytes + entryBytes(entry))
      this.trackWrite(this.loglet.appendAt(entry, { at: entryAt, repair }), entryAt + 1)
    }
  }

  private trackWrite(write: Promise<unknown>, tail: number): void {
    this.writing++
    write.then(
      () => {
        this.local.merge(tail, false)
        this.onWriteSettled()
      },
      (error: Error) => {
        // Later writes only fail because of the first.
        this.writeError ??= error
        this.missed = Math.max(this.missed, tail)
        this.onWriteSettled()
      },
    )
  }

  private onWriteSettled(): void {
    this.writing--
    const { waiters } = this
    this.waiters = []
    for (const { end, done } of waiters) this.whenStored(end, done)
  }

  /** Waits for the running writes, which includes those of an earlier request for the same entries. */
  private whenStored(end: number, done: StoreCallback): void {
    const error = this.writeError
    if (this.local.tail >= end) done('stored')
    else if (this.writing > 0) this.waiters.push({ end, done })
    else if (error instanceof LogletSealedError) done('sealed')
    // Another log directory can take the entries. Sealing makes the log continue in a new loglet, which goes there.
    else if (error instanceof LogletUnavailableError) this.refuseBySeal(done)
    else done(error === undefined || error instanceof LogletRefusedError ? 'full' : error)
  }

  private refuseBySeal(done: StoreCallback): void {
    this.seal().then(() => done('sealed'), done)
  }

  /** Resets `staged` if no write is running; returns false otherwise. */
  private tryResetAfterError(): boolean {
    if (this.writing > 0) return false
    this.staged = this.local.tail
    this.writeError = undefined
    return true
  }
}
