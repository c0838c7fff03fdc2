// Limits the number and total size of in-flight requests. A failure aborts the others, which would otherwise be retried
// until their timeout because they are out of order.
//
// The requests of a lane must take effect in order. If the broker throttles one, those after it are resent one at a
// time, since retries with random delays would rarely arrive in order.

import { setMaxListeners } from 'node:events'
import { hasCode } from '../../../wire/errors.ts'

/** Sends a request, and retries all transient errors except those in `failOn`. */
type Request = (signal: AbortSignal, failOn?: readonly string[]) => Promise<unknown>

const orderErrors = ['OUT_OF_ORDER_SEQUENCE', 'THROTTLED'] as const

export class RequestWindow {
  private readonly countMax: number
  private readonly bytesMax: number
  private readonly running = new Set<Promise<void>>()
  /** The latest request of each lane, while it is running. */
  private readonly lanes = new Map<string, Promise<void>>()
  /** The requests that wait for their predecessors, or are being resent. */
  private resending = 0
  private bytes = 0
  private readonly failure = new AbortController()

  constructor(countMax: number, bytesMax: number) {
    this.countMax = countMax
    this.bytesMax = bytesMax
    setMaxListeners(0, this.failure.signal)
  }

  /** Resolves once the request has started. */
  async run(bytes: number, request: Request, lane?: string): Promise<void> {
    while (
      this.running.size > 0 &&
      (this.resending > 0 ||
        this.running.size >= this.countMax ||
        this.bytes + bytes > this.bytesMax)
    )
      await Promise.race(this.running)
    this.failure.signal.throwIfAborted()
    this.bytes += bytes
    const settled: Promise<void> = this.send(
      request,
      lane === undefined ? undefined : this.lanes.get(lane),
    ).then(
      () => this.end(settled, bytes, lane),
      (error: unknown) => {
        this.failure.abort(error)
        this.end(settled, bytes, lane)
      },
    )
    this.running.add(settled)
    if (lane !== undefined) this.lanes.set(lane, settled)
  }

  async drained(): Promise<void> {
    await Promise.all(this.running)
    this.failure.signal.throwIfAborted()
  }

  private async send(request: Request, predecessor: Promise<void> | undefined): Promise<unknown> {
    const { signal } = this.failure
    if (predecessor === undefined) return request(signal)
    try {
      return await request(signal, orderErrors)
    } catch (error) {
      if (!hasCode(error, orderErrors)) throw error
    }
    this.resending++
    try {
      await predecessor
      signal.throwIfAborted()
      return await request(signal)
    } finally {
      this.resending--
    }
  }

  private end(settled: Promise<void>, bytes: number, lane: string | undefined): void {
    if (lane !== undefined && this.lanes.get(lane) === settled) this.lanes.delete(lane)
    this.running.delete(settled)
    this.bytes -= bytes
  }
}
