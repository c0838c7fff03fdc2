// `logloom health`: checks a broker over plain HTTP, as a load balancer would. Exits with 10 if it is unhealthy.

import type { Command } from 'commander'
import { exitCodes } from '../base/exit-codes.ts'
import { duration, examples, type GlobalOptions } from '../base/options.ts'
import { writeJson, writeText } from '../base/output.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { formatFields, formatTable } from '../base/table.ts'
import type { HealthBody, HealthReport } from './health.ts'
import { formatLogDirs } from './log-dir-table.ts'

interface HealthOptions {
  /** In ms. */
  readonly wait: number
  readonly serving?: true
}

export function addHealthCommand(program: Command): void {
  program
    .command('health')
    .description('check broker health; exits with 10 unless it is ok')
    .option(
      '--wait <seconds>',
      'retry until healthy, for at most this long: 30, 30s, 5m',
      duration('s', 0),
      0,
    )
    .option('--serving', 'treat a degraded broker as healthy')
    .addHelpText(
      'after',
      `
Statuses: ok, degraded (serving, but needs attention), unavailable (rejects
writes or cannot determine the log tail), unreachable. With several addresses in
--url, each broker is reported and the worst status determines the exit code.
Each finding's code has a runbook in docs/reference/health.md.
${examples(
  'logloom health',
  'logloom health --wait 30 --serving && ./start-consumers',
  'logloom health --url ws://10.0.0.1:5640,ws://10.0.0.2:5640,ws://10.0.0.3:5640',
)}`,
    )
    .action((_, command: Command) => health(command.optsWithGlobals()))
}

/** True for `health --wait`, which also waits for files that do not exist yet. */
export function isWaitingForHealth(command: Command): boolean {
  return command.name() === 'health' && command.opts<HealthOptions>().wait > 0
}

async function health(o: HealthOptions & GlobalOptions): Promise<void> {
  const { waitForHealth } = await import('./health.ts')
  const stopping = new AbortController()
  let stoppedBy: NodeJS.Signals | undefined
  const removeHandler = onStopSignal(signal => {
    stoppedBy = signal
    stopping.abort(new Error(`stopped by ${signal}`))
  })
  const reports = await waitForHealth({
    url: o.url,
    waitMs: o.wait,
    serving: o.serving === true,
    signal: stopping.signal,
  })
  removeHandler()
  if (stoppedBy !== undefined) process.exitCode = exitCodes.stoppedBy[stoppedBy] ?? exitCodes.error
  else if (reports.some(({ isHealthy }) => !isHealthy)) process.exitCode = exitCodes.unhealthy
  if (o.format === 'json')
    for (const { url, body } of reports)
      await writeJson(reports.length > 1 ? { url, ...body } : body)
  else
    await writeText(
      reports.length > 1 ? formatReports(reports) : formatReport(reports[0] as HealthReport),
    )
}

function formatReport({ body }: HealthReport): string {
  const { status, version, tail, applied, loglet, problems } = body
  const codes = formatCodes(body)
  const fields = formatFields({
    STATUS: status,
    VERSION: version ?? null,
    TAIL: tail ?? null,
    APPLIED: applied ?? null,
    LOGLET: loglet ?? null,
    PROBLEMS: problems.join('; ') || null,
    ...(codes !== null && { CODES: codes }),
  })
  return fields + formatLogDirs(body.logDirs)
}

function formatReports(reports: readonly HealthReport[]): string {
  const hasCodes = reports.some(({ body }) => formatCodes(body) !== null)
  const rows = reports.map(({ url, body }) => [
    url,
    body.status,
    body.version ?? null,
    body.tail ?? null,
    body.applied ?? null,
    body.problems.join('; ') || null,
    ...(hasCodes ? [formatCodes(body)] : []),
  ])
  const headers = ['URL', 'STATUS', 'VERSION', 'TAIL', 'APPLIED', 'PROBLEMS']
  return formatTable(hasCodes ? [...headers, 'CODES'] : headers, rows)
}

function formatCodes({ findings = [] }: HealthBody): string | null {
  return [...new Set(findings.map(({ code }) => code))].join(',') || null
}
