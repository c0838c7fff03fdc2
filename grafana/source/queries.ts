// PromQL shared by the dashboards and rules. A dashboard shows one scrape job, which it takes for one cluster.

/** Selects a metric of the cluster. For state that one broker reports, or that all report alike. */
export function ofCluster(metric: string, ...matchers: readonly string[]): string {
  return `${metric}{${['job="$job"', ...matchers].join(', ')}}`
}

/** Selects a metric of the brokers chosen in the `instance` variable. */
export function ofBrokers(metric: string, ...matchers: readonly string[]): string {
  return ofCluster(metric, 'instance=~"$instance"', ...matchers)
}

/** Drops other programs' series from `expr`. For metrics without our prefix, because a job may mix programs. */
export function onlyBrokers(expr: string, buildInfo = ofCluster('logloom_build_info')): string {
  return `(${expr} and on (job, instance) ${buildInfo})`
}

/** The targets that were brokers in the past week, which includes stopped ones. */
export function recentBrokers(buildInfo = 'logloom_build_info'): string {
  return `present_over_time(${buildInfo}[7d])`
}

/** 1 or 0 for each broker. In a job named `logloom`, a target counts even if it has never responded. */
export const brokerUp = onlyBrokers(
  ofCluster('up'),
  `(${recentBrokers(ofCluster('logloom_build_info'))} or up{job="logloom"})`,
)

/**
 * For an aggregate over things of which a cluster may have none, such as topics: 0 if `expr` has no value although
 * `witness` has one. The witness must be absent whenever `expr` is unknown, so that of a rate is a rate.
 */
export function zeroIfNone(expr: string, witness: string): string {
  return `${expr} or 0 * max(${witness})`
}

/** `by` is a comma-separated list of labels. */
export function aggregate(operator: 'sum' | 'min' | 'max', expr: string, by = ''): string {
  return by === '' ? `${operator}(${expr})` : `${operator} by (${by}) (${expr})`
}

/** The rate of a counter whose series exist from startup. */
export function rate(series: string, by = ''): string {
  return aggregate('sum', `rate(${series}[$__rate_interval])`, by)
}

/**
 * The value of each series that appeared within `window`, which is the increase that `rate()` and `increase()` miss.
 * `witness` is a metric that shows that the series would have been scraped before, had it existed.
 */
export function newSeries(series: string, window: string, witness: string): string {
  return `(${series} unless ${series} offset ${window}) and on (job, instance) ${witness} offset ${window}`
}

/** Only the broker that reports replicated state has this metric, so it is the witness for that state's counters. */
export const stateReporter = 'logloom_transactions_open'

/** The rate of a counter whose series appear with their first increment. */
export function rateFromZero(series: string, by = '', witness = 'logloom_build_info'): string {
  const first = newSeries(series, '$__rate_interval', ofCluster(witness))
  // If the window has too few scrapes for `rate()`, the new series alone would pass for the sum of all.
  const hasRates = `rate(${ofCluster(witness)}[$__rate_interval])`
  const firstRates = `(${first} and on (job, instance) ${hasRates}) * 1000 / $__rate_interval_ms`
  const rates = `${firstRates} or rate(${series}[$__rate_interval])`
  return aggregate('sum', rates, by)
}

/** The quantile `q` of a histogram, over all series with the same `by` labels. */
export function quantile(
  q: number,
  metric: string,
  by = '',
  ...matchers: readonly string[]
): string {
  const buckets = rate(ofBrokers(`${metric}_bucket`, ...matchers), by === '' ? 'le' : `le, ${by}`)
  return `histogram_quantile(${q}, ${buckets})`
}

export function produceLatency(q: number): string {
  return quantile(q, 'logloom_request_duration_seconds', '', 'api="produce"')
}

/** The mean of a histogram. Unlike a quantile, it is exact however wide the buckets are. */
export function mean(metric: string, select = ofCluster): string {
  return `${rate(select(`${metric}_sum`))} / ${rate(select(`${metric}_count`))}`
}

const openSegmentIndex = ofCluster('logloom_log_open_segment_index')

/**
 * The number of reconfigurations within `window`, per job. Each adds 1 to the index of the open segment, which all
 * brokers share and restarts preserve, so the count is exact where `increase()` of a counter would extrapolate.
 */
export function reconfigurations(window: string): string {
  return `clamp_min(max by (job) (${openSegmentIndex}) - ${indexBefore(window)}, 0)`
}

/** The index of the open segment `window` ago. If no broker was up then, the last one before or the first one after. */
function indexBefore(window: string): string {
  const index = openSegmentIndex
  const candidates = [
    `max by (job) (${index} offset ${window})`,
    `max by (job) (max_over_time(${index}[1h] offset ${window}))`,
    `min by (job) (min_over_time(${index}[${window}]))`,
  ]
  return `(${candidates.join(' or ')})`
}
