// Reads a log server's replicas to find their gaps, which replica-files.ts records and a backfill then repairs.
//
//   check    after a start: what the gap indexes do not cover
//   scrub    continuously and slowly: everything
//   verify   on request: one replica

import { sleepUnless } from '../../../wire/async/abortable.ts'
import { readFile, replaceFile } from '../../metastore/atomic-file.ts'
import type { Clock } from '../../ports/ports.ts'
import { type Ranges, span, union } from '../../ranges.ts'
import type { Replica } from '../replica.ts'
import { itemEnd } from '../replica-files.ts'
import type { ReplicaStore } from '../replica-store.ts'
import type { ChunkQueue } from './chunk-queue.ts'
import type { RepairStats, VerifyPage } from './repair-messages.ts'

export interface ScrubberOptions {
  readonly replicas: ReplicaStore
  readonly clock: Clock
  readonly chunks: ChunkQueue
  readonly stats: RepairStats
  readonly signal: AbortSignal
  /** Called after a read has found a gap. */
  readonly onGap: (id: string) => void
  readonly onError: (id: string, error: Error) => void
}

interface Chunk {
  readonly next: number
  readonly bytes: number
  readonly gaps: Ranges
}

const checkIntervalMs = 1000
/** After an error. */
const retryMs = 10_000
/** How long one replica is read before the others get their turn, or the caller a response. */
const sliceMs = 1000
/** The scrub is faster if a pass would otherwise take longer than `scrubPassMsMax`. */
const scrubBytesPerMs = (2 << 20) / 1000
const scrubPassMsMax = 7 * 24 * 3_600_000
const scrubChunkBytes = 128 << 10
/** Between passes, and between saves of the position. */
const scrubPauseMs = 60_000
/** In the data directory: `<loglet id> <position>`. */
const cursorFileName = 'scrub-position'
/** Limits how much a temporary failure of the whole disk marks for repair. */
const readErrorPauseMs = 100

export class Scrubber {
  private readonly options: ScrubberOptions

  constructor(options: ScrubberOptions) {
    this.options = options
  }

  /** Opens and checks all replicas, and keeps their gap indexes up to date, until the signal is aborted. */
  async runChecks(): Promise<void> {
    const { replicas, clock, signal } = this.options
    const retryAt = new Map<string, number>()
    while (!signal.aborted) {
      let isDone = true
      for (const [id, at] of retryAt) if (at <= clock.now()) retryAt.delete(id)
      for (const id of replicas.known.keys()) {
        if (signal.aborted || retryAt.has(id)) continue
        try {
          const replica = await this.open(id)
          if (!(await this.check(id, replica))) isDone = false
        } catch (error) {
          retryAt.set(id, clock.now() + retryMs)
          this.report(id, error)
        }
      }
      if (isDone) await sleepUnless(clock, checkIntervalMs, signal)
    }
  }

  /** Scrubs until the signal is aborted. After a restart it resumes a long pass. */
  async runScrubs(): Promise<void> {
    const { clock, signal, stats, onError } = this.options
    for (;;) {
      await sleepUnless(clock, scrubPauseMs, signal)
      if (signal.aborted) return
      try {
        await this.scrubAll()
        stats.scrubPasses++
      } catch (error) {
        if (!signal.aborted) onError(cursorFileName, error as Error)
      }
    }
  }

  /** Reads some of the positions that are not checked yet. Returns true once none are left. */
  async check(id: string, replica: Replica): Promise<boolean> {
    const { clock } = this.options
    const { files } = replica
    if (!files.isMeasured) await files.measure(true)
    const deadline = clock.now() + sliceMs
    for (let [range] = files.unchecked; range && clock.now() < deadline; [range] = files.unchecked)
      await this.readChunk(id, replica, ...range)
    const isDone = files.unchecked.length === 0
    await files.updateIndex(replica.state.sealed)
    return isDone
  }

  /** Serves `log.verify`. */
  async verify(id: string, from: number): Promise<VerifyPage> {
    const { clock, replicas } = this.options
    if (from === 0) await (await replicas.get(id)).files.measure(true)
    const replica = await this.open(id)
    const { end } = replica.files
    const deadline = clock.now() + sliceMs
    const gaps: Ranges[] = []
    let next = from
    while (next < end && clock.now() < deadline) {
      const chunk = await this.readChunk(id, replica, next, end)
      gaps.push(chunk.gaps)
      next = chunk.next
    }
    return { gaps: union(gaps), next, end }
  }

  private async open(id: string): Promise<Replica> {
    const { replicas } = this.options
    if (replicas.loaded(id)?.files.isStale === true) await replicas.reload(id)
    return replicas.loaded(id) ?? replicas.get(id)
  }

  private async scrubAll(): Promise<void> {
    const { replicas, clock, signal, stats } = this.options
    const { disk } = replicas.options
    const cursor = new TextDecoder().decode(await readFile(disk, cursorFileName))
    const [, firstId = '', firstAt = 0] = /^(\S+) (\d{1,15})$/.exec(cursor) ?? []
    const ids = [...replicas.known.keys()].sort()
    const total = ids.reduce((sum, id) => sum + (replicas.loaded(id)?.files.bytes ?? 0), 0)
    const bytesPerMs = Math.max(scrubBytesPerMs, total / scrubPassMsMax)
    let savedAt = clock.now()
    const scrub = async (id: string, replica: Replica): Promise<void> => {
      await replica.files.measure(true)
      const { end } = replica.files
      for (
        let at = id === firstId ? Number(firstAt) : 0;
        at < end && replicas.loaded(id) === replica;
      ) {
        const { next, bytes } = await this.readChunk(id, replica, at, end, scrubChunkBytes)
        at = next
        stats.scrubbedBytes += bytes
        await clock.sleep(Math.max(bytes, scrubChunkBytes / 2) / bytesPerMs, signal)
        if (clock.now() - savedAt < scrubPauseMs) continue
        savedAt = clock.now()
        const saved = [new TextEncoder().encode(`${id} ${at}`)]
        await replaceFile(disk, '.', cursorFileName, saved).catch(error => this.report(id, error))
      }
    }
    for (const id of ids) {
      const replica = replicas.loaded(id)
      if (id >= firstId && replica !== undefined)
        await scrub(id, replica).catch(error => this.report(id, error))
      signal.throwIfAborted()
    }
    if (await disk.exists(cursorFileName)) await disk.remove(cursorFileName)
  }

  private async readChunk(
    id: string,
    replica: Replica,
    from: number,
    to: number,
    maxBytes?: number,
  ): Promise<Chunk> {
    const { chunks, clock, replicas, signal, onGap } = this.options
    let next = from + 1
    let bytes = 0
    let isGap = true
    try {
      for (const item of await chunks.run(replicas.dirOf(id), chunkBytes =>
        replica.read(from, to, maxBytes ?? chunkBytes),
      )) {
        next = itemEnd(item)
        isGap = item.kind === 'gap' && item.gap === 'lost'
        if (item.kind === 'entry') bytes += item.bytes.length
      }
    } catch (error) {
      if (!isReadError(error)) throw error
      // The bad sector may be anywhere in the chunk.
      if (maxBytes !== 1) return this.readChunk(id, replica, from, to, 1)
      replica.files.onReadError(from)
      await clock.sleep(readErrorPauseMs, signal)
    }
    if (isGap) onGap(id)
    return { next, bytes, gaps: isGap ? span(from, next) : [] }
  }

  /** The inventory reports a replica that is not open, and one that was just removed needs no report. */
  private report(id: string, error: unknown): void {
    const { replicas, signal, onError } = this.options
    if (!signal.aborted && replicas.loaded(id) !== undefined) onError(id, error as Error)
  }
}

function isReadError(error: unknown): boolean {
  return (
    error instanceof Error &&
    ((error as { code?: unknown }).code === 'EIO' || isReadError(error.cause))
  )
}
