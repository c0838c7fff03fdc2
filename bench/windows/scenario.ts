// A windowed count with `aggregate` on Logloom and with Kafka Streams on Kafka, both exactly once: its throughput, and
// the time until a replaced worker has output again. Each round checks the counts.

import { cpuMsOf } from '../../test/harness/process-usage.ts'
import type { LaunchedProcess } from '../../test/harness/processes.ts'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { scenario } from '../scenario.ts'
import {
  goalsOf,
  type Round,
  sectionOf,
  type WindowsParams,
  type WindowsResult,
} from './section.ts'
import { partitions, type Results, type Side, startSides, windowMs } from './sides.ts'

export const windows = scenario<WindowsParams, WindowsResult>({
  name: 'windows',
  group: 'windows',
  title: 'A windowed count',
  isOptIn: true,
  params: {
    tiny: { keys: [100], records: 2000, storedKeys: 1000, rounds: 1 },
    short: { keys: [100, 100_000], records: 300_000, storedKeys: 1_000_000, rounds: 5 },
    full: { keys: [100, 100_000], records: 3_000_000, storedKeys: 1_000_000, rounds: 9 },
  },
  seconds: p =>
    60 + (p.rounds + 1) * ((p.keys.length * p.records) / 40_000 + p.storedKeys / 50_000),
  run: async (p, context) => {
    const { sides, versions } = await startSides(context)
    // Recent, so that Kafka's retention deletes nothing.
    const fromMs = (Math.floor(Date.now() / windowMs) - 60) * windowMs
    const run = { ...p, context, sides, fromMs }
    const throughput = await measureThroughput(run)
    return { versions, throughput, replacementMs: p.storedKeys > 0 ? await replace(run) : [] }
  },
  section: sectionOf,
  printout: goalsOf,
})

interface Run extends WindowsParams {
  readonly context: BenchContext
  readonly sides: readonly Side[]
  readonly fromMs: number
}

/** Each round reads the same topic with a new group, in a process that an unmeasured round has warmed up. */
async function measureThroughput(run: Run): Promise<WindowsResult['throughput']> {
  const { context, sides, records, fromMs } = run
  const workers = new Map(sides.map(side => [side, side.startWorker()]))
  const rows: WindowsResult['throughput'][number][] = []
  for (const keys of run.keys) {
    const input = `input-${keys}`
    await forEachConcurrent(sides, sides.length, async ({ drive }) => {
      await drive('create', input)
      await drive('write', input, records, keys, fromMs, windowMs)
      await drive('touch', input, fromMs + 2 * windowMs)
    })
    const count = async (side: Side, round: number | string): Promise<Round> => {
      const worker = workers.get(side) as LaunchedProcess
      const name = `counts-${keys}-${round}`
      await side.drive('create', name)
      await side.drive('follow', name)
      flushPageCache()
      worker.writeLine(`${input} ${name} close`)
      await worker.line()
      const usage = () => [performance.now(), cpuMsOf(worker.pid), cpuMsOf(side.brokerPid)]
      const before = usage()
      const results = await side.drive('await', name, records)
      const [ms = 0, workerMs = 0, brokerMs = 0] = usage().map((now, i) => now - (before[i] ?? 0))
      check(results, { sum: records, windows: Math.min(records, keys) })
      worker.writeLine('stop')
      await worker.line()
      context.tick(`${name}: ${Math.round(ms)} ms on ${side.name}`)
      const us = 1000 / records
      return { perSecond: (1000 * records) / ms, workerUs: workerMs * us, brokerUs: brokerMs * us }
    }
    if (rows.length === 0) for (const side of sides) await count(side, 'warm-up')
    rows.push({ keys, rounds: await alternate(context, run.rounds, sides, count) })
  }
  for (const worker of workers.values()) await worker.stop('SIGKILL')
  return rows
}

/** The time from the start of a new process until a count that continues the stored one is committed. */
async function replace(run: Run): Promise<WindowsResult['replacementMs']> {
  const { context, sides, storedKeys, fromMs } = run
  const [input, name] = ['input-stored', 'counts-stored']
  const countUpTo = async (side: Side, first: number, sum: number): Promise<number> => {
    flushPageCache()
    const begun = performance.now()
    const worker = side.startWorker()
    worker.writeLine(`${input} ${name} update`)
    await side.drive('await', name, first)
    const ms = performance.now() - begun
    check(await side.drive('await', name, sum), { sum, windows: storedKeys })
    await worker.stop('SIGKILL')
    return ms
  }
  await forEachConcurrent(sides, sides.length, async side => {
    for (const topic of [input, name]) await side.drive('create', topic)
    await side.drive('write', input, storedKeys, storedKeys, fromMs, 1)
    await side.drive('follow', name)
    const ms = await countUpTo(side, storedKeys, storedKeys)
    context.tick(`stored ${storedKeys} keys: ${Math.round(ms)} ms on ${side.name}`)
  })
  return alternate(context, run.rounds, sides, async (side, round) => {
    const sum = storedKeys + round * partitions
    await side.drive('touch', input, fromMs)
    return countUpTo(side, sum + 1, sum + partitions)
  })
}

function check(actual: Results, expected: Results): void {
  if (actual.sum !== expected.sum || actual.windows !== expected.windows)
    throw new Error(`expected ${JSON.stringify(expected)}, but read ${JSON.stringify(actual)}`)
}
