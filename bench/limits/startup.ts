// CPU time and memory of short-lived processes, and of a broker's start.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { nodeEnv, nodeFlags } from '../../broker/cli/start/node-flags.ts'
import { programOf, startBroker } from '../brokers.ts'
import { type BaselineRow, baselineText, resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext } from '../context.ts'
import { launchBroker } from '../launch/broker.ts'
import { cpuMsOf, residentBytesOf } from '../process-usage.ts'
import { scriptOf } from '../processes.ts'
import { blocks, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  /** A revision or a built checkout to compare with. */
  readonly baseline: string
}

interface Sample {
  readonly cpuMs: number
  readonly elapsedMs: number
  readonly peakMegabytes: number
}

interface Row {
  readonly label: string
  readonly now: readonly Sample[]
  readonly baseline: readonly Sample[]
}

type Measure = (checkout: string) => Promise<Sample>

/** With extra certificates, each start of Node would parse all root certificates. */
const cleanEnv = { NODE_EXTRA_CA_CERTS: '' }

/** `maxRSS` would include the size of the parent at the fork. */
const reporterCode = `process.on('exit', () => {
  const { readFileSync, writeSync } = require('node:fs')
  const peakKiB = parseInt(readFileSync('/proc/self/status', 'utf8').split('VmHWM:')[1])
  writeSync(1, JSON.stringify({ ...process.resourceUsage(), peakKiB }))
})`

export const startup = scenario<Params, readonly Row[]>({
  name: 'limits-startup',
  group: 'limits',
  title: 'Starting a process',
  params: {
    tiny: { rounds: 1, baseline: '' },
    short: { rounds: 5, baseline: '' },
    full: { rounds: 15, baseline: '' },
  },
  seconds: p => (p.rounds + 1) * (p.baseline === '' ? 3 : 9),
  run: async (p, context) => {
    const other = resolveBaseline(p.baseline, context)
    const checkouts = [scriptOf('../..'), ...(other === undefined ? [] : [other])]
    const { url } = await startBroker(context, { loglet: 'memory', gauges: false })
    const rows: Row[] = []
    for (const [label, measure] of Object.entries(createCases(context, url))) {
      // Fills the page cache and the launcher's compile cache.
      for (const checkout of checkouts) await measure(checkout)
      const [now = [], baseline = []] = await alternate(context, p.rounds, checkouts, measure)
      rows.push({ label, now, baseline })
    }
    return rows
  },
  section,
})

function createCases(context: BenchContext, url: string): Readonly<Record<string, Measure>> {
  const reporter = join(context.directory('startup'), 'report.cjs')
  writeFileSync(reporter, reporterCode)
  const script =
    (code: string): Measure =>
    checkout =>
      measureNode(checkout, ['-r', reporter, '--input-type=module', '-e', code])
  const send = (address: string): string => `import { connect } from 'logloom/client'
    const client = await connect(${address})
    await client.producer().send('t', { value: 1 })
    await client.close()`
  return {
    'Node alone': script(''),
    'test file': script(`import { startBroker } from 'logloom'
      const broker = await startBroker({ loglet: 'memory', port: 0 })
      ${send('broker.url')}
      await broker.close()`),
    'SDK script': script(send(`'${url}'`)),
    '`logloom topic list`': checkout => {
      const command = [programOf(checkout), 'topic', 'list', '--url', url]
      return measureNode(checkout, [...nodeFlags, '-r', reporter, ...command], nodeEnv)
    },
    '`logloom start`': checkout => measureStart(checkout, context.directory('broker')),
  }
}

/** The process must print its resource usage last. */
async function measureNode(
  cwd: string,
  args: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<Sample> {
  const env = { ...process.env, ...cleanEnv, ...variables }
  const startedAt = performance.now()
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, env })
  const usage = JSON.parse(stdout.slice(stdout.lastIndexOf('{'))) as NodeJS.ResourceUsage & {
    peakKiB: number
  }
  return {
    cpuMs: (usage.userCPUTime + usage.systemCPUTime) / 1000,
    elapsedMs: performance.now() - startedAt,
    peakMegabytes: (usage.peakKiB * 1024) / 1e6,
  }
}

async function measureStart(checkout: string, data: string): Promise<Sample> {
  const startedAt = performance.now()
  const broker = await launchBroker({
    cli: programOf(checkout),
    data,
    env: { ...cleanEnv, ...nodeEnv },
  })
  const sample = {
    cpuMs: cpuMsOf(broker.pid),
    elapsedMs: performance.now() - startedAt,
    peakMegabytes: residentBytesOf(broker.pid).peak / 1e6,
  }
  await broker.stop('SIGTERM')
  return sample
}

function section(rows: readonly Row[], p: Params): Section {
  const figures = ['cpuMs', 'elapsedMs', 'peakMegabytes'] as const
  const compare = (figure: keyof Sample, unit: string): readonly BaselineRow[] =>
    rows.slice(1).map(({ label, now, baseline }) => ({
      label: `${label}, ${unit}`,
      now: now.map(sample => sample[figure]),
      baseline: baseline.map(sample => sample[figure]),
    }))
  return {
    body: blocks(
      `The SDK script imports the package, sends one record and exits. The test file also starts and closes a broker in
      memory, without a test runner. \`logloom start\` is measured until it is ready, with an empty data directory. CPU
      is that of the measured process, and memory is its peak resident size.`,
      table(
        ['process', 'CPU ms', 'elapsed ms', 'memory, MB'],
        rows.map(({ label, now }) => [
          label,
          ...figures.map(figure => spread(spreadOf(now.map(sample => sample[figure])))),
        ]),
      ),
      baselineText(p.baseline, 'process', [
        ...compare('cpuMs', 'CPU ms'),
        ...compare('peakMegabytes', 'MB'),
      ]),
    ),
  }
}
