// Implements `logloom log try`: checks the spec, asks for confirmation if needed, runs the trial and reports it.
//
// Nothing is written to stdout before the log is switched back, so a closed stdout cannot leave it on the tried spec.

import type { Admin, LoadPoint, SwitchCheck } from '../../../client/index.ts'
import { type ErrorCode, LogloomError } from '../../../wire/errors.ts'
import { settleSeconds } from '../../../wire/load-history.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { withBroker } from '../base/broker-client.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr, writeResult } from '../base/output.ts'
import { printable } from '../base/printable.ts'
import { progressLine } from '../base/progress.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { formatComparison } from '../bench/comparison-table.ts'
import { confirmDurability } from '../bench/confirm-durability.ts'
import { SwitchSession } from '../bench/switch-session.ts'
import { supersededError, type Trial, type TrialOptions, trySpec } from '../bench/trial.ts'

export interface TryOptions extends GlobalOptions {
  readonly seconds: number
  readonly keep?: boolean
  readonly yes?: boolean
  /** The options that another command needs to reach the same broker. */
  readonly addressFlags: readonly string[]
}

/** After this many seconds without a write, the user is told that there is no load. */
const idleSecondsMax = 3
const redrawIntervalMs = 200

export function logTry(spec: string, o: TryOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const admin = client.admin()
    const session = await SwitchSession.start(admin)
    const check = await checkTrial(admin, spec, o)
    await confirmDurability(check, o)
    const command = (...words: readonly string[]): string =>
      shellCommand(['logloom', 'log', ...words, ...o.addressFlags])
    const undo = command('switch', check.from)
    const stop = new AbortController()
    const release = onInterrupt(signal => {
      process.exitCode = exitCodes.stoppedBy[signal]
      stop.abort()
    })
    const progress = showProgress(check, undo, o)
    try {
      const options = { ...o, ...progress, session, signal: stop.signal }
      const trial = await trySpec(admin, spec, options).finally(progress.end)
      const { outcome, openSpec, pauseMs, comparison = null } = trial
      const result = { ...check, outcome, openSpec, pauseMs, comparison, undo }
      await writeResult(o.format, result, formatTrial(trial, check, undo))
      if (outcome === 'superseded') throw supersededError(openSpec)
      if (trial.isRejectingWrites) throw rejectingError(spec)
    } finally {
      release()
    }
  })
}

/** Fails at once for what would otherwise fail at the switch, or at the switch back. */
async function checkTrial(admin: Admin, spec: string, { keep }: TryOptions): Promise<SwitchCheck> {
  const check = await admin.checkSwitch(spec)
  if (keep === true) return check
  await admin.checkSwitch(check.from).catch((error: unknown) => {
    if (!(error instanceof LogloomError)) throw error
    const message = `the log could not be switched back to ${check.from}: ${error.message}`
    throw new LogloomError(
      error.code as ErrorCode,
      message,
      {},
      { hint: 'pass --keep to switch anyway' },
    )
  })
  return check
}

/** Reports the phases on stderr, with a progress line on a terminal. */
function showProgress(
  { from, to }: SwitchCheck,
  undo: string,
  o: TryOptions,
): Pick<TrialOptions, 'onPhase' | 'onPoint'> & { readonly end: () => void } {
  const total = o.seconds + settleSeconds
  let timer: ReturnType<typeof setInterval> | undefined
  let latest: LoadPoint | undefined
  let idleSeconds: number | undefined = 0
  const end = (): void => {
    clearInterval(timer)
    progressLine(o).end()
  }
  const say = (text: string): void => {
    if (o.format === 'table') printStderr(`${printable(text)}\n`)
  }
  const measure = (spec: string): void => {
    say(`measuring ${spec} for ${o.seconds} s`)
    const line = progressLine(o)
    const startedMs = performance.now()
    timer = setInterval(() => {
      const done = Math.min(total, Math.round((performance.now() - startedMs) / 1000))
      line.show(`${latest?.records ?? 0} records/s`, { done, total, unit: 's' })
    }, redrawIntervalMs)
  }
  return {
    end,
    onPhase: phase => {
      end()
      if (phase === 'before') measure(from)
      else if (phase === 'after') measure(to)
      else if (phase === 'restoring') say(`switching back to ${from}`)
      else if (o.format === 'table') say(`switching to ${to}; to switch back by hand: ${undo}`)
      else warn(`switching to ${to}; to switch back by hand: ${undo}`, o.format)
    },
    onPoint: point => {
      latest = point
      idleSeconds = idleSeconds === undefined || point.records > 0 ? undefined : idleSeconds + 1
      if (idleSeconds === idleSecondsMax)
        warn('there is no load so far; `logloom bench produce` generates one', o.format)
    },
  }
}

function formatTrial(trial: Trial, { afterwards }: SwitchCheck, undo: string): string {
  const { outcome, openSpec, index, comparison } = trial
  const lost = index === undefined ? '' : 'no verdict: the broker does not list the switch\n'
  const state = {
    unchanged: `the log was not switched, and is still on ${openSpec}`,
    kept: `the log stays on ${openSpec}; to switch back: ${undo}`,
    restored: `the log is back on ${openSpec}; the trial began at segment ${index}\n${afterwards}`,
    superseded:
      index === undefined
        ? `the trial did not switch the log, which is now on ${openSpec}`
        : `the log is on ${openSpec}; to restore the original spec: ${undo}`,
  }[outcome]
  return `${comparison === undefined ? lost : formatComparison(comparison)}${printable(state)}\n`
}

function rejectingError(spec: string): LogloomError {
  const message = `the trial ended early, because all writes failed on ${spec}`
  const hint = 'check the errors of the producers; a memory loglet is full at memoryLogletBytesMax'
  return new LogloomError('LOG_UNAVAILABLE', message, {}, { hint })
}
