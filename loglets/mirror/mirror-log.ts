// Writes a mirror: a log in a bucket that has the primary's entries at the same LSNs, and its own chain and checkpoints
// (docs/internals/design/mirror.md).
//
// Each append names its position, so the mirror is a prefix of the primary whatever fails, and whoever else writes to
// it. Unlike a VirtualLog, it never follows a seal: after any error, the caller closes it and opens it again.

import { assert } from '../../wire/assert.ts'
import { combineBytesMin, crc32, rememberCrc } from '../../wire/bytes/crc32.ts'
import {
  type Chain,
  extend,
  firstChain,
  lastSegment,
  type MirrorSource,
  type Segment,
  type SegmentPlan,
  startOf,
  validate,
} from '../chain.ts'
import {
  type Entry,
  type Loglet,
  LogletLostError,
  LogletSpecError,
  LogletUnavailableError,
  type Lsn,
  lsn,
  type Position,
  position,
} from '../contract.ts'
import { locationOf } from '../s3/s3-address.ts'
import { SlabQueue } from '../shared-slabs.ts'
import { ChainView, type ChainViewOptions } from '../virtual-log/chain-view.ts'
import { CheckpointStore, type NewCheckpoint } from '../virtual-log/checkpoint-store.ts'
import { newFillerMarker } from '../virtual-log/filler-marker.ts'
import { LogletLifecycle } from '../virtual-log/loglet-lifecycle.ts'
import { modifySegment } from '../virtual-log/modify.ts'
import { sealAndDrain } from '../virtual-log/reconfigure.ts'
import type { LsnItem } from '../virtual-log/segment.ts'
import { trimPointOf, trimSegments, truncateChain } from '../virtual-log/trim.ts'
import { WriteWindow } from '../virtual-log/write-window.ts'
import { type Damage, findDamage } from './find-damage.ts'
import {
  endDamagedSegment,
  finishSeeding,
  type MirrorChain,
  replaceSegment,
  type SourceGap,
  skipGap,
  withHistoryEnd,
  withSource,
} from './mirror-chain.ts'
import { type MirrorExtent, summarizeExtent } from './mirror-extent.ts'
import { restrictToMirror } from './mirror-metastore.ts'
import { type RecopySource, recopy } from './recopy.ts'

export interface MirrorLogOptions extends Omit<ChainViewOptions, 'onEvent' | 'ownership'> {
  readonly id: string
  /** For new segments and checkpoints. */
  readonly spec: string
  /** Called when `tail`, `extent` or the chain has changed. */
  readonly onProgress?: () => void
  /** Called when an append has failed. */
  readonly onError?: (error: Error) => void
}

export class MirrorLog {
  readonly checkpoints: CheckpointStore
  /** The bucket has all positions below this one. */
  tail: Lsn = lsn(0)
  /** The position of the next append. */
  next: Lsn = lsn(0)
  trimPoint: Lsn = lsn(0)
  private readonly options: MirrorLogOptions
  private readonly view: ChainView
  private readonly lifecycle: LogletLifecycle
  /** The entries from `tail` to `next`. */
  private readonly slabs = new SlabQueue()
  private writer: SegmentWriter | undefined
  /** Unlike `trimPoint`, it includes the trims of earlier shippers. */
  private storedTrimPoint: number | undefined
  private summarized: { readonly chain: Chain; readonly extent: MirrorExtent } | undefined

  /** Does no I/O. Continue with {@link refresh} and {@link open}, and end with {@link close}. */
  constructor(options: MirrorLogOptions) {
    const { id, metaStore, random, onProgress } = options
    this.options = options
    this.view = new ChainView({
      ...options,
      metaStore: restrictToMirror(metaStore, id),
      onEvent() {},
    })
    this.view.mayStartNotes = true
    this.view.onChange(() => onProgress?.())
    this.lifecycle = new LogletLifecycle(this.view)
    const owner = Number.parseInt(random.hex(6), 16)
    this.lifecycle.owners = { self: () => owner, isRunning: () => false, sync: async () => {} }
    this.checkpoints = new CheckpointStore(this.view, this.lifecycle)
  }

  get chain(): MirrorChain {
    return this.view.chain as MirrorChain
  }

  /** Where a promotion would end the log; undefined until the first copy is complete. */
  get completeTail(): Lsn | undefined {
    const { seedingFrom, previous } = this.chain.mirrorOf
    return seedingFrom === undefined ? this.tail : previous?.segments.at(-1)?.start
  }

  /** The position of the newest checkpoint; 0 if there is none. */
  get checkpointed(): number {
    return this.checkpoints.kept.at(-1)?.applied ?? 0
  }

  /** What the mirror still has; undefined before {@link readTrimPoint}. */
  get extent(): MirrorExtent | undefined {
    const { chain, storedTrimPoint } = this
    if (storedTrimPoint === undefined) return undefined
    if (this.summarized?.chain !== chain)
      this.summarized = { chain, extent: summarizeExtent(chain, storedTrimPoint) }
    return this.summarized.extent
  }

  get isEmpty(): boolean {
    return this.completeTail === undefined && this.tail === this.trimPoint
  }

  /** Creates an empty mirror that begins at `start`, in a metastore without a value. See chain-annotation.ts. */
  async create(
    start: Lsn,
    annotate: (chain: Chain) => Chain,
    source: Pick<MirrorSource, 'hasTimelines' | 'directoryCopyIds'>,
  ): Promise<void> {
    const { id, spec } = this.options
    const first = firstChain(await this.createSegment(0))
    const chain = validate({
      ...annotate(first),
      segments: [{ ...lastSegment(first), start }],
      checkpoints: [],
      location: locationOf(spec),
      // After a promotion, its history may differ from what the primary has published.
      copyId: id,
      mirrorOf: { id, seedingFrom: start, ...source },
    })
    await this.view.begin(chain)
  }

  /**
   * Finds the tail, after {@link refresh}. A missing block looks like the tail, so the open segment is inspected if it
   * ends before a checkpoint, before `written`, which it had reached, or before `expected`, which it may have reached.
   * @returns its damage; nothing may then be appended before {@link endDamagedSegment}
   */
  async open(written = 0, expected = 0): Promise<Damage | undefined> {
    const { last } = this.view
    const state = last.loglet && (await last.checkTail(last.loglet))
    this.tail = state?.tail ?? last.segment.start
    this.next = this.tail
    this.trimPoint = startOf(this.chain)
    if (state === undefined || this.tail < Math.max(written, expected, this.checkpointed)) {
      const damage = await this.inspectOpenSegment(written)
      if (damage !== undefined) return damage
    }
    if (state === undefined) throw conflict()
    if (state.sealed || last.segment.spec !== this.options.spec) await this.roll()
    return undefined
  }

  /** @throws {MirrorPromotedError}, {MirrorMissingError} */
  async refresh(): Promise<void> {
    await this.view.refresh()
  }

  /** What the mirror has at a position below its tail; undefined below its start, and in a lost end of a segment. */
  async read(at: Lsn): Promise<LsnItem | undefined> {
    try {
      return (await this.view.readerAt(at)?.readNext(at, lsn(at + 1), 1))?.[0]
    } catch (error) {
      if (error instanceof RangeError) return undefined
      throw error
    }
  }

  /** Queues a copy of the entry, or a filler, at {@link next}. It is sent with a full block, or by {@link flush}. */
  append(content: Uint8Array | 'filler'): Promise<void> {
    this.writer ??= this.createWriter()
    const { window, start, marker } = this.writer
    const bytes = content === 'filler' ? marker : content
    const entry = this.slabs.add(this.next, bytes)
    // The block and the request each need it, and computing it now spreads the work.
    for (const part of entry) if (part.length >= combineBytesMin) rememberCrc(part, crc32(part))
    this.next = lsn(this.next + 1)
    return window.add(this.next - 1 - start, entry, bytes.length)
  }

  /** Sends what is queued, without waiting for the bucket. */
  async flush(): Promise<void> {
    await this.writer?.window.flush()
  }

  /** Continues after a gap that begins at {@link next}. The mirror is incomplete until {@link finishSeeding}. */
  async skip(gap: SourceGap): Promise<void> {
    assert(
      gap.from <= this.next && this.next < gap.to,
      'a mirror skips only a gap at its end',
      this.next,
    )
    if (this.next > lastSegment(this.chain).start) await this.roll()
    await this.roll(gap)
  }

  /** Seals the open segment at {@link next}, and starts another. */
  async roll(gap?: SourceGap): Promise<void> {
    await this.writer?.window.done()
    this.writer = undefined
    assert(this.tail === this.next, 'a segment of a mirror ends after its last append', this.next)
    const reader = this.view.last
    const { index } = reader.segment
    const plan = await this.createSegment(index + 1)
    const end = reader.toLsn((await sealAndDrain(this.loglet)).tail)
    const isExpected = end === this.next
    const { installed } = await this.view.change(
      chain =>
        gap && isExpected ? skipGap(chain, index, gap, plan) : extend(chain, index, end, plan),
      chain => chain.segments.some(({ id }) => id === plan.id),
    )
    this.lifecycle.release(plan.id)
    if (!installed || !isExpected || lastSegment(this.chain).id !== plan.id) throw conflict()
    this.next = gap?.to ?? end
    this.tail = this.next
    this.options.onProgress?.()
  }

  /**
   * Ends the open segment at `end`, although it lacks objects, and starts another. It does not seal, because a seal
   * would take the key of the first missing block, which another writer has passed.
   */
  async endDamagedSegment(end: Lsn): Promise<void> {
    assert(end >= this.tail, 'the end of a damaged segment keeps its readable entries', end)
    const { segment } = this.view.last
    const plan = await this.createSegment(segment.index + 1)
    await this.options.registry.fence(segment)
    await this.view.change(
      chain => endDamagedSegment(chain, segment.index, end, plan),
      () => false,
    )
    this.lifecycle.release(plan.id)
    if (lastSegment(this.chain).id !== plan.id) throw conflict()
    this.tail = end
    this.next = end
  }

  /**
   * Replaces a sealed segment with a new copy, unless it changes meanwhile. If the primary has trimmed a part of it,
   * `prepareTrim` MUST establish what {@link trim} requires. @throws {LogletLostError} like {@link recopy}
   */
  async replaceSegment(
    old: Segment,
    source: RecopySource,
    prepareTrim: (before: Lsn) => Promise<void>,
  ): Promise<void> {
    const { lifecycle, view } = this
    const { clock, random, spec } = this.options
    assert(old.end !== undefined, 'only a sealed segment of a mirror is replaced', old.start)
    const created = await lifecycle.create(old.index, spec, {})
    const plan = { ...created.source, fillerMarker: newFillerMarker(random) }
    try {
      const copy = {
        ...source,
        ...plan,
        target: created.loglet,
        clock,
        signal: view.closing.signal,
      }
      const from = await recopy(copy, { from: old.start, to: old.end })
      await view.abandon(plan.id)
      if (from > old.start) await prepareTrim(from)
      await view.change(
        chain =>
          lifecycle.isRevoked(chain, plan.id) ? chain : replaceSegment(chain, old, plan, from),
        () => false,
      )
    } finally {
      await lifecycle.closeAndRelease(plan.id)
    }
  }

  /** See {@link CheckpointStore.store}. The mirror MUST have the entries that the checkpoint covers. */
  storeCheckpoint(checkpoint: NewCheckpoint, signal: AbortSignal): Promise<boolean> {
    const { applied } = checkpoint
    assert(applied <= this.tail, "a mirror's checkpoint is not ahead of its log", applied)
    return this.checkpoints.store(checkpoint, signal)
  }

  /**
   * The mirror MUST have a checkpoint at or after `from`, and all that the primary had when the seeding began: those
   * entries have deleted or relocated the batches in the gaps.
   */
  async finishSeeding(from: Lsn): Promise<void> {
    await this.view.change(
      chain => finishSeeding(chain, from),
      () => false,
    )
  }

  /**
   * Writes the chain even if the mark is unchanged, and only over the version from before `isCurrent`, which MUST read
   * the primary's latest chain. An outdated decision therefore cannot overwrite a newer one.
   * @returns false if the decision is outdated, or the mirror's chain has changed
   */
  async setSynchronous(
    isSynchronous: MirrorSource['isSynchronous'],
    isCurrent: () => Promise<boolean>,
  ): Promise<boolean> {
    const { version } = this.chain
    if (!(await isCurrent())) return false
    const { installed } = await this.view.change(
      chain => (chain.version === version ? withSource(chain, { isSynchronous }) : chain),
      () => false,
    )
    return installed
  }

  /** Its complete copy MUST have the entry that began a timeline. */
  async recordTimelines(): Promise<void> {
    await this.view.change(
      chain => withSource(chain, { hasTimelines: true }),
      ({ mirrorOf }) => mirrorOf?.hasTimelines === true,
    )
  }

  /** The mirror MUST have the entries that made the prefix dead, and both checkpoints MUST follow it. */
  async trim(before: Lsn): Promise<void> {
    assert(before <= this.tail, 'a mirror is not trimmed past its tail', before)
    const reached = await trimSegments(this.view, before, this.trimPoint)
    await truncateChain(this.view, this.lifecycle, reached)
    this.trimPoint = reached
    if (this.storedTrimPoint !== undefined) this.observeTrim(reached)
  }

  /** Reads how far the loglets are trimmed, which the chain does not record. */
  async readTrimPoint(): Promise<void> {
    this.observeTrim(await trimPointOf(this.view))
  }

  /** Records that only the history needs the positions below `end`. It has the requirements of {@link trim}. */
  async setHistoryEnd(end: Lsn): Promise<void> {
    await this.view.change(
      chain => withHistoryEnd(chain, end),
      () => false,
    )
  }

  /** Like {@link trim}, for a prefix of the history that lacks objects. */
  async dropHistory(before: Lsn): Promise<void> {
    assert(before <= (this.chain.historyEnd ?? 0), 'a mirror drops only its history', before)
    // A loglet whose last blocks are missing cannot be trimmed to its end.
    await truncateChain(this.view, this.lifecycle, before)
    this.trimPoint = lsn(Math.max(this.trimPoint, startOf(this.chain)))
    await this.trim(before)
  }

  /** Like {@link trim}, for one sealed segment anywhere in the mirror. */
  async trimSegment(index: number, signal: AbortSignal): Promise<void> {
    const { spec } = this.options
    const trimPoint = (): Lsn => this.trimPoint
    const request = { index, spec, scope: 'cluster', trimPoint } as const
    await modifySegment(this.view, this.lifecycle, request, { signal, isTrimmed: true })
  }

  /** Deletes replaced checkpoints and segments. Makes no request if there are none. */
  async collectGarbage(): Promise<void> {
    const failure = await this.lifecycle.collectGarbage()
    if (failure !== undefined) throw failure
  }

  /** Ends all calls. A write of the chain that was already sent may still take effect. */
  async close(): Promise<void> {
    const closed = this.view.close()
    void this.view.endWrites()
    await closed
    // The request of a failed append may have continued until now.
    this.slabs.releaseBelow(Infinity)
  }

  private observeTrim(before: number): void {
    this.storedTrimPoint = Math.max(this.storedTrimPoint ?? 0, before)
    this.summarized = undefined
    this.options.onProgress?.()
  }

  private async inspectOpenSegment(written: number): Promise<Damage | undefined> {
    const { options, view } = this
    // It adopts no newer chain, whose open segment would not be the one that `tail` belongs to.
    const readChain = async (): Promise<Chain> => (await view.load()) ?? view.chain
    const found = await findDamage(
      { ...options, readChain, written, signal: view.closing.signal },
      view.last.id,
    )
    return found.find(({ isHistory }) => !isHistory)
  }

  private get loglet(): Loglet {
    const { loglet, id } = this.view.last
    if (loglet !== undefined) return loglet
    throw new LogletLostError(`loglet ${id} does not exist`, 'refused')
  }

  private async createSegment(index: number): Promise<SegmentPlan> {
    const { spec, clock, random } = this.options
    const { source } = await this.lifecycle.create(index, spec, { expectedIndex: index - 1 })
    // A marker cannot equal an entry, because the broker's entries do not start with a zero byte.
    const plan = { ...source, createdAt: clock.wall(), fillerMarker: newFillerMarker(random) }
    return plan
  }

  private createWriter(): SegmentWriter {
    const { loglet, view } = this
    const { clock, onProgress, onError, spec } = this.options
    const { start, fillerMarker = '' } = view.last.segment
    const appendOnlyAt = loglet.appendOnlyAt?.bind(loglet)
    if (appendOnlyAt === undefined) throw new LogletSpecError(`${spec} has no conditional appends`)
    // A chain that was read since `open` may have another broker's segment.
    if (this.next < start) throw conflict()
    let isReportQueued = false
    const append = async (entry: Entry, at: number): Promise<Position> => {
      try {
        await appendOnlyAt(entry, position(at))
      } catch (error) {
        onError?.(error as Error)
        throw error
      }
      this.tail = lsn(Math.max(this.tail, start + at + 1))
      assert(this.tail <= this.next, 'a mirror has only what was appended', this.tail)
      if (!isReportQueued) {
        // The entries of a block are acknowledged together, and share one report.
        isReportQueued = true
        await Promise.resolve()
        isReportQueued = false
        this.slabs.releaseBelow(this.tail)
        onProgress?.()
      }
      return position(at)
    }
    const window = new WriteWindow(loglet, clock, view.closing.signal, append)
    return { window, start, marker: Buffer.from(fillerMarker, 'hex') }
  }
}

interface SegmentWriter {
  readonly window: WriteWindow
  readonly start: Lsn
  readonly marker: Uint8Array
}

function conflict(): Error {
  return new LogletUnavailableError('another broker has written to the mirror')
}
