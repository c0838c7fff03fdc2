// The standard metrics of a Node process, from prom-client. Its collectors start with the first scrape, so their first
// values need corrections.

import { type Counter, collectDefaultMetrics, Registry } from 'prom-client'

export const contentType = Registry.PROMETHEUS_CONTENT_TYPE

/** Until the event loop's delay has been sampled, prom-client reports a mean of `Nan`, and percentiles of 0. */
const noDelaySamples = 'nodejs_eventloop_lag_mean_seconds Nan'
const delayStatistics = /^nodejs_eventloop_lag_\w+_seconds .*\n/gm

/** The collectors cannot be stopped, so the brokers of a process share them. */
let registry: Registry | undefined

export async function processPage(): Promise<string> {
  registry ??= startCollectors()
  const page = await registry.metrics()
  return page.includes(noDelaySamples) ? page.replaceAll(delayStatistics, '') : page
}

function startCollectors(): Registry {
  const register = new Registry()
  const { user, system } = process.cpuUsage()
  collectDefaultMetrics({ register })
  const usedMicros = { cpu_user: user, cpu_system: system, cpu: user + system }
  for (const [name, micros] of Object.entries(usedMicros)) {
    const counter = register.getSingleMetric(`process_${name}_seconds_total`) as Counter
    counter.inc(micros / 1e6)
  }
  return register
}
