// Registers metric families whose values are read from plain numbers at scrape time, so that there are no stale series
// and hot paths never call prom-client.

import { Counter, Gauge, type Registry } from 'prom-client'
import type { BrokerCore } from '../core/api.ts'
import type { Counts, MetricRegistry, Series } from '../load/metric-registry.ts'
import type { GatewayStats, Histogram } from '../load/stats.ts'
import { SnapshotHistogram } from './snapshot-histogram.ts'

export interface MetricSources {
  readonly broker: BrokerCore
  /** Its `topicsMax` limits the number of topics, and of groups, with their own series. */
  readonly gateway: GatewayStats
  /** Also export series for each partition. */
  readonly perPartition: boolean
}

const rowsOf = (value?: number): Series<never> => (value === undefined ? [] : [[{}, value]])

/**
 * The names of the `items` that have no counter yet, as long as there are fewer than `seriesMax` series. They are
 * exported as 0, so that `increase()` sees their first increment.
 */
export function* uncounted(
  items: Iterable<{ readonly name: string }>,
  counted: ReadonlyMap<string, unknown>,
  seriesMax: number,
): Generator<string> {
  let series = counted.size
  for (const { name } of items) {
    if (counted.has(name)) continue
    if (series++ >= seriesMax) return
    yield name
  }
}

export class Families implements MetricRegistry {
  private readonly registry: Registry

  constructor(registry: Registry) {
    this.registry = registry
  }

  gauge<L extends string>(
    name: string,
    help: string,
    labels: readonly L[],
    rows: () => Series<L>,
  ): void {
    this.table(Gauge, name, help, labels, rows)
  }

  counter<L extends string>(
    name: string,
    help: string,
    labels: readonly L[],
    rows: () => Series<L>,
  ): void {
    this.table(Counter, name, help, labels, rows)
  }

  scalarGauge(name: string, help: string, value: () => number | undefined): void {
    this.gauge(name, help, [], () => rowsOf(value()))
  }

  scalarCounter(name: string, help: string, value: () => number | undefined): void {
    this.counter(name, help, [], () => rowsOf(value()))
  }

  counterBy(name: string, help: string, label: string, counts: () => Counts): void {
    this.counter(name, help, [label], () =>
      [...counts()].map(([key, n]) => [{ [label]: String(key) }, n]),
    )
  }

  /** `fixed` holds the labels shared by all series. */
  histogram(
    name: string,
    help: string,
    label: string | undefined,
    bounds: readonly number[],
    rows: () => Iterable<readonly [string, Histogram]>,
    fixed: Readonly<Record<string, string>> = {},
  ): void {
    this.registry.registerMetric(new SnapshotHistogram({ name, help, label, bounds, fixed }, rows))
  }

  private table<L extends string>(
    Type: typeof Counter<L> | typeof Gauge<L>,
    name: string,
    help: string,
    labelNames: readonly L[],
    rows: () => Series<L>,
  ): void {
    const metric = new Type({
      name,
      help,
      labelNames: [...labelNames],
      registers: [],
      collect() {
        this.reset()
        // prom-client gives an unlabeled metric a default series of 0. Remove it, so that unknown values are absent.
        if (labelNames.length === 0) this.remove()
        for (const [labels, value] of rows()) this.inc(labels, value)
      },
    })
    this.registry.registerMetric(metric)
  }
}
