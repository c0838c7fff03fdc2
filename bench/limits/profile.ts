// CPU profile of the broker's main thread, compared with the bare loop.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { alternate, type BenchContext } from '../context.ts'
import { type FramesResult, runLoad } from '../load/common-loads.ts'
import { type BenchProcess, scriptOf, startProcess } from '../processes.ts'
import { barsSvg } from '../report/bars.ts'
import { blocks, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { type Part, parts, sharesOf } from './profile-shares.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  /** Warm-up time before profiling. */
  readonly warmSeconds: number
}

interface Side {
  readonly name: string
  /** Main thread time per MB of records, in ms. */
  readonly parts: Readonly<Record<Part, Spread>>
  readonly all: Spread
}

interface Result {
  readonly sides: readonly Side[]
}

interface Server {
  readonly name: string
  readonly url: string
  readonly process: BenchProcess
  readonly file: string
  readonly hello: boolean
}

/** Path of another version's built checkout, to profile in the same rounds. */
const baseline = process.env.BENCH_BASELINE
const cli = scriptOf('../../broker/cli/logloom.cjs')
const profiler = new URL('../emulate/profile.js', import.meta.url).href
const shape = { recordBytes: 1024, batchBytes: 65_536, inFlight: 8 } as const

function commitOf(directory: string): string {
  return execFileSync('git', ['-C', directory, 'rev-parse', '--short', 'HEAD'], {
    encoding: 'utf8',
  }).trim()
}

export const profile = scenario<Params, Result>({
  name: 'limits-profile',
  group: 'limits',
  title: 'CPU profile',
  params: {
    tiny: { rounds: 1, seconds: 0.3, warmSeconds: 0.1 },
    short: { rounds: 5, seconds: 1, warmSeconds: 2 },
    full: { rounds: 15, seconds: 4, warmSeconds: 5 },
  },
  seconds: p => 3 + 2 * p.warmSeconds + p.rounds * 2 * (p.seconds + 0.4),
  run: async (p, context) => {
    const servers = [await start(context, 'bare loop'), await start(context, 'broker', cli)]
    if (baseline !== undefined)
      servers.push(
        await start(
          context,
          `broker at ${commitOf(baseline)}`,
          join(baseline, 'broker/cli/logloom.cjs'),
        ),
      )
    for (const server of servers) await load(server, p.warmSeconds)
    const results = await alternate(context, p.rounds, servers, server =>
      measure(server, p.seconds),
    )
    return {
      sides: servers.map(({ name }, i) => {
        const rounds = results[i] ?? []
        return {
          name,
          parts: Object.fromEntries(
            parts.map(part => [part, spreadOf(rounds.map(shares => shares[part]))]),
          ) as Record<Part, Spread>,
          all: spreadOf(rounds.map(shares => parts.reduce((sum, part) => sum + shares[part], 0))),
        }
      }),
    }
  },
  section,
})

function section({ sides: all }: Result): Section {
  // A `BENCH_BASELINE` side is for developers and appears only in the stored result.
  const sides = all.slice(0, 2)
  return {
    body: blocks(
      table(
        ['server', 'main thread ms per MB at peak throughput'],
        sides.map(side => [side.name, spread(side.all)]),
      ),
      '{plot:parts}',
    ),
    plots: [
      {
        name: 'parts',
        alt: 'Main thread time by component',
        svg: barsSvg({
          title: 'Main thread time per MB of records',
          axis: 'ms',
          series: sides.map(({ name }) => name),
          groups: parts.map(part => ({ name: part, values: sides.map(side => side.parts[part]) })),
        }),
      },
    ],
  }
}

async function start(context: BenchContext, name: string, command?: string): Promise<Server> {
  const data = context.directory('profile')
  const file = `${data}-profile.json`
  const options = { env: { BENCH_PROFILE_FILE: file }, preload: [profiler] }
  const process =
    command === undefined
      ? startProcess(scriptOf('limits/loop-server.js'), [data], options)
      : startProcess(
          command,
          ['start', '--data', data, '--port', '0', '--format', 'json', '--loglet', 'file'],
          options,
        )
  context.defer(() => process.stop())
  const line = await process.line()
  const hello = command !== undefined
  const url = hello ? (JSON.parse(line) as { url: string }).url : (line.split(' ')[1] as string)
  return { name, url, process, file, hello }
}

function load({ url, hello }: Server, seconds: number): Promise<FramesResult> {
  return runLoad({ ...shape, url, hello, topic: 'bench', seconds })
}

/** Returns ms per MB for each part. */
async function measure(server: Server, seconds: number): Promise<Readonly<Record<Part, number>>> {
  const { process, file } = server
  process.child.kill('SIGUSR2')
  const { bytes } = await load(server, seconds)
  process.child.kill('SIGUSR2')
  while (!existsSync(file)) await sleep(5)
  const shares = sharesOf(JSON.parse(readFileSync(file, 'utf8')) as Profiler.Profile)
  rmSync(file)
  return Object.fromEntries(
    parts.map(part => [part, (shares[part] * 1000) / (bytes / 1e6)]),
  ) as Record<Part, number>
}
