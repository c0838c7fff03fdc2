// Estimates how many records a member will start soon, from the duration of its handlers. It prefetches only those, so
// that the others go to idle members.

/** A member prefetches the records that it starts within this time, or within a few round trips if that is longer. */
const horizonMsMin = 50
const horizonRoundTrips = 3
/** Records that wait for this many horizons are released. */
const waitHorizons = 5
/** The limit per finished handler, so that one fast handler does not fill the buffer. */
const recordsPerSample = 32

export class Prefetch {
  /** True while the queue has a limit, which counts a prefetched record as running. */
  isOff = false
  readonly #concurrency: number
  #samples = 0
  /** Moving averages. */
  #handlerMs = 0
  #roundTripMs: number | undefined

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  /** The number of records to buffer. */
  get records(): number {
    if (this.isOff) return 0
    const startedSoon = Math.floor((this.#concurrency * this.#horizonMs) / this.#handlerMs)
    return Math.min(startedSoon, this.#samples * recordsPerSample)
  }

  /** How long a record may wait in the buffer, in ms. */
  get waitMsMax(): number {
    return Math.ceil(waitHorizons * this.#horizonMs)
  }

  get #horizonMs(): number {
    return Math.max(horizonMsMin, horizonRoundTrips * (this.#roundTripMs ?? 0))
  }

  onHandled(durationMs: number): void {
    this.#handlerMs += (durationMs - this.#handlerMs) / Math.min(++this.#samples, 16)
  }

  onResponse(roundTripMs: number): void {
    this.#roundTripMs ??= roundTripMs
    this.#roundTripMs += (roundTripMs - this.#roundTripMs) / 4
  }

  /** Call this when records have waited too long. */
  reset(): void {
    this.#samples = 0
  }
}
