// Drops the mirror's history when its bucket reaches its quota. The S3 API does not report free space, and a trim
// begins with a write. So a mirror with a window keeps ballast (loglets/block/ballast.ts), which it deletes when the
// bucket rejects a write.

import { ballastBytes, releaseBallast, resizeBallast } from '../../../../loglets/block/ballast.ts'
import { graceMsDefault } from '../../../../loglets/block/markers.ts'
import { lsn } from '../../../../loglets/contract.ts'
import type { MirrorLog } from '../../../../loglets/mirror/mirror-log.ts'
import type { MirrorContext } from './mirror-context.ts'

/** The pause after the ballast did not fit, in multiples of the delay of a deletion. */
const retryGraces = 12

/** One for each shipper. */
export class MirrorQuota {
  private readonly context: MirrorContext
  private readonly mirror: MirrorLog
  private readonly spec: string
  private ballast = 0
  private resizeAt = 0

  constructor(context: MirrorContext, mirror: MirrorLog, spec: string) {
    this.context = context
    this.mirror = mirror
    this.spec = spec
  }

  /** Keeps the ballast in proportion to the history. Makes no request unless that has changed. */
  async resize(): Promise<void> {
    const { clock, quotaStore, window } = this.context
    const target = ballastBytes(window.describeMirror()?.bytes ?? 0)
    const isDue = target > this.ballast || target < this.ballast / 4
    const store = isDue && clock.now() >= this.resizeAt ? quotaStore?.(this.spec) : undefined
    if (store === undefined) return
    if (await resizeBallast(store, target, { spareBytes: target, wasFull: false }))
      this.ballast = target
    else this.postponeResize()
  }

  /** After the bucket has rejected a write: gives up about the older half of the history. */
  async freeSpace(signal: AbortSignal): Promise<void> {
    const { context, mirror, spec } = this
    const { clock, logger, progress, quotaStore, window } = context
    const store = window.windowMs('mirror') > 0 ? quotaStore?.(spec) : undefined
    if (store === undefined) return
    const released = await releaseBallast(store)
    this.postponeResize()
    await mirror.readTrimPoint()
    const [from, to] = [mirror.extent?.trimPoint ?? 0, mirror.chain.historyEnd ?? 0]
    if (from < to) {
      const half = (window.bytesBelow(from) + window.bytesBelow(to)) / 2
      const kept = window.points.find(
        ({ floor }) => floor > from && window.bytesBelow(floor) >= half,
      )
      const position = lsn(Math.min(to, kept?.floor ?? to))
      await mirror.dropHistory(position)
      logger?.warn(
        { spec, position },
        "the mirror's bucket is at its quota: giving up the history before this position",
      )
    }
    progress.isBucketFull = false
    // Another rejected write would end this shipper, and with it the deletion of the trimmed objects.
    if (from < to || released === 0) await clock.sleep(2 * graceMsDefault.value, signal)
  }

  private postponeResize(): void {
    this.resizeAt = this.context.clock.now() + retryGraces * graceMsDefault.value
  }
}
