// Injects repeated faults into the storage backend of a broker or a cluster under produce and read load. No acked
// record may be lost, and the broker must report the problem and recover. The long run tests a single broker's faults
// concurrently, each with its own backend.
// Usage: node dist/test/chaos/reliability/backend-faults.js [--short] [--seconds N] [--backend NAME] [--fault NAME]
// [--json] `--seconds` applies to each fault, except that a cluster's faults share it. Each fault occurs at least once.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../client/index.ts'
import {
  type BackendFault,
  type FaultyBackend,
  faultyBackends,
} from '../../support/backends/faulty-backend.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { violations } from '../acceptance/chaos.ts'
import { CheckedLoad, type LoadReport } from '../acceptance/checked-load.ts'
import { type Suite, type SuiteOptions, type SuiteResult, suiteMain } from './suite.ts'

const secondsOf = { short: 20, long: 600 } as const
/** A light load: this tests faults, not throughput. */
const recordsPerSecond = { short: 2000, long: 500 } as const
/** Longest time from the end of a fault, or from a failover, to the next ack, ms. */
const recoveryMsMax = 20_000
/** Longest time by which a fault is extended until health reports it, ms. */
const reportMsMax = 20_000

interface Brokers {
  readonly urls: readonly string[]
  /** The first broker's process id. */
  readonly pid: number
  readonly close: () => Promise<unknown>
}

interface FaultReport extends LoadReport {
  readonly times: number
  /** How often the health check reported a problem during the fault. */
  readonly reported: number
  readonly recoveryMs: number
}

interface Load {
  readonly form: SuiteOptions['form']
  readonly seconds: number
  readonly recordsPerSecond: number
}

/** The result of each fault, or an error if its run did not complete. */
type Outcomes = (readonly [string, FaultReport | Error])[]

export const run: Suite = async ({ form, seconds = secondsOf[form] }) => {
  const started = performance.now()
  const load = { form, seconds, recordsPerSecond: recordsPerSecond[form] }
  const outcomes = await Promise.all(
    Object.entries(faultyBackends)
      .filter(([name]) => isChosen('backend', name))
      .map(([name, open]) => runBackend(name, open, load)),
  )
  return resultOf(outcomes.flat(), Math.round((performance.now() - started) / 1000))
}

/** Each fault gets its own brokers and log. */
async function runBackend(
  name: string,
  open: (typeof faultyBackends)[string],
  load: Load,
): Promise<Outcomes> {
  const first = await open()
  const faults = first.faults.filter(
    fault => isChosen('fault', fault.name) && (load.form === 'long' || fault.isLongOnly !== true),
  )
  if (first.isForCluster === true)
    return runSequentially(name, first, faults, {
      ...load,
      seconds: Math.ceil(load.seconds / faults.length),
    })
  if (load.form === 'short' || faults.length <= 1) return runSequentially(name, first, faults, load)
  const running: Promise<Outcomes>[] = []
  for (const { name: faultName } of faults) {
    const backend = running.length === 0 ? first : await open()
    const own = backend.faults.filter(fault => fault.name === faultName)
    running.push(runSequentially(name, backend, own, load))
  }
  return (await Promise.all(running)).flat()
}

/** An error in one fault's run does not stop the others. Closes the backend. */
async function runSequentially(
  name: string,
  backend: FaultyBackend,
  faults: readonly BackendFault[],
  load: Load,
): Promise<Outcomes> {
  const outcomes: Outcomes = []
  for (const fault of faults) {
    const outcome = await runFault(backend, fault, load).catch((error: unknown) => error as Error)
    outcomes.push([`${name}, ${fault.name}`, outcome])
  }
  await backend.close()
  return outcomes
}

function runFault(
  backend: FaultyBackend,
  fault: BackendFault,
  { seconds, recordsPerSecond: rate }: Load,
): Promise<FaultReport> {
  return withDirectory(async directory => {
    const path = `faults/${fault.name.replaceAll(' ', '-')}`
    const { urls, pid, close } = await startBrokers(directory, backend, path)
    const target = { path, url: urls[0] as string, pid }
    try {
      const load = await CheckedLoad.start({ urls, seconds, recordsMax: rate * seconds })
      const deadline = performance.now() + seconds * 1000
      let times = 0
      let reported = 0
      let recoveryMs = 0
      do {
        await sleep(2000)
        times++
        try {
          await fault.begin(target)
          if (fault.isTolerated === true) recoveryMs = Math.max(recoveryMs, await nextAck(load))
          await sleep(fault.ms)
          if (fault.isReported && (await reportsProblem(target.url))) reported++
        } finally {
          await fault.end(target)
        }
        recoveryMs = Math.max(recoveryMs, await nextAck(load))
      } while (performance.now() < deadline)
      return {
        ...(await load.finish()),
        times,
        reported: fault.isReported ? reported : times,
        recoveryMs,
      }
    } finally {
      await close()
    }
  })
}

async function startBrokers(
  directory: string,
  { specOf, env = {}, isForCluster = false }: FaultyBackend,
  path: string,
): Promise<Brokers> {
  const args = ['--loglet', specOf(path), '--log-level', 'warn']
  if (isForCluster) {
    const cluster = await ClusterOfProcesses.start(directory, 3, { args })
    return { urls: cluster.urls, pid: cluster.pid(0), close: () => cluster.close() }
  }
  const broker = await startBrokerProcess({ data: join(directory, 'broker'), args, env })
  return { urls: [broker.url], pid: broker.pid, close: () => broker.kill('SIGTERM') }
}

/** Whether the broker's health check reports a problem. A slow broker needs longer to notice it. */
async function reportsProblem(url: string): Promise<boolean> {
  const client = await connect(url)
  const deadline = performance.now() + reportMsMax
  try {
    while ((await client.admin().health()).status === 'ok') {
      if (performance.now() > deadline) return false
      await sleep(100)
    }
    return true
  } finally {
    await client.close()
  }
}

/** Milliseconds until the next ack, capped just above the limit. */
async function nextAck(load: CheckedLoad): Promise<number> {
  const before = load.acked
  const since = performance.now()
  while (load.acked === before && performance.now() - since <= recoveryMsMax) await sleep(20)
  return Math.round(performance.now() - since)
}

function resultOf(outcomes: Outcomes, seconds: number): SuiteResult {
  const all = outcomes.filter((each): each is [string, FaultReport] => !(each[1] instanceof Error))
  const sum = (of: (report: FaultReport) => number): number =>
    all.reduce((total, [, report]) => total + of(report), 0)
  const failed = outcomes.flatMap(([name, found]) =>
    found instanceof Error ? [`${name}: ${found.message}`] : [],
  )
  const wrong = all.flatMap(([name, report]) => [
    ...(violations(report) > 0 ? [`${name}: ${JSON.stringify(report)}`] : []),
    ...(report.acked === 0 ? [`${name}: nothing was acked`] : []),
    ...(report.reported < report.times
      ? [`${name}: health reported a problem in ${report.reported} of ${report.times} faults`]
      : []),
    ...(report.recoveryMs > recoveryMsMax ? [`${name}: no ack for ${report.recoveryMs} ms`] : []),
  ])
  const figures = all.flatMap(([name, { recoveryMs, longestGapMs }]) => [
    [`${name}: recoveryMs`, recoveryMs] as const,
    [`${name}: longestGapMs`, longestGapMs] as const,
  ])
  return {
    name: 'backend-faults',
    command: 'node dist/test/chaos/reliability/backend-faults.js',
    seconds,
    counts: {
      faults: sum(({ times }) => times),
      acked: sum(({ acked }) => acked),
      read: sum(({ read }) => read),
      wrong: sum(violations),
    },
    figures: Object.fromEntries(figures),
    passed: all.length > 0 && wrong.length + failed.length === 0,
    ...(wrong.length + failed.length === 0 ? {} : { notes: [...wrong, ...failed].join('; ') }),
  }
}

function isChosen(option: string, name: string): boolean {
  const at = process.argv.indexOf(`--${option}`)
  return at < 0 || process.argv[at + 1] === name
}

await suiteMain(import.meta.url, run)
