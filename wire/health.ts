// The findings in a broker's health report (docs/reference/health.md).

/** A `note` is shown, but does not affect the status. */
export type FindingLevel = 'note' | 'degraded' | 'unavailable'

export interface HealthFinding {
  /** A stable name for the condition, such as `STORAGE_FULL`. Later releases add codes. */
  readonly code: string
  readonly level: FindingLevel
  /** The remedy first, then the problem and its causes. The wording can change between releases. */
  readonly text: string
}
