// A latency histogram with logarithmic buckets, fine enough to compare quantiles: a quantile is within 3% of the
// true value from 16 µs to 4 minutes. Unlike quantiles, histograms can be added across seconds and brokers.

const bucketsPerDoubling = 16
const lowestMs = 2 ** -6
const bucketCount = 24 * bucketsPerDoubling

/** The counts from bucket `first` on, without leading and trailing zeros. */
export type Latencies = { readonly first: number; readonly counts: readonly number[] }

export class LatencyRecorder {
  private readonly counts = new Float64Array(bucketCount)
  private isEmpty = true

  observe(ms: number, times = 1): void {
    const bucket = ms > lowestMs ? Math.floor(Math.log2(ms / lowestMs) * bucketsPerDoubling) : 0
    this.increment(Math.min(bucket, bucketCount - 1), times)
  }

  add({ first, counts }: Latencies): void {
    for (let i = 0; i < counts.length; i++) this.increment(first + i, counts[i] as number)
  }

  /** Returns what was recorded, and starts again. */
  take(): Latencies {
    if (this.isEmpty) return { first: 0, counts: [] }
    this.isEmpty = true
    const { counts } = this
    const first = Math.max(0, counts.findIndex(Boolean))
    const taken = Array.from(counts.subarray(first, counts.findLastIndex(Boolean) + 1))
    counts.fill(0)
    return { first, counts: taken }
  }

  private increment(bucket: number, times: number): void {
    this.isEmpty = false
    this.counts[bucket] = (this.counts[bucket] as number) + times
  }
}

export function mergeLatencies(all: readonly Latencies[]): Latencies {
  const merged = new LatencyRecorder()
  for (const latencies of all) merged.add(latencies)
  return merged.take()
}

/** The nearest-rank quantile: the geometric middle of its bucket, to three digits. Null if the histogram is empty. */
export function quantileMs({ first, counts }: Latencies, q: number): number | null {
  let rank = Math.ceil(q * counts.reduce((sum, count) => sum + count, 0))
  for (let i = 0; i < counts.length; i++) {
    rank -= counts[i] as number
    if (rank <= 0)
      return Number((lowestMs * 2 ** ((first + i + 0.5) / bucketsPerDoubling)).toPrecision(3))
  }
  return null
}
