// The loglet of a sealed segment on a storage backend, opened lazily: a log may have thousands of them, and must be
// able to start while the backend is unreachable. Only the most recently used ones stay open.

import {
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletLostError,
  LogletSealedError,
  type Position,
  type RunReads,
  type Slice,
  type SliceResult,
  type TailState,
} from '../contract.ts'
import { Knob } from '../knob.ts'
import { readEntries } from '../read-entries.ts'
import { noRuns } from '../runs.ts'

/** Most sealed remote loglets that are open at the same time. */
const sealedOpenMax = new Knob('log.openSealedLoglets', 256)

/** An LRU cache of the open loglets. */
export class SealedLogletCache {
  private readonly loglets = new Set<SealedLoglet>()

  touch(loglet: SealedLoglet): void {
    this.loglets.delete(loglet)
    this.loglets.add(loglet)
    if (!sealedOpenMax.isExceededBy(this.loglets.size)) return
    for (const each of this.loglets)
      if (each !== loglet && each.evict()) {
        this.loglets.delete(each)
        return
      }
  }

  forget(loglet: SealedLoglet): void {
    this.loglets.delete(loglet)
  }
}

export class SealedLoglet implements Loglet {
  readonly kind: string
  readonly runs: RunReads = {
    isByBlock: true,
    sortedEnd: at => this.opened?.runs?.sortedEnd(at) ?? at,
    readRuns: (slices, signal) =>
      this.use(async ({ runs }) => runs?.readRuns(slices, signal) ?? noRuns(slices)),
  }
  private readonly open: () => Promise<Loglet>
  private readonly cache: SealedLogletCache
  private readonly isReadOnly: () => boolean
  private inner: Promise<Loglet> | undefined
  /** The value of `inner`, once it has been used. */
  private opened: Loglet | undefined
  private users = 0
  private isClosed = false
  /** Resolves once evicted handles are closed. */
  private evicting: Promise<void> = Promise.resolve()

  constructor(
    kind: string,
    open: () => Promise<Loglet>,
    cache: SealedLogletCache,
    isReadOnly: () => boolean,
  ) {
    this.isReadOnly = isReadOnly
    this.kind = kind
    this.open = open
    this.cache = cache
  }

  append(): Promise<Position> {
    return Promise.reject(new LogletSealedError('the segment is sealed', 'refused'))
  }

  checkTail(signal?: AbortSignal): Promise<TailState> {
    return this.use(loglet => loglet.checkTail(signal))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    return this.use(loglet => loglet.waitTail(beyond, signal))
  }

  seal(): Promise<void> {
    return this.use(loglet => loglet.seal())
  }

  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.readHeads(from, to, maxBytes, undefined, signal)
  }

  /** Without an offset, reads whole entries. */
  readHeads(
    from: Position,
    to: Position,
    maxBytes: number,
    offset: number | undefined,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.use(
      loglet => readEntries(loglet, from, to, maxBytes, offset, signal),
      () => [{ kind: 'gap', gap: 'lost', from, to }],
    )
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return this.use(
      loglet => loglet.readSlices(slices, signal),
      ({ message }) => slices.map(() => ({ gap: 'lost', detail: message })),
    )
  }

  prefixTrim(before: Position): Promise<Position> {
    // Even a trim to 0, which only queries the trim point, resumes the deletions of an earlier trim.
    if (this.isReadOnly()) return Promise.resolve(before)
    return this.use(
      loglet => loglet.prefixTrim(before),
      () => before,
    )
  }

  countBlocks(): Promise<number> {
    return this.use(
      async loglet => loglet.countBlocks?.() ?? 0,
      () => 0,
    )
  }

  /** Closes the handle until the next use; returns false while it is in use. */
  evict(): boolean {
    if (this.users > 0) return false
    const { inner } = this
    this.inner = undefined
    this.opened = undefined
    const closed = inner?.then(loglet => loglet.close()).catch(() => {})
    this.evicting = Promise.all([this.evicting, closed]).then(() => {})
    return true
  }

  async close(): Promise<void> {
    this.isClosed = true
    this.cache.forget(this)
    const { inner } = this
    await this.evicting
    await (await inner?.catch(() => undefined))?.close()
  }

  /** `lost` provides the result if the store does not exist. */
  private async use<T>(
    work: (loglet: Loglet) => Promise<T>,
    lost?: (error: LogletLostError) => T,
  ): Promise<T> {
    if (this.isClosed) throw new LogletClosedError('the segment is closed', 'unknown')
    this.users++
    try {
      if (this.inner === undefined) {
        const opening = this.open()
        this.inner = opening
        opening.catch(() => {
          if (this.inner === opening) this.inner = undefined
        })
      }
      this.cache.touch(this)
      this.opened = await this.inner
      return await work(this.opened)
    } catch (error) {
      if (lost !== undefined && error instanceof LogletLostError) return lost(error)
      throw error
    } finally {
      this.users--
    }
  }
}
