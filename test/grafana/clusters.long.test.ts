// Evaluates each panel and rule in a real Prometheus, with the manual's scrape job and Grafana's default intervals.
// It scrapes three nodes and a standalone broker, whose loads differ. The tests are steps of one scenario.
//
// Areas: broker/metrics

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { writeFixtureKey } from '../compatibility/upgrade/application-state.ts'
import { ZooKeeperClient } from '../support/broker/applications/zookeeper/client.ts'
import { type BrokerProcess, startBrokerProcess } from '../support/broker-process.ts'
import { ClusterOfProcesses } from '../support/cluster.ts'
import { suiteDirectory } from '../support/test-directory.ts'
import { until } from '../support/until.ts'
import { DashboardView, grafanaDefaults, readDashboard, type ViewOptions } from './dashboard.ts'
import { eventually, hasPrometheus, Prometheus, type Sample } from './prometheus.ts'
import {
  alertConditions,
  dashboardNames,
  type NamedQuery,
  panelQueries,
  ruleQueries,
} from './queries.ts'
import { type SteadyLoad, startLoad } from './steady-load.ts'

const striped = 'striped:2,servers=shared:native'
const jobs = ['logloom', 'staging'] as const
type Job = (typeof jobs)[number]
/** A rate needs a minute, and so does the next evaluation of the rules. */
const slowly = { timeout: 180_000, interval: 1000 }

/** Queries that return no data on a healthy cluster, with what each needs. */
const needsEvent: Readonly<Record<string, string>> = {
  'alert LogloomCertExpiring': 'nodes with certificates',
  // See the tests that kill a node.
  'annotation Failovers': 'a failed sequencer',
  'annotation Brokers down': 'a stopped broker',
  // See verdicts.long.test.ts.
  'overview: Gain of the last switch': 'a switch that relieves a limit',
  'log: Gain of the last switch': 'a switch that relieves a limit',
  'log: Switches': 'a switch that relieves a limit',
  // See values.long.test.ts.
  'annotation New placements': 'a log directory that fails or returns',
  // See the tables in broker/metrics/truth/.
  'log: Checkpoint lag': 'a storage backend',
  'log: Checkpoint uploads': 'a storage backend',
  'log: Tiering throughput': 'tiered storage',
  'log: Tiering backlog': 'tiered storage',
  'log: Tiering lag': 'tiered storage',
  'log: Tiering failures': 'tiered storage',
  // See mirror.long.test.ts.
  'alert LogloomMirrorLagHigh': 'a mirror',
  'alert LogloomMirrorFailing': 'a mirror',
  'alert LogloomMirrorStopped': 'a mirror',
  'alert LogloomMirrorNotSynchronous': 'a mirror',
  'log: Mirror lag': 'a mirror',
  'log: Mirror backlog': 'a mirror',
  // See client/failures.long.test.ts and grafana/prometheus/rules.test.yml.
  'alert LogloomHandlerHung': 'a failing consumer',
  'alert LogloomConsumerStopped': 'a failing consumer',
  'alert LogloomConsumerPaused': 'a failing consumer',
  'alert LogloomGroupDeadLetters': 'a failing consumer',
  'alert LogloomGroupRecordsExpired': 'a failing consumer',
  'alert LogloomConsumedTopicDeleted': 'a failing consumer',
}

describe.skipIf(!hasPrometheus)('two clusters under load (needs Prometheus)', () => {
  const directory = suiteDirectory()
  let cluster: ClusterOfProcesses
  let staging: BrokerProcess
  let prometheus: Prometheus
  const started = new AsyncDisposableStack()
  let loads: Record<Job, SteadyLoad>
  const hostsOf = (job: Job): readonly string[] =>
    (job === 'logloom' ? cluster.urls : [staging.url]).map(url => new URL(url).host)
  const view = (name: string, job: Job = 'logloom', options: ViewOptions = {}): DashboardView =>
    new DashboardView(prometheus, name, { ...grafanaDefaults, job, ...options })

  beforeAll(async () => {
    const args = ['--proof-key-file', writeFixtureKey(directory)]
    cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, {
      args: ['--canary-interval-ms', '1s', '--metrics-per-partition', ...args],
      zookeeper: true,
    })
    started.defer(() => cluster.close())
    staging = await startBrokerProcess({ data: join(directory, 'staging'), args })
    started.defer(async () => void (await staging.kill('SIGTERM')))
    const targets = () => ({ logloom: hostsOf('logloom'), staging: hostsOf('staging') })
    prometheus = await Prometheus.start(join(directory, 'prometheus'), targets, 'manual')
    started.defer(() => prometheus.close())
    await until(
      async () => (await prometheus.query('logloom_build_info')).length === 4,
      slowly.timeout,
    )
    loads = {
      logloom: await startLoad(cluster.urls, 60),
      staging: await startLoad([staging.url], 300),
    }
    for (const job of jobs) started.defer(() => loads[job].stop())
    // Its pings are the requests that the latency panel needs.
    const port = cluster.zookeeperPorts[0] as number
    const zookeeper = await ZooKeeperClient.connect({ port, timeoutMs: 20_000 })
    started.defer(() => zookeeper.disconnect())
  })

  afterAll(() => started.disposeAsync())

  /** Waits until each query has returned a number, not necessarily from the same scrape. */
  async function expectData(
    queries: readonly NamedQuery[],
    source: Pick<Prometheus, 'query'>,
  ): Promise<void> {
    const empty = new Set(queries)
    await eventually(async () => {
      for (const query of empty) {
        const found = await source.query(query.expr)
        if (found.some(hasNumber) || query.by in needsEvent) empty.delete(query)
      }
      return [...empty]
    }, slowly).toEqual([])
  }

  /** The values of all panels, each with the title of its panel. */
  async function shown(job: Job, options: ViewOptions = {}, filter = /./) {
    const found: (Sample & { readonly by: string })[] = []
    for (const name of dashboardNames)
      for (const { by, expr } of panelQueries(name))
        if (!by.startsWith('annotation') && filter.test(expr))
          for (const sample of await view(name, job, options).query(expr))
            if (hasNumber(sample)) found.push({ ...sample, by })
    return found
  }

  it('counts four switches once, whichever nodes made them, and only in their cluster', async () => {
    const [first] = await prometheus.query('min(logloom_log_open_segment_index{job="logloom"})')
    // A switch is not retried, so a broker that stalls on a busy machine must not lose its connection.
    const patient = { brokerTimeoutMs: 60_000 }
    const clients = await Promise.all(cluster.urls.map(url => connect(url, patient)))
    const admins = clients.map(client => client.admin())
    for (const [i, spec] of [striped, 'native', striped].entries()) await admins[i]?.switchLog(spec)
    // The comparison panels need load before the last switch.
    await eventually(
      async () => (await admins[0]?.describeLoad())?.switches.at(-1)?.after.recordsPerSecond,
    ).toBeGreaterThan(0)
    await admins[0]?.switchLog('native')
    // On a busy machine, the cluster may add reconfigurations of its own.
    await eventually(async () => {
      const last = (await admins[0]?.describeLog())?.segments.at(-1)?.index ?? 0
      const automatic = Math.max(0, last - Number(first?.value[1]) - 4)
      const { value = 0 } = await view('overview').stat('Reconfigurations (1 h)')
      return value - automatic
    }, slowly).toBe(4)
    expect((await view('overview', 'staging').stat('Reconfigurations (1 h)')).value).toBe(0)
    await Promise.all(clients.map(client => client.close()))
  })

  it.each(dashboardNames)('gives data to every query and variable of %s', async name => {
    // Graphs of rare events hide series that are 0.
    const asked = panelQueries(name).map(({ by, expr }) => ({
      by,
      expr: expr.replace(/ > 0$/, ''),
    }))
    await expectData(asked, view(name))
    for (const variable of readDashboard(name).templating.list ?? [])
      if (variable.definition !== undefined)
        expect(await view(name).options(variable.name), variable.name).not.toEqual([])
  })

  it('gives data to every rule, and keeps its cluster', async () => {
    await expectData(ruleQueries(), prometheus)
    for (const { by, expr } of ruleQueries())
      for (const { metric } of await prometheus.query(expr))
        expect(jobs, by).toContain(metric['job'])
  })

  it.each(jobs)(
    "shows the clients' throughput for %s, in the panels and the recording rules",
    async job => {
      const overview = view('overview', job)
      const recorded = async (name: string): Promise<number> => {
        const [sample] = await prometheus.query(
          `logloom:${name}:rate1m{job="${job}",topic="orders"}`,
        )
        return Number(sample?.value[1])
      }
      const perWrite = {
        'Records in': async () => (await overview.stat('Records in')).value,
        'Records out': async () => Number((await overview.stat('Records out')).value) / 3,
        topic: async () => (await view('topic', job).graph('Records in'))['orders'],
        produced: () => recorded('produce_records'),
        fetched: async () => (await recorded('fetch_records')) / 3,
      }
      for (const [name, rate] of Object.entries(perWrite))
        await eventually(
          async () => Number(await rate()) / loads[job].ackedPerSecond(),
          slowly,
        ).toSatisfy((ratio: number) => Math.abs(ratio - 1) < 0.05, name)
    },
  )

  it.each(jobs)('shows only the brokers of %s in its panels, and its state once', async job => {
    const instances = (await shown(job)).flatMap(({ metric }) => metric['instance'] ?? [])
    expect(new Set(instances)).toEqual(new Set(hostsOf(job)))
    const partitions = `sum(logloom_topic_partitions{job="${job}",topic="orders"})`
    await eventually(async () => (await prometheus.query(partitions))[0]?.value[1], slowly).toBe(
      '4',
    )
  })

  it('shows no rate if its window is too short for the scrape interval', async () => {
    expect(await shown('logloom', { rateIntervalMs: 5000 }, /__rate_interval/)).toEqual([])
  })

  it('has fired no alert, and has none pending', async () => {
    // These follow a trend, or the other programs on this machine, for longer than the test has run.
    const noisy = /DiskWillFill|FsyncSlow|LagKeepsIncreasing|EventLoopBlocked/
    await eventually(async () => {
      const pending: string[] = []
      for (const { by, expr } of alertConditions)
        if (!noisy.test(by) && (await prometheus.query(expr)).length > 0) pending.push(by)
      return pending
    }).toEqual([])
    expect(await prometheus.query('present_over_time(ALERTS{alertstate="firing"}[1h])')).toEqual([])
    expect(await prometheus.failedRules()).toEqual([])
  })

  it('shows a stopped node and its failover, while the log stays available', async () => {
    await Promise.all([loads.logloom.stop(), loads.staging.stop()])
    // Without its sequencer, the log must fail over.
    const client = await connect(cluster.urls)
    const [placement = ''] = (await client.admin().describeLog()).segments.at(-1)?.placement ?? []
    await client.close()
    const victim = cluster.names.indexOf(placement.split('@')[0] ?? '')
    const killedAtMs = Date.now()
    await Promise.all([cluster.kill(victim), staging.kill('SIGKILL')])
    const overview = view('overview')
    const stats = {
      'Brokers down': { value: 1, color: 'red' },
      'Brokers up': { value: 2, color: 'green' },
      'Log available': { value: 1, color: 'green' },
      'Missing replicas': { value: 1, color: 'red' },
    }
    for (const [title, stat] of Object.entries(stats))
      await eventually(() => overview.stat(title), slowly).toEqual(stat)
    await eventually(async () => (await overview.stat('Problems')).value, slowly).toBeGreaterThan(0)
    const marks = (name: string) => eventually(() => overview.marks(name, killedAtMs), slowly)
    await marks('Brokers down').toContain(`${hostsOf('logloom')[victim]} was down`)
    await marks('Failovers').toContain('Log failover')
    expect(await overview.marks('Switches', killedAtMs)).toEqual([])
  })

  it('shows nothing but the outage for a cluster that cannot be scraped', async () => {
    await eventually(
      async () => (await shown('staging')).map(({ by, value }) => `${by} is ${value[1]}`),
      slowly,
    ).toEqual(['overview: Brokers up is 0', 'overview: Brokers down is 1'])
  })
})

function hasNumber({ value }: Sample): boolean {
  return !Number.isNaN(Number(value[1]))
}
