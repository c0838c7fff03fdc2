// Copies the log's committed entries to the mirror. One broker does this at a time, but several would be safe.
//
// It needs no session and no apply, which may both be waiting for it.

import { type Chain, isPromotionGap, lastSegment, segmentAt } from '../../../../loglets/chain.ts'
import { LogletLostError, LogletUnavailableError, lsn } from '../../../../loglets/contract.ts'
import { compareWithLog, hasDivergedBlock } from '../../../../loglets/mirror/compare.ts'
import type { Damage } from '../../../../loglets/mirror/find-damage.ts'
import type { SourceGap } from '../../../../loglets/mirror/mirror-chain.ts'
import { MirrorLog } from '../../../../loglets/mirror/mirror-log.ts'
import { isDamaged, type MirrorConfig } from '../../../../loglets/mirror-record.ts'
import type { LsnItem } from '../../../../loglets/virtual-log/virtual-log.ts'
import { assert } from '../../../../wire/assert.ts'
import { abortable, onFirstAbort, withTimeout } from '../../../../wire/async/abortable.ts'
import { TimeSlicer } from '../../../../wire/async/time-slice.ts'
import type { TaskReporter } from '../../host/background-tasks.ts'
import { stampOf } from '../../state/entry/entry.ts'
import { readWithRefresh } from '../read/read-with-refresh.ts'
import { tailTimeoutMs } from '../read-barrier.ts'
import { segmentFlushesMax } from './check-schedule.ts'
import {
  canLoseEntries,
  flushMsOf,
  type MirrorContext,
  mirrorLogOptions,
} from './mirror-context.ts'
import { knownMirrorTail, recordDamage } from './mirror-damage.ts'
import { MirrorMaintenance } from './mirror-maintenance.ts'
import { requireMirrorOwnership } from './mirror-ownership.ts'
import { MirrorQuota } from './mirror-quota.ts'

/** The mirror has entries that the log does not have. */
export class MirrorDivergedError extends Error {
  override readonly name = 'MirrorDivergedError'
}

const flushMsDefault = 1000
/** Entries are read this often between two flushes, which spreads the work. */
const readIntervalMs = 20
const readBytes = 4 << 20
/** How often a mirror that is not written is checked for a promotion, while the log grows. */
const promotionCheckMs = 10_000

/** Calls `check`, which throws once the mirror was promoted, some time after each write to the log. */
export async function watchForPromotion(
  { clock, progress }: MirrorContext,
  check: () => Promise<void>,
  signal: AbortSignal,
): Promise<never> {
  for (let { needed } = progress; ; ) {
    await progress.until(() => progress.needed > needed, signal)
    await clock.sleep(promotionCheckMs, signal)
    needed = progress.needed
    await check()
  }
}

export class Shipper {
  private readonly context: MirrorContext
  private readonly config: MirrorConfig
  private readonly mirror: MirrorLog
  private readonly onSuccess: () => void
  private readonly failed = new AbortController()
  private readonly signal = this.failed.signal
  /** The times of entries that are being written, by the position after them. */
  private readonly stamps: { readonly end: number; readonly stamp: number }[] = []
  private stamp = 0
  private isVerified = false
  /** The log's spec, once it is known not to lose entries. */
  private durableSpec: string | undefined

  /** A change of `config` needs a new shipper. `onSuccess` is called while the mirror grows, or has caught up. */
  constructor(context: MirrorContext, config: MirrorConfig, onSuccess: () => void) {
    this.onSuccess = onSuccess
    this.context = context
    this.config = config
    this.mirror = new MirrorLog({
      ...mirrorLogOptions(context, config),
      onProgress: () => this.publish(),
      onError: error => this.failed.abort(error),
    })
  }

  /** Runs until it fails, or the signal is aborted. */
  async run(reporter: TaskReporter, signal: AbortSignal): Promise<never> {
    const release = onFirstAbort([signal], reason => this.failed.abort(reason))
    try {
      await abortable(this.open(), this.signal)
      const quota = new MirrorQuota(this.context, this.mirror, this.config.spec)
      if (this.context.progress.isBucketFull)
        await abortable(quota.freeSpace(this.signal), this.signal)
      const maintenance = new MirrorMaintenance({
        ...this.context,
        mirror: this.mirror,
        config: this.config,
        checkTail: () => this.checkTail(),
        quota,
        reporter,
        signal: this.signal,
      })
      // Otherwise the maintenance reads it, so that shipping does not wait.
      if (this.config.isPaused && !isDamaged(this.context.log.chain.mirror ?? this.config))
        await abortable(this.mirror.readTrimPoint(), this.signal)
      const work = this.config.isPaused
        ? [watchForPromotion(this.context, () => this.mirror.refresh(), this.signal)]
        : [this.ship(), maintenance.run()]
      return await abortable(Promise.race(work), this.signal)
    } finally {
      release()
      this.isVerified = false
      this.failed.abort()
      await this.mirror.close()
    }
  }

  private async open(): Promise<void> {
    const { context, config, mirror } = this
    const written = knownMirrorTail(context, config)
    // A promotion also fences a copy of the data directory, so the chain is read first.
    await mirror.refresh()
    requireMirrorOwnership(context, config.spec, mirror.chain)
    // After a start, only the state suggests how far the mirror had come.
    const expected = context.progress.report === undefined ? context.machine.applied : 0
    const damage = await mirror.open(written, isDamaged(config) ? Infinity : expected)
    // This comes first, because acks do not wait for a mirror that has diverged either.
    await this.clearOutdatedMark()
    if (damage !== undefined && config.isRestored) {
      throw new MirrorDivergedError(
        `the log was restored, and cannot be compared with the mirror: ${damage.detail}`,
      )
    }
    await this.compare(damage)
    if (damage !== undefined) await this.endDamagedSegment(damage, written)
    const last = await mirror.read(lsn(mirror.tail - 1))
    this.signal.throwIfAborted()
    this.stamp = last?.kind === 'entry' ? stampOf(last.bytes) : 0
    this.isVerified = true
    this.publish()
  }

  /**
   * The segment keeps a missing position even if its true end is unknown. A promotion therefore fails until the repair,
   * instead of taking a shortened mirror for a complete one.
   */
  private async endDamagedSegment(damage: Damage, written: number): Promise<void> {
    const { config, context, mirror } = this
    const [reached, tail] = [
      Math.max(written, mirror.tail, mirror.checkpointed),
      await this.checkTail(),
    ]
    if (reached > tail) {
      throw new MirrorDivergedError(
        `the mirror had reached position ${reached}, but the log ends at ${tail}`,
      )
    }
    await recordDamage(context, config, damage)
    // A new record has started another shipper.
    this.signal.throwIfAborted()
    if (config.isPaused) return
    await mirror.endDamagedSegment(lsn(Math.max(reached, Math.min(tail, damage.from + 1))))
  }

  /** No notice exists if release 0.15.0 ended the synchronous mode, if it was dropped, or after a restore. */
  private async clearOutdatedMark(): Promise<void> {
    const { context, mirror } = this
    const isOutdated = ({ mirror: config }: Chain): boolean =>
      config?.enforcedAfter === undefined && mirror.chain.mirrorOf.isSynchronous === true
    while (isOutdated(context.log.chain)) {
      await mirror.setSynchronous(undefined, async () => isOutdated(await context.log.refresh()))
    }
  }

  /** @throws {MirrorDivergedError} */
  private async compare(damage: Damage | undefined): Promise<void> {
    const { context, config, mirror } = this
    const comparison = await compareWithLog(mirror, context.log, await this.checkTail())
    if (comparison === 'diverged')
      throw new MirrorDivergedError(`the mirror and the log differ before position ${mirror.tail}`)
    const isEndUnread = damage !== undefined || (comparison === 'unknown' && !mirror.isEmpty)
    if (isEndUnread && (await hasDivergedBlock(mirror, context.log, () => this.checkTail()))) {
      throw new MirrorDivergedError("the mirror's last block has entries that the log lacks")
    }
    if (config.isRestored !== true) return
    if (comparison === 'unknown' && !mirror.isEmpty)
      throw new MirrorDivergedError(
        `the log was restored, and no longer has position ${mirror.tail - 1} to compare with the mirror`,
      )
    await context.log.changeMirror(latest => {
      if (latest?.id !== config.id) return latest
      const { isRestored: _, ...compared } = latest
      return compared
    })
  }

  private async ship(): Promise<never> {
    const { config, context, mirror, signal } = this
    const { clock, progress } = context
    const isSynchronous = config.enforcedAfter !== undefined
    const intervalMs = flushMsOf(config.spec) ?? (isSynchronous ? 0 : flushMsDefault)
    let [flushed, flushAt, flushes] = [mirror.next, -Infinity, 0]
    for (;;) {
      await progress.until(() => progress.needed > flushed, signal)
      const isDue = (): boolean => clock.now() >= flushAt || progress.urgentWaits > 0
      if (!isDue()) await clock.sleep(Math.min(readIntervalMs, flushAt - clock.now()), signal)
      // Another broker may know of entries that this one has not heard of.
      const tail = context.knownTail()
      await this.copyUpTo(tail < progress.needed ? await this.checkTail() : tail)
      if (!isDue()) continue
      await mirror.flush()
      flushed = mirror.next
      flushAt = clock.now() + intervalMs
      if (!segmentFlushesMax.isReachedBy(++flushes)) continue
      await mirror.roll()
      flushes = 0
    }
  }

  private async copyUpTo(tail: number): Promise<void> {
    const { context, mirror, signal } = this
    const { clock, log } = context
    const { spec } = lastSegment(log.chain)
    if (spec !== this.durableSpec && canLoseEntries(context, spec))
      throw new Error(`${spec} can lose acknowledged entries`)
    this.durableSpec = spec
    const slicer = new TimeSlicer(clock, { costMax: readBytes })
    while (mirror.next < tail) {
      signal.throwIfAborted()
      const cached = this.cachedEntry()
      if (cached !== undefined) {
        this.stamps.push({ end: mirror.next + 1, stamp: stampOf(cached) })
        await mirror.append(cached)
        if (slicer.step(cached.length)) await slicer.next(signal)
        continue
      }
      const items = await readWithRefresh(log, () =>
        log.readNext(mirror.next, lsn(tail), readBytes, signal),
      )
      const last = items.findLast(item => item.kind === 'entry')
      if (last !== undefined) this.stamps.push({ end: last.lsn + 1, stamp: stampOf(last.bytes) })
      for (const item of items) {
        signal.throwIfAborted()
        assert(
          item.kind === 'gap' || item.lsn === mirror.next,
          'an entry has the same position in the mirror',
          mirror.next,
        )
        if (this.isBoundary()) await mirror.roll()
        if (item.kind === 'entry') await mirror.append(item.bytes)
        else if (item.gap === 'filler') while (mirror.next < item.to) await mirror.append('filler')
        else await this.skip(item)
        if (slicer.step()) await slicer.next(signal)
      }
    }
  }

  /** The mirror's next entry, if it is in memory. Only a read can tell what has become of an older segment. */
  private cachedEntry(): Uint8Array | undefined {
    const { cache, log } = this.context
    const { next } = this.mirror
    const isInOpenSegment = next >= Math.max(log.trimPoint, lastSegment(log.chain).start)
    return isInOpenSegment && !this.isBoundary() ? cache.entry(next) : undefined
  }

  /** Tiering deletes segments anywhere in the log, which the mirror can follow only if it has the same segments. */
  private isBoundary(): boolean {
    const { log, settings } = this.context
    const { chain, next } = this.mirror
    if (settings.tierTo === '') return false
    return (segmentAt(log.chain, next)?.start ?? 0) > lastSegment(chain).start
  }

  private async skip(item: LsnItem & { readonly kind: 'gap' }): Promise<void> {
    const gap = { kind: this.classify(item), from: item.from, to: item.to }
    const { logger, progress } = this.context
    const wasSeeding = progress.report?.isSeeding === true
    // This fails if another shipper has already copied those positions.
    await this.mirror.skip(gap)
    if (!wasSeeding)
      logger?.warn(gap, 'the log has a gap after the mirror: seeding the mirror again')
  }

  /** @throws {LogletLostError} for a loss that may be temporary */
  private classify(item: LsnItem & { readonly kind: 'gap' }): SourceGap['kind'] {
    const { gap, from, to, accepted, isAgreed } = item
    const { log } = this.context
    if (to <= log.trimPoint) return 'prefix'
    if (gap === 'trimmed') return 'trimmed'
    if (accepted === 'discarded') return isPromotionGap(log.chain, from) ? 'promotion' : 'discarded'
    if (isAgreed === true && accepted === undefined) return 'power-cut'
    const segment = segmentAt(log.chain, from)
    if (isAgreed === true || log.lostSegments().some(lost => lost === segment)) return 'lost'
    throw new LogletLostError(
      `log positions ${from} to ${to} cannot be read: repair that storage, ` +
        `or discard them with \`logloom log trim ${to} --force\``,
      'refused',
    )
  }

  private checkTail(): Promise<number> {
    const { checkTail, clock } = this.context
    return withTimeout(clock, tailTimeoutMs, checkTail(), () => {
      throw new LogletUnavailableError('the tail of the log is unknown')
    })
  }

  private publish(): void {
    const { mirror, stamps, context } = this
    if (!this.isVerified) return
    const { tail: copied, completeTail: tail, chain, extent } = mirror
    while (stamps[0] !== undefined && stamps[0].end <= copied)
      this.stamp = stamps.shift()?.stamp ?? 0
    const { seedingFrom, isSynchronous = false } = chain.mirrorOf
    const isSeeding = seedingFrom !== undefined
    const report = { node: context.nodeId, copied, isSeeding, isSynchronous, stamp: this.stamp }
    const { progress } = context
    if (progress.isSuccess(report) || this.config.isPaused) this.onSuccess()
    progress.update({ ...report, ...(tail !== undefined && { tail }), ...(extent && { extent }) })
  }
}
