// Implements `logloom demo`: a temporary cluster under load, whose log is switched and one of whose nodes is killed.
//
// Guarantees: throughput and latency are the brokers' own measurements, the same that the console shows. Retention
// bounds disk use. The data is deleted on exit, also after a signal. The exit code is 1 if a client saw an error or if
// a record was lost, duplicated or reordered.

import { accessSync, constants, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../client/index.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { resolveSettings } from '../../applications/settings.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { type Format, writeResult, writeText } from '../base/output.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { DemoCluster, initialSpec, type ListenerOptions } from './demo-cluster.ts'
import { DemoProcess } from './demo-process.ts'
import type { LoadRequest } from './load-main.ts'
import type { LoadReport } from './order-load.ts'
import { runSteps, type StepContext, switchBack } from './steps.ts'
import { emulation, formatSummary } from './summary.ts'

export interface DemoOptions extends ListenerOptions {
  /** Milliseconds. */
  readonly for: number
  /** Milliseconds. */
  readonly linger: number
  readonly repeat?: true
}

const defaultPort = resolveSettings().port
/** The file system type of Linux's tmpfs, from statfs(2). */
const tmpfsMagic = 0x01021994

/** Runs the demo until it ends or is stopped. @throws PORT_IN_USE, INSECURE_PUBLIC_BIND, INVALID_CONFIG */
export async function demo(options: DemoOptions, format: Format): Promise<void> {
  const stop = new AbortController()
  onInterrupt(() => stop.abort())
  const data = temporaryDirectory(format)
  if (format !== 'json') await writeText('Starting three nodes…\n\n')
  const cluster = new DemoCluster()
  const loadMain = new URL('./load-main.js', import.meta.url)
  const load = new DemoProcess<LoadRequest, LoadReport>('load process', loadMain)
  const cleanups = [() => cluster.close(), () => load.kill()]
  try {
    // Clients and browsers do not connect to a wildcard address.
    const urls = (await cluster.start(data, options)).map(url =>
      url.replace(/0\.0\.0\.0|\[::\]/, 'localhost'),
    )
    const { port } = new URL(urls[0] ?? '')
    if (options.port === undefined && Number(port) !== defaultPort)
      warn(`port ${defaultPort} is in use; pass --url ${urls[0]} to reach the demo`, format)
    const client = await connect(urls.slice(0, 1), { clientId: 'demo' })
    cleanups.push(() => client.close())
    await load.call({ start: urls })
    await announce(urls, data, format)
    const signal = AbortSignal.any([stop.signal, load.crashed, cluster.crashed])
    const context: StepContext = {
      format,
      phaseMs: options.for,
      cluster,
      admin: client.admin(),
      verifyLoad: extra => load.call({ extra }),
      findings: {},
      signal,
    }
    await walkThrough(context, options).catch((error: unknown) => {
      if (!signal.aborted) throw error
    })
    cluster.crashed.throwIfAborted()
    await summarize(context)
  } finally {
    for (const close of cleanups.reverse()) await close()
  }
}

async function walkThrough(context: StepContext, options: DemoOptions): Promise<void> {
  const { linger } = options
  await runSteps(context)
  while (options.repeat) {
    await summarize(context)
    await switchBack(context)
    await runSteps(context)
  }
  if (linger === 0) return
  await summarize(context)
  await writeResult(
    context.format,
    { event: 'lingering', ms: linger },
    `\nThe load continues for ${formatDuration(linger)}. Try your own switches in the console, or stop with Ctrl-C.\n`,
  )
  await sleep(linger, undefined, { signal: context.signal })
}

async function summarize({ verifyLoad, findings, format }: StepContext): Promise<void> {
  const report = await verifyLoad()
  const { acked, lost, duplicated, reordered, errors, unread, expired, redelivered } = report
  if (lost + duplicated + reordered + errors > 0) process.exitCode = exitCodes.error
  await writeResult(
    format,
    { event: 'verified', acked, lost, duplicated, reordered, errors, unread, expired, redelivered },
    formatSummary(findings, report),
  )
}

function announce(urls: readonly string[], data: string, format: Format): Promise<void> {
  const [url = ''] = urls
  const consoleUrl = `${url.replace('ws:', 'http:')}/console/#/log`
  return writeResult(
    format,
    { event: 'ready', url, urls, console: consoleUrl, data },
    `Console   ${consoleUrl}
Cluster   ${urls.join(',')}, with temporary data in ${data}
Emulated  ${emulation}
Load      A producer on each node writes as fast as it can, and a consumer verifies the records.

Measuring the baseline on ${initialSpec}, which uses one disk of each node. Ctrl-C stops the demo.
`,
  )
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
