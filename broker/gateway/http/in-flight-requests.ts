// Tracks in-flight HTTP requests, so that a graceful shutdown or a handover can wait for them.
//
// Once draining starts, long polls and event streams are woken, and every response carries `Connection: close`.

import type { ServerResponse } from 'node:http'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { runAfter } from '../../../loglets/ports/timers.ts'

export class InFlightRequests {
  /** Why new requests are rejected; undefined while they are accepted. */
  drainReason: string | undefined
  private readonly responses = new Set<ServerResponse>()
  private readonly listeners = new Set<() => void>()
  private onEmpty = (): void => {}

  get isDraining(): boolean {
    return this.drainReason !== undefined
  }

  /** Counts a request until its response is sent or its connection is closed. */
  add(response: ServerResponse): void {
    if (this.isDraining) response.setHeader('connection', 'close')
    this.responses.add(response)
    // Node emits no 'close' for a pipelined response that is still queued when its socket closes.
    const { socket } = response.req
    const remove = (): void => {
      socket.off('close', remove)
      this.responses.delete(response)
      if (this.responses.size === 0) this.onEmpty()
    }
    response.once('close', remove)
    socket.setMaxListeners(0).once('close', remove)
  }

  /** Calls `listener` when the drain begins. @returns a function that removes it */
  onDrain(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  /** Resolves when all requests have completed, or after `ms`, when it disconnects those that have not. */
  async drain(clock: Clock, ms: number, reason = 'the broker is shutting down'): Promise<void> {
    this.drainReason = reason
    const started = [...this.responses]
    for (const response of started)
      if (!response.headersSent) response.setHeader('connection', 'close')
    for (const listener of this.listeners) listener()
    if (this.responses.size === 0) return
    await new Promise<void>(resolve => {
      const cancel = runAfter(clock, ms, resolve)
      this.onEmpty = () => {
        cancel()
        resolve()
      }
    })
    for (const response of started) if (this.responses.has(response)) response.destroy()
  }

  resume(): void {
    this.drainReason = undefined
  }
}
