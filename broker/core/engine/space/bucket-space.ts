// The watermark of a log in a bucket with a quota (loglets/block/ballast.ts). A broker whose write is refused rejects
// its producers and releases ballast. It accepts them again once the whole ballast fits, with space to spare.

import {
  ballastBytes,
  releaseBallast,
  removeBallast,
  resizeBallast,
} from '../../../../loglets/block/ballast.ts'
import type { BlockStore } from '../../../../loglets/block/block-store.ts'
import { graceMsDefault } from '../../../../loglets/block/markers.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'
import type { LogSpace } from '../../host/log-space.ts'

export interface BucketSpaceOptions {
  readonly store: BlockStore
  readonly name: string
  readonly clock: Clock
  /** The size of the live batches, and of all untrimmed entries. */
  readonly logBytes: () => { readonly live: number; readonly total: number }
}

const spareBytesMin = 1 << 20
const probeBackoff = { baseMs: 1000, maxMs: 10_000 }
/** The maintenance leader looks for released ballast at most this often, and only after records were deleted. */
const listIntervalMs = 10_000

export class BucketSpace {
  readonly options: BucketSpaceOptions
  private isFull = false
  private needsRelease = false
  /** The size of the ballast when it was last complete. */
  private ballast = 0
  private probes = 0
  /** The size of the log when the bucket became full. */
  private logBytesAtFull = 0
  /** What the last release since then has freed. About as much ballast is left. */
  private releasedBytes = Infinity
  private checkedAt = Number.NEGATIVE_INFINITY
  /** The most live bytes since then. */
  private liveBytesMax = 0

  constructor(options: BucketSpaceOptions) {
    this.options = options
  }

  /** Undefined until the bucket is full. Its free space is then taken to be half of the ballast. */
  get space(): LogSpace | undefined {
    if (!this.isFull) return undefined
    const { total } = this.options.logBytes()
    const watermark = Math.max(spareBytesMin, ballastBytes(total) / 2)
    const { name } = this.options
    return {
      name,
      watermark,
      available: 0,
      reason: 'is at its quota',
      deletionDelayMs: graceMsDefault.value,
      budgetBytes: Math.min(watermark, this.releasedBytes) / 4,
      growthBytes: Math.max(0, total - this.logBytesAtFull),
    }
  }

  /** Records that the bucket has refused a write. */
  onRefused(): void {
    this.setFull(true)
    this.needsRelease = true
  }

  /** Makes no request unless something is due. */
  async check(isLeader: boolean): Promise<void> {
    const { clock, logBytes, store } = this.options
    if (this.needsRelease) {
      const released = await releaseBallast(store)
      if (released > 0) this.releasedBytes = released
      this.needsRelease = false
      this.checkedAt = clock.now()
    }
    const { live, total } = logBytes()
    const target = ballastBytes(total)
    const elapsedMs = clock.now() - this.checkedAt
    this.liveBytesMax = Math.max(this.liveBytesMax, live)
    // If only another broker was refused, the cleaner has to learn here that the deleted records are in the way.
    const hasDeletions = target > 0 && live < this.liveBytesMax && elapsedMs >= listIntervalMs
    const isDue = this.isFull
      ? elapsedMs >= backoffMs(probeBackoff, this.probes)
      : isLeader && (target > this.ballast || target < this.ballast / 4 || hasDeletions)
    if (!isDue) return
    const wasFull = this.isFull
    // A log whose size varies must not rewrite its ballast each time.
    const bytes = wasFull || target < this.ballast / 4 ? target : Math.max(target, this.ballast)
    const fits = await resizeBallast(store, bytes, {
      spareBytes: spareBytesMin + target / 8,
      wasFull,
    })
    this.checkedAt = clock.now()
    this.liveBytesMax = live
    this.probes = fits ? 0 : this.probes + 1
    if (fits) this.ballast = bytes
    this.setFull(!fits || this.needsRelease)
  }

  /** Deletes the ballast, once the log has moved elsewhere. */
  async remove(): Promise<void> {
    if (this.ballast > 0 || this.isFull) await removeBallast(this.options.store)
  }

  private setFull(isFull: boolean): void {
    if (isFull && !this.isFull) {
      this.logBytesAtFull = this.options.logBytes().total
      this.releasedBytes = Infinity
    }
    this.isFull = isFull
  }
}
