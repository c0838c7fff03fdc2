// Sizes a reader's credit window, which bounds the bytes buffered and in flight. A slow reader gets a small window,
// since more would only sit in memory. A fast reader gets enough never to wait for credit, even with a distant broker.
//
//   since credit was last returned, the queue   the window
//   ran empty quickly                           doubles
//   ran empty slowly                            halves: there is little to read
//   never ran empty                             halves: the reader is not keeping up
//
// A yield to the event loop counts as an empty queue, because without it no push would have arrived.

export interface WindowBounds {
  readonly bytesMin: number
  readonly bytesMax: number
}

const windowBytesMin = 4096
/** The initial credit across all partitions, while the reader's speed is unknown. */
const firstWindowBytes = 1 << 20

/** One of `partitions` equal shares of `maxBytes`, which grows to `fastMaxBytes` while the reader keeps up. */
export function windowShare(maxBytes: number, fastMaxBytes: number, partitions = 1): WindowBounds {
  const share = (bytes: number): number =>
    Math.max(windowBytesMin, Math.floor(bytes / Math.max(1, partitions)))
  return { bytesMin: share(Math.min(maxBytes, firstWindowBytes)), bytesMax: share(fastMaxBytes) }
}

/**
 * Credit is returned when half of the window has been used. If that takes less than this, the window grows, so a broker
 * with twice this round-trip time can still keep the reader busy.
 */
const fastMs = 100
const slowMs = 1000

export class AdaptiveWindow {
  #bounds: WindowBounds
  /** The broker's credit limit per subscription. */
  #limit = Number.POSITIVE_INFINITY
  #bytes = 0
  #isEmptied = false
  #sinceMs = 0

  constructor(bounds: WindowBounds) {
    this.#bounds = bounds
  }

  get bounds(): WindowBounds {
    return this.#bounds
  }

  /** 0 before the first {@link begin}. */
  get bytes(): number {
    return this.#bytes
  }

  /** Starts a new subscription with the previous window, capped at `limit`. */
  begin(limit: number, nowMs: number): void {
    this.#limit = limit
    this.#sinceMs = nowMs
    this.#set(this.#bytes)
  }

  resize(bounds: WindowBounds): void {
    this.#bounds = bounds
    if (this.#bytes > 0) this.#set(this.#bytes)
  }

  /** Call this when the reader has emptied the queue, or yields. */
  emptied(): void {
    this.#isEmptied = true
  }

  /** Call this when credit is returned. */
  adapt(nowMs: number): void {
    const tookMs = nowMs - this.#sinceMs
    const isFast = this.#isEmptied && tookMs < fastMs
    const isSlow = !this.#isEmptied || tookMs > slowMs
    this.#isEmptied = false
    this.#sinceMs = nowMs
    this.#set(this.#bytes * (isFast ? 2 : isSlow ? 0.5 : 1))
  }

  #set(bytes: number): void {
    const { bytesMin, bytesMax } = this.#bounds
    this.#bytes = Math.min(Math.max(Math.floor(bytes), bytesMin), bytesMax, this.#limit)
  }
}
