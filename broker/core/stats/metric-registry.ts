// How code outside broker/metrics/ declares metrics. Their values are read from plain numbers at scrape time.

import type { Histogram } from './stats.ts'

/** A complete page in Prometheus's text format. */
export interface MetricsPage {
  readonly contentType: string
  readonly chunks: readonly Uint8Array[]
}

/** Pass `kafka_exporter` as `names` to use that exporter's metric names. @returns undefined if it was cancelled */
export type RenderMetrics = (
  names: string | undefined,
  isCancelled: () => boolean,
) => Promise<MetricsPage | undefined>

type Row<L extends string> = readonly [Record<L, string>, number]
/**
 * Rows with equal labels are summed. A long scan also yields undefined. The scrape may pause there, and only there, so
 * the state may have changed when the scan continues.
 */
export type Series<L extends string> = Iterable<Row<L> | undefined>
/** Label values and their counts. */
export type Counts = Iterable<readonly [string | number, number]>

export interface MetricRegistry {
  gauge<L extends string>(
    name: string,
    help: string,
    labels: readonly L[],
    rows: () => Series<L>,
  ): void
  /** A gauge without labels. It has no series while `value` returns undefined. */
  scalarGauge(name: string, help: string, value: () => number | undefined): void
  /** Like {@link scalarGauge}, for a counter. */
  scalarCounter(name: string, help: string, value: () => number | undefined): void
  /** A counter with one label. */
  counterBy(name: string, help: string, label: string, counts: () => Counts): void
  /** A histogram for each value of `label`, or a single one without it. */
  histogram(
    name: string,
    help: string,
    label: string | undefined,
    bounds: readonly number[],
    rows: () => Iterable<readonly [string, Histogram]>,
  ): void
}

/** The label value that the names beyond a cap share. */
export const overflowLabel = '_other'

/** Returns a function that maps the first `namesMax` distinct names to themselves, and others to `_other`. */
export function labelCap(namesMax: number): (name: string) => string {
  const names = new Set<string>()
  return name => {
    if (names.size < namesMax) names.add(name)
    return names.has(name) ? name : overflowLabel
  }
}

/** One series for each of the first `seriesMax` items, and the sum of the others as `_other`. */
export function* cappedSeries<L extends string, T extends { readonly name: string }>(
  label: L,
  items: Iterable<T>,
  seriesMax: number,
  valueOf: (item: T) => number,
): Generator<Row<L>> {
  const labeled = (name: string) => ({ [label]: name }) as Record<L, string>
  let remaining = seriesMax
  let others = 0
  for (const item of items)
    if (remaining-- > 0) yield [labeled(item.name), valueOf(item)]
    else others += valueOf(item)
  if (remaining < 0) yield [labeled(overflowLabel), others]
}
