// Guards against key reuse after deletion. A deleted key can be created again, so a process that was paused could
// create one and mistake it for the tail, or read a block that another stale process wrote there. The markers (keys.ts)
// prevent both.
//
//   deleter    |--marker stored--|------- graceMs -------|--keys deleted-->
//   client           |--lists the markers--|--- at most freshMs ---|--observes a key--|
//
// Rule: an observation of a key is valid if a marker listing began at most `freshMs` before it, or later, and has no
// marker that covers the key.
//
// Proof: if the key had been deleted before the observation, its marker would have been stored more than graceMs -
// freshMs before the listing began, so the listing would include it. The key was therefore never deleted, and the
// observation shows either the original object or that none was created.
//
// The two intervals are measured on different machines, so only clock rates matter. A suspended machine may have
// stopped either its monotonic or its wall clock, so the larger elapsed time is used.

import { LogletLostError } from '../contract.ts'
import { Knob } from '../knob.ts'
import type { Clock } from '../ports/ports.ts'
import type { BlockStore } from './block-store.ts'
import { CoalescedTask } from './coalesced-task.ts'
import {
  markerPrefix,
  parseSealKey,
  parseTrimKey,
  removedKey,
  type SealMarker,
  type TrimMarker,
} from './keys.ts'

export const graceMsDefault = new Knob('block.graceMs', 5000)
/** `freshMs` as a fraction of `graceMs`. */
const freshFraction = 0.8
/** After this fraction of `graceMs`, the markers are refreshed in parallel with the next request. */
const refreshFraction = 0.6
/** Enough for the seal marker and the two newest trim markers. */
const markersListed = 3

interface Instant {
  readonly now: number
  readonly wall: number
}

export interface MarkersOptions {
  readonly id: string
  readonly store: BlockStore
  readonly clock: Clock
  /** Delay between storing a marker and deleting the keys that it covers. Must be equal in all processes. */
  readonly graceMs: number
}

export class Markers {
  readonly graceMs: number
  private readonly options: MarkersOptions
  private listedAt: Instant | undefined
  private readonly refreshing = new CoalescedTask(() => this.refreshNow())
  /** The refresh that runs in parallel with the current observations. */
  private early: Promise<void> | undefined
  private newest: TrimMarker | undefined
  private sealMarker: SealMarker | undefined
  /** The removal marker was seen, which is permanent. */
  isRemoved = false
  /** The last listing had no markers. This is not permanent, because the store may have misbehaved. */
  private isAbsent = false
  /** Older trim markers still exist, so the trimmed objects may not all be deleted yet. */
  hasPendingDeletes = false

  constructor(options: MarkersOptions) {
    this.options = options
    this.graceMs = options.graceMs
  }

  /** The loglet was removed or never created. */
  get isGone(): boolean {
    return this.isRemoved || this.isAbsent
  }

  goneError(): LogletLostError {
    const why = this.isRemoved ? 'was removed' : 'is not in the store'
    return new LogletLostError(`loglet ${this.options.id} ${why}`, 'unknown')
  }

  /** The newest trim marker. Undefined before the first refresh, or if the loglet does not exist. */
  get trim(): TrimMarker | undefined {
    return this.newest
  }

  /** The seal marker, if one has been seen. */
  get seal(): SealMarker | undefined {
    return this.sealMarker
  }

  /** Lists the markers, in a request that starts after this call. */
  refresh(): Promise<void> {
    return this.refreshing.run()
  }

  /** Runs `observe`, then waits until the markers can validate its result. Check the key against {@link trim}. */
  async withFreshMarkers<T>(observe: () => Promise<T>): Promise<T> {
    if (!this.isFresh(this.instant(), refreshFraction)) this.early ??= this.refreshEarly()
    const result = await observe()
    const at = this.instant()
    if (!this.isFresh(at, freshFraction)) await this.early
    while (!this.isFresh(at, freshFraction)) await this.refresh()
    return result
  }

  /** Records a trim marker that was listed or just stored. */
  recordTrim(trim: TrimMarker): void {
    const { newest } = this
    const isNewer =
      newest === undefined ||
      trim.before > newest.before ||
      (trim.before === newest.before && trim.resumePoint.block > newest.resumePoint.block)
    if (isNewer) this.newest = trim
  }

  /** If it fails, the observations that depend on it refresh again, and report the error. */
  private async refreshEarly(): Promise<void> {
    await this.refresh().catch(() => {})
    this.early = undefined
  }

  private async refreshNow(): Promise<void> {
    const listedAt = this.instant()
    // A listing is not atomic: it can miss both a new marker and the one that it replaces. So retry once.
    this.isAbsent = !(await this.read()) && !(await this.read())
    this.listedAt = listedAt
  }

  /** Returns false if no marker shows that the loglet exists. */
  private async read(): Promise<boolean> {
    const { id, store } = this.options
    const keys = await store.list(markerPrefix(id), { limit: markersListed })
    this.isRemoved ||= keys[0] === removedKey(id)
    if (this.isRemoved) return false
    for (const key of keys) this.sealMarker ??= parseSealKey(id, key)
    const trims = keys.flatMap(key => parseTrimKey(id, key) ?? [])
    for (const trim of trims) this.recordTrim(trim)
    this.hasPendingDeletes = trims.length > 1
    return trims.length > 0
  }

  private instant(): Instant {
    const { clock } = this.options
    return { now: clock.now(), wall: clock.wall() }
  }

  /** Whether the last listing began less than this fraction of the grace period before `at`, or after it. */
  private isFresh(at: Instant, fraction: number): boolean {
    const { listedAt } = this
    if (listedAt === undefined) return false
    const elapsed = at.now - listedAt.now
    return (
      elapsed <= 0 || Math.max(elapsed, Math.abs(at.wall - listedAt.wall)) < fraction * this.graceMs
    )
  }
}
