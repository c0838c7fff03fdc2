// Implements `logloom demo`: a temporary broker under load, whose log is switched step by step.
//
// Guarantees: all figures are the broker's own measurements, the same that the console shows. Retention bounds memory
// and disk use. The data directory is deleted on exit, also after a signal. The exit code is 1 if a client saw an error
// or if a record was lost, duplicated or reordered.

import { accessSync, constants, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Admin, connect } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { settleSeconds } from '../../../wire/load-history.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { resolveSettings } from '../../config/settings.ts'
import { createLogger } from '../../host/logger.ts'
import { type RunningBroker, startBroker } from '../../index.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { type Format, writeResult } from '../base/output.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { formatComparison } from '../bench/comparison-table.ts'
import { trySpec } from '../bench/trial.ts'
import { LoadProcess } from './load-process.ts'
import { producerCount } from './order-load.ts'
import { initialSpec, steps, verdictOf } from './steps.ts'
import { createTopics, storageSettings } from './storage.ts'

export interface DemoOptions {
  /** Milliseconds. */
  readonly for: number
  /** Milliseconds. */
  readonly linger: number
  readonly repeat?: true
  readonly port?: number
  readonly host: string
  readonly insecurePublic?: true
  readonly allowedHosts?: string
}

interface DemoContext {
  readonly options: DemoOptions
  readonly format: Format
  readonly admin: Admin
  readonly load: LoadProcess
  /** Aborts when the demo should stop. */
  readonly signal: AbortSignal
}

/** Keeps JIT compilation out of the baseline, where it would inflate the first gain. */
const warmUpMsMax = 3000
/** The file system type of Linux's tmpfs, from statfs(2). */
const tmpfsMagic = 0x01021994

/** Runs the demo until it ends or is stopped. @throws PORT_IN_USE, INSECURE_PUBLIC_BIND, INVALID_CONFIG */
export async function demo(options: DemoOptions, format: Format): Promise<void> {
  const stop = new AbortController()
  onInterrupt(() => stop.abort())
  const data = temporaryDirectory(format)
  const broker = await startDemoBroker(options, data, format)
  const cleanups = [() => broker.close()]
  try {
    const client = await connect(broker.url, { clientId: 'demo' })
    cleanups.push(() => client.close())
    const admin = client.admin()
    await createTopics(admin)
    const load = await LoadProcess.start(broker.url)
    cleanups.push(() => load.close())
    await announce(broker, format)
    const signal = AbortSignal.any([stop.signal, load.exited])
    const context = { options, format, admin, load, signal }
    await walkThrough(context).catch((error: unknown) => {
      if (!signal.aborted) throw error
    })
    await verify(context)
  } finally {
    for (const close of cleanups.reverse()) await close()
  }
}

async function walkThrough(context: DemoContext): Promise<void> {
  const { options, format, signal } = context
  const warmUpMs = Math.min(options.for, warmUpMsMax)
  await sleep(warmUpMs + options.for + settleSeconds * 1000, undefined, { signal })
  await runSteps(context)
  while (options.repeat) {
    await verify(context)
    await runSteps(context)
  }
  if (options.linger === 0) return
  await verify(context)
  await writeResult(
    format,
    { event: 'lingering', ms: options.linger },
    `\nThe load continues for ${formatDuration(options.linger)}. ` +
      'Try your own switches in the console, or stop with Ctrl-C.\n',
  )
  await sleep(options.linger, undefined, { signal })
}

async function runSteps({ options, format, admin, signal }: DemoContext): Promise<void> {
  const trial = { seconds: Math.ceil(options.for / 1000), keep: true, baseline: false, signal }
  for (const [i, { spec, expected, tradeoff }] of steps.entries()) {
    await writeResult(
      format,
      { event: 'switching', spec, tradeoff },
      `\nStep ${i + 1} of ${steps.length}: switch to ${spec}\n${tradeoff}\n\n`,
    )
    const { comparison, pauseMs, outcome, openSpec } = await trySpec(admin, spec, trial)
    signal.throwIfAborted()
    if (outcome === 'superseded' || comparison === undefined) {
      await writeResult(
        format,
        { event: 'superseded', spec: openSpec },
        `Another client switched the log to ${openSpec}. The demo continues once that is measured.\n`,
      )
      await sleep(options.for + settleSeconds * 1000, undefined, { signal })
      continue
    }
    const { before, after } = comparison
    const verdict = verdictOf(expected, before.recordsPerSecond, after.recordsPerSecond)
    await writeResult(
      format,
      { event: 'measured', ...comparison, pauseMs, verdict },
      `${formatComparison(comparison)}\nThe switch paused writes for ${pauseMs} ms.\n${verdict}\n`,
    )
  }
}

async function verify({ load, format }: DemoContext): Promise<void> {
  const report = await load.verify()
  const { acked, lost, duplicated, reordered, errors } = report
  if (lost + duplicated + reordered + errors > 0) process.exitCode = exitCodes.error
  await writeResult(
    format,
    { event: 'verified', ...report },
    `\nVerified ${acked} acked records: ${lost} lost, ${duplicated} duplicated, ${reordered} reordered, ` +
      `${errors} client errors.\n`,
  )
}

function announce({ url: boundUrl, data }: RunningBroker, format: Format): Promise<void> {
  // Browsers do not open a wildcard address.
  const url = boundUrl.replace(/0\.0\.0\.0|\[::\]/, 'localhost')
  const consoleUrl = `${url.replace('ws:', 'http:')}/console/#/log`
  return writeResult(
    format,
    { event: 'ready', url, console: consoleUrl, data },
    `Console  ${consoleUrl}
Broker   ${url}, with temporary data in ${data}
Load     ${producerCount} producers that wait for each ack, and a consumer that verifies their records

Measuring the baseline on ${initialSpec}, where each ack waits for an fsync. Ctrl-C stops the demo.
`,
  )
}

async function startDemoBroker(
  options: DemoOptions,
  data: string,
  format: Format,
): Promise<RunningBroker> {
  const { port, host, insecurePublic, allowedHosts } = options
  const settings = {
    ...resolveSettings({ flags: { port, host, insecurePublic, allowedHosts } }),
    ...storageSettings,
    data,
    loglet: initialSpec,
    // For the Grafana dashboards.
    metricsPerPartition: true,
    logger: createLogger('warn'),
  }
  try {
    return await startBroker(settings)
  } catch (error) {
    const isInUse = error instanceof LogloomError && error.code === 'PORT_IN_USE'
    if (!isInUse || port !== undefined) throw error
    warn(`${error.message}; using a free port`, format)
    return startBroker({ ...settings, port: 0 })
  }
}

/** Creates a directory that is deleted on exit. It avoids tmpfs, where an fsync costs nothing. */
function temporaryDirectory(format: Format): string {
  const isInMemory = (path: string): boolean => statfsSync(path).type === tmpfsMagic
  const parent = isInMemory(tmpdir()) && isWritable('/var/tmp') ? '/var/tmp' : tmpdir()
  if (isInMemory(parent))
    warn(
      `${parent} is in memory, so fsyncs cost nothing; set TMPDIR to a directory on a disk`,
      format,
    )
  const path = mkdtempSync(join(parent, 'logloom-demo-'))
  process.on('exit', () => rmSync(path, { recursive: true, force: true, maxRetries: 3 }))
  return path
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}
