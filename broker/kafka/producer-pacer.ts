// Paces a Java producer that has used up its buffer with small batches (docs/develop/kafka.md, "Producer settings for
// many partitions"). It reserves `batch.size` for each batch, blocks when it has no more, and on each ack sends the few
// records that fit. While it observes a throttle time (KIP-219) it sends nothing, so its batches fill instead.
//
// A blocked producer sends all its batches, so consecutive requests add up to exactly the size of its pool. Other loads
// do that only by chance. Pacing is still only a trial, which ends unless the byte rate rises:
//
//   watching ── stuck for two windows ──► pacing ── no gain ──► backoff ──► watching
//                                            └───── the rate falls later, or the time is up ──► watching

/** The defaults of `buffer.memory` / `batch.size`, and of `max.in.flight.requests.per.connection`. */
const poolBatches = 2048
const inFlightMax = 5
const pauseMs = 25
/** A window has at least this many responses, and lasts at least this long while watching and while pacing. */
const windowResponsesMin = 8
const watchMs = 100
const trialMs = 200
/** A stuck producer exhausts its pool with 30 to 70% of its requests. */
const exhaustedShareMin = 0.2
const stuckWindowsMin = 2
const stuckBatchBytesMax = 2048
/** Batches of half the default `batch.size` need no pause. */
const pacedBatchBytesMax = 8192
const gainMin = 1.25
/** After this time the rate without pacing is measured again. */
const pacingMsMax = 10_000
const backoffMsMin = 1000
const backoffMsMax = 600_000

/** The requests that got a response since a point in time. */
class Traffic {
  readonly since: number
  bytes = 0
  batches = 0
  responses = 0
  /** How many of them exhausted the pool. */
  exhausted = 0

  constructor(since: number) {
    this.since = since
  }

  add(batches: number, bytes: number): void {
    this.bytes += bytes
    this.batches += batches
    this.responses++
  }

  bytesPerMs(now: number): number {
    return this.bytes / (now - this.since)
  }
}

/** For the Produce requests of one connection. Times are monotonic, in ms. */
export class ProducerPacer {
  /** The batches of the last requests, newest first. */
  private readonly recent: number[] = []
  private window: Traffic
  private stuckWindows = 0
  /** Since the first of the stuck windows, or since pacing began. */
  private period: Traffic
  /** The bytes per ms before pacing began; undefined while not pacing. */
  private baseline: number | undefined
  private backoffMs = backoffMsMin
  private backoffUntil = Number.NEGATIVE_INFINITY

  constructor(now: number) {
    this.window = new Traffic(now)
    this.period = new Traffic(now)
  }

  /** Call for each request, in order. @returns the throttle time for its response, or 0 */
  onResponse(batches: number, bytes: number, now: number): number {
    const { window, baseline } = this
    window.add(batches, bytes)
    this.period.add(batches, bytes)
    if (this.exhaustsPool(batches)) window.exhausted++
    const windowMs = baseline === undefined ? watchMs : trialMs
    if (now - window.since >= windowMs && window.responses >= windowResponsesMin) {
      if (baseline === undefined) this.watch(now)
      else this.evaluate(baseline, now)
      this.window = new Traffic(now)
    }
    return this.baseline !== undefined && bytes < batches * pacedBatchBytesMax ? pauseMs : 0
  }

  private exhaustsPool(batches: number): boolean {
    const { recent } = this
    if (recent.unshift(batches) > inFlightMax) recent.pop()
    // Requests with a batch for each of 512 or 1,024 partitions add up to it too.
    if (batches === recent[1]) return false
    let sum = 0
    for (const count of recent) if (sum < poolBatches) sum += count
    return sum === poolBatches
  }

  private watch(now: number): void {
    const { bytes, batches, exhausted, responses } = this.window
    const isStuck =
      exhausted >= exhaustedShareMin * responses && bytes < batches * stuckBatchBytesMax
    if (!isStuck || now < this.backoffUntil) this.restart(now, undefined)
    else if (++this.stuckWindows === stuckWindowsMin) this.restart(now, this.period.bytesPerMs(now))
  }

  private evaluate(baseline: number, now: number): void {
    const hasGained = this.period.bytesPerMs(now) >= gainMin * baseline
    const hasFallen = this.window.bytesPerMs(now) < baseline
    if (hasGained && !hasFallen && now - this.period.since < pacingMsMax) return
    if (!hasGained) this.backoffUntil = now + this.backoffMs
    this.backoffMs = hasGained ? backoffMsMin : Math.min(2 * this.backoffMs, backoffMsMax)
    this.restart(now, undefined)
  }

  private restart(now: number, baseline: number | undefined): void {
    this.baseline = baseline
    this.stuckWindows = 0
    this.period = new Traffic(now)
  }
}
