// Runs a series of raw-socket attacks against a broker with a 512 MB heap while another client works. Each attack must
// have its expected result, and the broker must survive, bound its memory and keep serving the other client.
//
// The memory baseline is taken after ordinary traffic (warm-up.ts), because any traffic grows a fresh process's caches,
// compiled code and young generation. Growth from the cold start is reported too. The long run checks the peak; the
// short run checks only the final value, so that CI does not depend on GC timing.
//
// Ping latency is corrected for the other client's scheduling delay (bystander.ts): on two cores it also competes with
// the attackers. The raw figures and the broker's event loop delay are reported too.
// Usage: node dist/test/chaos/reliability/hostile-frames.js [--short] [--seconds N] [--json] [--each]
// `--each` prints the cost of each attack to stderr.

import { join } from 'node:path'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { memoryOf } from '../acceptance/bounded.ts'
import { type Attack, attacks } from './attacks.ts'
import { type Ping, startBystander } from './bystander.ts'
import { type Suite, type SuiteResult, suiteMain } from './suite.ts'
import { warmUp } from './warm-up.ts'

/** Limit for a corrected ping. The short run only reports it, because other load on the machine affects it. */
const pingMsMax = 50
/** In the short run, attacks that take longer run once and the others twice. */
const repeatMsMax = 1000
/** Interval between memory samples. */
const sampleMs = 20

export interface AttackSuiteOptions {
  /** The suite's name. */
  readonly name: string
  readonly attacks: readonly Attack[]
  readonly rssGrowthMiBMax: number
  /** Absolute limit, regardless of the baseline. */
  readonly rssMiBMax: number
}

/** A suite of attacks on one broker. */
export function hostile(suite: AttackSuiteOptions): Suite {
  return ({ form, seconds = form === 'short' ? 0 : 120 }) =>
    withDirectory(async directory => {
      const broker = await startBrokerProcess({
        data: join(directory, 'data'),
        env: { NODE_OPTIONS: '--max-old-space-size=512' },
      })
      try {
        return await attack(broker, suite, form, seconds)
      } finally {
        if (broker.child.exitCode === null) await broker.kill('SIGKILL')
      }
    })
}

/** The RSS limit equals the heap limit. */
export const run = hostile({
  name: 'hostile-frames',
  attacks,
  rssGrowthMiBMax: 64,
  rssMiBMax: 512,
})

interface Cost {
  /** Runs with an unexpected result. */
  failed: number
  attempted: number
  /** Duration of the last run. */
  ms: number
  /** Peak memory growth during the attack. */
  riseMiB: number
  /** The broker's longest event loop delay; only with `--each`. */
  loopMs: number
}

async function attack(
  broker: BrokerProcess,
  { attacks: list, name, rssGrowthMiBMax, rssMiBMax }: AttackSuiteOptions,
  form: string,
  seconds: number,
): Promise<SuiteResult> {
  const started = performance.now()
  const port = Number(new URL(broker.url).port)
  const rss = (): Promise<number> =>
    memoryOf(broker.pid).then(
      ({ rssMb }) => rssMb,
      () => 0,
    )
  const atStart = await rss()
  await warmUp(broker.url)
  const before = await rss()
  const bystander = await startBystander(broker.url, broker.pid)
  const isEach = process.argv.includes('--each')
  await loopDelayMs(port)
  let peak = before
  let peakNow = before
  const sampler = setInterval(() => {
    void rss().then(now => {
      peakNow = Math.max(peakNow, now)
    })
  }, sampleMs)
  const costs = new Map<string, Cost>(
    list.map(each => [each.name, { failed: 0, attempted: 0, ms: 0, riseMiB: 0, loopMs: 0 }]),
  )
  let rounds = 0
  do {
    for (const each of list) {
      const cost = costs.get(each.name) as Cost
      if (form === 'short' && cost.ms > repeatMsMax) continue
      const from = await rss()
      peakNow = from
      bystander.name(each.name)
      const begun = performance.now()
      if (!(await each.run(port).catch(() => false))) cost.failed++
      cost.attempted++
      cost.ms = performance.now() - begun
      peakNow = Math.max(peakNow, await rss())
      cost.riseMiB = Math.max(cost.riseMiB, peakNow - from)
      peak = Math.max(peak, peakNow)
      if (isEach) cost.loopMs = Math.max(cost.loopMs, await loopDelayMs(port))
      if (broker.child.exitCode !== null || broker.child.signalCode !== null)
        throw new Error(`the broker died in: ${each.name}\n${broker.stderr()}`)
    }
    rounds++
  } while (rounds < 2 || performance.now() - started < seconds * 1000)
  clearInterval(sampler)
  const after = await rss()
  const loopMs = Math.max(await loopDelayMs(port), ...[...costs.values()].map(each => each.loopMs))
  const report = await bystander.stop()
  const { ping, pingCorrected, produce, refused } = report
  const exitCode = await broker.kill('SIGTERM')
  if (isEach) printCosts(costs, report.longest)
  const rssGrowthMiB = Math.round(peak - before)
  const judgedMiB = form === 'short' ? Math.round(after - before) : rssGrowthMiB
  const failed = [...costs].filter(([, cost]) => cost.failed > 0)
  const isSlow = pingCorrected.maxMs > pingMsMax
  const failures = [
    ...failed.map(([attackName, cost]) => `${attackName}: ${cost.failed} unexpected results`),
    ...(judgedMiB > rssGrowthMiBMax ? [`memory grew by ${judgedMiB} MiB`] : []),
    ...(peak > rssMiBMax ? [`memory rose to ${Math.round(peak)} MiB`] : []),
    ...(refused > 0 ? [`${refused} requests of the other client failed`] : []),
    ...(exitCode === 0 ? [] : [`the broker exited with ${exitCode}`]),
  ]
  const said = [
    ...failures,
    ...(isSlow ? [`a ping of the other client took ${pingCorrected.maxMs} ms`] : []),
  ]
  return {
    name,
    command: `node dist/test/chaos/reliability/${name}.js${form === 'short' ? ' --short' : ''}`,
    seconds: Math.round((performance.now() - started) / 1000),
    counts: {
      attacks: list.length,
      rounds,
      attempted: [...costs.values()].reduce((sum, cost) => sum + cost.attempted, 0),
      failed: failed.reduce((sum, [, cost]) => sum + cost.failed, 0),
      othersPings: ping.requests,
      othersProduces: produce.requests,
      othersRefused: refused,
    },
    figures: {
      rssGrowthMiB,
      rssGrowthFromColdMiB: Math.round(peak - atStart),
      rssColdMiB: Math.round(atStart),
      rssBeforeMiB: Math.round(before),
      rssPeakMiB: Math.round(peak),
      rssAfterMiB: Math.round(after),
      pingP50Ms: ping.p50Ms,
      pingP99Ms: ping.p99Ms,
      pingMaxMs: ping.maxMs,
      pingCorrectedP99Ms: pingCorrected.p99Ms,
      pingCorrectedMaxMs: pingCorrected.maxMs,
      brokerLoopDelayMaxMs: loopMs,
      othersTimerLateMaxMs: report.timerLateMaxMs,
      produceP99Ms: produce.p99Ms,
      produceMaxMs: produce.maxMs,
    },
    passed: failures.length === 0 && (form === 'short' || !isSlow),
    ...(said.length === 0 ? {} : { notes: said.join('; ') }),
  }
}

/** The broker's longest event loop delay since the previous scrape, which resets the metric. */
async function loopDelayMs(port: number): Promise<number> {
  const metrics = await (await fetch(`http://localhost:${port}/metrics`)).text()
  const seconds = /^nodejs_eventloop_lag_max_seconds (\S+)$/m.exec(metrics)?.[1]
  // The metric includes the interval of its own timer.
  return Number(Math.max(0, Number(seconds) * 1000 - loopTickMs).toFixed(2))
}

const loopTickMs = 10

function printCosts(costs: ReadonlyMap<string, Cost>, pings: Readonly<Record<string, Ping>>): void {
  const none: Ping = { rawMs: 0, ownLateMs: 0, correctedMs: 0, brokerHeldMs: 0 }
  const worst = [...costs]
    .map(([attackName, cost]) => ({ attackName, cost, ping: pings[attackName] ?? none }))
    .toSorted((a, b) => b.ping.correctedMs - a.ping.correctedMs)
  for (const { attackName, cost, ping } of worst) {
    const { rawMs, ownLateMs, correctedMs, brokerHeldMs } = ping
    const words = [
      `ping ${correctedMs.toFixed(1)} ms (raw ${rawMs.toFixed(1)}, own timer ${ownLateMs.toFixed(1)}`,
      ` late, broker without a core ${brokerHeldMs.toFixed(1)}), its event loop ${cost.loopMs} ms,`,
      ` memory +${cost.riseMiB.toFixed(0)} MiB, failed ${cost.failed}: ${attackName}\n`,
    ]
    process.stderr.write(words.join(''))
  }
}

await suiteMain(import.meta.url, run)
