// The marks in all graphs: switches, failovers, new placements and brokers that are down. Grafana marks each step in
// which a query has a value other than 0.

import { AnnotationQueryBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import { datasource } from './presets.ts'
import { brokerUp, ofCluster, onlyBrokers } from './queries.ts'

export function annotations(): readonly AnnotationQueryBuilder[] {
  // Outages come first, so that they do not cover the failovers that they cause.
  return [
    annotation('Brokers down', 'orange', '{{instance}} was down', down()),
    annotation('Switches', 'purple', 'Switch to {{to_kind}}', reconfigured('operator')),
    annotation('Failovers', 'red', 'Log failover', reconfigured('failure|takeover')),
    annotation('New placements', 'blue', 'New placement of the log', reconfigured('placement')),
  ]
}

function annotation(
  name: string,
  color: string,
  title: string,
  expr: string,
): AnnotationQueryBuilder {
  return new AnnotationQueryBuilder()
    .name(name)
    .datasource(datasource)
    .iconColor(color)
    .expr(expr)
    .titleFormat(title)
    .step('5s')
}

/** The counters that appeared or changed in the last step. `reasons` is a regular expression. */
function reconfigured(reasons: string): string {
  const counter = ofCluster(
    'logloom_reconfigurations_total',
    `reason=~"${reasons}"`,
    'outcome="installed"',
  )
  const wasScraped = lastValue(ofCluster('logloom_build_info'), true)
  const changed = `${lastValue(counter)} unless ${lastValue(counter)} == ${lastValue(counter, true)}`
  return `max by (to_kind) ((${changed}) and on (instance) ${wasScraped})`
}

/** A broker that restarts between two scrapes is never seen down, but has a new start time. */
function down(): string {
  const started = ofCluster('process_start_time_seconds')
  const restarted = onlyBrokers(`${started} != ${lastValue(started, true)}`)
  return `count by (instance) (${brokerUp} == 0 or ${restarted})`
}

/** The value now, or one step ago. It bridges failed scrapes, after which a counter would look new. */
function lastValue(series: string, isPrevious = false): string {
  return `last_over_time(${series}[5m]${isPrevious ? ' offset $__interval' : ''})`
}
