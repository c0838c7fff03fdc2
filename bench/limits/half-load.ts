// Latency at half of the peak throughput, compared with the disk alone, to show how much the broker adds.

import { type Server, startBroker, startLoop } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { runLoad, runPaced } from '../load/common-loads.ts'
import { scriptOf, startProcess } from '../processes.ts'
import { blocks, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf, type Spread, spreadOf } from '../stats.ts'
import { syncLoop } from './hardware.ts'
import type { PacedDiskOptions } from './paced-disk.ts'
import type { Pace } from './schedule.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
}

interface Latency {
  readonly p50: number
  readonly p99: number
}

interface Side {
  readonly name: string
  readonly p50: Spread
  readonly p99: Spread
  /** Compared with the disk's p99 under the same load in the same round. */
  readonly ratio: Spread
}

interface Result {
  readonly sides: readonly Side[]
  /** Batches per second. */
  readonly rate: number
}

const shape = { recordBytes: 1024, batchBytes: 65_536 } as const
const sides = [
  { side: 'disk', name: 'the disk, back to back' },
  { side: 'paced', name: 'disk alone' },
  { side: 'loop', name: 'bare loop' },
  { side: 'broker', name: 'broker, `file`' },
] as const

async function pacedDisk(context: BenchContext, pace: Pace): Promise<Latency> {
  const directory = context.directory('paced')
  const options: PacedDiskOptions = { ...pace, directory, bytes: shape.batchBytes }
  const writer = startProcess(scriptOf('limits/paced-disk.js'), [JSON.stringify(options)])
  try {
    return JSON.parse(await writer.line()) as Latency
  } finally {
    await writer.stop()
    context.remove(directory)
  }
}

export const halfLoad = scenario<Params, Result>({
  name: 'limits-half-load',
  group: 'limits',
  title: 'Latency at half load',
  params: {
    tiny: { rounds: 1, seconds: 0.2 },
    short: { rounds: 5, seconds: 1.2 },
    full: { rounds: 15, seconds: 10 },
  },
  seconds: p => 3 + 4 * (p.seconds + 0.3) + p.rounds * 4 * (p.seconds + 0.3),
  run: async (p, context) => {
    const loop = await startLoop(context)
    const broker = await startBroker(context, { loglet: 'file' })
    const loadOf = (server: Server) => ({
      ...shape,
      url: server.url,
      hello: server === broker,
      topic: 'bench',
      inFlight: 8,
    })
    const full: number[] = []
    for (let i = 0; i < 4; i++) {
      const { batches, seconds } = await runLoad({ ...loadOf(broker), seconds: p.seconds })
      // The first round is a warm-up.
      if (i > 0) full.push(batches / seconds)
    }
    await runLoad({ ...loadOf(loop), seconds: p.seconds / 2 })
    const rate = medianOf(full) / 2
    const measure = (side: (typeof sides)[number]['side']): Promise<Latency> => {
      const pace = { rate, seconds: p.seconds }
      if (side === 'disk') return syncLoop(context, shape.batchBytes, 1, p.seconds)
      if (side === 'paced') return pacedDisk(context, pace)
      return runPaced({ ...loadOf(side === 'loop' ? loop : broker), ...pace })
    }
    const results = await alternate(context, p.rounds, sides, ({ side }) => measure(side))
    const disk = (results[1] ?? []).map(m => m.p99)
    return {
      rate,
      sides: sides.map(({ name }, i) => {
        const p99 = (results[i] ?? []).map(m => m.p99)
        return {
          name,
          p50: spreadOf((results[i] ?? []).map(m => m.p50)),
          p99: spreadOf(p99),
          ratio: ratioOf(p99, disk),
        }
      }),
    }
  },
  section,
})

function section(result: Result): Section {
  return {
    body: blocks(
      `A fixed ${number((result.rate * shape.batchBytes) / 1e6)} MB/s, half of the broker's peak in that run.
      Compare p99 values with care: they vary widely between rounds.`,
      table(
        ['server', 'p50 ms', 'p99 ms'],
        result.sides.slice(1).map(({ name, p50, p99 }) => [name, spread(p50), spread(p99)]),
      ),
    ),
  }
}
