// The receiver's side of credit-based flow control, for one partition or for a set (protocol.md 6.4).
//
//   │◄───────────────── window ──────────────────►│
//   │ queued │ credit: in flight or unused │ owed │
//
// What is owed is derived from the other parts, so bytes that are dropped instead of consumed are returned too.

import type { ClientClock } from '../base/clock.ts'
import { CreditWindow } from '../connection/credit-window.ts'
import type { Link } from '../connection/link.ts'
import { AdaptiveWindow, type WindowBounds } from './adaptive-window.ts'

export class ReceiveWindow {
  readonly size: AdaptiveWindow
  queuedBytes = 0
  /** The part of the queued bytes that belongs to suspended partitions. It counts only toward the largest window. */
  suspendedBytes = 0
  /** The credit that the broker has left, as far as its pushes have arrived. */
  credit = new CreditWindow(0)
  readonly #clock: ClientClock

  constructor(bounds: WindowBounds, clock: ClientClock) {
    this.size = new AdaptiveWindow(bounds)
    this.#clock = clock
  }

  /** The window of the partitions that are not suspended. */
  get bytes(): number {
    return Math.min(this.size.bytes, this.size.bounds.bytesMax - this.suspendedBytes)
  }

  get activeBytes(): number {
    return this.queuedBytes - this.suspendedBytes
  }

  /** Starts a new subscription. @returns its credit */
  begin({ limits }: Link): number {
    // The broker caps credit at its limit, so with a larger window the threshold for returning credit would never be
    // reached.
    this.size.begin(limits.creditBytesMax, this.#clock.nowMs())
    this.credit = new CreditWindow(Math.max(0, this.bytes - this.activeBytes))
    return this.credit.bytes
  }

  /**
   * Returns credit half a window at a time. A frame per delivery would double the traffic, and the other half keeps
   * data flowing.
   * @returns whether it sent credit
   */
  returnCredit(link: Link, sub: number): boolean {
    if (this.#owedBytes * 2 < this.bytes) return false
    this.size.adapt(this.#clock.nowMs())
    return this.returnAll(link, sub)
  }

  /** Like {@link returnCredit}, however little is owed. */
  returnAll(link: Link, sub: number): boolean {
    const bytes = this.#owedBytes
    if (bytes <= 0 || this.activeBytes >= this.bytes) return false
    this.credit.add(bytes)
    link.credit(sub, bytes)
    return true
  }

  get #owedBytes(): number {
    return this.bytes - this.activeBytes - this.credit.bytes
  }
}
