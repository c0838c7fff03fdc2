// A transaction or an update as a pending write. It includes the application's function, which may in turn await an ack
// or a commit. To avoid deadlock, it ends early if the function awaits anything but its reads for a second.

import type { ClientClock } from '../base/clock.ts'
import type { PendingWrite } from '../base/pending-writes.ts'
import type { Connection } from '../connection/connection.ts'

const functionMsMax = 1000

export class TransactionWrite implements PendingWrite {
  readonly #clock: ClientClock
  #write: PendingWrite | undefined
  #cancelTimer: (() => void) | undefined

  /** @returns undefined if nothing can wait for the write */
  static begin({ clock, writes }: Connection): TransactionWrite | undefined {
    const write = writes?.begin()
    return write && new TransactionWrite(clock, write)
  }

  constructor(clock: ClientClock, write: PendingWrite) {
    this.#clock = clock
    this.#write = write
  }

  /** Call this when the function starts or ends, and when its first read starts or its last one ends. */
  setInFunction(isInFunction: boolean): void {
    this.#cancelTimer?.()
    this.#cancelTimer =
      isInFunction && this.#write !== undefined
        ? this.#clock.schedule(functionMsMax, () => this.end())
        : undefined
  }

  /** Idempotent. */
  end(error?: unknown): void {
    this.setInFunction(false)
    const write = this.#write
    this.#write = undefined
    write?.end(error)
  }
}
