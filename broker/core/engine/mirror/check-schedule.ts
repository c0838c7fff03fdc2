// Decides when the shipper checks the mirror for missing objects. The interval grows with the mirror, so that the rate
// of requests is bounded at any size. The first checks come sooner, because objects may have been deleted while the
// broker was down, and a deletion that was just repaired may still be running.

import type { Chain } from '../../../../loglets/chain.ts'
import { Knob } from '../../../../loglets/knob.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'

/** A promotion lists the blocks of the last segment, so a segment ends after this many flushes. */
export const segmentFlushesMax = new Knob('mirror.segmentFlushes', 100_000)
/** The interval for a mirror whose check takes up to {@link listingsPerInterval} list requests. */
const checkIntervalMs = new Knob('mirror.checkIntervalMs', 600_000)
const listingsPerInterval = 120
const listingsPerSegment = 4
const blocksPerListing = 1000
/** The interval is this much longer while nothing is shipped. */
const idleFactor = 6
/** The interval is at least this multiple of the last check's duration, in case the estimate is too low. */
const durationFactor = 100
/** The first delay is this fraction of the interval. It doubles with each check. */
const firstFraction = 1 / 64

export class CheckSchedule {
  private readonly clock: Pick<Clock, 'now'>
  /** The end of the last check, or the first call of {@link isDue}. */
  private since: number | undefined
  private checks = 0
  private last: { readonly tail: number; readonly durationMs: number } | undefined

  constructor(clock: Pick<Clock, 'now'>) {
    this.clock = clock
  }

  /** Call it for another mirror, and after a repair. */
  reset(): void {
    this.since = undefined
    this.checks = 0
    this.last = undefined
  }

  get isRequested(): boolean {
    return this.since === -Infinity
  }

  /** A broker that follows the shipper passes the request on. */
  requestCheck(): void {
    this.since = -Infinity
  }

  onChecked(tail: number, durationMs: number): void {
    this.since = this.clock.now()
    this.checks++
    this.last = { tail, durationMs }
  }

  /** `chain` and `tail` are the mirror's. */
  isDue(chain: Chain, tail: number): boolean {
    this.since ??= this.clock.now()
    const maxMs = this.intervalMs(chain, tail)
    const delayMs = backoffMs({ baseMs: maxMs * firstFraction, maxMs }, this.checks)
    const elapsedFraction = (this.clock.now() - this.since) / delayMs
    return checkIntervalMs.isReachedBy(elapsedFraction * checkIntervalMs.value)
  }

  intervalMs(chain: Chain, tail: number): number {
    const sizeFactor = Math.max(1, estimateListings(chain, tail) / listingsPerInterval)
    const ms = Math.max(
      checkIntervalMs.value * sizeFactor,
      durationFactor * (this.last?.durationMs ?? 0),
    )
    return tail === this.last?.tail ? idleFactor * ms : ms
  }
}

/** A block has at least one entry, and a flush usually writes one block. */
function estimateListings({ segments }: Chain, tail: number): number {
  let listings = 0
  for (const { start, end = tail, isTrimmed, discarded } of segments) {
    if (isTrimmed || discarded) continue
    listings +=
      listingsPerSegment + Math.min(end - start, segmentFlushesMax.value) / blocksPerListing
  }
  return listings
}
