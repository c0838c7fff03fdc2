// Sends clients to the other brokers while this one keeps running. cluster/availability.ts decides when.
//
// The SDK only gets a hint, and moves if it finds a broker that serves. All other connections are closed, and new ones
// are refused until `resume`. /health and /metrics keep working.

import type { Clock } from '../../loglets/ports/ports.ts'
import type { ClientConnection } from './client-connection.ts'
import { closeCode } from './connection.ts'
import type { InFlightRequests } from './http/in-flight-requests.ts'

const pollMs = 10
/** How long requests may take to complete on a broker that can still write. */
export const handoverMsMax = 3000
/** Long polls and event streams end within this time. */
const httpGraceMs = 250

export class Handover {
  /** Why clients are refused; undefined while they are accepted. */
  reason: string | undefined
  private readonly connections: ReadonlySet<ClientConnection>
  private readonly requests: InFlightRequests
  private readonly clock: Clock

  /** `connections` is a live collection. */
  constructor(
    connections: ReadonlySet<ClientConnection>,
    requests: InFlightRequests,
    clock: Clock,
  ) {
    this.connections = connections
    this.requests = requests
    this.clock = clock
  }

  /** Asks the clients that fail over by themselves to look for another broker. */
  suggest(): void {
    for (const connection of this.connections) {
      if (connection.isAuthenticated && connection.failsOver) connection.push({ op: 'unavailable' })
    }
  }

  /** Closes the other connections without waiting for their requests. Call it repeatedly: upgrades are not refused. */
  evict(reason: string): void {
    if (this.reason === undefined) void this.refuse(reason, httpGraceMs)
    for (const connection of this.connections) {
      if (connection.closed || connection.failsOver || !connection.isAuthenticated) continue
      connection.goAway()
      connection.close(closeCode.goingAway, reason)
    }
  }

  /** Closes each connection once its requests have completed. */
  async drain(reason: string): Promise<void> {
    const { clock } = this
    const deadline = clock.now() + handoverMsMax
    const httpDrained = this.refuse(reason, handoverMsMax)
    const open = [...this.connections]
    for (const connection of open) connection.goAway()
    while (open.some(({ closed }) => !closed)) {
      await clock.sleep(pollMs)
      const isLate = clock.now() >= deadline
      for (const connection of open) {
        if (connection.idle || isLate) connection.close(closeCode.goingAway, reason)
      }
      if (isLate) break
    }
    await httpDrained
  }

  resume(): void {
    this.reason = undefined
    this.requests.resume()
  }

  private refuse(reason: string, graceMs: number): Promise<void> {
    this.reason = reason
    return this.requests.drain(this.clock, graceMs, reason)
  }
}
