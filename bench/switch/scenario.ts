// The effect of a log switch on clients: records are sent at a fixed rate while the log moves from loglet to loglet.

import { setTimeout as sleep } from 'node:timers/promises'
import { startBroker, startCluster, urlOfSequencer } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { timelineSvg } from '../report/timeline.ts'
import { type Plot, type Section, scenario } from '../scenario.ts'
import { spreadOf } from '../stats.ts'
import { warmClients } from './warm-clients.ts'
import { type SteadyState, steadyStateBetween, type Window, windowsOf } from './windows.ts'

interface Params {
  /** Records per second over all connections: to the standalone broker, and to the cluster. */
  readonly rate: number
  readonly clusterRate: number
  readonly bytes: number
  /** Warm-up seconds. */
  readonly warm: number
  /** Seconds on each loglet. */
  readonly hold: number
  /** Additional back-and-forth switches, to sample the pause distribution. */
  readonly switches: number
}

interface SwitchRun {
  readonly name: string
  readonly windows: readonly Window[]
  readonly events: readonly { readonly second: number; readonly label: string }[]
  /** Steady-state figures per loglet, excluding the first second after the switch. */
  readonly held: readonly (SteadyState & { readonly spec: string })[]
  readonly sent: number
  readonly acked: number
  readonly errors: number
  /** Each switch's longest gap between acks, measured by the broker. */
  readonly pausesMs: readonly number[]
}

interface Result {
  readonly runs: readonly SwitchRun[]
}

const connections = 4
const windowMs = 250
const betweenMs = 400
const single = ['file', 'striped:4:file', 'file', 'memory', 'file']
const cluster = ['native', 'striped:3,servers=shared:native', 'native']

export const switchScenario = scenario<Params, Result>({
  name: 'switch',
  group: 'switch',
  title: 'Throughput and latency',
  params: {
    tiny: { rate: 200, clusterRate: 200, bytes: 100, warm: 0.1, hold: 1, switches: 1 },
    short: { rate: 4000, clusterRate: 2000, bytes: 1000, warm: 2, hold: 6, switches: 20 },
    full: { rate: 4000, clusterRate: 2000, bytes: 1000, warm: 5, hold: 30, switches: 200 },
  },
  seconds: p => 8 + 2 * p.warm + 8 * p.hold + 2 * p.switches * 0.6,
  run: async (p, context) => {
    const broker = await startBroker(context, { loglet: 'file' })
    const one = await measure('one broker', [broker.url], single, p, context)
    await broker.stop()
    const nodes = await startCluster(context, 'native', [{}, {}, {}])
    const url = await urlOfSequencer(nodes)
    const three = await measure(
      'three nodes',
      [url],
      cluster,
      { ...p, rate: p.clusterRate },
      context,
    )
    await nodes.stop()
    return { runs: [one, three] }
  },
  section,
})

async function measure(
  name: string,
  urls: readonly string[],
  specs: readonly string[],
  p: Params,
  context: BenchContext,
): Promise<SwitchRun> {
  const addresses = Array.from({ length: connections }, (_, i) => urls[i % urls.length] as string)
  const { clients, admin, newLoad } = await warmClients(context, addresses, p)
  const load = newLoad()
  const pausesMs: number[] = []
  const switchTo = async (spec: string): Promise<void> => {
    pausesMs.push((await admin.switchLog(spec)).pauseMs)
  }
  const events: { second: number; label: string }[] = [{ second: 0, label: specs[0] as string }]
  await sleep(p.hold * 1000)
  for (const spec of specs.slice(1)) {
    events.push({ second: load.second, label: spec })
    await switchTo(spec)
    context.tick(`${name}, ${spec}`)
    await sleep(p.hold * 1000)
  }
  const seconds = load.second
  await load.stop()
  const secondLoad = newLoad()
  for (let i = 0; i < p.switches; i++) {
    await sleep(betweenMs)
    await switchTo(specs[(i + 1) % 2] as string)
  }
  await secondLoad.stop()
  await Promise.all(clients.map(client => client.close()))
  const { samples } = load
  return {
    name,
    windows: windowsOf(samples, windowMs, 0, Math.floor((seconds * 1000) / windowMs)),
    events,
    held: events.map(({ second, label }, i) => {
      const to = events[i + 1]?.second ?? seconds
      return { spec: label, ...steadyStateBetween(samples, second, to) }
    }),
    sent: load.sent + secondLoad.sent,
    acked: samples.length + secondLoad.samples.length,
    errors: load.errors + secondLoad.errors,
    pausesMs,
  }
}

function section({ runs }: Result, p: Params): Section {
  const errors = runs.reduce((sum, run) => sum + run.errors, 0)
  const sent = runs.reduce((sum, run) => sum + run.sent, 0)
  return {
    body: blocks(
      `${connections} connections send ${count(p.bytes)} B records at a fixed rate while \`logloom log switch\` changes
      the loglet. The pause in the summary is the longest gap between acks during a switch, measured by the broker.
      Latency ranges are over one-second windows. \`memory\` is not durable.`,
      table(
        ['setup', 'loglet', 'records/s', 'p50 ms', 'p99 ms'],
        runs.flatMap(({ name, held }) =>
          held.map((stage, i) => [
            i === 0 ? name : '',
            `\`${stage.spec}\``,
            number(stage.recordsPerSecond.median),
            number(stage.p50.median),
            spread(stage.p99),
          ]),
        ),
      ),
      ...runs.map((_, i) => `{plot:${i + 1}}`),
    ),
    plots: runs.map(plotOf),
    comparisons: [
      {
        label: 'Producer pause at a log switch',
        unit: ' ms',
        isLowerBetter: true,
        cases: runs.map(({ name, pausesMs }) => ({ name, value: spreadOf(pausesMs).median })),
      },
    ],
    headlines: [
      ...runs.map(({ name, pausesMs }) => ({
        label: `Producer pause at a log switch, ${name} (${pausesMs.length} switches)`,
        value: `${spread(spreadOf(pausesMs))} ms`,
      })),
      { label: 'Failed records during these runs', value: `${errors} of ${count(sent)}` },
    ],
  }
}

function plotOf({ name, windows, events }: SwitchRun, i: number): Plot {
  return {
    name: String(i + 1),
    alt: `Timeline of the switches, ${name}`,
    svg: timelineSvg({
      title: `Switches under load: ${name}`,
      step: windowMs / 1000,
      events,
      panels: [
        {
          title: 'records acked per second',
          series: [{ name: 'acked', values: windows.map(w => w.acked) }],
        },
        {
          title: 'ack latency, ms',
          series: [
            { name: 'p50', values: windows.map(w => w.p50) },
            { name: 'p99', values: windows.map(w => w.p99) },
          ],
        },
      ],
    }),
  }
}
