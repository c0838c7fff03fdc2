// Reads a broker's Prometheus metrics.

/** The sum of a metric's series, or of those with a label such as `api="produce"`; 0 if there are none. */
export type MetricSum = (name: string, label?: string) => number

/** `url` is the broker's client URL. */
export async function scrapeMetrics(url: string): Promise<MetricSum> {
  const response = await fetch(new URL('/metrics', url.replace(/^ws/, 'http')))
  if (!response.ok) throw new Error(`${response.url} responded with ${response.status}`)
  const lines = (await response.text()).split('\n')
  return (name, label = '') =>
    lines
      .filter(line => line.split(/[{ ]/, 1)[0] === name && line.includes(label))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' ') + 1)), 0)
}
