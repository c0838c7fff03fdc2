// Renews the lease of a connection's session. Each request counts as a heartbeat.
//
// A client believes that its session is alive until it has heard nothing for 2/3 of the timeout T. The lease lasts for
// T from when a renewal was proposed. So requests are served only within T/3 of that, and a client never holds a lock
// that the cluster has given to another:
//
//   renewal proposed ──── T/6 ──────────────── T/3 ────────────────────────── T
//      requests are served │ and start a renewal │ requests wait for the renewal │ the lease may end

export interface SessionLeaseOptions {
  readonly timeoutMs: number
  /** When the command that granted or last renewed it was proposed. All times are monotonic, in ms. */
  readonly renewedAt: number
  /** Resolves once a renewal that was proposed after the call has been applied. */
  readonly renew: () => Promise<unknown>
  readonly onRenewed: () => void
  readonly onError: (error: unknown) => void
}

export class SessionLease {
  private readonly options: SessionLeaseOptions
  private renewedAt: number
  private renewingSince: number | undefined
  /** Whether a request has arrived since the last renewal was started. */
  private isOwed = false

  constructor(options: SessionLeaseOptions) {
    this.options = options
    this.renewedAt = options.renewedAt
  }

  heartbeat(): void {
    this.isOwed = true
  }

  /** Whether requests may be served now. If not, `onRenewed` follows. */
  admits(now: number): boolean {
    const isRecent = now - this.renewedAt <= this.options.timeoutMs / 3
    this.isOwed ||= !isRecent && this.renewingSince === undefined
    this.renewIfDue(now)
    return isRecent
  }

  /** Call periodically, so that each heartbeat counts. */
  renewIfDue(now: number): void {
    const isDue = now - this.renewedAt >= this.options.timeoutMs / 6
    if (!isDue || !this.isOwed || this.renewingSince !== undefined) return
    const { renew, onRenewed, onError } = this.options
    this.isOwed = false
    this.renewingSince = now
    renew().then(() => {
      this.renewedAt = now
      this.renewingSince = undefined
      onRenewed()
    }, onError)
  }

  /** Whether a closing connection must renew once more, so that its last heartbeat counts. */
  get needsFinalRenewal(): boolean {
    return this.isOwed && this.renewingSince === undefined
  }

  /** Whether the connection must be closed, because watch events would still tell the client that all is well. */
  isStalled(now: number): boolean {
    return now - (this.renewingSince ?? now) > this.options.timeoutMs / 2
  }
}
