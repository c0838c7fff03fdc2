// One loglet's view of its tail, and the callers that wait for it to advance (architecture.md 4.1 rules 3, 4 and 5).
//
// Tails merge by `max` and seals by `or`, so the order of updates does not matter and the state never goes back. Every
// waiter settles: when the tail advances, on a seal, on its own signal, or when the loglet is closed.

import { type Position, position, type TailListener, type TailState } from './contract.ts'

interface Waiter {
  readonly beyond: number
  readonly listener: TailListener | undefined
  readonly resolve: (state: TailState) => void
  readonly reject: (error: Error) => void
}

export class TailWatch {
  private currentTail: number
  private isSealed: boolean
  private ended: Error | undefined
  private readonly waiters = new Set<Waiter>()

  constructor(tail = 0, sealed = false) {
    this.currentTail = tail
    this.isSealed = sealed
  }

  get tail(): number {
    return this.currentTail
  }

  get sealed(): boolean {
    return this.isSealed
  }

  get state(): TailState {
    return { tail: position(this.currentTail), sealed: this.isSealed }
  }

  /** True while there are waiters. */
  get watched(): boolean {
    return this.waiters.size > 0
  }

  /** Merges an update and wakes the waiters that it satisfies. */
  merge(tail: number, sealed: boolean): void {
    const moved = tail > this.currentTail || (sealed && !this.isSealed)
    if (!moved) return
    if (tail > this.currentTail) this.currentTail = tail
    if (sealed) this.isSealed = true
    if (this.waiters.size === 0) return
    for (const waiter of this.waiters)
      if (this.isSealed || this.currentTail > waiter.beyond) {
        this.waiters.delete(waiter)
        waiter.resolve(this.state)
      } else waiter.listener?.(position(this.currentTail))
  }

  /** The `followTail` of the contract. */
  follow(listener: TailListener, signal: AbortSignal): Promise<TailState> {
    const sealed = this.addWaiter(Number.POSITIVE_INFINITY, signal, listener)
    if (!this.isSealed && !signal.aborted) listener(position(this.currentTail))
    return sealed
  }

  /** The `waitTail` of the contract. */
  wait(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    return this.addWaiter(beyond, signal, undefined)
  }

  private addWaiter(
    beyond: number,
    signal: AbortSignal | undefined,
    listener: TailListener | undefined,
  ): Promise<TailState> {
    if (signal?.aborted) return Promise.reject(signal.reason as Error)
    if (this.ended !== undefined) return Promise.reject(this.ended)
    if (this.isSealed || this.currentTail > beyond) return Promise.resolve(this.state)
    return new Promise((resolve, reject) => {
      const stop = (): void => {
        this.waiters.delete(waiter)
        reject(signal?.reason as Error)
      }
      const waiter: Waiter = {
        beyond,
        listener,
        resolve: state => {
          signal?.removeEventListener('abort', stop)
          resolve(state)
        },
        reject: error => {
          signal?.removeEventListener('abort', stop)
          reject(error)
        },
      }
      this.waiters.add(waiter)
      signal?.addEventListener('abort', stop, { once: true })
    })
  }

  /** Rejects all current and later waits with `error`. Only the first call counts. */
  end(error: Error): void {
    this.ended ??= error
    this.fail(this.ended)
  }

  /** Rejects all current waits; later waits work normally. */
  fail(error: Error): void {
    const waiters = [...this.waiters]
    this.waiters.clear()
    for (const waiter of waiters) waiter.reject(error)
  }
}
