// A prom-client histogram that is filled at scrape time from plain counters, so that requests never call prom-client.
// The text format calls `getForPromString` and everything else calls `get`; both return the same values.

import { Histogram as PromHistogram } from 'prom-client'
import type { Histogram } from '../load/stats.ts'

export interface SnapshotHistogramOptions {
  readonly name: string
  readonly help: string
  /** Name of the label that distinguishes the rows; undefined if there is only one row. */
  readonly label: string | undefined
  readonly bounds: readonly number[]
  /** Labels that all rows share. */
  readonly fixed: Readonly<Record<string, string>>
}

type Snapshot = Awaited<ReturnType<PromHistogram['get']>>

export class SnapshotHistogram extends PromHistogram {
  private readonly rows: () => Iterable<readonly [string, Histogram]>
  private readonly options: SnapshotHistogramOptions

  constructor(
    options: SnapshotHistogramOptions,
    rows: () => Iterable<readonly [string, Histogram]>,
  ) {
    const { name, help, label, bounds, fixed } = options
    super({
      name,
      help,
      labelNames: [...Object.keys(fixed), ...(label === undefined ? [] : [label])],
      buckets: [...bounds],
      registers: [],
    })
    this.options = options
    this.rows = rows
  }

  /** Called by the text formatter. */
  getForPromString(): Promise<Snapshot> {
    return this.get()
  }

  override async get(): Promise<Snapshot> {
    const { name, help, label, bounds, fixed } = this.options
    const values: { metricName: string; labels: Record<string, string | number>; value: number }[] =
      []
    for (const [key, { counts, sum, count: total }] of this.rows()) {
      const labels = { ...fixed, ...(label === undefined ? {} : { [label]: key }) }
      let cumulative = 0
      bounds.forEach((le, i) => {
        cumulative += counts[i] ?? 0
        values.push({ metricName: `${name}_bucket`, labels: { le, ...labels }, value: cumulative })
      })
      values.push({ metricName: `${name}_bucket`, labels: { le: '+Inf', ...labels }, value: total })
      values.push({ metricName: `${name}_sum`, labels, value: sum })
      values.push({ metricName: `${name}_count`, labels, value: total })
    }
    return { name, help, type: 'histogram', values, aggregator: 'sum' } as unknown as Snapshot
  }
}
