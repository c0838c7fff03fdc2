// Medians, quantiles and ranges, from which all figures of the report are computed.

/** Summary of repeated measurements. */
export interface Spread {
  readonly median: number
  readonly min: number
  readonly max: number
  /** Number of measurements. */
  readonly n: number
}

/** @throws RangeError if `values` is empty */
export function spreadOf(values: readonly number[]): Spread {
  const sorted = sortedOf(values)
  const [min] = sorted
  const max = sorted.at(-1)
  if (min === undefined || max === undefined) throw new RangeError('cannot summarize an empty list')
  return { median: medianOf(sorted), min, max, n: sorted.length }
}

/** The middle value, or the mean of the two middle values; NaN if empty. */
export function medianOf(values: readonly number[]): number {
  const sorted = sortedOf(values)
  const half = sorted.length >> 1
  const upper = sorted[half] ?? Number.NaN
  return sorted.length % 2 === 1 ? upper : ((sorted[half - 1] ?? Number.NaN) + upper) / 2
}

/** The nearest-rank quantile `q`; NaN if empty. */
export function quantileOf(values: readonly number[], q: number): number {
  const sorted = sortedOf(values)
  const rank = Math.max(1, Math.ceil(q * sorted.length))
  return sorted[rank - 1] ?? Number.NaN
}

/**
 * The ratio of two sides that were measured in the same rounds: the median of the ratios per round, so that a slow
 * round affects neither side.
 * @throws RangeError if the sides differ in length
 */
export function ratioOf(values: readonly number[], base: readonly number[]): Spread {
  if (values.length !== base.length)
    throw new RangeError(`round counts differ: ${values.length} and ${base.length}`)
  return spreadOf(values.map((value, i) => value / (base[i] as number)))
}

export const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)

/** The slope of the least-squares line; NaN with fewer than two points. */
export function slopeOf(points: readonly (readonly [x: number, y: number])[]): number {
  const meanX = sum(points.map(([x]) => x)) / points.length
  const meanY = sum(points.map(([, y]) => y)) / points.length
  return (
    sum(points.map(([x, y]) => (x - meanX) * (y - meanY))) /
    sum(points.map(([x]) => (x - meanX) ** 2))
  )
}

export interface Bin {
  /** The range is `[from, to)`; the last bin includes `to`. */
  readonly from: number
  readonly to: number
  readonly count: number
}

/** `count` bins of equal width from the smallest value to the largest. */
export function histogramOf(values: readonly number[], count: number): readonly Bin[] {
  const { min, max } = spreadOf(values)
  const width = (max - min) / count || 1
  const counts = Array.from({ length: count }, () => 0)
  for (const value of values) {
    const at = Math.min(count - 1, Math.floor((value - min) / width))
    counts[at] = (counts[at] ?? 0) + 1
  }
  return counts.map((n, i) => ({ from: min + i * width, to: min + (i + 1) * width, count: n }))
}

function sortedOf(values: readonly number[]): readonly number[] {
  return [...values].sort((a, b) => a - b)
}
