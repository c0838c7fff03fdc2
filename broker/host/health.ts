// Broker health (docs/reference/operations.md, "Health"): the findings and the status derived from them.
//
//   ok            working; no action is needed
//   degraded      working, but an operator must act now or after one more failure
//   unavailable   cannot append, or cannot determine the tail of the log

export type HealthStatus = 'ok' | 'degraded' | 'unavailable'

/** A `note` is shown but does not affect the status. */
export interface Finding {
  readonly level: 'note' | 'degraded' | 'unavailable'
  /** The remedy first, then the problem and its causes, because operators act on the first words. */
  readonly text: string
  /** Marks a root cause, which hides all other findings. */
  readonly alone?: true
  /** Only writes fail, so consumers and operators must still be sent to this broker. */
  readonly isServing?: true
}

export interface BrokerHealth {
  readonly status: HealthStatus
  readonly tail: number
  readonly applied: number
  readonly loglet: string
  readonly problems: readonly string[]
}

export const noted = (text: string): Finding => ({ level: 'note', text })
export const degraded = (text: string): Finding => ({ level: 'degraded', text })
export const unavailable = (text: string): Finding => ({ level: 'unavailable', text })
export const storageFull = (text: string): Finding => ({ ...unavailable(text), isServing: true })

const levels = ['unavailable', 'degraded', 'note'] as const

/** Returns the overall status and the problems, worst first. Root causes (`alone`) hide the other findings. */
export function summarizeHealth(findings: readonly Finding[]): {
  readonly status: HealthStatus
  readonly problems: readonly string[]
} {
  const rootCauses = findings.filter(finding => finding.alone)
  const shown = rootCauses.length > 0 ? rootCauses : findings
  const sorted = levels.map(level => shown.filter(finding => finding.level === level))
  const worst = levels.find((_, i) => (sorted[i]?.length ?? 0) > 0)
  return {
    status: worst === undefined || worst === 'note' ? 'ok' : worst,
    problems: sorted.flat().map(({ text }) => text),
  }
}
