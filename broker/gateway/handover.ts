// Sends clients to the other brokers while this one keeps running. cluster/availability.ts decides when.
//
// The SDK only gets a hint, and moves if it finds a broker that serves. All other connections are closed, and new ones
// are refused until `resume`. /health and /metrics keep working.

import type { Clock } from '../../loglets/ports/ports.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import type { ClientConnection } from './client-connection.ts'
import { closeCode } from './connection.ts'
import type { InFlightRequests } from './http/in-flight-requests.ts'

const pollMs = 10
/** How long requests may take to complete on a broker that can still write. */
export const handoverMsMax = 3000
/** Long polls and event streams end within this time. */
const httpGraceMs = 250
const reminderBackoff = { baseMs: 2000, maxMs: 300_000 }

export class Handover {
  /** Why clients are refused; undefined while they are accepted. */
  reason: string | undefined
  private readonly connections: ReadonlySet<ClientConnection>
  private readonly requests: InFlightRequests
  private readonly clock: Clock
  /** While the broker is slow: when each client is asked to move next. */
  private reminders:
    | WeakMap<ClientConnection, { readonly count: number; readonly dueAt: number }>
    | undefined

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

  /**
   * Asks the clients of a slow broker to move, and keeps serving those that stay. Call it repeatedly, with the latency
   * to the other nodes, or without one while the broker is not slow.
   */
  shed(latencyMs: number | undefined): void {
    if (latencyMs === undefined) {
      this.reminders = undefined
      return
    }
    const now = this.clock.now()
    const open = [...this.connections].filter(({ isAuthenticated }) => isAuthenticated)
    if (this.reminders === undefined) {
      this.reminders = new WeakMap()
      // After a disconnect, a Kafka client requests the metadata, in which this broker leads no partition.
      const kafka = open.filter(connection => connection.describe().protocol === 'kafka')
      void this.closeWhenIdle(kafka, 'this broker is slow')
    }
    for (const connection of open.filter(({ failsOver }) => failsOver)) {
      const { count = 0, dueAt = now } = this.reminders.get(connection) ?? {}
      if (now < dueAt) continue
      // The first delay lets a command finish on the broker that it was sent to. A client that is as far from the
      // other brokers as this one would gain nothing, so they must respond to it in half the time.
      if (count > 0) connection.push({ op: 'slow', timeoutMs: Math.ceil(latencyMs / 2) })
      this.reminders.set(connection, {
        count: count + 1,
        dueAt: now + backoffMs(reminderBackoff, count),
      })
    }
  }

  /** Closes each connection once its requests have completed. */
  async drain(reason: string): Promise<void> {
    const httpDrained = this.refuse(reason, handoverMsMax)
    await this.closeWhenIdle([...this.connections], reason)
    await httpDrained
  }

  resume(): void {
    this.reason = undefined
    this.requests.resume()
  }

  private async closeWhenIdle(open: readonly ClientConnection[], reason: string): Promise<void> {
    const { clock } = this
    const deadline = clock.now() + handoverMsMax
    for (const connection of open) connection.goAway()
    while (open.some(({ closed }) => !closed)) {
      await clock.sleep(pollMs)
      const isLate = clock.now() >= deadline
      for (const connection of open) {
        if (connection.idle || isLate) connection.close(closeCode.goingAway, reason)
      }
      if (isLate) break
    }
  }

  private refuse(reason: string, graceMs: number): Promise<void> {
    this.reason = reason
    return this.requests.drain(this.clock, graceMs, reason)
  }
}
