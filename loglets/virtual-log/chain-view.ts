// This process's cached chain, with an open loglet for each segment (architecture.md 4.2, step 5).
//
// Chains are adopted one at a time, in version order. A loglet that was prepared here is never opened a second time,
// and waiters are notified of every change. The cached chain may be stale: appends then hit a seal, and reads a removed
// loglet.

import { setMaxListeners } from 'node:events'
import { abortable } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import { SerialQueue } from '../../wire/async/serial-queue.ts'
import {
  type Chain,
  ChainConflictError,
  ChainInvalidError,
  decodeChain,
  encodeChain,
  lastSegment,
  type Segment,
  segmentAt,
} from '../chain.ts'
import {
  type Loglet,
  LogletClosedError,
  LogletLostError,
  LogletUnavailableError,
  type Lsn,
} from '../contract.ts'
import { backendOf } from '../durability.ts'
import { type MetaStore, MetaStoreCorruptError } from '../metastore/metastore.ts'
import type { Clock, Random } from '../ports/ports.ts'
import type { LogletRegistry } from '../registry.ts'
import { assertSuccessor } from './chain-invariants.ts'
import { withUpdatedNotes } from './chain-notes.ts'
import { findDrainingPlacement } from './draining.ts'
import type { VirtualLogEvent } from './events.ts'
import { NotOwnerError, Ownership, type OwnershipOptions } from './ownership.ts'
import { SealedLoglet, SealedLogletCache } from './sealed-loglet.ts'
import { SegmentReader } from './segment.ts'

export interface ChainViewOptions {
  readonly metaStore: MetaStore
  readonly registry: LogletRegistry
  readonly clock: Clock
  readonly random: Random
  readonly onEvent: (event: VirtualLogEvent) => void
  readonly ownership?: OwnershipOptions | undefined
}

export interface ChangeResult {
  readonly installed: boolean
  readonly chain: Chain
}

const changeAttemptsMax = 6
const changeBackoff = { baseMs: 20, maxMs: 640 }

export class ChainView {
  readonly options: ChainViewOptions
  readonly ownership: Ownership
  /** Aborted when the log is closed, which ends every wait. */
  readonly closing = new AbortController()
  /** Set once all processes of a shared log know the chain's notes, so that this one may start them. */
  mayStartNotes = false
  /** Set while the latest chain cannot be adopted because it needs a provider that this process lacks. */
  missingProvider: Error | undefined
  private current: Chain | undefined
  private tailReader: SegmentReader | undefined
  private readers = new Map<string, SegmentReader>()
  /** Loglets created here that may be added to the chain soon. */
  private readonly prepared = new Map<string, Loglet>()
  /** Loglets that left the chain and are being closed. */
  private readonly leaving = new Map<string, Promise<void>>()
  private readonly listeners = new Set<(chain: Chain) => void>()
  private readonly adoption = new SerialQueue()
  private readonly openSealed = new SealedLogletCache()
  /** Resolves once the writes of the chain so far have settled. */
  private writesSettled = Promise.resolve()
  private isWritable = true

  constructor(options: ChainViewOptions) {
    this.options = options
    this.ownership = new Ownership(this, options.ownership)
    // One listener per wait; waits are bounded by their callers.
    setMaxListeners(0, this.closing.signal)
  }

  /** False until the log has a chain. */
  get isAdopted(): boolean {
    return this.current !== undefined
  }

  get chain(): Chain {
    if (this.current === undefined) throw new ChainInvalidError('no chain was adopted yet')
    return this.current
  }

  /** Reader of the last segment. */
  get last(): SegmentReader {
    if (this.tailReader === undefined) throw new ChainInvalidError('no chain was adopted yet')
    return this.tailReader
  }

  readerOf(segment: Segment): SegmentReader {
    const reader = this.readers.get(segment.id)
    if (reader === undefined) throw new ChainInvalidError(`segment ${segment.index} is not open`)
    return reader
  }

  /** Whether the reader's loglet was replaced or dropped, and so closed, while the log is still open. */
  hasLeft(reader: SegmentReader): boolean {
    return this.readers.get(reader.id) !== reader && !this.closing.signal.aborted
  }

  /** Reader of the segment that contains `at`; undefined below the chain's start. */
  readerAt(at: Lsn): SegmentReader | undefined {
    const segment = segmentAt(this.chain, at)
    return segment === undefined ? undefined : this.readerOf(segment)
  }

  /** Reads the chain from the MetaStore without adopting it; undefined before the first start. */
  async load(): Promise<Chain | undefined> {
    const { value, version } = await this.options.metaStore.read()
    return value === undefined ? undefined : decodeVersion(value, version)
  }

  /** Reads the MetaStore, and adopts a newer chain. */
  async refresh(): Promise<Chain> {
    const chain = await this.load()
    if (chain !== undefined) await this.adopt(chain)
    return this.chain
  }

  /**
   * Rereads the chain after a call on a loglet has failed with `error`: another process may have deleted the loglet.
   * @throws the MetaStore's error only if `error` is a loss, which is not final until the chain has been reread
   */
  async refreshAfter(error: unknown): Promise<void> {
    if (this.closing.signal.aborted) return
    try {
      await this.refresh()
    } catch (refreshError) {
      if (error instanceof LogletLostError) throw refreshError
    }
  }

  /** Adopts a chain unless it is older: opens new segments, closes removed ones, and wakes all waiters. */
  adopt(chain: Chain): Promise<void> {
    return this.adoption.run(() => this.adoptNow(chain))
  }

  /** Registers a loglet that this process created, before the write that may add it to the chain. */
  prepare(id: string, loglet: Loglet): void {
    this.prepared.set(id, loglet)
  }

  /** Removes and closes a loglet that was not added to the chain. */
  async abandon(id: string): Promise<void> {
    await this.adoption.settled()
    const loglet = this.prepared.get(id)
    this.prepared.delete(id)
    await loglet?.close()
  }

  /** Resolves once the loglet `id`, which left the chain, is closed. */
  async waitClosed(id: string): Promise<void> {
    await this.adoption.settled()
    await this.leaving.get(id)
  }

  /**
   * Applies `step` to the latest chain by compare-and-set until it is installed or impossible. `step` throws {@link
   * ChainConflictError} if it no longer applies. `isApplied` detects that an earlier attempt with an unknown outcome
   * succeeded.
   */
  async change(
    step: (chain: Chain) => Chain,
    isApplied: (chain: Chain) => boolean,
    base: Chain = this.chain,
  ): Promise<ChangeResult> {
    let chain = base
    for (let failures = 0; ; ) {
      if (isApplied(chain)) return { installed: true, chain: await this.adopted(chain) }
      let next: Chain
      try {
        next = step(chain)
      } catch (error) {
        if (!(error instanceof ChainConflictError)) throw error
        return { installed: false, chain: await this.adopted(chain) }
      }
      if (next === chain) return { installed: false, chain: await this.adopted(chain) }
      const misplaced = findDrainingPlacement(chain, next)
      if (misplaced !== undefined) {
        await this.adopt(chain)
        throw misplaced
      }
      if (this.mayStartNotes || chain.notes !== undefined) next = withUpdatedNotes(chain, next)
      assertSuccessor(chain, next)
      try {
        const conflicting = await this.write(next)
        if (conflicting === undefined) return { installed: true, chain: await this.adopted(next) }
        chain = conflicting
      } catch (error) {
        if (isPermanent(error) || ++failures >= changeAttemptsMax) throw error
        await this.options.clock.sleep(backoffMs(changeBackoff, failures), this.closing.signal)
        chain = (await this.load().catch(() => undefined)) ?? chain
      }
    }
  }

  /** Installs the first chain of a log; false if another process did, whose chain is then adopted. */
  async begin(first: Chain): Promise<boolean> {
    const winner = (await this.write(first)) ?? first
    await this.adopt(winner)
    return winner === first
  }

  onChange(listener: (chain: Chain) => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  /** Resolves with the first chain, current or future, that satisfies `accept`. */
  waitFor(accept: (chain: Chain) => boolean, signal?: AbortSignal): Promise<Chain> {
    if (accept(this.chain)) return Promise.resolve(this.chain)
    let stop = (): void => {}
    const matched = new Promise<Chain>(resolve => {
      stop = this.onChange(chain => {
        if (accept(chain)) resolve(chain)
      })
    })
    return abortable(matched, signal, this.closing.signal).finally(stop)
  }

  async close(): Promise<void> {
    this.closing.abort(new LogletClosedError('the log is closed', 'unknown'))
    await this.adoption.settled()
    const open = [...this.readers.values()].flatMap(r => (r.loglet === undefined ? [] : [r.loglet]))
    const all = [...open, ...this.prepared.values()].map(loglet => loglet.close())
    await Promise.allSettled([...all, ...this.leaving.values()])
  }

  /** Call it after `close`. Rejects later writes of the chain, and resolves once those in flight have settled. */
  endWrites(): Promise<void> {
    this.isWritable = false
    return this.writesSettled
  }

  private async adopted(chain: Chain): Promise<Chain> {
    await this.adopt(chain)
    return this.chain
  }

  /** Returns the conflicting chain, or undefined if `next` was installed. */
  private async write(next: Chain): Promise<Chain | undefined> {
    const { metaStore, onEvent } = this.options
    if (!this.isWritable) throw this.closing.signal.reason
    try {
      const writing = metaStore.write(encodeChain(next), next.version - 1)
      this.writesSettled = Promise.allSettled([this.writesSettled, writing]).then(() => {})
      const result = await writing
      onEvent({ type: 'cas', outcome: result.ok ? 'installed' : 'mismatch' })
      if (result.ok) return undefined
      if (result.value === undefined)
        throw new MetaStoreCorruptError(
          `the metastore is empty, but had version ${next.version - 1}`,
        )
      return decodeVersion(result.value, result.version)
    } catch (error) {
      if (!isPermanent(error)) onEvent({ type: 'cas', outcome: 'failed' })
      throw error
    }
  }

  private async adoptNow(chain: Chain): Promise<void> {
    if (this.current !== undefined && chain.version <= this.current.version) return
    if (this.closing.signal.aborted) throw this.closing.signal.reason
    this.requireProviders(chain)
    const readers = new Map<string, SegmentReader>()
    const opened: SegmentReader[] = []
    try {
      for (const segment of chain.segments) {
        let reader = this.readers.get(segment.id)
        if (
          reader === undefined ||
          reader.segment.placement?.join() !== segment.placement?.join()
        ) {
          reader = await this.openSegment(segment)
          opened.push(reader)
        }
        readers.set(segment.id, reader)
      }
    } catch (error) {
      await Promise.allSettled(opened.map(async reader => reader.loglet?.close()))
      throw error
    }
    for (const segment of chain.segments)
      (readers.get(segment.id) as SegmentReader).segment = segment
    const removed = [...this.readers.values()].filter(reader => readers.get(reader.id) !== reader)
    this.readers = readers
    this.tailReader = readers.get(lastSegment(chain).id) as SegmentReader
    this.current = chain
    for (const { id, loglet } of removed) {
      if (loglet === undefined) continue
      const closing = loglet.close().catch(() => {})
      this.leaving.set(id, closing)
      void closing.then(() => this.leaving.delete(id))
    }
    for (const listener of this.listeners) listener(chain)
  }

  /** For an open log this is an outage, which ends if another process moves the segments. */
  private requireProviders({ segments }: Chain): void {
    try {
      this.options.registry.requireProviders({ segments })
      this.missingProvider = undefined
    } catch (cause) {
      if (this.current === undefined) throw cause
      const error = new LogletUnavailableError((cause as Error).message, cause)
      if (this.missingProvider === undefined) {
        this.options.onEvent({ type: 'stuck', segment: this.last.segment, error })
      }
      this.missingProvider = error
      throw error
    }
  }

  private async openSegment(segment: Segment): Promise<SegmentReader> {
    const { registry, clock, random, onEvent } = this.options
    const ready = this.prepared.get(segment.id)
    if (ready !== undefined) {
      this.prepared.delete(segment.id)
      return new SegmentReader(segment, ready)
    }
    const { id, spec, placement, end } = segment
    const open = (): Promise<Loglet> =>
      registry.open(id, spec, { clock, random, expectsWriters: true }, placement)
    const backend = backendOf(spec)
    if (end !== undefined && backend !== undefined) {
      registry.validate(spec)
      const isReadOnly = (): boolean => this.ownership.isCopy
      return new SegmentReader(
        segment,
        new SealedLoglet(backend, open, this.openSealed, isReadOnly),
      )
    }
    if (backend !== undefined && this.ownership.isCopy) throw new NotOwnerError('copy', spec)
    try {
      return new SegmentReader(segment, await open())
    } catch (error) {
      if (!(error instanceof LogletLostError)) throw error
      if (end !== undefined) onEvent({ type: 'lost', segment, from: segment.start, to: end })
      return new SegmentReader(segment, undefined)
    }
  }
}

/** True if a retry cannot help. */
export function isPermanent(error: unknown): boolean {
  return error instanceof ChainInvalidError || error instanceof MetaStoreCorruptError
}

function decodeVersion(value: Uint8Array, version: number): Chain {
  const chain = decodeChain(value)
  if (chain.version !== version)
    throw new ChainInvalidError(
      `the metastore is at version ${version}, but its chain is at ${chain.version}`,
    )
  return chain
}
