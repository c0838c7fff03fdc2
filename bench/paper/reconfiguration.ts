// Duration of a planned reconfiguration, over hundreds of them under load (Delos, figure 12).

import { connect } from '../../client/index.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { startBroker, startCluster, urlOfSequencer } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { probeLoad } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import { histogramSvg } from '../report/histogram.ts'
import { blocks, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { quantileOf } from '../stats.ts'
import { paperTable } from './paper-table.ts'

interface Params {
  readonly switches: number
}

interface Times {
  readonly name: string
  /** Longest gap without an ack, ms. */
  readonly pausesMs: readonly number[]
  /** From the operator's request to its response. */
  readonly totalsMs: readonly number[]
}

interface Result {
  readonly sides: readonly Times[]
  /** Control: a 4 KiB write and sync on the same disk between switches. */
  readonly syncsMs: readonly number[]
}

const controlBytes = 4096

export const reconfiguration = scenario<Params, Result>({
  name: 'paper-reconfig',
  group: 'paper',
  title: 'Reconfiguration time',
  params: { tiny: { switches: 4 }, short: { switches: 200 }, full: { switches: 2000 } },
  seconds: p => 4 + p.switches * 0.1,
  run: async (p, context) => {
    const broker = await startBroker(context, { loglet: 'file' })
    const syncsMs: number[] = []
    const one = await measure('one broker, `file`', broker.url, 'file', p, syncsMs, context)
    await broker.stop()
    const nodes = await startCluster(context, 'native', [{}, {}, {}])
    const url = await urlOfSequencer(nodes)
    const three = await measure('three nodes, `native`', url, 'native', p, syncsMs, context)
    await nodes.stop()
    return { sides: [one, three], syncsMs }
  },
  section,
})

async function measure(
  name: string,
  url: string,
  spec: string,
  p: Params,
  syncsMs: number[],
  context: BenchContext,
): Promise<Times> {
  const client = await connect(url)
  context.defer(() => client.close())
  const producer = await startGenerator([{ driver: 'sdk', url }])
  await producer.call('start', probeLoad('bench', 1, { kind: 'closed', callers: 1 }))
  const root = context.directory('control')
  const file = await nodeDisk(root).open('sync', { create: true })
  const bytes = new Uint8Array(controlBytes)
  const pausesMs: number[] = []
  const totalsMs: number[] = []
  for (let i = 0; i < p.switches; i++) {
    let start = performance.now()
    await file.write([bytes], i * bytes.length)
    await file.datasync()
    syncsMs.push(performance.now() - start)
    start = performance.now()
    pausesMs.push((await client.admin().switchLog(spec)).pauseMs)
    totalsMs.push(performance.now() - start)
    if (i % 50 === 49) context.tick(`${name}: ${i + 1} of ${p.switches}`)
  }
  await file.close()
  await producer.call('finish')
  await producer.stop()
  await client.close()
  return { name, pausesMs, totalsMs }
}

function section({ sides }: Result, p: Params): Section {
  const cluster = sides.at(-1) as Times
  return {
    body: blocks(
      `Time from the operator's request to its response, over ${count(p.switches)} switches while a producer
      sends one-byte records sequentially. The producer pauses for only part of this time. The figure for Delos
      is from one month of production, with its machines in one data center. Neither includes the time to
      detect a failure.`,
      paperTable([
        [
          'time of a reconfiguration',
          'tens of ms',
          `${number(quantileOf(cluster.totalsMs, 0.5))} ms (p50, three nodes)`,
        ],
      ]),
      table(
        ['setup', 'p50 ms', 'p99 ms', 'max ms'],
        sides.map(({ name, totalsMs }) => [
          name,
          ...[0.5, 0.99, 1].map(q => number(quantileOf(totalsMs, q))),
        ]),
      ),
      '{plot:times}',
    ),
    plots: sides.slice(-1).map(({ name, totalsMs }) => ({
      name: 'times',
      alt: 'Histogram of reconfiguration times',
      svg: histogramSvg({
        title: `Reconfiguration time: ${name.replaceAll('`', '')}`,
        axis: 'ms',
        values: totalsMs,
      }),
    })),
  }
}
