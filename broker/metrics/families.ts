// Registers and renders metric families. Their values are read from plain numbers at scrape time, so there are no stale
// series.

import type { BrokerCore } from '../core/api.ts'
import type { Steps } from '../core/state/steps.ts'
import type { Counts, MetricRegistry, Series } from '../core/stats/metric-registry.ts'
import type { GatewayStats, Histogram } from '../core/stats/stats.ts'
import { formatLabels, type MetricType, type TextWriter } from './text-format.ts'

export interface MetricDescription {
  readonly name: string
  readonly type: MetricType
  readonly help: string
  readonly labels: readonly string[]
}

interface Family extends MetricDescription {
  writeSamples(writer: TextWriter): Steps
}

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
  private readonly byName = new Map<string, Family>()

  list(): readonly MetricDescription[] {
    return [...this.byName.values()]
  }

  /** Writes each family after an empty line. */
  *render(writer: TextWriter): Steps {
    for (const family of this.byName.values()) {
      // Adjacent scalars are read in one step, because queries subtract them, such as the log's positions.
      if (family.labels.length > 0) yield
      writer.write('\n')
      writer.header(family.name, family.type, family.help)
      yield* family.writeSamples(writer)
    }
  }

  gauge<L extends string>(
    name: string,
    help: string,
    labels: readonly L[],
    rows: () => Series<L>,
  ): void {
    this.table('gauge', name, help, labels, rows)
  }

  counter<L extends string>(
    name: string,
    help: string,
    labels: readonly L[],
    rows: () => Series<L>,
  ): void {
    this.table('counter', name, help, labels, rows)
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
    const labels = [...Object.keys(fixed), ...(label === undefined ? [] : [label])]
    this.add({ name, type: 'histogram', help, labels }, function* (writer) {
      for (const [key, { counts, sum, count }] of Array.from(rows())) {
        const shared = label === undefined ? fixed : { ...fixed, [label]: key }
        let cumulative = 0
        for (const [i, le] of bounds.entries()) {
          cumulative += counts[i] ?? 0
          writer.sample(`${name}_bucket`, formatLabels({ le, ...shared }), cumulative)
        }
        writer.sample(`${name}_bucket`, formatLabels({ le: '+Inf', ...shared }), count)
        writer.sample(`${name}_sum`, formatLabels(shared), sum)
        writer.sample(`${name}_count`, formatLabels(shared), count)
        yield
      }
    })
  }

  private table<L extends string>(
    type: MetricType,
    name: string,
    help: string,
    labels: readonly L[],
    rows: () => Series<L>,
  ): void {
    this.add({ name, type, help, labels }, function* (writer) {
      const sums = new Map<string, number>()
      for (const row of rows()) {
        if (row === undefined) {
          yield
          continue
        }
        const [rowLabels, value] = row
        const key = formatLabels(rowLabels)
        sums.set(key, (sums.get(key) ?? 0) + value)
      }
      for (const [key, sum] of sums) {
        writer.sample(name, key, sum)
        if (labels.length > 0) yield
      }
    })
  }

  private add(description: MetricDescription, writeSamples: Family['writeSamples']): void {
    const { name } = description
    if (this.byName.has(name)) throw new Error(`the metric ${name} is already registered`)
    this.byName.set(name, { ...description, writeSamples })
  }
}
