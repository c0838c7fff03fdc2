// The tutorial's queries, the panels and the CLI show the same verdict on the last switch, also after a restart. The
// tests are steps of one scenario, on emulated slow disks.
//
// Areas: broker/metrics

import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { comparisonsOf } from '../../broker/cli/bench/trial.ts'
import { type Client, connect, type SwitchComparison } from '../../client/index.ts'
import { settleSeconds } from '../../wire/load-history.ts'
import { describeVerdict } from '../../wire/text/switch-verdict.ts'
import { freePort } from '../harness/free-port.ts'
import { withEmulatedDisks } from '../harness/processes.ts'
import { rootDirectory } from '../repo/sources.ts'
import { type LoadShape, ShapedLoad } from '../support/broker/core/shaped-load.ts'
import { type BrokerProcess, runCli, startBrokerProcess } from '../support/broker-process.ts'
import { suiteDirectory } from '../support/test-directory.ts'
import { DashboardView } from './dashboard.ts'
import { eventually, hasPrometheus, Prometheus } from './prometheus.ts'
import { alertConditions } from './queries.ts'

const measureSeconds = 6
const phaseMs = (measureSeconds + settleSeconds) * 1000
const tutorial = readFileSync(join(rootDirectory, 'docs/start/switch.md'), 'utf8')
const [verdictQuery = '', gainQuery = ''] = tutorial.match(/(?<=')logloom_switch_[^']*(?=')/g) ?? []

describe.skipIf(!hasPrometheus)('the verdict (needs Prometheus)', { timeout: 120_000 }, () => {
  const directory = suiteDirectory()
  let broker: BrokerProcess
  let client: Client
  let prometheus: Prometheus

  async function start(port: number): Promise<void> {
    const disks = ['a', 'b', 'c', 'd'].map(name => join(directory, name))
    for (const disk of disks) mkdirSync(disk, { recursive: true })
    broker = await startBrokerProcess({
      data: join(directory, 'data'),
      port,
      args: ['--loglet', 'file', '--log-dirs', disks.join()],
      env: {
        NODE_OPTIONS: `--import ${withEmulatedDisks}`,
        BENCH_DISKS: disks.join(),
        BENCH_DISKS_MB: '2',
      },
    })
    client = await connect(broker.url, { brokerTimeoutMs: 60_000 })
  }

  /** Two switches, as in the tutorial. Returns the comparison of the second. */
  async function switchAndBack(tried: string, shape: LoadShape): Promise<SwitchComparison> {
    const load = new ShapedLoad(client, shape)
    const indexes: number[] = []
    for (const spec of [tried, 'file']) {
      await sleep(phaseMs)
      indexes.push((await client.admin().switchLog(spec, { measureSeconds })).opened.index)
    }
    const comparisons = await comparisonsOf(client.admin(), indexes, 60_000)
    await load.stop()
    return comparisons[1] ?? expect.unreachable()
  }

  async function expectEverywhere(comparison: SwitchComparison): Promise<void> {
    const { outcome, ratio, reason } = comparison.verdict ?? expect.unreachable()
    const segment = String(comparison.index)
    await eventually(() => prometheus.query(verdictQuery)).toMatchObject([
      { metric: { segment, verdict: outcome, reason } },
    ])
    const gains = (await prometheus.query(gainQuery)).map(({ value }) => Number(value[1]))
    expect(gains).toEqual(ratio === undefined ? [] : [ratio])
    for (const name of ['overview', 'log']) {
      const view = new DashboardView(prometheus, name)
      expect(await view.graph('Verdict on the last switch')).toEqual({
        [`${outcome}: ${reason}`]: 1,
      })
      expect((await view.stat('Gain of the last switch')).value).toBe(ratio)
    }
    const [row] = await new DashboardView(prometheus, 'log').table('Switches')
    expect([row?.['Segment'], row?.['Verdict'], row?.['Gain']]).toEqual([segment, outcome, ratio])
    const { summary } = describeVerdict(comparison)
    const print = async (...words: string[]): Promise<string> =>
      (await runCli(['log', 'switches', ...words, '--url', broker.url])).stdout
    expect((await print()).trimEnd().split('\n').at(-1)).toContain(summary)
    expect(await print(segment)).toContain(`verdict: ${summary}: ${reason}\n`)
  }

  beforeAll(async () => {
    await start(await freePort())
    const jobs = { logloom: [new URL(broker.url).host] }
    prometheus = await Prometheus.start(join(directory, 'prometheus'), () => jobs)
  })

  afterAll(async () => {
    await client.close()
    await Promise.all([prometheus.close(), broker.kill('SIGTERM')])
  })

  it('claims nothing if the traffic triples at one switch, and falls to a third at the next', async () => {
    const size = (seconds: number): number =>
      Math.floor((1000 * seconds) / phaseMs) === 1 ? 90 : 30
    const last = await switchAndBack('file,sync=1000ms', { kind: 'paced', size, bytes: 100 })
    expect(last.verdict?.reason).toContain('the load changed')
    await expectEverywhere(last)
  })

  it('is a loss for the way back to one disk, although the switch before it was a gain', async () => {
    const last = await switchAndBack('striped:4:file', {
      kind: 'waiting',
      size: () => 400,
      bytes: 10_000,
    })
    expect(last.verdict?.outcome).toBe('loss')
    expect((await client.admin().describeLoad()).switches.at(-2)?.verdict?.outcome).toBe('gain')
    await expectEverywhere(last)
  })

  it('stays the same across a restart', async () => {
    const { switches } = await client.admin().describeLoad()
    await client.close()
    await broker.kill('SIGKILL')
    await start(Number(new URL(broker.url).port))
    expect((await client.admin().describeLoad()).switches).toEqual(switches)
    await expectEverywhere(switches.at(-1) ?? expect.unreachable())
  })

  it("fires no alert about an operator's switches, however many there are", async () => {
    for (let i = 0; i < 25; i++) await client.admin().switchLog(i % 2 ? 'file' : 'striped:2:file')
    const { index } = (await client.admin().describeLog()).segments.at(-1) ?? expect.unreachable()
    await eventually(() =>
      prometheus.query(`logloom_log_open_segment_index == ${index}`),
    ).toHaveLength(1)
    const { expr } =
      alertConditions.find(({ by }) => by === 'LogloomReconfigurationLoop') ?? expect.unreachable()
    expect(await prometheus.query(expr)).toEqual([])
    expect(await prometheus.query(expr.replace(/> 5$/, '<= 0'))).toHaveLength(1)
  })
})
