// Runs every panel and rule query against real brokers and a real Prometheus.
//
// Areas: broker/metrics

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { files } from '../../grafana/source/write.ts'
import { writeFixtureKey } from '../compatibility/upgrade/application-state.ts'
import { rootDirectory } from '../repo/sources.ts'
import { ZooKeeperClient } from '../support/broker/applications/zookeeper/client.ts'
import { ClusterOfProcesses } from '../support/cluster.ts'
import { withDirectory } from '../support/temp-directory.ts'
import { until } from '../support/until.ts'
import { DashboardView, panelsOf, readDashboard } from './dashboard.ts'
import { eventually, hasPrometheus, Prometheus, rulesPath, type Sample } from './prometheus.ts'
import {
  alertConditions,
  dashboardNames,
  metricsIn,
  type NamedQuery,
  panelQueries,
  ruleQueries,
} from './queries.ts'

const striped = 'striped:2,servers=shared:native'
const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')

/** Queries that return no data on a healthy cluster, with the fault that each needs. */
const needsFault: Readonly<Record<string, string>> = {
  'alert LogloomCertExpiring': 'nodes with certificates',
  // See the tests that kill a node.
  'annotation Failovers': 'a failed sequencer',
  'annotation Brokers down': 'a stopped broker',
  // See values.long.test.ts.
  'annotation New placements': 'a log directory that fails or returns',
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

describe('the dashboards and rules', () => {
  it('match their sources: `npm run grafana`', () => {
    for (const [path, content] of files()) {
      const there = read(`grafana/${path}`)
      if (path.endsWith('.json')) expect(JSON.parse(there), path).toEqual(JSON.parse(content))
      else expect(there, path).toBe(content)
    }
  })

  it('keep their links and annotations out of the controls menu', () => {
    for (const [path, content] of files())
      expect(content.includes('inControlsMenu'), path).toBe(false)
  })

  it('use every metric of docs/reference/metrics.md, and no others', () => {
    const asked = [...dashboardNames.flatMap(panelQueries), ...ruleQueries(), ...alertConditions]
    const used = new Set(asked.flatMap(({ expr }) => metricsIn(expr)))
    const documented = new Set(
      [...read('docs/reference/metrics.md').matchAll(/^- `(logloom_[a-z0-9_]+)`/gm)].map(
        match => match[1],
      ),
    )
    expect([...used].filter(name => !documented.has(name))).toEqual([])
    expect([...documented].filter(name => !used.has(name as string))).toEqual([])
  })

  it.each(dashboardNames)('%s: describes each panel and fits it into the grid', name => {
    for (const { title, description = '', gridPos } of panelsOf(readDashboard(name))) {
      expect(description.length, title).toBeGreaterThan(10)
      expect((gridPos?.x ?? 0) + (gridPos?.w ?? 0), title).toBeLessThanOrEqual(24)
    }
  })

  it.each(dashboardNames)('%s: has an axis up to at least 100% in each percentage graph', name => {
    const unbounded = panelsOf(readDashboard(name)).filter(({ type, fieldConfig }) => {
      const { unit, custom } = fieldConfig?.defaults ?? {}
      return type === 'timeseries' && unit === 'percentunit' && custom.axisSoftMax !== 1
    })
    expect(unbounded.map(({ title }) => title)).toEqual([])
  })

  it.each(dashboardNames)('%s: collapses what starts below the first screen', name => {
    // At 900 px, Grafana has room for about 20 grid rows of 38 px.
    const open = (readDashboard(name).panels ?? []).filter(({ type }) => type !== 'row')
    expect(open.filter(({ gridPos }) => (gridPos?.y ?? 0) > 20).map(({ title }) => title)).toEqual(
      [],
    )
  })

  it.each(dashboardNames)('%s: limits each selector to the chosen job', name => {
    const unlimited = /\b(logloom|process|nodejs)_\w+\b(?!\{job="\$job")/
    expect(panelQueries(name).filter(({ expr }) => unlimited.test(expr))).toEqual([])
  })
})

describe.skipIf(!hasPrometheus)(
  'a cluster under load (needs Prometheus)',
  { timeout: 90_000 },
  () => {
    let cluster: ClusterOfProcesses
    let prometheus: Prometheus
    let stopLoad: () => Promise<void>
    let victim: number
    let killedAtMs: number
    let finish: () => void
    let over: Promise<void>

    beforeAll(async () => {
      const finished = new Promise<void>(resolve => {
        finish = resolve
      })
      await new Promise<void>((ready, failed) => {
        over = withDirectory(async directory => {
          const key = ['--proof-key-file', writeFixtureKey(directory)]
          cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, {
            args: ['--canary-interval-ms', '300', '--metrics-per-partition', ...key],
            zookeeper: true,
          })
          const targets = cluster.urls.map(url => url.replace('ws://', ''))
          prometheus = await Prometheus.start(join(directory, 'prometheus'), () => ({
            logloom: targets,
          }))
          try {
            // A broker's first scrape loads prom-client, which can be slow on a busy machine.
            await until(async () => (await prometheus.query('logloom_build_info')).length === 3)
            stopLoad = await load(cluster.urls)
            // Its pings are the requests that the latency panel needs.
            const port = cluster.zookeeperPorts[0] as number
            const zk = await ZooKeeperClient.connect({ port, timeoutMs: 20_000 })
            ready()
            await finished
            await zk.disconnect()
            await stopLoad()
          } finally {
            await prometheus.close()
            await cluster.close()
          }
        })
        over.catch(failed)
      })
    })

    afterAll(async () => {
      finish()
      await over
    })

    /** Waits until each query has returned data, not necessarily from the same scrape. */
    async function expectData(
      queries: readonly NamedQuery[],
      source: Pick<Prometheus, 'query'>,
    ): Promise<void> {
      const empty = new Set(queries)
      await eventually(async () => {
        for (const query of empty) {
          const found = await source.query(query.expr)
          if (found.some(hasNumber) || query.by in needsFault) empty.delete(query)
        }
        return [...empty]
      }).toEqual([])
    }

    it('counts four switches once, whichever nodes made them', async () => {
      const [first] = await prometheus.query(
        'min(min_over_time(logloom_log_open_segment_index[1h]))',
      )
      // A switch is not retried, so a broker that stalls on a busy machine must not lose its connection.
      const patient = { brokerTimeoutMs: 60_000 }
      const clients = await Promise.all(cluster.urls.map(url => connect(url, patient)))
      const admins = clients.map(client => client.admin())
      for (const [i, spec] of [striped, 'native', striped].entries())
        await admins[i]?.switchLog(spec)
      // The comparison panels need load before the last switch.
      await eventually(
        async () => (await admins[0]?.describeLoad())?.switches.at(-1)?.after.recordsPerSecond,
      ).toBeGreaterThan(0)
      await admins[0]?.switchLog('native')
      // On a busy machine, the cluster may add reconfigurations of its own.
      await eventually(async () => {
        const last = (await admins[0]?.describeLog())?.segments.at(-1)?.index ?? 0
        const automatic = Math.max(0, last - Number(first?.value[1]) - 4)
        const { value = 0 } = await new DashboardView(prometheus, 'overview').stat(
          'Reconfigurations (1 h)',
        )
        return value - automatic
      }).toBe(4)
      await Promise.all(clients.map(client => client.close()))
    })

    it.each(dashboardNames)('gives data to every query and variable of %s', async name => {
      const view = new DashboardView(prometheus, name)
      // Graphs of rare events hide series that are 0.
      const asked = panelQueries(name).map(({ by, expr }) => ({
        by,
        expr: expr.replace(/ > 0$/, ''),
      }))
      await expectData(asked, view)
      for (const variable of readDashboard(name).templating.list ?? [])
        if (variable.definition !== undefined)
          expect(await view.options(variable.name), variable.name).not.toEqual([])
    })

    it('gives data to every rule', async () => {
      await expectData(ruleQueries(), prometheus)
    })

    it('fires no fault alerts', async () => {
      // A short run with four switches on a busy machine says nothing about these.
      const noisy = [
        'LogloomDiskWillFill',
        'LogloomFsyncSlow',
        'LogloomLagKeepsIncreasing',
        'LogloomEventLoopBlocked',
        'LogloomReconfigurationLoop',
        // The load's queue fails on purpose, for the panel of redeliveries.
        'LogloomHandlerFailing',
      ]
      await eventually(async () => {
        const firing: string[] = []
        const atMs = Date.now()
        for (const { by, expr } of alertConditions)
          if ((await prometheus.query(expr, atMs)).length > 0) firing.push(by)
        return firing.filter(name => !noisy.includes(name))
      }).toEqual([])
    })

    it('counts replicated state once', async () => {
      const [partitions] = await until(async () => {
        const found = await prometheus.query(
          'sum(logloom_topic_partitions{topic="busy"}) and count(logloom_build_info) == 3',
        )
        return found.length > 0 && found
      })
      expect(partitions?.value[1]).toBe('4')
    })

    it('turns red for one stopped node, while the log stays available', async () => {
      await stopLoad()
      // Without its sequencer, the log must fail over.
      const client = await connect(cluster.urls)
      const [placement = ''] = (await client.admin().describeLog()).segments.at(-1)?.placement ?? []
      await client.close()
      victim = cluster.names.indexOf(placement.split('@')[0] ?? '')
      killedAtMs = Date.now()
      await cluster.kill(victim)
      const overview = new DashboardView(prometheus, 'overview')
      await eventually(() => overview.stat('Brokers down')).toEqual({ value: 1, color: 'red' })
      await eventually(async () => (await overview.stat('Problems')).value).toBeGreaterThan(0)
      await eventually(() => overview.stat('Brokers up')).toEqual({ value: 2, color: 'green' })
      await eventually(() => overview.stat('Log available')).toEqual({ value: 1, color: 'green' })
    })

    it('marks the stopped node and the failover, which is no switch', async () => {
      const overview = new DashboardView(prometheus, 'overview')
      const instance = new URL(cluster.urls[victim] as string).host
      await eventually(() => overview.marks('Brokers down', killedAtMs)).toContain(
        `${instance} was down`,
      )
      await eventually(() => overview.marks('Failovers', killedAtMs)).toContain('Log failover')
      expect(await overview.marks('Switches', killedAtMs)).toEqual([])
    })
  },
)

describe.skipIf(!hasPrometheus)('the rules (needs promtool)', () => {
  it('are well formed', () => {
    const text = execFileSync('promtool', ['check', 'rules', rulesPath], { encoding: 'utf8' })
    expect(text).toContain('SUCCESS')
  })

  it('fire when they should: grafana/prometheus/rules.test.yml', () => {
    const path = join(rootDirectory, 'grafana/prometheus/rules.test.yml')
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', path], {
      encoding: 'utf8',
    })
    expect(`${stdout}${stderr}`).toContain('SUCCESS')
    expect(status).toBe(0)
    // Each alert has a test.
    const text = readFileSync(path, 'utf8')
    expect(alertConditions.filter(({ by }) => !text.includes(`alertname: ${by}\n`))).toEqual([])
  })

  it('each have a runbook section', () => {
    const page = read('docs/operate/alerts.md')
    for (const { by } of alertConditions) expect(page).toContain(`\n### ${by}\n`)
  })
})

function hasNumber({ value }: Sample): boolean {
  return !Number.isNaN(Number(value[1]))
}

/** Opens a Kafka transaction and leaves it open. @returns a function that aborts it */
async function useKafka(urls: readonly string[]): Promise<() => Promise<void>> {
  const brokers = urls.map(url => new URL(url).host)
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const settings = { transactionalId: 'open', transactionTimeout: 300_000 }
  const producer = kafka.producer({ ...settings, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'of-kafka', messages: [{ value: 'not yet' }] })
  return async () => {
    await transaction.abort()
    await producer.disconnect()
  }
}

/** Runs producers, a group, a queue, jobs, a reader, a table and a Kafka client. @returns an idempotent stop */
async function load(urls: readonly string[]): Promise<() => Promise<void>> {
  const client = await connect(urls)
  const admin = client.admin()
  await admin.createTopic({ topic: 'busy', partitions: 4 })
  await admin.createTopic('of-kafka')
  await admin.createTopic({ topic: 'keyed', config: { 'cleanup.policy': 'compact' } })
  await admin.createTopic({ topic: 'audit', config: { 'logloom.verifiable': 'true' } })
  await admin.createTable('rows')
  const rows = client.table('rows')
  await rows.put('taken', 'first')
  await expect(rows.put('taken', 'again', { ifRevision: null })).rejects.toThrow('rows')
  const leaveKafka = await useKafka(urls)
  let stopped: Promise<void> | undefined
  const goesOn = (): boolean => stopped === undefined
  const producers = urls.map(async url => {
    const own = await connect(url)
    const producer = own.producer({ onRejected: () => {} })
    for (let n = 0; goesOn(); n++) {
      producer.enqueue('busy', { key: `k${n % 50}`, value: 'x'.repeat(200) })
      producer.enqueue('keyed', { key: `k${n % 5}`, value: String(n) })
      // At this rate, what accumulates while a broker stalls does not trigger load shedding.
      await sleep(10)
    }
    await producer.close()
    await own.close()
  })
  const group = client.consumer({
    groupId: 'group',
    topics: 'busy',
    autoOffsetReset: 'earliest',
    autoCommitIntervalMs: 200,
  })
  const consuming = group.run(() => {})
  const queue = client.queue({ group: 'queue', topics: 'busy', autoOffsetReset: 'earliest' })
  const queueing = queue.run(async record => {
    if (record.offset % 50 === 0 && record.deliveryCount === 1) throw new Error('once more')
  })
  const jobs = client.jobs('ticks')
  await jobs.repeat('tick', {}, { everyMs: 200 })
  const working = jobs.work(() => {})
  const reader = client.read('keyed', { from: 'beginning' })
  const reading = (async () => {
    for await (const _ of reader) if (!goesOn()) return
  })()
  // A waiting reader rejects when its client closes, so attach the handlers now.
  const ended = Promise.allSettled([consuming, queueing, working, reading])
  const stop = async (): Promise<void> => {
    await Promise.all(producers)
    await Promise.all([group.close(), queue.close(), jobs.close(), leaveKafka()])
    await client.close()
    await ended
  }
  return () => {
    stopped ??= stop()
    return stopped
  }
}
