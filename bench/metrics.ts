// Reads a broker's Prometheus metrics.

/** The sum of a metric's series, or of those with a label such as `api="produce"`; 0 if there are none. */
export type MetricSum = (name: string, label?: string) => number

/** `url` is the broker's client URL. */
export async function scrapeMetrics(url: string): Promise<MetricSum> {
  const response = await fetch(new URL('/metrics', url.replace(/^ws/, 'http')))
  if (!response.ok) throw new Error(`${response.url} responded with ${response.status}`)
  return parseMetrics(await response.text())
}

/** The bytes of a node's messages from and to its peers, and of the batches from and to its clients. */
export function readTraffic(metric: MetricSum): {
  readonly received: number
  readonly sent: number
} {
  return {
    received: metric('logloom_peer_received_bytes_total') + metric('logloom_produce_bytes_total'),
    sent: metric('logloom_peer_sent_bytes_total') + metric('logloom_fetch_bytes_total'),
  }
}

/** `text` is in the Prometheus text format. */
export function parseMetrics(text: string): MetricSum {
  const lines = text.split('\n')
  return (name, label = '') =>
    lines
      .filter(
        line => line.startsWith(name) && line.split(/[{ ]/, 1)[0] === name && line.includes(label),
      )
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' ') + 1)), 0)
}
