// Extracts the PromQL queries from the dashboards and rules.

import { dashboards } from '../../grafana/source/dashboards.ts'
import { alerts, recordings } from '../../grafana/source/rules.ts'
import { panelsOf, readDashboard, targetsOf } from './dashboard.ts'

export interface NamedQuery {
  /** Dashboard and panel, or rule. */
  readonly by: string
  readonly expr: string
}

export const dashboardNames: readonly string[] = Object.keys(dashboards)

/** The queries of a dashboard's panels and annotations, with their variables. */
export function panelQueries(name: string): readonly NamedQuery[] {
  const dashboard = readDashboard(name)
  // An annotation matches for only one interval, so check whether it matched at any time.
  const annotations = (dashboard.annotations?.list ?? []).map(({ name: title, expr }) => ({
    by: `annotation ${title}`,
    expr: `count_over_time((${expr})[10m:15s])`,
  }))
  const panels = panelsOf(dashboard).flatMap(panel =>
    targetsOf(panel).map(({ expr }) => ({ by: `${name}: ${panel.title}`, expr })),
  )
  return [...annotations, ...panels]
}

/** Recording rule expressions, alert values and full alert conditions. */
export function ruleQueries(): readonly NamedQuery[] {
  return [
    ...recordings.flatMap(({ record, expr }) => [
      { by: `rule ${record}`, expr },
      { by: `recorded ${record}`, expr: record },
    ]),
    ...alerts.map(({ name, value }) => ({ by: `alert ${name}`, expr: value })),
  ]
}

export const alertConditions: readonly NamedQuery[] = alerts.map(({ name, value, condition }) => ({
  by: name,
  expr: `${value} ${condition}`,
}))

/** The Logloom metrics in an expression, without histogram suffixes. */
export function metricsIn(expr: string): readonly string[] {
  const names = expr.match(/\blogloom_[a-z0-9_]+/g) ?? []
  return names.map(name => name.replace(/_(bucket|sum|count)$/, ''))
}
