// What the workloads of table-chaos.ts share: counters, anomalies, and the outcome of a failed call.

import { LogloomError } from '../../../client/index.ts'

export class Tally {
  readonly counts: Record<string, number> = {}
  /** The first example of each kind of anomaly. */
  readonly anomalies: Record<string, string> = {}

  count(name: string): void {
    this.counts[name] = this.of(name) + 1
  }

  of(name: string): number {
    return this.counts[name] ?? 0
  }

  /** Records an anomaly unless `holds`. */
  check(holds: boolean, anomaly: string, evidence: unknown): void {
    if (!holds) this.anomalies[anomaly] ??= JSON.stringify(evidence)
  }
}

const unknownCodes = ['TIMEOUT', 'CONNECTION_CLOSED', 'OUTCOME_UNKNOWN', 'UNKNOWN_PRODUCER']

/** What docs/reference/errors.md promises about a failed write. @throws the error, if no fault explains it */
export function outcomeOf(error: unknown): 'conflict' | 'refused' | 'unknown' {
  if (!(error instanceof LogloomError)) throw error
  if (error.code === 'CONFLICT') return 'conflict'
  if (error.retriable) return 'refused'
  if (!unknownCodes.includes(error.code)) throw error
  return error.details.outcome === 'not-written' ? 'refused' : 'unknown'
}
