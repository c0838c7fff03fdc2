// Rate-limited logging of denied requests, so that a client cannot flood the broker's log. Repeats of the same denial
// are summarized in one line per minute, and only a principal's first few distinct denials are logged.

import type { BrokerLogger } from '../host/logger.ts'
import type { Identity } from './principal.ts'

export interface Denial extends Identity {
  readonly address: string
  readonly client: string
  /** The request's operation. */
  readonly op: string
  /** The missing permission; absent if the request was denied for another reason. */
  readonly operation?: string
  readonly resource?: string
  readonly name?: string
  /** True for an attempted admin operation. */
  readonly audit: boolean
}

const windowMs = 60_000
/** Maximum lines per window. Further denials are only counted. */
const denialLinesMax = 500
/**
 * Maximum lines per principal and window. Admin operations have a separate allowance of the same size, so that other
 * denials cannot crowd them out.
 */
const denialLinesPerPrincipalMax = 20

export class DenialLog {
  private readonly logger: BrokerLogger
  private readonly after: (ms: number, fn: () => void) => void
  private window: Map<string, { readonly denial: Denial; again: number }> | undefined
  private readonly lines = new Map<string, number>()
  private omitted = 0

  /** `after` runs a function once, later. */
  constructor(logger: BrokerLogger, after: (ms: number, fn: () => void) => void) {
    this.logger = logger
    this.after = after
  }

  add(denial: Denial): void {
    if (this.window === undefined) {
      this.window = new Map()
      this.after(windowMs, () => this.flush())
    }
    const { principal, mechanism, tokenId, tokenSubject, op, operation, resource, name } = denial
    const caller = [principal, mechanism, tokenId, tokenSubject]
    const key = JSON.stringify([...caller, op, operation, resource, name])
    const known = this.window.get(key)
    if (known !== undefined) {
      known.again++
      return
    }
    const allowance = `${denial.audit ? 'audit' : 'other'} ${principal}`
    const lines = this.lines.get(allowance) ?? 0
    if (lines >= denialLinesPerPrincipalMax || this.window.size >= denialLinesMax) {
      this.omitted++
      return
    }
    this.lines.set(allowance, lines + 1)
    this.window.set(key, { denial, again: 0 })
    this.write(denial, 'denied')
  }

  /** Logs the repeated denials, and resets the counts. */
  flush(): void {
    const { window = new Map<string, never>(), omitted } = this
    this.window = undefined
    this.lines.clear()
    this.omitted = 0
    for (const { denial, again } of window.values())
      if (again > 0) this.write({ ...denial, again }, 'denied again')
    if (omitted > 0) this.logger.warn({ omitted }, 'more requests were denied')
  }

  private write({ audit, ...fields }: Denial & { readonly again?: number }, text: string): void {
    const outcome = 'AUTHORIZATION_FAILED'
    this.logger.warn({ ...(audit ? { audit, outcome } : {}), ...fields }, text)
  }
}
