// What all dashboards have in common: the job and instance variables, the annotations, and the links.

import {
  DashboardBuilder,
  DashboardCursorSync,
  DashboardLinkBuilder,
  DashboardLinkType,
  DatasourceVariableBuilder,
  QueryVariableBuilder,
  VariableRefresh,
  VariableSort,
} from '@grafana/grafana-foundation-sdk/dashboard'
import { annotations } from './annotations.ts'
import { datasource } from './presets.ts'
import { ofCluster, recentBrokers } from './queries.ts'

const tags = ['logloom']

export function baseDashboard(uid: string, title: string, description: string): DashboardBuilder {
  // `label_values` sees only the time range, so the job would vanish during a longer outage.
  const job = variable('job', `query_result(count by (job) (${recentBrokers()}))`)
  const links = new DashboardLinkBuilder('Logloom').type(DashboardLinkType.Dashboards).tags(tags)
  return new DashboardBuilder(`Logloom / ${title}`)
    .uid(uid)
    .description(description)
    .tags(tags)
    .tooltip(DashboardCursorSync.Crosshair)
    .refresh('10s')
    .time({ from: 'now-30m', to: 'now' })
    .link(withoutPlacement(links.asDropdown(true).includeVars(true).keepTime(true).build()))
    .annotations(annotations().map(each => withoutPlacement(each.build())))
    .withVariable(
      new DatasourceVariableBuilder('datasource').label('Data source').type('prometheus'),
    )
    .withVariable(job.regex('/job="([^"]+)"/'))
    .withVariable(labelFilter('instance', ofCluster('logloom_build_info')))
}

/** The SDK's default placement moves a control into the controls menu, where some Grafana versions omit it. */
function withoutPlacement<T extends { placement?: unknown }>(
  built: T,
): { build(): Omit<T, 'placement'> } {
  const { placement: _, ...control } = built
  return { build: () => control }
}

export function topicFilter(): QueryVariableBuilder {
  return labelFilter('topic', ofCluster('logloom_topic_partitions'))
}

/** A variable that selects values of a label of `series`; by default all. */
export function labelFilter(label: string, series: string): QueryVariableBuilder {
  return variable(label, `label_values(${series}, ${label})`)
    .multi(true)
    .includeAll(true)
    .allValue('.*')
    .current({ text: 'All', value: '$__all' })
}

function variable(name: string, query: string): QueryVariableBuilder {
  return new QueryVariableBuilder(name)
    .datasource(datasource)
    .query({ query, refId: name })
    .definition(query)
    .refresh(VariableRefresh.OnTimeRangeChanged)
    .sort(VariableSort.AlphabeticalAsc)
}
