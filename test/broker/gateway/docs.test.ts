// docs/metrics.md lists exactly the metrics that the broker exports.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import type { Application, ApplicationService } from '../../../broker/gateway/application.ts'
import { GatewayStats } from '../../../broker/load/stats.ts'
import { CanaryStats } from '../../../broker/metrics/canary.ts'
import { LogStats } from '../../../broker/metrics/log-stats.ts'
import { createMetrics } from '../../../broker/metrics/metrics.ts'
import { startBrokerWith } from '../../../broker/start/start-broker.ts'

const root = new URL('../../../', import.meta.url)
const read = (path: string): string => readFileSync(fileURLToPath(new URL(path, root)), 'utf8')

/** `name type labels` for each Logloom metric on the page. A table without a labels column means no labels. */
function metricsOn(page: string): readonly string[] {
  const tables = page.matchAll(/^\| (.*) \|\n\|[-|]+\|\n((?:\|.*\n)+)/gm)
  return [...tables].flatMap(([, head = '', body = '']) => {
    const labelsAt = cellsOf(head).indexOf('labels')
    return [...body.matchAll(/^\| (`logloom_.*) \|$/gm)].map(([, row = '']) => {
      const cells = cellsOf(row)
      expect(cells, row).toHaveLength(cellsOf(head).length)
      return `${cells[0]} ${cells[1]} ${cells[labelsAt] ?? ''}`.replaceAll('`', '')
    })
  })
}

const cellsOf = (row: string): readonly string[] => row.split('|').map(cell => cell.trim())

/** The applications declare their metrics only once a broker has started them. */
async function startedServices(): Promise<readonly ApplicationService[]> {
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
  return services
}

describe('docs/metrics.md', () => {
  it('lists every Logloom metric with its type and labels, and no others', async () => {
    const services = await startedServices()
    const metrics = createMetrics({
      applications: registry => services.forEach(service => service.metrics?.(registry)),
      version: '0',
      commit: 'c',
      nodeId: 'n',
      role: 'broker',
      perPartition: true,
      canary: new CanaryStats(),
      broker: () => undefined,
      gateway: new GatewayStats(1),
      log: new LogStats(),
      dataPath: '/',
    })
    const exported = (await metrics.list())
      .filter(({ name }) => name.startsWith('logloom_'))
      .map(({ name, type, labels }) => `${name} ${type} ${labels.join(', ')}`)
    const documented = [...metricsOn(read('docs/metrics.md'))]
    expect(documented.sort()).toEqual(exported.sort())
  })
})
