// A broker's congestion window for its appends (docs/internals/design/log.md, "Flow control"). The brokers that write
// divide the log's rate among them. Each segment starts with a new window, because its storage may be much slower.

import { lastSegment } from '../../../loglets/chain.ts'
import { CongestionWindow, type Transmission } from '../../../loglets/congestion-window.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'

export interface BrokerWindowOptions {
  readonly log: Pick<VirtualLog, 'chain'>
  readonly clock: Clock
  /** The size of all entries that were applied, from all brokers. */
  readonly appliedBytes: () => number
}

export interface SentAppend extends Transmission {
  readonly window: CongestionWindow
  /** The totals of apply at that time. */
  readonly appliedBytes: number
  readonly appliedEntries: number
}

/** A session without an entry among this many is forgotten. */
const sessionEntriesMax = 10_000

export class BrokerWindow {
  /** This broker's share of the bytes that the log has stored during its last append. */
  ownShare = 1
  private readonly options: BrokerWindowOptions
  private current: { readonly index: number; readonly window: CongestionWindow } | undefined
  private appliedEntries = 0
  /** The value of `appliedEntries` after each session's last entry. */
  private readonly lastEntries = new Map<number, number>()

  constructor(options: BrokerWindowOptions) {
    this.options = options
  }

  /** See `CongestionWindow.bytes`. */
  get bytes(): number {
    return this.window.bytes
  }

  /** `inFlightBytes` includes `bytes`. */
  onSent(bytes: number, inFlightBytes: number): SentAppend {
    const { appliedEntries, options, window } = this
    const [sentAt, appliedBytes] = [options.clock.now(), options.appliedBytes()]
    const windowBytes = window.bytes
    return { sentAt, bytes, inFlightBytes, windowBytes, window, appliedBytes, appliedEntries }
  }

  onAck(sent: SentAppend): void {
    const bytes = this.options.appliedBytes() - sent.appliedBytes
    this.ownShare = sent.inFlightBytes / Math.max(sent.inFlightBytes, bytes)
    let senders = 0
    for (const [session, last] of this.lastEntries) {
      if (last > sent.appliedEntries) senders++
      else if (last < this.appliedEntries - sessionEntriesMax) this.lastEntries.delete(session)
    }
    sent.window.onAck(sent, { bytes, senders: Math.max(1, senders) })
  }

  /** Called for the entries of all brokers. */
  onApplied(session: number): void {
    this.lastEntries.set(session, ++this.appliedEntries)
  }

  private get window(): CongestionWindow {
    const { index } = lastSegment(this.options.log.chain)
    if (this.current?.index !== index)
      this.current = { index, window: new CongestionWindow(this.options.clock) }
    return this.current.window
  }
}
