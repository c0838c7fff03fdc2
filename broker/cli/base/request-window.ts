// Limits the number and total size of in-flight requests. A failure aborts the others, which would otherwise be retried
// until their timeout because they are out of order.

import { setMaxListeners } from 'node:events'

export class RequestWindow {
  private readonly countMax: number
  private readonly bytesMax: number
  private readonly bytesPerMs: number | undefined
  /** The shortest time that a request has taken. */
  private roundTripMs: number | undefined
  private readonly running = new Set<Promise<void>>()
  private bytes = 0
  private readonly failure = new AbortController()

  /** With `bytesPerMs`, no more is in flight than that rate needs, so other clients wait behind a short queue. */
  constructor(countMax: number, bytesMax: number, bytesPerMs?: number) {
    this.bytesPerMs = bytesPerMs
    this.countMax = countMax
    this.bytesMax = bytesMax
    setMaxListeners(0, this.failure.signal)
  }

  /** Resolves once the request has started. */
  async run(bytes: number, request: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
    while (
      this.running.size > 0 &&
      (this.running.size >= this.countMax || this.bytes + bytes > this.windowBytes)
    )
      await Promise.race(this.running)
    this.failure.signal.throwIfAborted()
    this.bytes += bytes
    const startedAt = performance.now()
    const settled: Promise<void> = request(this.failure.signal).then(
      () => {
        this.roundTripMs = Math.min(this.roundTripMs ?? Infinity, performance.now() - startedAt)
        this.end(settled, bytes)
      },
      (error: unknown) => {
        this.failure.abort(error)
        this.end(settled, bytes)
      },
    )
    this.running.add(settled)
  }

  async drained(): Promise<void> {
    await Promise.all(this.running)
    this.failure.signal.throwIfAborted()
  }

  private get windowBytes(): number {
    if (this.bytesPerMs === undefined) return this.bytesMax
    return Math.min(this.bytesMax, this.bytesPerMs * (this.roundTripMs ?? 0))
  }

  private end(settled: Promise<void>, bytes: number): void {
    this.running.delete(settled)
    this.bytes -= bytes
  }
}
