// Reads a shipped dashboard and evaluates its panels the way Grafana does: variables at their defaults, thresholds,
// value mappings and table columns. It covers only the features that our dashboards use.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as model from '@grafana/grafana-foundation-sdk/dashboard'
import type { Dataquery } from '@grafana/grafana-foundation-sdk/prometheus'
import { rootDirectory } from '../repo/sources.ts'
import type { Prometheus, Sample } from './prometheus.ts'

export type Row = Readonly<Record<string, string | number>>

export interface ViewOptions {
  /** Default: the first. */
  readonly job?: string
  /** The default covers a whole test run, however slow the machine is. */
  readonly rateIntervalMs?: number
  readonly stepMs?: number
}

/** A data source assumes a scrape every 15 s. That is the shortest step, and a rate covers four scrapes. */
export const grafanaDefaults = { stepMs: 15_000, rateIntervalMs: 60_000 } as const

export function readDashboard(name: string): model.Dashboard {
  const path = join(rootDirectory, `grafana/dashboards/${name}.json`)
  return JSON.parse(readFileSync(path, 'utf8')) as model.Dashboard
}

/** Includes the panels of collapsed rows. */
export function panelsOf({ panels = [] }: model.Dashboard): readonly model.Panel[] {
  return panels.flatMap(panel =>
    panel.type === 'row' ? (panel as model.RowPanel).panels : [panel as model.Panel],
  )
}

export function targetsOf({ targets = [] }: model.Panel): readonly Dataquery[] {
  return targets as Dataquery[]
}

function withLabels(format: string, metric: Sample['metric']): string {
  return format.replace(/{{(\w+)}}/g, (_, label: string) => metric[label] ?? '')
}

export class DashboardView {
  private readonly prometheus: Prometheus
  private readonly dashboard: model.Dashboard
  private readonly job: string | undefined
  private readonly rateIntervalMs: number
  private readonly stepMs: number

  constructor(
    prometheus: Prometheus,
    name: string,
    { job, rateIntervalMs = 180_000, stepMs = 1000 }: ViewOptions = {},
  ) {
    this.job = job
    this.rateIntervalMs = rateIntervalMs
    this.stepMs = stepMs
    this.prometheus = prometheus
    this.dashboard = readDashboard(name)
  }

  /** The values that a variable offers, sorted. */
  async options(name: string): Promise<readonly string[]> {
    const { definition = '', regex = '' } = this.variables().find(each => each.name === name) ?? {}
    const [, series, label] = /^label_values\((.+), (\w+)\)$/.exec(definition) ?? []
    if (series !== undefined && label !== undefined)
      return this.prometheus.labelValues(label, await this.interpolate(series))
    const samples = await this.prometheus.query(definition.replace(/^query_result/, ''))
    const pattern = new RegExp(regex.slice(1, -1))
    const lines = samples.map(({ metric }) =>
      Object.entries(metric)
        .map(([key, value]) => `${key}="${value}"`)
        .join(),
    )
    return lines.flatMap(line => pattern.exec(line)?.[1] ?? []).sort()
  }

  /** Runs a query now. With `sinceMs`, the rate interval starts at that Unix time. */
  async query(expr: string, sinceMs?: number): Promise<readonly Sample[]> {
    const nowMs = Date.now()
    const windowMs = sinceMs === undefined ? this.rateIntervalMs : nowMs - sinceMs
    return this.prometheus.query(await this.interpolate(expr, windowMs), nowMs)
  }

  async stat(title: string): Promise<{ value: number | undefined; color: string | undefined }> {
    const panel = this.panel(title)
    const [value] = Object.values(await this.graph(title))
    const { thresholds, mappings = [] } = panel.fieldConfig?.defaults ?? {}
    const forNull = mappings.find(each => each.type === model.MappingType.SpecialValue)
    if (value === undefined && forNull !== undefined)
      return { value, color: forNull.options.result.color }
    const step = thresholds?.steps.findLast(
      each => (value ?? -Infinity) >= (each.value ?? -Infinity),
    )
    return { value, color: step?.color }
  }

  /** The current value of each series, by legend. */
  async graph(title: string, sinceMs?: number): Promise<Readonly<Record<string, number>>> {
    const values: Record<string, number> = {}
    for (const { expr, legendFormat = '' } of targetsOf(this.panel(title)))
      for (const { metric, value } of await this.query(expr, sinceMs))
        values[withLabels(legendFormat, metric)] = Number(value[1])
    return values
  }

  /** The sum of a graph's bars since a Unix time. */
  async total(title: string, sinceMs: number): Promise<number> {
    const [{ expr }] = targetsOf(this.panel(title)) as [Dataquery]
    const series = await this.prometheus.range(await this.interpolate(expr), sinceMs, this.stepMs)
    return series.flatMap(({ values }) => values).reduce((sum, [, value]) => sum + Number(value), 0)
  }

  /** The title of each step that an annotation has marked since a Unix time. */
  async marks(name: string, sinceMs: number): Promise<readonly string[]> {
    const annotation = this.dashboard.annotations?.list?.find(each => each.name === name)
    if (annotation === undefined)
      throw new Error(`${this.dashboard.title} has no annotation "${name}"`)
    const { expr = '', titleFormat = '' } = annotation
    const series = await this.prometheus.range(await this.interpolate(expr), sinceMs, this.stepMs)
    return series.flatMap(({ metric, values }) =>
      values.filter(([, value]) => Number(value) !== 0).map(() => withLabels(titleFormat, metric)),
    )
  }

  /** The rows of a table, by column header. */
  async table(title: string): Promise<readonly Row[]> {
    const panel = this.panel(title)
    const headerOf = (field: string): string => {
      const override = panel.fieldConfig?.overrides.find(({ matcher }) => matcher.options === field)
      return String(override?.properties.find(({ id }) => id === 'displayName')?.value ?? field)
    }
    const rows = new Map<string, Row>()
    const targets = targetsOf(panel)
    for (const { expr, refId } of targets)
      for (const { metric, value } of await this.query(expr)) {
        const key = JSON.stringify(metric)
        const field = targets.length === 1 ? 'Value' : `Value #${refId}`
        const labels = Object.entries(metric).map(
          ([label, text]) => [headerOf(label), text] as const,
        )
        rows.set(key, {
          ...Object.fromEntries(labels),
          ...rows.get(key),
          [headerOf(field)]: Number(value[1]),
        })
      }
    return [...rows.values()]
  }

  private panel(title: string): model.Panel {
    const panel = panelsOf(this.dashboard).find(each => each.title === title)
    if (panel === undefined) throw new Error(`${this.dashboard.title} has no panel "${title}"`)
    return panel
  }

  private variables(): readonly model.VariableModel[] {
    return this.dashboard.templating.list ?? []
  }

  /** A variable defaults to "All" if it has that option, otherwise to its first. */
  private async interpolate(expr: string, windowMs = this.rateIntervalMs): Promise<string> {
    let text = expr
      .replaceAll('$__rate_interval_ms', String(windowMs))
      .replaceAll('$__rate_interval', `${windowMs}ms`)
      .replaceAll('$__interval', `${this.stepMs}ms`)
      .replaceAll('$job', () => this.job ?? '$job')
    for (const { name, allValue } of this.variables())
      if (text.includes(`$${name}`))
        text = text.replaceAll(`$${name}`, allValue ?? (await this.options(name))[0] ?? '')
    return text
  }
}
