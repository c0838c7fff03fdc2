// All dashboards.

import type { DashboardBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import { applications } from './dashboards/applications.ts'
import { groups } from './dashboards/groups.ts'
import { log } from './dashboards/log.ts'
import { overview } from './dashboards/overview.ts'
import { process } from './dashboards/process.ts'
import { topics } from './dashboards/topics.ts'

/** By file name. Grafana assigns the panel ids when it loads a dashboard. */
export const dashboards: Readonly<Record<string, DashboardBuilder>> = {
  overview,
  topic: topics,
  'consumer-groups': groups,
  log,
  applications,
  process,
}
