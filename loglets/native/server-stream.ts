// The sequencer's replication stream to one log server: sends the entries that the server has not stored yet, in order,
// with several messages in flight, and retries indefinitely.
//
//   positions   base               acked            sent             next
//               |--retained, stored--|---in flight----|--to be sent----|
//
// A slow or dead server costs no extra memory: entries that are committed and no longer retained are skipped. The
// server accepts the gap because `knownTail` shows that those positions are committed.

import { backoffMs } from '../../wire/async/backoff.ts'
import type { AdaptiveTimeouts } from '../adaptive-timeouts.ts'
import type { Entry } from '../contract.ts'
import type { Message, Net } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { countField, isUnknownLoglet, type StoreStatus, verbs } from './messages.ts'
import type { LogServerId } from './placement.ts'

/** What a stream needs from its sequencer. */
export interface StreamSource {
  readonly id: string
  readonly incarnation: string
  /** First position that is still retained. */
  readonly base: number
  readonly next: number
  readonly knownTail: number
  /** Entries from `at`, up to about `bytesMax` bytes, and at least one if there is any. */
  take(at: number, bytesMax: number): readonly Entry[]
  /** Called when the server has stored entries. */
  onStored(): void
  /** Creates the loglet on a server that was unreachable when it was created. Rejects if that server cannot have it. */
  create(server: LogServerId): Promise<void>
  onSealed(): void
}

const messageBytesMax = 1 << 20
const messagesInFlightMax = 4
const storeTimeoutMs = 5000
const backoff = { baseMs: 10, maxMs: 500 }

export class ServerStream {
  /** Everything below is stored there, or was skipped because it is committed. */
  acked = 0
  /** The server's disk is full. */
  full = false
  readonly server: LogServerId
  private readonly source: StreamSource
  private readonly net: Net
  private readonly clock: Clock
  private readonly timeouts: AdaptiveTimeouts
  private readonly stopping = new AbortController()
  private sent = 0
  private sentKnownTail = 0
  private inFlight = 0
  private failed = false
  /** The server reported that it has no such loglet. */
  private missing = false
  private retries = 0

  constructor(
    server: LogServerId,
    source: StreamSource,
    net: Net,
    clock: Clock,
    timeouts: AdaptiveTimeouts,
  ) {
    this.timeouts = timeouts
    this.server = server
    this.source = source
    this.net = net
    this.clock = clock
  }

  /** Sends waiting entries, as far as the window allows. */
  pump(): void {
    const { source } = this
    while (!this.stopping.signal.aborted && !this.failed && this.inFlight < messagesInFlightMax) {
      if (this.sent < source.base) this.sent = source.base
      const entries = source.take(this.sent, messageBytesMax)
      // Without entries the message only carries the tail, so that readers of the last entry need not wait for the next
      // append.
      if (entries.length === 0 && (this.inFlight > 0 || this.sentKnownTail >= source.knownTail))
        return
      void this.send(this.sent, entries)
      this.sent += entries.length
    }
  }

  stop(): void {
    this.stopping.abort()
  }

  private async send(at: number, entries: readonly Entry[]): Promise<void> {
    const { id, incarnation, knownTail } = this.source
    const { node, store } = this.server
    this.inFlight++
    this.sentKnownTail = knownTail
    let outcome: StoreStatus | 'failed' | 'gone'
    try {
      const request: Message = { id, store, incarnation, at, entries, knownTail }
      const sentAt = this.clock.now()
      const reply = await this.net.call(node, verbs.store, request, {
        timeoutMs: this.timeouts.forNode(node, storeTimeoutMs),
        signal: this.stopping.signal,
      })
      this.timeouts.observe(node, sentAt)
      outcome = reply.status as StoreStatus
      // Durable entries there that are not below the global tail came from this sequencer.
      if (outcome === 'stored') this.acked = Math.max(this.acked, countField(reply, 'tail'))
    } catch (error) {
      outcome = isUnknownLoglet(error) ? 'gone' : 'failed'
    }
    this.inFlight--
    if (this.stopping.signal.aborted) return
    this.settle(outcome)
  }

  private settle(outcome: StoreStatus | 'failed' | 'gone'): void {
    this.full = outcome === 'full'
    if (outcome === 'stored') {
      this.retries = 0
      this.source.onStored()
    } else if (outcome === 'sealed') {
      this.source.onSealed()
      return
    } else if (outcome === 'foreign') {
      this.stop()
      return
    } else this.failed = true
    this.missing ||= outcome === 'gone'
    if (!this.failed) this.pump()
    else if (this.inFlight === 0) void this.retry()
  }

  /** Restarts after the last message of a failed window, from the last position known to be stored there. */
  private async retry(): Promise<void> {
    try {
      await this.clock.sleep(backoffMs(backoff, this.retries++), this.stopping.signal)
      if (this.missing) await this.source.create(this.server)
    } catch (error) {
      if (this.stopping.signal.aborted) return
      // The server has permanently lost or removed its replica.
      if (isUnknownLoglet(error)) this.stop()
      else void this.retry()
      return
    }
    this.missing = false
    this.failed = false
    this.sent = this.acked
    this.sentKnownTail = 0
    this.pump()
  }
}
