// A profiling tool, not a scenario. Compares `native` on three nodes with `file` on one under the same load: CPU time
// and bytes written per acked MB (from /proc), and the hottest functions (from V8's profiler). Usage: node
// dist/bench/profile/main.js [SECONDS=5]

import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { startBroker, startCluster, urlOfSequencer } from '../brokers.ts'
import { type BenchContext, makeRunDirectory, withContext } from '../context.ts'
import { runLoad } from '../load/common-loads.ts'
import { cpuMsOf } from '../process-usage.ts'

const seconds = Number(process.argv[2] ?? 5)
interface Side {
  readonly name: string
  readonly nodes: number
  readonly loglet: string
}

const sides: readonly Side[] = [
  { name: 'file, 1 node', nodes: 1, loglet: 'file' },
  { name: 'native, 3 nodes', nodes: 3, loglet: 'native' },
]

interface Usage {
  readonly cpuMs: number
  readonly bytesWritten: number
}

/** A process's resource usage so far. */
function usageOf(pid: number): Usage {
  const io = readFileSync(`/proc/${pid}/io`, 'utf8')
  return {
    cpuMs: cpuMsOf(pid),
    bytesWritten: Number(/^write_bytes: (\d+)/m.exec(io)?.[1] ?? 0),
  }
}

interface Profile {
  readonly nodes: readonly {
    readonly id: number
    readonly callFrame: { readonly functionName: string; readonly url: string }
  }[]
  readonly samples: readonly number[]
  readonly timeDeltas: readonly number[]
}

/** Self time per function in ms, excluding idle time. */
function selfTimes(profiles: string): Map<string, number> {
  const times = new Map<string, number>()
  for (const name of readdirSync(profiles)) {
    const profile = JSON.parse(readFileSync(join(profiles, name), 'utf8')) as Profile
    const locations = new Map(
      profile.nodes.map(({ id, callFrame: { functionName, url } }) => [
        id,
        `${functionName === '' ? '(anonymous)' : functionName} ${url.split('/').slice(-2).join('/')}`,
      ]),
    )
    profile.samples.forEach((id, i) => {
      const location = locations.get(id) ?? ''
      if (location.startsWith('(idle)')) return
      times.set(location, (times.get(location) ?? 0) + (profile.timeDeltas[i] ?? 0) / 1000)
    })
  }
  return times
}

/** `work` receives the sequencer node's URL and all pids. */
async function withNodes<T>(
  context: BenchContext,
  { nodes, loglet }: Side,
  work: (url: string, pids: readonly number[]) => Promise<T>,
): Promise<T> {
  if (nodes === 1) {
    const server = await startBroker(context, { loglet })
    const result = await work(server.url, [server.process.pid])
    await server.stop()
    return result
  }
  const cluster = await startCluster(
    context,
    loglet,
    Array.from({ length: nodes }, () => ({})),
  )
  const result = await work(await urlOfSequencer(cluster), cluster.pids)
  await cluster.stop()
  return result
}

process.env.LOGLOOM_LOG_LEVEL ??= 'fatal'
console.log(`machine: ${cpus().length} × ${cpus()[0]?.model}, Node ${process.version}`)
console.log(`command: node dist/bench/profile/main.js ${seconds}`)
const directory = makeRunDirectory()
try {
  await withContext(directory, () => {}, profileSides)
} finally {
  rmSync(directory, { recursive: true, force: true })
}

async function profileSides(context: BenchContext): Promise<void> {
  for (const side of sides) {
    const profiles = join(directory, `profiles-${side.nodes}`)
    mkdirSync(profiles)
    const load = { recordBytes: 1024, batchBytes: 65_536, inFlight: 8, hello: true, topic: 'bench' }
    // First without the profiler, to measure the cost; then with it, to see where the time goes.
    const plain = await withNodes(context, side, async (url, pids) => {
      await runLoad({ ...load, url, seconds: 0.5 })
      const before = pids.map(usageOf)
      const result = await runLoad({ ...load, url, seconds })
      const after = pids.map(usageOf)
      const used = (pick: (usage: Usage) => number): readonly number[] =>
        after.map((usage, i) => pick(usage) - pick(before[i] as Usage))
      return { result, cpuMs: used(u => u.cpuMs), written: used(u => u.bytesWritten) }
    })
    process.env.NODE_OPTIONS = `--import ${new URL('profile-node.js', import.meta.url).href}`
    process.env.PROFILE_DIR = profiles
    await withNodes(context, side, url => {
      delete process.env.NODE_OPTIONS
      return runLoad({ ...load, url, seconds })
    })
    const mb = plain.result.bytes / 1e6
    const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)
    console.log(`\n${side.name}: ${(mb / plain.result.seconds).toFixed(1)} MB/s`)
    console.log(
      `  CPU ${(sum(plain.cpuMs) / mb).toFixed(2)} ms per MB acked ` +
        `(by node: ${plain.cpuMs.map(ms => (ms / mb).toFixed(2)).join(', ')}), ` +
        `${((100 * sum(plain.cpuMs)) / plain.result.seconds / 1000 / cpus().length).toFixed(0)} % ` +
        `of ${cpus().length} cores`,
    )
    console.log(
      `  written to disk: ${(sum(plain.written) / plain.result.bytes).toFixed(2)} bytes per byte acked`,
    )
    const times = [...selfTimes(profiles)].sort((a, b) => b[1] - a[1])
    const total = sum(times.map(([, ms]) => ms))
    for (const [location, ms] of times.slice(0, 16))
      console.log(`  ${((100 * ms) / total).toFixed(1).padStart(5)} %  ${location}`)
  }
}
