// The Delos migration (OSDI 2020, sections 1 and 6): a running service moves from ZooKeeper to its native protocol.
// Here it also starts on a single disk and grows from one broker to three.

import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../../test/harness/cluster.ts'
import { installedZooKeeper, startEnsemble } from '../backends/zookeeper.ts'
import { launchOptionsOf, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { timelineSvg } from '../report/timeline.ts'
import { type Section, scenario } from '../scenario.ts'
import { warmClients } from '../switch/warm-clients.ts'
import { type SteadyState, steadyStateBetween, type Window, windowsOf } from '../switch/windows.ts'
import { paperTable } from './paper-table.ts'

interface Params {
  /** Records per second over all connections. */
  readonly rate: number
  readonly bytes: number
  /** Warm-up seconds. */
  readonly warm: number
  /** Seconds on each loglet. */
  readonly hold: number
}

interface Stage {
  readonly spec: string
  readonly brokers: number
  /** Longest gap between acks during the switch, measured by the broker; undefined if the stage had no switch. */
  readonly pauseMs?: number
  readonly held: SteadyState
}

interface Result {
  readonly stages: readonly Stage[]
  readonly windows: readonly Window[]
  readonly events: readonly { readonly second: number; readonly label: string }[]
  readonly acked: number
  readonly errors: number
  /** Longest gap between acks while the standalone broker restarted as a cluster node. */
  readonly restartMs: number
}

const connections = 4
const windowMs = 250

export const move = scenario<Params, Result>({
  name: 'paper-move',
  group: 'paper',
  title: 'Migrating from ZooKeeper',
  params: {
    tiny: { rate: 100, bytes: 100, warm: 0.1, hold: 2 },
    short: { rate: 500, bytes: 1000, warm: 2, hold: 5 },
    full: { rate: 500, bytes: 1000, warm: 5, hold: 60 },
  },
  seconds: p => 25 + p.warm + 7 * p.hold,
  run: async (p, context) => {
    const { ports } = await startEnsemble(context, installedZooKeeper())
    const hosts = ports.map(port => `127.0.0.1:${port}`)
    return measure(`zookeeper://${hosts.join(',')}/logloom`, p, context)
  },
  section,
})

async function measure(backend: string, p: Params, context: BenchContext): Promise<Result> {
  const cluster = await LocalCluster.prepare(context.directory('cluster'), 3)
  context.defer(() => cluster.stop())
  // It later becomes the first node, with the same data and address.
  const standalone = await startBroker(context, {
    loglet: 'file',
    data: cluster.dataOf(0),
    port: cluster.ports[0] as number,
    gauges: false,
  })
  const addresses = Array.from({ length: connections }, () => cluster.urls)
  const { admin, newLoad } = await warmClients(context, addresses, p)

  const load = newLoad()
  const marks: { second: number; label: string; brokers: number; pauseMs?: number }[] = []
  const hold = async (label: string, brokers: number, pauseMs?: number): Promise<void> => {
    marks.push({
      second: load.second,
      label,
      brokers,
      ...(pauseMs === undefined ? {} : { pauseMs }),
    })
    context.tick(`${label}, ${brokers} brokers`)
    await sleep(p.hold * 1000)
  }
  const switchTo = async (spec: string): Promise<number> => (await admin.switchLog(spec)).pauseMs
  await hold('file', 1)
  await hold('zookeeper', 1, await switchTo(backend))
  // The other brokers cannot read segments on this broker's disk.
  for (const { index, state, spec } of (await admin.describeLog()).segments)
    if (state === 'sealed' && spec === 'file') await admin.moveSegment(index, backend)
  const growing = load.second
  await standalone.stop()
  await Promise.all(cluster.names.map((_, i) => cluster.startNode(i, launchOptionsOf())))
  // The new nodes accept clients shortly before they open the log.
  await sleep(500)
  const grown = load.second
  await hold('zookeeper', 3)
  for (const spec of ['native', 'striped:2:native']) await hold(spec, 3, await switchTo(spec))
  await hold('zookeeper', 3, await switchTo(backend))
  const seconds = load.second
  await load.stop()

  const { samples } = load
  return {
    windows: windowsOf(samples, windowMs, 0, Math.floor((seconds * 1000) / windowMs)),
    events: marks.map(({ second, label, brokers }) => ({ second, label: `${label} (${brokers})` })),
    stages: marks.map(({ second, label, brokers, pauseMs }, i) => {
      const to = i === 1 ? growing : (marks[i + 1]?.second ?? seconds)
      return {
        spec: label,
        brokers,
        ...(pauseMs === undefined ? {} : { pauseMs }),
        held: steadyStateBetween(samples, second, to),
      }
    }),
    acked: samples.length,
    errors: load.errors,
    restartMs: longestGap(
      samples.map(({ at, ms }) => at + ms),
      growing * 1000,
      grown * 1000,
    ),
  }
}

/** The longest gap between consecutive times in `[from, to]`. */
function longestGap(times: readonly number[], from: number, to: number): number {
  const inside = [from, ...times.filter(time => time > from && time < to), to].sort((a, b) => a - b)
  return Math.max(...inside.map((time, i) => time - (inside[i - 1] ?? from)))
}

function section(
  { stages, windows, events, acked, errors, restartMs }: Result,
  p: Params,
): Section {
  const [onZooKeeper, onNative] = ['zookeeper', 'native'].map(
    name => stages.find(({ spec, brokers }) => spec === name && brokers === 3) as Stage,
  ) as [Stage, Stage]
  const gainOf = (quantile: 'p50' | 'p99'): string =>
    `${number(onZooKeeper.held[quantile].median / onNative.held[quantile].median)}×`
  return {
    body: blocks(
      `Under ${count(p.rate)} records/s of ${count(p.bytes)} B, the log moves to a three-server ZooKeeper ensemble, to
      \`native\`, to stripes and back, with ${errors} errors in ${count(acked)} records. Restarting the broker as a cluster node
      stalled clients for ${number(restartMs)} ms. Each pause is one sample; ranges are over one-second windows.`,
      `Delos made this switch in production, at about 150 puts/s with a median of 500 B. Its gain is largely
      due to a ZooKeeper loglet that was never optimized. Here, ZooKeeper and the brokers share one machine. The ratios
      compare the two stages around the switch to \`native\`.`,
      paperTable([
        ['p99 write latency, ZooKeeper divided by native', '5×', gainOf('p99')],
        ['the same for p50', '–', gainOf('p50')],
        [
          'effect of the switch',
          'a short p99 spike',
          `a pause of ${number(onNative.pauseMs ?? Number.NaN)} ms`,
        ],
      ]),
      table(
        ['loglet', 'brokers', 'pause ms', 'p50 ms', 'p99 ms'],
        stages.map(({ spec, brokers, pauseMs, held }) => [
          `\`${spec}\``,
          brokers,
          pauseMs === undefined ? '' : number(pauseMs),
          number(held.p50.median),
          spread(held.p99),
        ]),
      ),
      '{plot:timeline}',
    ),
    plots: [
      {
        name: 'timeline',
        alt: 'Timeline of the migration',
        svg: timelineSvg({
          title: 'Migration under load (broker count in parentheses)',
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
      },
    ],
  }
}
