// Log counters, kept as plain numbers and converted to metrics at scrape time.

import type { VirtualLogEvent } from '../../loglets/virtual-log/virtual-log.ts'
import { count } from '../../wire/count.ts'
import { Histogram, latencyBuckets } from '../core/stats/stats.ts'

/** Bucket bounds of the fdatasync histogram, in seconds. */
export const syncBuckets = [0.0001, 0.00025, ...latencyBuckets] as const

interface AppendStats {
  bytes: number
  records: number
  readonly seconds: Histogram
}

export class LogStats {
  readonly appends = new Map<string, AppendStats>()
  readonly syncs = new Map<string, Histogram>()
  /** Time to replicate an entry to a quorum, by loglet kind. */
  readonly replications = new Map<string, Histogram>()
  readonly reconfigurations = new Map<string, number>()
  readonly reconfigurationSeconds = new Histogram()
  readonly sealSeconds = new Histogram()
  readonly cas = new Map<string, number>([
    ['installed', 0],
    ['mismatch', 0],
    ['failed', 0],
  ])

  appended(spec: string, bytes: number, records: number, ms: number): void {
    const create = () => ({ bytes: 0, records: 0, seconds: new Histogram() })
    const stats = this.appends.getOrInsertComputed(spec, create)
    stats.bytes += bytes
    stats.records += records
    stats.seconds.observe(ms / 1000)
  }

  synced(kind: string, ms: number): void {
    this.syncs.getOrInsertComputed(kind, () => new Histogram(syncBuckets)).observe(ms / 1000)
  }

  replicated(kind: string, ms: number): void {
    this.replications.getOrInsertComputed(kind, () => new Histogram()).observe(ms / 1000)
  }

  event(event: VirtualLogEvent): void {
    if (event.type === 'cas') count(this.cas, event.outcome)
    if (event.type !== 'reconfigured') return
    const key = [reasonLabel(event.reason), event.from.spec, event.to.spec, event.outcome].join(
      '\n',
    )
    count(this.reconfigurations, key)
    this.reconfigurationSeconds.observe(event.totalMs / 1000)
    this.sealSeconds.observe(event.sealMs / 1000)
  }
}

/** Drops the details of `KIND: DETAILS`, which would add a series for each reconfiguration. The log has them. */
export function reasonLabel(reason: string): string {
  return reason.replace(/: .*/s, '')
}
