// The receiver's side of credit-based flow control, for one partition or for a set (protocol.md 6.4).
//
//   │◄──────────────── window ────────────────►│
//   │ queued │ credit: in flight, or unused │ owed │
//
// What is owed is derived from the other parts, so bytes that are dropped instead of consumed are returned too.

import type { ClientClock } from '../base/clock.ts'
import { CreditWindow } from '../connection/credit-window.ts'
import type { Link } from '../connection/link.ts'
import { AdaptiveWindow, type WindowBounds } from './adaptive-window.ts'

export class ReceiveWindow {
  readonly size: AdaptiveWindow
  queuedBytes = 0
  /** The credit that the broker has left, as far as its pushes have arrived. */
  credit = new CreditWindow(0)
  readonly #clock: ClientClock

  constructor(bounds: WindowBounds, clock: ClientClock) {
    this.size = new AdaptiveWindow(bounds)
    this.#clock = clock
  }

  /** Starts a new subscription. @returns its credit */
  begin({ limits }: Link): number {
    // The broker caps credit at its limit, so with a larger window the threshold for returning credit would never be
    // reached.
    const bytes = this.size.begin(limits.creditBytesMax, this.#clock.nowMs())
    this.credit = new CreditWindow(Math.max(0, bytes - this.queuedBytes))
    return this.credit.bytes
  }

  /**
   * Returns credit half a window at a time. A frame per delivery would double the traffic, and the other half keeps
   * data flowing. `heldBytes` of the queue are not being consumed.
   * @returns whether it sent credit
   */
  returnCredit(link: Link, sub: number, heldBytes = 0): boolean {
    if (this.#owedBytes * 2 < this.size.bytes - heldBytes) return false
    this.size.adapt(this.#clock.nowMs())
    return this.returnAll(link, sub)
  }

  /** Like {@link returnCredit}, however little is owed. */
  returnAll(link: Link, sub: number): boolean {
    const bytes = this.#owedBytes
    if (bytes <= 0 || this.queuedBytes >= this.size.bytes) return false
    this.credit.add(bytes)
    link.credit(sub, bytes)
    return true
  }

  get #owedBytes(): number {
    return this.size.bytes - this.queuedBytes - this.credit.bytes
  }
}
