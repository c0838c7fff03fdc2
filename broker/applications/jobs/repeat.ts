// Computes when a repeating job runs next. It runs outside apply, because time zone data differs between nodes.

import { Cron, CronDate, CronPattern } from 'croner'
import { LogloomError } from '../../../wire/errors.ts'
import { optStr, optUint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { type JobRepeat, jobLimits } from '../../../wire/jobs.ts'

/** As in Vixie cron, `30 2,14 * * *` also runs once on the day that the clocks change. */
const fixedTimeRule = 'no-wildcard'
const dayMs = 86_400_000
const cronLengthMax = 200
/** Second, minute, hour, day, month, weekday and year. */
const fieldMaxima = [59, 59, 23, 31, 12, 7, 9999]
const cronHint =
  "use minute, hour, day, month and weekday, such as '0 9 * * 1'; seconds may come first"

/** The first run after `after`, or undefined if there is none. An interval is counted from `startAt`. */
export function nextRun(repeat: JobRepeat, after: number, startAt = after): number | undefined {
  if ('everyMs' in repeat) {
    const { everyMs } = repeat
    return startAt + (Math.floor((after - startAt) / everyMs) + 1) * everyMs
  }
  const { cron, timeZone = 'UTC' } = repeat
  // Without a function, it starts no timer.
  const next = new Cron(cron, { timezone: timeZone, fixedTimeRule }).nextRun(new Date(after))
  const skipped = timeZone === 'UTC' ? undefined : findSkippedRun(cron, timeZone, after)
  return skipped ?? next?.getTime()
}

/**
 * Croner skips a fixed time in a gap that ends at midnight, as in America/Nuuk.
 * @returns the end of that gap, if the next local time of the expression is in one
 */
function findSkippedRun(cron: string, timeZone: string, after: number): number | undefined {
  if (!new CronPattern(cron, undefined, { fixedTimeRule }).isFixedTime) return undefined
  const toLocal = (time: number): number => {
    const { year, month, day, hour, minute, second } = new CronDate(new Date(time), timeZone)
    return Date.UTC(year, month, day, hour, minute, second)
  }
  const local = new Cron(cron, { utcOffset: 0 }).nextRun(new Date(toLocal(after)))?.getTime()
  if (local === undefined) return undefined
  const midnight = (Math.floor(local / dayMs) + 1) * dayMs
  const laterOffsetMs = toLocal(midnight + dayMs) - (midnight + dayMs)
  const change = midnight - laterOffsetMs
  return toLocal(change - 1000) < local && toLocal(change) === midnight ? change : undefined
}

/** @throws INVALID_REQUEST */
export function parseRepeat(frame: Frame, isExclusive: boolean): JobRepeat {
  return isExclusive ? { ...parseTimes(frame), overlap: false } : parseTimes(frame)
}

function parseTimes(frame: Frame): JobRepeat {
  const cron = optStr(frame, 'cron')
  const timeZone = optStr(frame, 'timeZone')
  const everyMs = optUint(frame, 'everyMs')
  if (everyMs !== undefined && (cron ?? timeZone) === undefined) {
    const { repeatEveryMsMin: min, jobDelayMsMax: max } = jobLimits
    if (everyMs >= min && everyMs <= max) return { everyMs }
    throw invalidRepeat('everyMs', `everyMs is ${everyMs}`, `use ${min} to ${max}`)
  }
  if (cron === undefined || everyMs !== undefined)
    throw invalidRepeat(
      'cron',
      'a repeating job needs either cron or everyMs',
      'timeZone applies only to cron',
    )
  const expanded = cron.length > cronLengthMax ? cron : expandSteps(cron)
  // Croner would take a text with a colon for the date of a single run.
  if (expanded.length > cronLengthMax || cron.includes(':'))
    throw invalidCron(cron, 'it is not an expression')
  return timeZone === undefined ? { cron: expanded } : { cron: expanded, timeZone }
}

/** Rewrites `5/15` as `5-59/15`. Brokers of any release can evaluate that form, so it is the one that is stored. */
function expandSteps(cron: string): string {
  let index = cron.trim().split(/\s+/).length === 5 ? 0 : -1
  return cron.replace(/\S+/g, field => {
    const max = fieldMaxima[++index]
    // A wildcard in the time of day keeps `0/5` an interval when the clocks change.
    return field.replace(/(?<=^|,)(\d+|[a-z]{3})(?=\/)/gi, start =>
      index < 3 && Number(start) === 0 ? '*' : `${start}-${max}`,
    )
  })
}

/** Like {@link nextRun}, for a client's input. @throws INVALID_REQUEST */
export function firstRun(repeat: JobRepeat, now: number): number {
  if ('everyMs' in repeat) return now + repeat.everyMs
  const first = checkedNextRun(repeat, now)
  if (first !== undefined && first - now <= jobLimits.jobDelayMsMax) return first
  throw invalidCron(repeat.cron, 'it matches no date in the next hundred years')
}

/** {@link nextRun} for an expression and a time zone that may be invalid. @throws INVALID_REQUEST */
export function checkedNextRun(repeat: JobRepeat, after: number): number | undefined {
  if ('everyMs' in repeat) return nextRun(repeat, after)
  const { cron, timeZone = 'UTC' } = repeat
  try {
    new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions()
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    const shown = JSON.stringify(timeZone.slice(0, 60))
    throw invalidRepeat(
      'timeZone',
      `unknown time zone ${shown}`,
      "use an IANA name, such as 'Europe/Berlin'",
    )
  }
  try {
    return nextRun(repeat, after)
  } catch (error) {
    throw invalidCron(cron, (error as Error).message.replace('CronPattern: ', ''))
  }
}

function invalidCron(cron: string, reason: string): LogloomError {
  const shown = JSON.stringify(cron.slice(0, cronLengthMax))
  return invalidRepeat('cron', `invalid cron expression ${shown}: ${reason}`, cronHint)
}

function invalidRepeat(field: string, message: string, hint: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', message, { field }, { hint })
}
