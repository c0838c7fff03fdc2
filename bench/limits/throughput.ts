// The broker at full speed compared with the bare loop: throughput, latency and event loop delay.

import { type Server, startBroker, startLoop } from '../brokers.ts'
import { alternate } from '../context.ts'
import {
  type FramesResult,
  type FramesRun,
  framesResult,
  megabytesPerSecond,
  recordsPerSecond,
  runLoad,
  sdkBulkLoad,
} from '../load/common-loads.ts'
import { produceOnce } from '../load/generator.ts'
import { blocks, bytesText, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
}

interface Row {
  readonly side: string
  readonly bytes: number
  readonly mb: Spread
  readonly records: Spread
  readonly p50: Spread
  readonly p99: Spread
  readonly loopDelayP99: Spread
  /** Throughput relative to the bare loop. */
  readonly ratio: Spread
}

interface Result {
  readonly rows: readonly Row[]
}

const shape = { batchBytes: 65_536, inFlight: 8 } as const
const sizes = [1024, 100] as const
const sideNames = ['bare loop', 'file', 'striped:auto:file', 'file, by the SDK'] as const

export const throughput = scenario<Params, Result>({
  name: 'limits-throughput',
  group: 'limits',
  title: 'Peak throughput',
  params: {
    tiny: { rounds: 1, seconds: 0.2 },
    short: { rounds: 5, seconds: 1 },
    full: { rounds: 15, seconds: 8 },
  },
  seconds: p => 4 + p.rounds * 8 * (p.seconds + 0.35),
  run: async (p, context) => {
    const servers: readonly Server[] = [
      await startLoop(context),
      await startBroker(context, { loglet: 'file' }),
      await startBroker(context, {}),
    ]
    const [, file] = servers as readonly [Server, Server, Server]
    const sides = sizes.flatMap(bytes =>
      [...servers, file].map((server, i) => ({ bytes, server, i })),
    )
    const measure = async (
      { bytes, server, i }: (typeof sides)[number],
      seconds: number,
    ): Promise<{ mb: number; records: number; p50: number; p99: number; delay: number }> => {
      const load = { ...shape, url: server.url, hello: i > 0, topic: 'bench', recordBytes: bytes }
      await server.gauges()
      const run = i === sideNames.length - 1 ? runWithSdk : runLoad
      const result = await run({ ...load, seconds })
      const { delayP99: delay } = await server.gauges()
      const { p50, p99 } = result
      return { mb: megabytesPerSecond(result), records: recordsPerSecond(result), p50, p99, delay }
    }
    for (const side of sides) await measure(side, p.seconds / 3)
    const results = await alternate(context, p.rounds, sides, side => measure(side, p.seconds))
    return {
      rows: sides.map(({ bytes, i }, n) => {
        const rounds = results[n] ?? []
        const base = results[n - i] ?? []
        return {
          side: sideNames[i] as string,
          bytes,
          mb: spreadOf(rounds.map(m => m.mb)),
          records: spreadOf(rounds.map(m => m.records)),
          p50: spreadOf(rounds.map(m => m.p50)),
          p99: spreadOf(rounds.map(m => m.p99)),
          loopDelayP99: spreadOf(rounds.map(m => m.delay)),
          ratio: ratioOf(
            rounds.map(m => m.mb),
            base.map(m => m.mb),
          ),
        }
      }),
    }
  },
  section,
})

/** Shows what an application pays for encoding, batching and tickets, compared with pre-encoded frames. */
async function runWithSdk(run: FramesRun): Promise<FramesResult> {
  const { url, topic, recordBytes: bytes, batchBytes: batchSize, seconds } = run
  const maxInflightBytes = 2 * shape.inFlight * batchSize
  const load = sdkBulkLoad(topic, { value: 'text', bytes }, { batchSize, maxInflightBytes })
  const result = await produceOnce({ driver: 'sdk', url }, load, { seconds })
  // The latency is not measured, and JSON has no NaN.
  return { ...framesResult(run, result), p50: -1, p99: -1 }
}

function section({ rows }: Result): Section {
  const labels = ['bare loop', '`file`', '`striped:auto:file` (default)', '`file`, SDK']
  return {
    body: blocks(
      `One connection sends pre-encoded batches, ${shape.inFlight} in flight. The SDK row includes encoding. The
      *bare loop* is a minimal durable Node server: it appends WebSocket frames to a file, syncs them as a group and replies.`,
      table(
        ['server', ...sizes.flatMap(bytes => [`MB/s, ${bytesText(bytes)} records`, 'p99 ms'])],
        sideNames.map((side, i) => [
          labels[i] ?? side,
          ...rows
            .filter(r => r.side === side)
            .flatMap(r => [spread(r.mb), r.p99.min < 0 ? '–' : number(r.p99.median)]),
        ]),
      ),
    ),
  }
}
