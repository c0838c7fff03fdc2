// One producer at full speed with 1, 10 and 50 tailing consumers, compared with the bare loop.

import { type Server, startBroker, startLoop } from '../brokers.ts'
import { alternate } from '../context.ts'
import { megabytesPerSecond, runLoad, startSubscribers } from '../load/common-loads.ts'
import { linesSvg } from '../report/lines.ts'
import { blocks, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  readonly consumers: readonly number[]
}

interface Row {
  readonly side: 'bare loop' | 'broker'
  readonly consumers: number
  /** MB/s. */
  readonly produced: Spread
  readonly delivered: Spread
  /** Delivery rate compared with the bare loop. */
  readonly ratio: Spread
}

interface Result {
  readonly rows: readonly Row[]
}

const shape = { recordBytes: 1024, batchBytes: 65_536, inFlight: 8 } as const

export const fanOut = scenario<Params, Result>({
  name: 'limits-fan-out',
  group: 'limits',
  title: 'Fan-out',
  params: {
    tiny: { rounds: 1, seconds: 0.3, consumers: [1, 3] },
    short: { rounds: 5, seconds: 0.8, consumers: [1, 10, 50] },
    full: { rounds: 15, seconds: 8, consumers: [1, 10, 50, 200] },
  },
  seconds: p => 3 + p.rounds * 2 * p.consumers.length * (p.seconds + 0.9),
  run: async (p, context) => {
    const loop = await startLoop(context)
    const broker = await startBroker(context, { loglet: 'file' })
    const sides = p.consumers.flatMap(consumers => [
      { side: 'bare loop' as const, server: loop, consumers },
      { side: 'broker' as const, server: broker, consumers },
    ])
    for (const server of [loop, broker]) await measure(server, server === broker, 1, 0.3)
    const results = await alternate(context, p.rounds, sides, ({ server, consumers }) =>
      measure(server, server === broker, consumers, p.seconds),
    )
    return {
      rows: sides.map(({ side, consumers }, i) => {
        const rounds = results[i] ?? []
        const base = results[side === 'broker' ? i - 1 : i] ?? []
        return {
          side,
          consumers,
          produced: spreadOf(rounds.map(m => m.produced)),
          delivered: spreadOf(rounds.map(m => m.delivered)),
          ratio: ratioOf(
            rounds.map(m => m.delivered),
            base.map(m => m.delivered),
          ),
        }
      }),
    }
  },
  section,
})

function section({ rows }: Result): Section {
  return {
    body: blocks(
      'One producer runs at full speed, and each consumer receives all records.',
      table(
        ['consumers', 'produced MB/s', 'delivered MB/s'],
        rows
          .filter(r => r.side === 'broker')
          .map(r => [r.consumers, spread(r.produced), spread(r.delivered)]),
      ),
      '{plot:delivered}',
    ),
    plots: [
      {
        name: 'delivered',
        alt: 'Fan-out of the broker and the bare loop',
        svg: linesSvg({
          title: 'Fan-out: total delivered to all consumers',
          xAxis: 'consumers',
          yAxis: 'MB/s delivered',
          label: String,
          series: (['bare loop', 'broker'] as const).map(side => ({
            name: side,
            points: rows
              .filter(r => r.side === side)
              .map(r => ({ x: r.consumers, y: r.delivered })),
          })),
        }),
      },
    ],
  }
}

async function measure(
  { url }: Server,
  isBroker: boolean,
  consumers: number,
  seconds: number,
): Promise<{ produced: number; delivered: number }> {
  const topic = 'bench'
  if (isBroker) await runLoad({ ...shape, url, hello: true, topic, seconds: 0.01 })
  const protocol = isBroker ? 'logloom' : 'loop'
  const follower = await startSubscribers({ protocol, urls: [url], topic, count: consumers })
  try {
    const load = await runLoad({ ...shape, url, hello: isBroker, topic, seconds })
    const bytes = await follower.call('receivedBytes')
    return { produced: megabytesPerSecond(load), delivered: bytes / 1e6 / load.seconds }
  } finally {
    await follower.stop()
  }
}
