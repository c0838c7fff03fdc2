// docs/reference/metrics.md lists exactly the metrics that the broker exports. To add one, put its name in a list
// there: UPDATE_DOCS=1 fills in its type, labels and help text.

import { readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import { GatewayStats } from '../../../broker/core/stats/stats.ts'
import type { Application, ApplicationService } from '../../../broker/gateway/application.ts'
import { CanaryStats } from '../../../broker/metrics/canary.ts'
import type { MetricDescription } from '../../../broker/metrics/families.ts'
import { LogStats } from '../../../broker/metrics/log-stats.ts'
import { createMetrics } from '../../../broker/metrics/metrics.ts'
import { startBrokerWith } from '../../../broker/start/start-broker.ts'
import { wrapLines } from '../../harness/wrap-lines.ts'

const path = new URL('../../../docs/reference/metrics.md', import.meta.url)
/** A list item with its continuation lines. */
const item = /^- `(logloom_\w+)`(?: \(.*)?\n(?: {2}.*\n)*/gm

function formatItem({ name, type, labels, help }: MetricDescription): string {
  const kind =
    labels.length === 0 ? type : `${type} by ${labels.map(each => `\`${each}\``).join(', ')}`
  return `${wrapLines(`- \`${name}\` (${kind}): ${help}.`)}\n`
}

/** The applications declare their metrics only once a broker has started them. */
async function start() {
  const services: ApplicationService[] = []
  const observed = applications.map(
    (application): Application => ({
      ...application,
      start: context => {
        const service = application.start(context)
        services.push(service)
        return service
      },
    }),
  )
  const running = await startBrokerWith(observed, { loglet: 'memory', port: 0, zookeeperPort: 0 })
  onTestFinished(() => running.close())
  return { broker: running.broker, services }
}

describe('docs/reference/metrics.md', () => {
  it('lists every Logloom metric with its type, labels and help text, and no others', async () => {
    const { broker, services } = await start()
    const metrics = createMetrics({
      applications: registry => services.forEach(service => service.metrics?.(registry)),
      version: '0',
      commit: 'c',
      nodeId: 'n',
      role: 'broker',
      perPartition: true,
      canary: new CanaryStats(),
      broker,
      gateway: new GatewayStats(1),
      log: new LogStats(),
      dataPath: '/',
    })
    const exported = metrics.list()
    const page = readFileSync(path, 'utf8')
    const documented = [...page.matchAll(item)].map(([, name = '']) => name)
    expect(documented.sort()).toEqual(exported.map(({ name }) => name).sort())
    const generated = page.replaceAll(item, (_, name: string) =>
      formatItem(exported.find(each => each.name === name) as MetricDescription),
    )
    if (process.env['UPDATE_DOCS']) writeFileSync(path, generated)
    else expect(page).toBe(generated)
  })
})
