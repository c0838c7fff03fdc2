// Broker health (docs/operate/monitor.md, "Health"): the findings and the status derived from them.
//
//   ok            working; no action is needed
//   degraded      working, but an operator must act now or after one more failure
//   unavailable   cannot append, or cannot determine the tail of the log

import type { HealthFinding } from '../../../wire/health.ts'
import { type FindingCode, findingCodes } from './finding-codes.ts'

export type HealthStatus = 'ok' | 'degraded' | 'unavailable'

export interface Finding extends HealthFinding {
  readonly code: FindingCode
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
  /** The texts of `findings`. */
  readonly problems: readonly string[]
  readonly findings: readonly HealthFinding[]
}

/** `text` starts with the remedy, because operators act on the first words. */
export function finding(code: FindingCode, text: string): Finding {
  return { code, level: findingCodes[code].level, text }
}

export function storageFull(text: string): Finding {
  return { ...finding('STORAGE_FULL', text), isServing: true }
}

const levels = ['unavailable', 'degraded', 'note'] as const

/** Returns the overall status and the findings, worst first. Root causes (`alone`) hide the other findings. */
export function summarizeHealth(
  all: readonly Finding[],
): Pick<BrokerHealth, 'status' | 'problems' | 'findings'> {
  const rootCauses = all.filter(({ alone }) => alone)
  const findings = (rootCauses.length > 0 ? rootCauses : all)
    .map(({ code, level, text }) => ({ code, level, text }))
    .sort((a, b) => levels.indexOf(a.level) - levels.indexOf(b.level))
  const worst = findings[0]?.level ?? 'note'
  return {
    status: worst === 'note' ? 'ok' : worst,
    problems: findings.map(({ text }) => text),
    findings,
  }
}
