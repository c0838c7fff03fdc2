// The machine's raw limits without a broker: disk syncs and WebSocket throughput.

import { closeSync, fdatasync, openSync, write } from 'node:fs'
import { join } from 'node:path'
import { alternate, type BenchContext } from '../context.ts'
import { runLoad } from '../load/common-loads.ts'
import { scriptOf, startProcess } from '../processes.ts'
import { bytesText, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { quantileOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  /** Duration of each measurement. */
  readonly seconds: number
}

interface DiskRow {
  readonly bytes: number
  /** Files that are written and synced at the same time. */
  readonly depth: number
  readonly mb: Spread
  readonly p50: Spread
  readonly p99: Spread
}

interface SocketRow {
  readonly bytes: number
  readonly inFlight: number
  readonly mb: Spread
  readonly messages: Spread
  readonly p50: Spread
  readonly p99: Spread
}

interface Result {
  readonly disk: readonly DiskRow[]
  readonly socket: readonly SocketRow[]
}

const diskSides = [
  { bytes: 4096, depth: 1 },
  { bytes: 65_536, depth: 1 },
  { bytes: 1 << 20, depth: 1 },
  { bytes: 4096, depth: 4 },
  { bytes: 65_536, depth: 4 },
  { bytes: 1 << 20, depth: 4 },
] as const
const socketSides = [
  { bytes: 1024, inFlight: 1 },
  { bytes: 1024, inFlight: 64 },
  { bytes: 65_536, inFlight: 8 },
] as const

export const hardware = scenario<Params, Result>({
  name: 'limits-hardware',
  group: 'limits',
  title: 'Disk and socket',
  params: {
    tiny: { rounds: 1, seconds: 0.05 },
    short: { rounds: 5, seconds: 0.4 },
    full: { rounds: 15, seconds: 3 },
  },
  seconds: p => 1 + p.rounds * (6 * p.seconds + 3 * (p.seconds + 0.25)),
  run: async (p, context) => {
    const disk = await alternate(context, p.rounds, diskSides, ({ bytes, depth }) =>
      syncLoop(context, bytes, depth, p.seconds),
    )
    const echo = startProcess(scriptOf('limits/echo-server.js'), [])
    context.defer(() => echo.stop())
    const url = await echo.line()
    const socket = await alternate(context, p.rounds, socketSides, ({ bytes, inFlight }) =>
      runLoad({
        url,
        inFlight,
        seconds: p.seconds,
        hello: false,
        topic: 'bench',
        recordBytes: bytes - 72,
        batchBytes: bytes,
      }),
    )
    return {
      disk: diskSides.map((side, i) => {
        const rounds = disk[i] ?? []
        return {
          ...side,
          mb: spreadOf(rounds.map(m => m.mb)),
          p50: spreadOf(rounds.map(m => m.p50)),
          p99: spreadOf(rounds.map(m => m.p99)),
        }
      }),
      socket: socketSides.map((side, i) => {
        const rounds = socket[i] ?? []
        return {
          ...side,
          mb: spreadOf(rounds.map(m => (m.batches * side.bytes) / 1e6 / m.seconds)),
          messages: spreadOf(rounds.map(m => m.batches / m.seconds)),
          p50: spreadOf(rounds.map(m => m.p50)),
          p99: spreadOf(rounds.map(m => m.p99)),
        }
      }),
    }
  },
  section,
})

interface SyncResult {
  readonly mb: number
  readonly p50: number
  readonly p99: number
}

/** Repeatedly appends and syncs `depth` files at once. */
export async function syncLoop(
  context: BenchContext,
  bytes: number,
  depth: number,
  seconds: number,
): Promise<SyncResult> {
  const directory = context.directory('sync')
  const buffer = Buffer.alloc(bytes, 'x')
  const latencies: number[] = []
  const startedAt = performance.now()
  const end = startedAt + seconds * 1000
  const writer = async (i: number): Promise<void> => {
    const fd = openSync(join(directory, String(i)), 'w')
    for (let at = 0; performance.now() < end; at += bytes) {
      const start = performance.now()
      await call(done => write(fd, buffer, 0, bytes, at, done))
      await call(done => fdatasync(fd, done))
      latencies.push(performance.now() - start)
    }
    closeSync(fd)
  }
  await Promise.all(Array.from({ length: depth }, (_, i) => writer(i)))
  const elapsed = (performance.now() - startedAt) / 1000
  context.remove(directory)
  return {
    mb: (latencies.length * bytes) / 1e6 / elapsed,
    p50: quantileOf(latencies, 0.5),
    p99: quantileOf(latencies, 0.99),
  }
}

function call(run: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) =>
    run(error => (error === null ? resolve() : reject(error))),
  )
}

function section({ disk, socket }: Result): Section {
  return {
    body: table(
      ['without a broker', 'MB/s', 'p50 ms'],
      [
        ...disk
          .filter(r => r.depth === 1)
          .map(r => [
            `${bytesText(r.bytes)} write + \`fdatasync\``,
            spread(r.mb),
            number(r.p50.median),
          ]),
        ...socket.map(r => [
          `${bytesText(r.bytes)} WebSocket messages, ${r.inFlight} in flight`,
          spread(r.mb),
          number(r.p50.median),
        ]),
      ],
    ),
  }
}
