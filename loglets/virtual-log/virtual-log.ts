// The VirtualLog: one log made of a chain of loglets (architecture.md 4.2; "Virtual Consensus in Delos", OSDI 2020).
//
//   lsn   0            s1               s2                 tail
//         |--segment 0--|---segment 1----|---segment 2------|
//            sealed          sealed          open: appends and tail checks go here
//
// Guarantees: the value of an LSN never changes; checkTail is linearizable across reconfigurations; only the chain
// decides where a segment ends; waits end when the chain changes. It does not interpret entries. `append` never
// retries.

import { abortable } from '../../wire/async/abortable.ts'
import {
  type Chain,
  clampTrim,
  lastSegment,
  lostEndOf,
  type Segment,
  segmentByIndex,
  startOf,
  withPlacements,
} from '../chain.ts'
import {
  type Entry,
  type Loglet,
  LogletClosedError,
  LogletLostError,
  LogletSealedError,
  type Lsn,
  lsn,
  type Scope,
  type SliceResult,
} from '../contract.ts'
import type { MetaStore } from '../metastore/metastore.ts'
import { configureMirror } from '../mirror/primary-chain.ts'
import type { MirrorConfig } from '../mirror-record.ts'
import type { Clock, Random } from '../ports/ports.ts'
import type { LogletRegistry } from '../registry.ts'
import { joinResults, readSorted, runEnd } from '../slices.ts'
import { AppendError } from './append-error.ts'
import { type ChainUsage, measureChain } from './chain-capacity.ts'
import { ChainView } from './chain-view.ts'
import { CheckpointStore } from './checkpoint-store.ts'
import { type Completeness, type CompletenessOptions, checkCompleteness } from './completeness.ts'
import { withDraining } from './draining.ts'
import { chainAnnotated, type VirtualLogEvent } from './events.ts'
import { Follower } from './follow.ts'
import { assertNoForeignSeal, isRemote } from './foreign-seal.ts'
import { LogletLifecycle, type Owners } from './loglet-lifecycle.ts'
import { type ModifyOptions, modifySegment } from './modify.ts'
import { type OpenChainOptions, openChain } from './open-log.ts'
import type { OwnershipOptions } from './ownership.ts'
import { type ReconfigureOptions, type ReconfigureResult, reconfigure } from './reconfigure.ts'
import { LogRunReads } from './run-reads.ts'
import type { LsnItem, LsnSlice, SegmentReader } from './segment.ts'
import { trimPointOf, trimSegments, truncateChain } from './trim.ts'

export type { Chain, Segment } from '../chain.ts'
export { AppendError } from './append-error.ts'
export type { VirtualLogEvent } from './events.ts'
export type { ReconfigureResult } from './reconfigure.ts'
export type { LsnItem, LsnSlice } from './segment.ts'

export interface VirtualLogOptions extends OpenChainOptions {
  readonly metaStore: MetaStore
  readonly registry: LogletRegistry
  readonly clock: Clock
  readonly random: Random
  /** Without it, this process may change all remote storage that the chain refers to. */
  readonly ownership?: OwnershipOptions | undefined
  readonly onEvent?: (event: VirtualLogEvent) => void
  /**
   * How long to wait for the process that sealed the last segment to continue the log, ms, plus up to 50% of jitter.
   * Default 1000.
   */
  readonly sealTakeoverMs?: number
  /** The scope that every loglet must have to be reachable by all members of this log. Default `process`. */
  readonly scope?: Scope
  /** No other process uses this log. If another has continued it anyway, this one stops with a `ForeignSealError`. */
  readonly isAlone?: boolean
}

const sealTakeoverMsDefault = 1000

export class VirtualLog {
  /** The checkpoints on a storage backend. */
  readonly checkpoints: CheckpointStore
  readonly registry: LogletRegistry
  readonly runs: LogRunReads
  private readonly view: ChainView
  private readonly lifecycle: LogletLifecycle
  private readonly follower: Follower
  private readonly scope: Scope
  private readonly isAlone: boolean
  private readonly tasks = new Set<Promise<unknown>>()
  private trimmed: Lsn = lsn(0)
  private reconfiguring = 0
  private closed: Promise<void> | undefined

  private constructor(options: VirtualLogOptions) {
    const { metaStore, registry, clock, random, ownership } = options
    const onEvent = options.onEvent ?? (() => {})
    this.scope = options.scope ?? 'process'
    this.isAlone = options.isAlone ?? false
    this.registry = registry
    this.view = new ChainView({ metaStore, registry, clock, random, onEvent, ownership })
    this.runs = new LogRunReads(this.view, () => this.trimPoint)
    this.lifecycle = new LogletLifecycle(this.view)
    this.checkpoints = new CheckpointStore(this.view, this.lifecycle)
    this.follower = new Follower({
      view: this.view,
      takeoverMs: options.sealTakeoverMs ?? sealTakeoverMsDefault,
      busy: () => this.reconfiguring > 0,
      takeOver: index =>
        this.reconfigure(index, lastSegment(this.view.chain).spec, 'takeover', {
          isRecovery: true,
        }),
    })
  }

  /**
   * Opens the log; creates its first segment if there is none. A volatile open segment that was lost is closed at
   * `start + 2^32`.
   * @throws {LogletLostError} when the store of a durable open segment is missing
   */
  static async open(options: VirtualLogOptions): Promise<VirtualLog> {
    options.registry.validate(options.initialSpec)
    const log = new VirtualLog(options)
    try {
      await openChain(log.view, log.lifecycle, options)
      log.trimmed = await trimPointOf(log.view)
    } catch (error) {
      await log.view.close()
      throw error
    }
    return log
  }

  get chain(): Chain {
    return this.view.chain
  }

  /** The chain's size, and the limits at which {@link reconfigure} allows only recoveries. */
  get chainUsage(): readonly ChainUsage[] {
    return measureChain(this.chain, this.view.options.metaStore)
  }

  /** First position that is not trimmed. */
  get trimPoint(): Lsn {
    return lsn(Math.max(this.trimmed, startOf(this.chain)))
  }

  /** Number of stripes of the last segment; 1 if it is not striped. */
  get stripeCount(): number {
    return this.view.last.loglet?.stripeCount ?? 1
  }

  /** See `Loglet.copyBytes`; 0 if the last segment has none. */
  get copyBytes(): number {
    return this.view.last.loglet?.copyBytes ?? 0
  }

  /** Appends one entry to the last segment. Never retries. @throws {AppendError} with the outcome and the segment */
  async append(entry: Entry): Promise<{ lsn: Lsn; segmentIndex: number }> {
    const reader = this.view.last
    const { index } = reader.segment
    try {
      if (reader.loglet === undefined)
        throw new LogletLostError(`segment ${index} has no store`, 'refused')
      const at = await reader.append(reader.loglet, entry)
      const { end } = reader.segment
      // Invariant 4: nothing at or past the chain's end is ever acked, whatever a loglet says.
      const last = reader.segment.discarded?.from ?? lostEndOf(reader.segment)?.from ?? end
      if (last !== undefined && at >= last)
        throw new LogletSealedError(`segment ${index} ends at ${last}, before ${at}`, 'unknown')
      return { lsn: at, segmentIndex: index }
    } catch (error) {
      // A loglet is closed when it leaves the chain. It was sealed before that, and the log continues elsewhere.
      if (error instanceof LogletClosedError && this.view.hasLeft(reader)) {
        const message = `the loglet of segment ${index} has left the chain`
        throw new AppendError(index, new LogletSealedError(message, error.outcome, error))
      }
      throw new AppendError(index, error)
    }
  }

  /** Makes everything acked before the call durable. Sealed segments already are, so only the last one is synced. */
  async sync(): Promise<void> {
    for (;;) {
      const reader = this.view.last
      try {
        await reader.loglet?.sync?.()
        return
      } catch (error) {
        if (this.view.last === reader) throw error
      }
    }
  }

  /** First unwritten position; linearizable with appends, across reconfigurations. */
  async checkTail(signal?: AbortSignal): Promise<Lsn> {
    for (;;) {
      const reader = this.view.last
      // Checking a sealed loglet would repeat the work of the process that is sealing it.
      const state = this.follower.isFollowing(reader.segment.index)
        ? undefined
        : await this.queryLast(reader, r => r.checkTail(this.logletOf(r), signal), signal)
      // An unsealed tail proves that no successor existed, so the cached chain was current.
      if (state !== undefined && !state.sealed) return state.tail
      await this.waitWritable(reader.segment.index, signal)
    }
  }

  /**
   * Reads `[from, to)` in order; `to` must not exceed a tail that the caller has observed. Returns at least one item
   * when `from < to`. Items are contiguous and stop at the end of the segment; unreadable positions are gaps.
   */
  readNext(
    from: Lsn,
    to: Lsn,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LsnItem[]> {
    return this.readItems(from, to, maxBytes, undefined, signal)
  }

  /** Like {@link readNext}, but an entry that has a head may be cut after it; see `entry-head.ts`. */
  readHeads(
    from: Lsn,
    to: Lsn,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LsnItem[]> {
    return this.readItems(from, to, maxBytes, 0, signal)
  }

  /** The entry at a readable position, whole or cut after its head, if it is in memory. */
  peekHead(at: Lsn): Uint8Array | 'filler' | undefined {
    return at < this.trimPoint ? undefined : this.view.last.peekHead(at)
  }

  private async readItems(
    from: Lsn,
    to: Lsn,
    maxBytes: number,
    headOffset: number | undefined,
    signal?: AbortSignal,
  ): Promise<readonly LsnItem[]> {
    if (to <= from) return []
    for (;;) {
      const { trimPoint } = this
      if (from < trimPoint)
        return [{ kind: 'gap', gap: 'trimmed', from, to: lsn(Math.min(to, trimPoint)) }]
      const reader = this.view.readerAt(from) as SegmentReader
      const items = await this.read(reader, from, () =>
        reader.readNext(from, to, maxBytes, signal, headOffset),
      )
      if (items === undefined) continue
      // Gaps are final only after re-reading the chain: the segment may have been copied or dropped.
      const suspect = items.some(item => item.kind === 'gap' && item.gap !== 'filler')
      if (!suspect || !(await this.hasMoved(reader, from))) return items
    }
  }

  /**
   * Scattered reads, results in the order of `slices`. Fastest if they are sorted by LSN and start.
   * @throws {RangeError} for a slice outside its entry
   */
  readSlices(slices: readonly LsnSlice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return readSorted(slices, lsnOfSlice, async sorted => {
      const { trimPoint } = this
      const runs: Promise<readonly SliceResult[]>[] = []
      for (let i = 0; i < sorted.length; ) {
        const at = (sorted[i] as LsnSlice).lsn
        const reader = at < trimPoint ? undefined : this.view.readerAt(at)
        const to =
          reader === undefined ? trimPoint : (reader.segment.end ?? Number.POSITIVE_INFINITY)
        const run = sorted.slice(i, runEnd(sorted, i, to, lsnOfSlice))
        runs.push(this.readSegmentSlices(reader, run, signal))
        i += run.length
      }
      return joinResults(await Promise.all(runs))
    })
  }

  /** Resolves with a readable tail greater than `beyond`, across reconfigurations. */
  async waitTail(beyond: Lsn, signal?: AbortSignal): Promise<Lsn> {
    for (;;) {
      const reader = this.view.last
      const { start, index } = reader.segment
      if (start > beyond) return start
      const state = await this.waitSegment(
        reader,
        (loglet, own) => reader.waitTail(loglet, beyond, own),
        signal,
      )
      if (state?.sealed === false && state.tail > beyond) return state.tail
      // "Sealed at X" is provisional: the chain decides where the segment ends and where the log continues.
      if (state === undefined || state.sealed) await this.waitWritable(index, signal)
    }
  }

  /**
   * Like repeated calls of {@link waitTail}: calls `listener` with readable tails, across reconfigurations, until the
   * signal is aborted or the log fails. A tail may be repeated, and those up to `known` may be left out.
   */
  async followTail(known: Lsn, listener: (tail: Lsn) => void, signal: AbortSignal): Promise<never> {
    for (;;) {
      const reader = this.view.last
      const { start, index } = reader.segment
      const onTail = (tail: Lsn): void => {
        if (this.view.last === reader) listener(tail)
      }
      listener(start)
      await this.waitSegment(
        reader,
        (loglet, own) => reader.followTail(loglet, known, onTail, own),
        signal,
      )
      await this.waitWritable(index, signal)
    }
  }

  /** Reads the MetaStore, and adopts a newer chain: call it after learning that the chain has changed. */
  refresh(): Promise<Chain> {
    return this.track(this.view.refresh())
  }

  /** Adopts a chain that another process has installed in the MetaStore, unless it is older. */
  adopt(chain: Chain): Promise<void> {
    return this.track(this.view.adopt(chain))
  }

  /** Resolves with the first chain, current or future, whose version is greater. */
  waitChain(beyondVersion: number, signal?: AbortSignal): Promise<Chain> {
    return this.view.waitFor(chain => chain.version > beyondVersion, signal)
  }

  /** Calls `listener` after each change of the chain. Returns a function that unsubscribes. */
  onChain(listener: (chain: Chain) => void): () => void {
    return this.view.onChange(listener)
  }

  /**
   * Resolves once the last segment is open and its index is greater than `beyondIndex`. Call it after finding that
   * segment sealed: if no other process continues the chain in time, this finishes the reconfiguration with the same
   * spec.
   */
  waitWritable(beyondIndex: number, signal?: AbortSignal): Promise<Chain> {
    if (lastSegment(this.chain).index > beyondIndex) return Promise.resolve(this.chain)
    return abortable(this.follower.follow(beyondIndex), signal, this.view.closing.signal)
  }

  /**
   * Seals exactly the segment `expectedIndex`, and continues the log with a new loglet. Returns `installed: false` if
   * another reconfiguration of that segment won. If creating the loglet fails, nothing is sealed.
   * @throws {LogletSpecError}, {ChainFullError} before anything has changed
   */
  reconfigure(
    expectedIndex: number,
    newSpec: string,
    reason: string,
    options: ReconfigureOptions = {},
  ): Promise<ReconfigureResult> {
    this.view.closing.signal.throwIfAborted()
    this.reconfiguring++
    const { isAlone, scope } = this
    const request = { ...options, expectedIndex, spec: newSpec, reason, scope, isAlone }
    return this.track(
      reconfigure(this.view, this.lifecycle, request).finally(() => {
        this.reconfiguring--
      }),
    )
  }

  /** Drops everything below `before`, clamped to the tail and the chain's trim limit. Returns the trim point. */
  async prefixTrim(before: Lsn): Promise<Lsn> {
    const limit = clampTrim(this.chain, before)
    const reached = await this.track(trimSegments(this.view, limit, this.trimPoint))
    this.trimmed = lsn(Math.max(this.trimmed, reached))
    return this.trimPoint
  }

  /** Reads the trim point from the loglets, because another process may have trimmed them. */
  async refreshTrimPoint(): Promise<void> {
    const stored = await this.track(trimPointOf(this.view))
    this.trimmed = lsn(Math.max(this.trimmed, stored))
  }

  /** Changes fields of the chain that the log does not use. `step` increments the version, or returns its argument. */
  async annotate(step: (chain: Chain) => Chain): Promise<void> {
    await this.track(this.view.change(step, () => false, await this.refresh()))
  }

  /** Applies `step` to the latest `Chain.mirror`. If `step` returns its argument, nothing is written. */
  async changeMirror(
    step: (mirror: MirrorConfig | undefined, chain: Chain) => MirrorConfig | undefined,
  ): Promise<void> {
    await this.annotateAndPush(chain => {
      const mirror = step(chain.mirror, chain)
      return mirror === chain.mirror ? chain : configureMirror(chain, mirror)
    })
  }

  /** Like {@link annotate}, and the other processes are sent the new chain. */
  async annotateAndPush(step: (chain: Chain) => Chain): Promise<void> {
    await this.annotate(step)
    this.view.options.onEvent(chainAnnotated)
  }

  /** Records that another process has trimmed the log. */
  observeTrim(before: Lsn): void {
    if (before > this.trimmed) this.trimmed = before
  }

  /** Looks for missing objects, given a state at `applied`; undefined if no segment is on an object store. */
  async checkCompleteness(
    applied: number,
    hasMoved?: CompletenessOptions['hasMoved'],
  ): Promise<Completeness | undefined> {
    const { view, isAlone, registry } = this
    const { clock } = view.options
    if (!this.chain.segments.some(({ spec }) => registry.canInspect(spec))) return undefined
    const readChain = (): Promise<Chain> => this.refresh()
    const checked = checkCompleteness({ readChain, registry, clock, applied, isAlone, hasMoved })
    return abortable(checked, view.closing.signal)
  }

  /** Drops fully trimmed segments from the chain, and deletes their stores. */
  truncate(): Promise<Chain> {
    return this.track(truncateChain(this.view, this.lifecycle, this.trimPoint))
  }

  /**
   * Copies the sealed segment `index` into a new loglet, which then serves its range. Returns `installed: false` if the
   * segment was concurrently replaced or trimmed.
   */
  async modify(
    index: number,
    newSpec: string,
    options: ModifyOptions = {},
  ): Promise<{ installed: boolean }> {
    const request = {
      index,
      spec: newSpec,
      scope: this.scope,
      trimPoint: () => this.trimPoint,
    }
    const installed = await this.track(modifySegment(this.view, this.lifecycle, request, options))
    return { installed }
  }

  /**
   * Gives sealed segments new placements, by loglet id, if the chain is still at `version`. The new servers must have
   * the entries. Returns false if the chain has changed, which includes this change after a lost response.
   */
  async replacePlacements(
    version: number,
    placements: ReadonlyMap<string, readonly string[]>,
  ): Promise<boolean> {
    const step = (chain: Chain): Chain =>
      chain.version === version ? withPlacements(chain, placements) : chain
    return (await this.track(this.view.change(step, () => false))).installed
  }

  /** Applies `step` to the latest list of draining nodes. Returns whether this call has changed it. */
  async changeDraining(step: (nodes: readonly string[]) => readonly string[]): Promise<boolean> {
    const change = (chain: Chain): Chain => withDraining(chain, step(chain.draining ?? []))
    return (await this.track(this.view.change(change, () => false))).installed
  }

  /**
   * Where a new loglet would be placed; undefined for kinds without placement.
   * @throws {LogletSpecError} if this log cannot use the spec, {LogletError} if too few nodes are available
   */
  place(spec: string): readonly string[] | undefined {
    this.registry.validate(spec, this.scope)
    return this.registry.place(spec)
  }

  /** Whether a process restart loses the content of a loglet with this spec. @throws {LogletSpecError} */
  isVolatile(spec: string): boolean {
    return this.registry.volatile(spec)
  }

  /** Segments whose content is lost when the process restarts. */
  volatileSegments(): readonly Segment[] {
    return this.chain.segments.filter(s => this.registry.volatile(s.spec))
  }

  /** Segments whose store is missing; they read as `lost`. */
  lostSegments(): readonly Segment[] {
    return this.chain.segments.filter(s => this.view.readerOf(s).loglet === undefined)
  }

  /** The last of {@link lostSegments} that is not trimmed. */
  lastLostSegment(): Segment | undefined {
    return this.lostSegments().findLast(({ isTrimmed }) => isTrimmed !== true)
  }

  /** The kind of the loglet that serves segment `index`, for labels; undefined when it is lost or not in the chain. */
  kindOf(index: number): string | undefined {
    const segment = this.chain.segments.find(s => s.index === index)
    return segment === undefined ? undefined : this.view.readerOf(segment).loglet?.kind
  }

  /** The number of untrimmed blocks in a segment; 0 if its loglet has no blocks, or has left the chain. */
  async countBlocks(segment: Segment): Promise<number> {
    const isCurrent = (): boolean => segmentByIndex(this.chain, segment.index)?.id === segment.id
    try {
      return (await this.view.readerOf(segment).loglet?.countBlocks?.()) ?? 0
    } catch (error) {
      if (isCurrent()) throw error
      return 0
    }
  }

  /** Deletes loglets that earlier attempts left behind and that can no longer be added to the chain. */
  async collectOrphans(): Promise<void> {
    const failure = await this.track(this.lifecycle.collectOrphans())
    if (failure !== undefined) throw failure
  }

  /** Call it once every process that uses the log preserves the chain's notes (chain-notes.ts). */
  enableChainNotes(owners: Owners): void {
    this.lifecycle.owners = owners
    // A standalone log keeps its chain on the same disk as its local notes.
    this.view.mayStartNotes = !this.isAlone
  }

  /** Deletes the loglets that the chain's notes show to be unused. Makes no request if there are none. */
  async collectGarbage(): Promise<void> {
    const failure = await this.track(this.lifecycle.collectGarbage())
    if (failure !== undefined) throw failure
  }

  /** Specs of the loglets that {@link collectOrphans} and {@link collectGarbage} may still delete. */
  async pendingSpecs(): Promise<readonly string[]> {
    const notes = (await this.view.options.metaStore.notes?.list()) ?? []
    return [...notes, ...(this.chain.notes ?? [])].map(({ spec }) => spec)
  }

  /** Why this process cannot follow the latest chain, if it lacks a provider. */
  get missingProvider(): Error | undefined {
    return this.view.missingProvider
  }

  /** Why this process may not change the log's remote segments, as of the last check; undefined if it may. */
  get ownershipProblem(): Error | undefined {
    return this.view.ownership.problem
  }

  /** Updates {@link ownershipProblem} from the remote storage. */
  checkOwnership(): Promise<void> {
    return this.track(abortable(this.view.ownership.check(), this.view.closing.signal))
  }

  /** Whether this process runs on a copy of a data directory. */
  get isCopy(): boolean {
    return this.view.ownership.isCopy
  }

  /** Like {@link requireOwnership}, but asks the storage of the spec. */
  checkOwnershipAt(spec: string): Promise<void> {
    return this.track(abortable(this.view.ownership.require(spec), this.view.closing.signal))
  }

  /** @throws {NotOwnerError} if it is known that this process may not write to the storage of the spec */
  requireOwnership(spec: string): void {
    this.view.ownership.requireKnown(spec)
  }

  /**
   * Fences every other process that holds a copy of this chain.
   * @throws {ForeignSealError} if another process has continued the log past this chain
   */
  async takeOver(): Promise<void> {
    const open = lastSegment(this.chain)
    if (this.isAlone) await assertNoForeignSeal(this.view, open.index)
    await this.view.ownership.takeOver()
    if (!isRemote(open)) return
    await this.reconfigure(open.index, open.spec, 'ownership takeover', { isRecovery: true })
  }

  /** Ends all waits with LOGLET_CLOSED and closes every loglet. Idempotent. */
  close(): Promise<void> {
    this.closed ??= this.closeAll()
    return this.closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  private async closeAll(): Promise<void> {
    this.view.closing.abort(new LogletClosedError('the log is closed', 'unknown'))
    await this.follower.idle()
    await this.view.close()
    await Promise.allSettled(this.tasks)
    // A checkpoint's upload is not a task, because its backend may be unreachable. A shared MetaStore orders a late
    // write against those of the next process. A local one relies on the directory's lock, which is released next.
    const ended = this.view.endWrites()
    if (this.isAlone) await ended
  }

  /** Registers a task that `close` waits for. */
  private track<T>(task: Promise<T>): Promise<T> {
    this.tasks.add(task)
    const done = (): void => void this.tasks.delete(task)
    task.then(done, done)
    return task
  }

  private logletOf({ loglet, segment }: SegmentReader): NonNullable<SegmentReader['loglet']> {
    if (loglet !== undefined) return loglet
    throw new LogletLostError(`segment ${segment.index} has no store`, 'unknown')
  }

  /** Runs a query on the last segment. Returns undefined if it failed and the chain has changed in the meantime. */
  private async queryLast<T>(
    reader: SegmentReader,
    query: (reader: SegmentReader) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T | undefined> {
    try {
      return await query(reader)
    } catch (error) {
      signal?.throwIfAborted()
      if (this.view.last !== reader) return undefined
      throw error
    }
  }

  /** Runs a wait on the last segment's loglet. Returns undefined if the chain changed first. */
  private async waitSegment<T>(
    reader: SegmentReader,
    wait: (loglet: Loglet, signal: AbortSignal) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T | undefined> {
    const loglet = this.logletOf(reader)
    const controller = new AbortController()
    let unsubscribe = (): void => {}
    const resultOrMove = new Promise<T | undefined>((resolve, reject) => {
      unsubscribe = this.view.onChange(chain => {
        if (lastSegment(chain).index > reader.segment.index) resolve(undefined)
      })
      this.queryLast(reader, () => wait(loglet, controller.signal)).then(resolve, reject)
    })
    try {
      return await abortable(resultOrMove, signal, this.view.closing.signal)
    } finally {
      unsubscribe()
      controller.abort()
    }
  }

  /** Runs a read. Returns undefined if the loglet was closed or removed by a chain change, so the caller retries. */
  private async read<T>(
    reader: SegmentReader,
    at: Lsn,
    run: () => Promise<T>,
  ): Promise<T | undefined> {
    try {
      return await run()
    } catch (error) {
      const gone = error instanceof LogletClosedError || error instanceof LogletLostError
      if (gone && !this.view.closing.signal.aborted && (await this.hasMoved(reader, at)))
        return undefined
      throw error
    }
  }

  /** Reads sorted slices of one segment. Without a reader they are trimmed. */
  private async readSegmentSlices(
    reader: SegmentReader | undefined,
    slices: readonly LsnSlice[],
    signal?: AbortSignal,
  ): Promise<readonly SliceResult[]> {
    if (reader === undefined) return slices.map(() => ({ gap: 'trimmed' }))
    const first = (slices[0] as LsnSlice).lsn
    const found = await this.read(reader, first, () => reader.readSlices(slices, signal))
    const suspect = found?.some(r => !(r instanceof Uint8Array) && r.gap !== 'filler')
    if (found === undefined || (suspect && (await this.hasMoved(reader, first))))
      return this.readSlices(slices, signal)
    return found
  }

  /** Re-reads the chain. True when `at` is served by another loglet now. */
  private async hasMoved(reader: SegmentReader, at: Lsn): Promise<boolean> {
    await this.view.refresh()
    return at < this.trimPoint || this.view.readerAt(at) !== reader
  }
}

const lsnOfSlice = (slice: LsnSlice): number => slice.lsn
