// Adapts the upper limit on the records that a share group member holds, unless the application has set `maxRecords`.
//
// A member gets at most one window of records per round trip. On a slow link, the window grows as long as the member
// runs out of records before the next response arrives. Otherwise it stays small, so that records go to idle members.

/** Round trips faster than this do not limit a member's throughput. */
export const slowRoundTripMs = 20

export class FetchWindow {
  /** The current limit on held records. */
  records: number
  readonly #min: number
  readonly #max: number
  #lastResponseMs = Number.NEGATIVE_INFINITY

  constructor(min: number, max: number) {
    this.records = min
    this.#min = min
    this.#max = max
  }

  /**
   * Call this for each response. `isFull` means that it contained as many records as were requested, and `isIdle` that
   * the buffer was empty when it arrived. `roundTripMs` excludes the broker's long-poll wait.
   */
  onResponse(o: { nowMs: number; roundTripMs: number; isFull: boolean; isIdle: boolean }): void {
    const isLinkBound =
      o.roundTripMs >= slowRoundTripMs && o.nowMs - this.#lastResponseMs < 2 * o.roundTripMs
    this.#lastResponseMs = o.nowMs
    if (!isLinkBound) this.records = Math.max(this.#min, Math.floor(this.records / 2))
    else if (o.isFull && o.isIdle) this.records = Math.min(this.#max, this.records * 2)
  }
}
