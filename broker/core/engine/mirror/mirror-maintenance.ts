// The shipper's work besides the entries: the mirror's checkpoints, trims and repairs, and the start of
// `acks: 'both'`. It makes no request unless something is due.

import { lastSegment, type Segment, segmentAt } from '../../../../loglets/chain.ts'
import { trimLimitOf } from '../../../../loglets/checkpoint-record.ts'
import { LogletUnavailableError, type Lsn, lsn } from '../../../../loglets/contract.ts'
import { leafSpecOf } from '../../../../loglets/durability.ts'
import { MetaStoreUnavailableError } from '../../../../loglets/metastore/metastore.ts'
import type { MirrorLog } from '../../../../loglets/mirror/mirror-log.ts'
import { maySynchronize } from '../../../../loglets/mirror/primary-chain.ts'
import { isDamaged, type MirrorConfig } from '../../../../loglets/mirror-record.ts'
import { isPermanent } from '../../../../loglets/virtual-log/chain-view.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'
import { hasCode } from '../../../../wire/errors.ts'
import type { TaskReporter } from '../../host/background-tasks.ts'
import { checkpointAgeMs, isUploadDue, uploadCheckpoint } from '../checkpoints/upload.ts'
import type { MirrorContext } from './mirror-context.ts'
import type { MirrorQuota } from './mirror-quota.ts'
import {
  checkAndRepair,
  ensureComplete,
  type MirrorRepairOptions,
  OpenSegmentDamagedError,
} from './mirror-repair.ts'
import { hasAllAcked, synchronousFrom } from './mirror-status.ts'

export interface MirrorMaintenanceOptions extends MirrorContext {
  readonly mirror: MirrorLog
  readonly config: MirrorConfig
  readonly quota: MirrorQuota
  readonly reporter: TaskReporter
  readonly signal: AbortSignal
}

const checkIntervalMs = 100
const collectIntervalMs = 1000
const repairIntervalMs = 500
const retryMsMin = 200
const retryMsMax = 30_000
/** Acks begin to wait for the mirror once it is this close. */
const enforceLagMsMax = 3000

export class MirrorMaintenance {
  private readonly options: MirrorMaintenanceOptions
  private readonly repairOptions: MirrorRepairOptions

  constructor(options: MirrorMaintenanceOptions) {
    this.options = options
    this.repairOptions = {
      ...options,
      sourceGaps: new Map(),
      storeCheckpoint: () => this.storeCheckpoint(),
    }
  }

  /** Errors do not stop the shipping, unless the mirror is no longer this log's, or needs a new open segment. */
  run(): Promise<never> {
    // A deletion takes seconds, and a repair may take hours.
    const { mirror, quota, schedule } = this.options
    const repairRetryMsMax = (error: unknown): number =>
      error instanceof MetaStoreUnavailableError
        ? retryMsMax
        : schedule.intervalMs(mirror.chain, mirror.tail)
    return Promise.race([
      this.repeat(checkIntervalMs, () => this.check()),
      this.repeat(collectIntervalMs, () => mirror.collectGarbage().then(() => quota.resize())),
      // In an outage, its first request fails. Any other failure may come after many requests.
      this.repeat(repairIntervalMs, () => this.repair(), repairRetryMsMax),
    ])
  }

  /** False while this broker is still replaying the log. */
  private get canCheckpoint(): boolean {
    const { machine, mirror } = this.options
    const oldest = Math.max(mirror.chain.mirrorOf.seedingFrom ?? 0, mirror.checkpointed)
    return machine.applied >= oldest
  }

  private async repeat(
    intervalMs: number,
    work: () => Promise<void>,
    limitBackoff: (error: unknown) => number = () => retryMsMax,
  ): Promise<never> {
    const { clock, reporter, signal } = this.options
    for (let failures = 0; ; ) {
      try {
        await work()
        if (failures > 0) reporter.succeeded()
        failures = 0
      } catch (error) {
        if (stopsShipper(error) || signal.aborted) throw error
        reporter.failed(error as Error)
        await clock.sleep(
          backoffMs({ baseMs: retryMsMin, maxMs: limitBackoff(error) }, failures++),
          signal,
        )
      }
      await clock.sleep(intervalMs, signal)
    }
  }

  private async repair(): Promise<void> {
    if (!this.canCheckpoint || this.options.mirror.chain.mirrorOf.seedingFrom !== undefined) return
    await checkAndRepair(this.repairOptions)
  }

  private async check(): Promise<void> {
    const { mirror, machine, progress } = this.options
    const { seedingFrom } = mirror.chain.mirrorOf
    if (mirror.extent === undefined) await mirror.readTrimPoint()
    if (!this.canCheckpoint) return
    if (seedingFrom !== undefined) return this.finishSeeding(seedingFrom)
    if (mirror.tail > (machine.history.timelines[0]?.start ?? Infinity))
      await mirror.recordTimelines()
    await this.enforceAcks()
    // Heartbeats do not count.
    const applied = Math.min(machine.applied, progress.needed)
    const state = { applied, logBytes: machine.meter.estimateBelow(applied) }
    if (isUploadDue(this.options, mirror.checkpoints.kept, state)) await this.storeCheckpoint()
    await this.dropLostHistory()
    await this.trim()
  }

  private async finishSeeding(from: Lsn): Promise<void> {
    const { checkTail, logger, mirror, progress, signal } = this.options
    await progress.reach(await checkTail(), signal)
    if (!mirror.checkpoints.kept.some(({ applied }) => applied >= from))
      await this.storeCheckpoint()
    if (mirror.chain.mirrorOf.previous !== undefined) await ensureComplete(this.repairOptions)
    await mirror.finishSeeding(from)
    if (mirror.chain.mirrorOf.seedingFrom === undefined)
      logger?.info({ tail: mirror.tail }, 'the mirror is complete')
  }

  /**
   * Records that apply must wait for the mirror, and then starts a new segment, which no broker can apply without that
   * record. Once the mirror has reached the segment, it has all that was or will be acknowledged.
   */
  private async enforceAcks(): Promise<void> {
    const { config, log, mirror, progress } = this.options
    const { enforcedAfter, id } = config
    if (!maySynchronize(log.chain, id)) return
    if (enforcedAfter === undefined) {
      if (progress.lagMs > enforceLagMsMax) return
      return log.changeMirror((latest, chain) =>
        latest !== undefined && maySynchronize(chain, id)
          ? { enforcedAfter: lastSegment(chain).index, ...latest }
          : latest,
      )
    }
    const { index, spec } = lastSegment(log.chain)
    if (index === enforcedAfter) await log.reconfigure(index, spec, 'acks wait for the mirror')
    progress.need(synchronousFrom(log.chain) ?? 0)
    if (mirror.chain.mirrorOf.isSynchronous || !hasAllAcked(log.chain, progress.report)) return
    // A shortened mirror may lack acknowledged entries until its repair has caught up.
    if (isDamaged(config)) return
    await mirror.setSynchronous(true, async () => {
      const latest = await log.refresh()
      if (latest.mirror === undefined || isDamaged(latest.mirror)) return false
      return maySynchronize(latest, id) && hasAllAcked(latest, progress.report)
    })
  }

  private async dropLostHistory(): Promise<void> {
    const { config, logger, mirror, progress } = this.options
    const position = lsn(Math.min(progress.lostHistoryEnd, mirror.chain.historyEnd ?? 0))
    if (position <= (mirror.extent?.trimPoint ?? Infinity)) return
    await mirror.dropHistory(position)
    progress.lostHistoryEnd = 0
    logger?.warn(
      { spec: config.spec, position },
      'the mirror lacks objects of its history, which now begins at this position',
    )
  }

  /**
   * Follows the primary's trims once the mirror's window allows it. For that, it stores checkpoints at the rate of the
   * retention checks.
   */
  private async trim(): Promise<void> {
    const { checkTail, clock, machine, mirror, progress, settings, signal, window } = this.options
    const { applied, meter } = machine
    const { kept } = mirror.checkpoints
    const limit = trimLimitOf(kept)
    const dead = lsn(Math.min(meter.trimPoint, limit))
    const before = lsn(window.limitMirror(dead))
    const { index, end = Infinity } = this.findDeletedSegment() ?? {}
    if (before > mirror.trimPoint) {
      // The entries that deleted or relocated the batches precede the command that announced the trim.
      await progress.reach(applied, signal)
      await mirror.trim(before)
      if (mirror.trimPoint < before) this.failTrim()
    } else if (dead > Math.max(mirror.trimPoint, mirror.chain.historyEnd ?? 0)) {
      await progress.reach(applied, signal)
      await mirror.setHistoryEnd(dead)
    } else if (index !== undefined && end <= limit) {
      // No command announces this, and this broker may not have applied those entries yet.
      await progress.reach(await checkTail(), signal)
      await this.awaitApply()
      if (this.findDeletedSegment()?.index === index) await mirror.trimSegment(index, signal)
    } else if (
      (index !== undefined || Math.max(dead, mirror.trimPoint) < meter.trimPoint) &&
      checkpointAgeMs(clock, kept) >= settings.retentionCheckIntervalMs
    ) {
      await this.storeCheckpoint()
    }
  }

  /** The chain may be newer than the state, which may still lack the window that keeps a deleted segment. */
  private async awaitApply(): Promise<void> {
    const { clock, knownTail, machine, signal } = this.options
    for (const tail = knownTail(); machine.applied < tail; )
      await clock.sleep(checkIntervalMs, signal)
  }

  /** A trim stops at a missing block. The error delays the next attempt. */
  private failTrim(): never {
    const { mirror, schedule } = this.options
    schedule.requestCheck()
    throw new LogletUnavailableError(
      `the mirror cannot be trimmed past position ${mirror.trimPoint} until it is repaired`,
    )
  }

  /** The mirror's first segment whose positions tiering has deleted from the log. */
  private findDeletedSegment(): Segment | undefined {
    const { log, mirror, settings, window } = this.options
    if (settings.tierTo === '') return undefined
    return mirror.chain.segments.find(({ start, end, isTrimmed, discarded }) => {
      if (end === undefined || end === start || isTrimmed || discarded) return false
      const original = segmentAt(log.chain, start)
      const isDeleted = original?.isTrimmed === true && end <= (original.end ?? 0)
      return isDeleted && !window.holdsMirrorRange(start, end)
    })
  }

  private async storeCheckpoint(): Promise<void> {
    const { config, mirror, progress, signal } = this.options
    const spec = leafSpecOf(lastSegment(mirror.chain).spec)
    await uploadCheckpoint(this.options, spec, async checkpoint => {
      // A state must not be ahead of its log.
      await progress.reach(checkpoint.applied, signal)
      // The objects that it would share may be missing.
      const isIncremental = checkpoint.isIncremental && !isDamaged(config)
      return mirror.storeCheckpoint({ ...checkpoint, isIncremental }, signal)
    })
  }
}

function stopsShipper(error: unknown): boolean {
  return (
    isPermanent(error) || error instanceof OpenSegmentDamagedError || hasCode(error, ['INTERNAL'])
  )
}
