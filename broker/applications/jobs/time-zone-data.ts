// Reports cron schedules that are computed with outdated time zone data. Node has that data built in, so a version
// that is no longer maintained misses later changes to a zone's rules, and a job runs at the wrong hour.

import type { JobRepeat } from '../../../wire/jobs.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'

/** The newest release of the IANA database that is known to change future times. */
const currentVersion = '2026c'

export class TimeZoneCheck {
  /** Empty until a schedule has used outdated data. */
  findings: readonly Finding[] = []
  private readonly logger: BrokerLogger
  private readonly version: string

  constructor(logger: BrokerLogger, version: string = process.versions['tz'] ?? currentVersion) {
    this.logger = logger
    this.version = version
  }

  /** Warns once. Data from before the previous year is outdated too, whatever this build knows. */
  check(repeat: JobRepeat, nowMs: number): void {
    if (this.findings.length > 0 || 'everyMs' in repeat) return
    const { timeZone = 'UTC' } = repeat
    const previousYear = String(new Date(nowMs).getUTCFullYear() - 1)
    const isCurrent = this.version >= currentVersion && this.version >= previousYear
    if (isCurrent || /^(UTC$|GMT$|Etc\/|[-+])/i.test(timeZone)) return
    const text =
      `run the broker on the latest Node LTS release: the time zone data of Node ${process.version} is outdated ` +
      `(${this.version}), so a cron schedule runs at the wrong time if the rules of its zone have changed since`
    this.findings = [finding('TIME_ZONES_OUTDATED', text)]
    this.logger.warn({ timeZone }, text)
  }
}
