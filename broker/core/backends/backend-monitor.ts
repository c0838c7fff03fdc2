// Tracks whether a storage backend is responding, for `health` and the metrics.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { type Finding, finding } from '../host/health.ts'

/** Shorter outages are routine, such as a leader election or a reconnect. */
const reportAfterMs = 2000

export interface BackendStatus {
  readonly unresponsiveMs: number
  findings(): readonly Finding[]
}

export class BackendMonitor implements BackendStatus {
  private readonly name: string
  private readonly clock: Pick<Clock, 'now'>
  private inFlight = 0
  /** Start of the current wait for a response; undefined while no response is outstanding. */
  private waitingSince: number | undefined
  private reason: string | undefined
  private isStopped = false

  /** `name` identifies the backend to operators, for example by its address. */
  constructor(name: string, clock: Pick<Clock, 'now'>) {
    this.name = name
    this.clock = clock
  }

  /** Awaits a request and records its outcome. `isBackendError` selects the errors that indicate an outage. */
  async watch<T>(work: Promise<T>, isBackendError: (error: unknown) => boolean): Promise<T> {
    this.inFlight++
    this.waitingSince ??= this.clock.now()
    try {
      const result = await work
      this.inFlight--
      this.recordResponse()
      return result
    } catch (error) {
      this.inFlight--
      if (isBackendError(error)) this.recordFailure((error as Error).message)
      else this.recordResponse()
      throw error
    }
  }

  recordResponse(): void {
    this.waitingSince = this.inFlight === 0 ? undefined : this.clock.now()
    this.reason = undefined
  }

  recordFailure(reason: string): void {
    this.waitingSince ??= this.clock.now()
    this.reason = reason
  }

  /** Call when the backend is no longer used. Outstanding requests then stop counting as unresponsiveness. */
  stop(): void {
    this.isStopped = true
  }

  get unresponsiveMs(): number {
    return this.waitingSince === undefined || this.isStopped
      ? 0
      : this.clock.now() - this.waitingSince
  }

  findings(): readonly Finding[] {
    return outageFindings(this.name, this.unresponsiveMs, this.reason)
  }
}

/** What to report about a backend that has not responded for `ms`. */
export function outageFindings(
  name: string,
  ms: number,
  reason: string | undefined,
): readonly Finding[] {
  if (ms < reportAfterMs) return []
  const why = reason === undefined ? '' : ` (${reason})`
  return [
    finding(
      'BACKEND_UNRESPONSIVE',
      `restart ${name}, or make it reachable: no response for ${Math.round(ms / 1000)} s${why}`,
    ),
  ]
}
