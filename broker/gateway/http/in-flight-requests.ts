// Tracks in-flight HTTP requests, so that a graceful shutdown or a handover can wait for them.
//
// Once draining starts, long polls and event streams are woken, and every response carries `Connection: close`.

import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { runAfter } from '../../../loglets/ports/timers.ts'

export class InFlightRequests {
  /** Why new requests are rejected; undefined while they are accepted. */
  drainReason: string | undefined
  /** One set of all responses would be rehashed all the time, and its old tables would keep them from a minor GC. */
  private readonly bySocket = new Map<Socket, ServerResponse[]>()
  private size = 0
  private readonly listeners = new Set<() => void>()
  private onEmpty = (): void => {}

  get isDraining(): boolean {
    return this.drainReason !== undefined
  }

  countOn(socket: Socket): number {
    return this.bySocket.get(socket)?.length ?? 0
  }

  /** Counts a request until {@link delete}, or until its connection is closed. */
  add(response: ServerResponse): void {
    if (this.isDraining) response.setHeader('connection', 'close')
    const { socket } = response.req
    if (socket.destroyed) return
    const responses = this.bySocket.get(socket) ?? this.track(socket)
    responses.push(response)
    this.size++
  }

  /** Call when the response has been sent. */
  delete(response: ServerResponse): void {
    const responses = this.bySocket.get(response.req.socket) ?? []
    const at = responses.indexOf(response)
    if (at < 0) return
    responses.copyWithin(at, at + 1).pop()
    this.subtract(1)
  }

  /** Calls `listener` when the drain begins. @returns a function that removes it */
  onDrain(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  /** Resolves when all requests have completed, or after `ms`, when it disconnects those that have not. */
  async drain(clock: Clock, ms: number, reason = 'the broker is shutting down'): Promise<void> {
    this.drainReason = reason
    const started = [...this.bySocket.values()].flat()
    for (const response of started)
      if (!response.headersSent) response.setHeader('connection', 'close')
    for (const listener of this.listeners) listener()
    if (this.size === 0) return
    await new Promise<void>(resolve => {
      const cancel = runAfter(clock, ms, resolve)
      this.onEmpty = () => {
        cancel()
        resolve()
      }
    })
    for (const response of started)
      if (this.bySocket.get(response.req.socket)?.includes(response)) response.destroy()
  }

  resume(): void {
    this.drainReason = undefined
  }

  private track(socket: Socket): ServerResponse[] {
    const responses: ServerResponse[] = []
    this.bySocket.set(socket, responses)
    // Node emits no 'close' for a pipelined response that is still queued when its socket closes.
    socket.setMaxListeners(0).once('close', () => {
      this.bySocket.delete(socket)
      this.subtract(responses.length)
    })
    return responses
  }

  private subtract(count: number): void {
    this.size -= count
    if (this.size === 0) this.onEmpty()
  }
}
