// The sequencer's replication stream to one log server: sends the entries that the server has not stored yet, in order,
// with several messages in flight, and retries indefinitely on a new link (replica-link.ts).
//
//   positions   base               acked            sent             next
//               |--retained, stored--|---in flight----|--to be sent----|
//
// A slow or dead server costs no extra memory: entries that are committed and no longer retained are skipped. The
// server accepts the gap because `knownTail` shows that those positions are committed.

import { backoffMs } from '../../wire/async/backoff.ts'
import type { AdaptiveTimeouts } from '../adaptive-timeouts.ts'
import { CongestionWindow, type Transmission } from '../congestion-window.ts'
import type { Entry } from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import { type Net, NetError } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { type CancelTimer, runAfter } from '../ports/timers.ts'
import type { LocalServer } from './log-server.ts'
import { isUnknownLoglet, nativeErrors } from './messages.ts'
import type { LogServerId } from './placement.ts'
import { ReplicaLag } from './replica-lag.ts'
import {
  type LinkListener,
  type LinkTarget,
  type OriginSource,
  openRequestLink,
  openStreamLink,
  type ReplicaLink,
} from './replica-link.ts'

/** What a stream needs from its sequencer. */
export interface StreamSource extends OriginSource {
  readonly id: string
  readonly incarnation: string
  /** First position that is still retained. */
  readonly base: number
  readonly knownTail: number
  /** Whether the position has an entry that may be sent now. */
  maySend(at: number): boolean
  /** Entries from `at`, up to about `bytesMax` bytes, and at least one if there is any. */
  take(at: number, bytesMax: number): readonly Entry[]
  /** Called when the server has stored entries, after which the stream may have more to send. */
  onStored(): void
  /** Creates the loglet on a server that was unreachable when it was created. Rejects if that server cannot have it. */
  create(server: LogServerId): Promise<void>
  onSealed(): void
}

/** The time without an ack after which a link is replaced, in addition to the oldest message's transfer time. */
const storeTimeoutMs = 5000
/** The transfer time assumes a low rate, because a timeout adds load to a link that may be full. */
const transfer = { bytesPerMs: 16, maxMs: 30_000 }
const messagesInFlightMax = 4
/** A request has a limit on its elements too. */
const messageBytesMax = { request: 1 << 20, stream: 4 << 20 }
const backoff = { baseMs: 10, maxMs: 500 }

export interface ServerStreamPorts {
  readonly net: Net
  readonly clock: Clock
  readonly timeouts: AdaptiveTimeouts
  readonly localServer: LocalServer | undefined
}

interface InFlightMessage extends Transmission {
  readonly end: number
}

export class ServerStream implements LinkListener {
  /** Everything below is stored there, or was skipped because it is committed. */
  acked = 0
  /** The server's disk is full. */
  full = false
  /** The tail that was last sent to the server's node. */
  sentKnownTail = 0
  /** The size of the entries that the server has acked. */
  storedBytes = 0
  inFlightBytes = 0
  ackedAt = Number.NEGATIVE_INFINITY
  window: CongestionWindow
  readonly lag: ReplicaLag
  readonly server: LogServerId
  private readonly source: StreamSource
  private readonly ports: ServerStreamPorts
  private readonly target: LinkTarget
  private readonly stopping = new AbortController()
  private link: ReplicaLink | undefined
  private isRequestLink = false
  private sent = 0
  /** The messages with entries that are not acked yet, oldest first. */
  private inFlight: InFlightMessage[] = []
  private cancelTimeout: CancelTimer | undefined
  /** It waits for a retry, or has stopped. */
  private isPaused = false
  private retries = 0

  constructor(server: LogServerId, source: StreamSource, ports: ServerStreamPorts) {
    this.server = server
    this.source = source
    this.ports = ports
    this.window = new CongestionWindow(ports.clock)
    this.lag = new ReplicaLag(ports.clock.now())
    const { node, store } = server
    this.target = { node, store, id: source.id, incarnation: source.incarnation }
  }

  /** Sends waiting entries, as far as the window allows, or else a commit notice. */
  pump(): void {
    const { source } = this
    while (this.canSend) {
      const link = this.connect()
      if (link === undefined) return
      const at = Math.max(this.sent, source.base)
      const { knownTail } = source
      const entries = this.hasRoom ? source.take(at, this.messageBytesMax) : []
      this.sent = at + entries.length
      this.sentKnownTail = knownTail
      if (entries.length > 0) {
        const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0)
        this.inFlightBytes += bytes
        const { inFlightBytes, sent: end, window } = this
        const sentAt = this.ports.clock.now()
        this.inFlight.push({ end, sentAt, bytes, inFlightBytes, windowBytes: window.bytes })
        this.cancelTimeout ??= this.startTimeout(this.timeoutMs())
      }
      link.store({ at, knownTail, entries })
    }
  }

  stop(): void {
    this.stopping.abort()
    this.pause()
  }

  onStored(tail: number): void {
    const { inFlight } = this
    this.acked = Math.max(this.acked, Math.min(tail, this.sent))
    for (let first = inFlight[0]; first !== undefined && first.end <= tail; first = inFlight[0]) {
      this.ports.timeouts.observe(this.server.node, first.sentAt)
      this.ackedAt = this.ports.clock.now()
      this.window.onAck(first)
      this.inFlightBytes -= first.bytes
      this.storedBytes += first.bytes
      inFlight.shift()
    }
    this.full = false
    this.retries = 0
    this.source.onStored()
  }

  onFailure(error: Error): void {
    const { code } = error as { code?: unknown }
    this.pause()
    this.full = code === 'full'
    if (code === 'TIMEOUT') this.window = new CongestionWindow(this.ports.clock)
    if (code === 'sealed') this.source.onSealed()
    else if (code === 'foreign') this.stop()
    else void this.retry(code === nativeErrors.unknownLoglet)
  }

  /** Whether the server has acked nothing since its last failure. */
  get isFailing(): boolean {
    return this.isPaused || this.retries > 0
  }

  /** Whether `pump` would send a message. */
  get canSend(): boolean {
    const { source, inFlight, sentKnownTail } = this
    if (this.isPaused || inFlight.length >= messagesInFlightMax) return false
    if (this.hasRoom && source.maySend(Math.max(this.sent, source.base))) return true
    // With a commit notice, readers need not wait for the next append. Only a session's first notice is acked, so a
    // server gets one only after progress of its own, which bounds their number.
    return sentKnownTail < source.knownTail && (inFlight.length === 0 || sentKnownTail < this.acked)
  }

  private get hasRoom(): boolean {
    return this.inFlightBytes < this.window.bytes
  }

  /** Half of the window, because entries rarely fill a message, and the messages must be able to fill the window. */
  private get messageBytesMax(): number {
    const { bytes } = this.window
    const limit = this.isRequestLink ? messageBytesMax.request : messageBytesMax.stream
    return Math.min(bytes / 2, bytes - this.inFlightBytes, limit)
  }

  /** Undefined after a failure. */
  private connect(): ReplicaLink | undefined {
    if (this.link !== undefined && !this.isRequestLink) return this.link
    const { net, localServer } = this.ports
    let direct: ReplicaLink | undefined
    try {
      direct =
        this.server.node === net.self
          ? localServer?.openLink({ ...this.target }, this)
          : openStreamLink(net, this.target, this, this.source)
    } catch (error) {
      this.onFailure(error as Error)
      return undefined
    }
    // The new link could overtake the requests in flight, so it repeats them.
    if (direct !== undefined) this.disconnect()
    this.isRequestLink = direct === undefined
    this.link ??= direct ?? openRequestLink(net, this.target, this, () => this.timeoutMs())
    return this.link
  }

  /** The next link starts at the last position that is known to be stored there. */
  private disconnect(): void {
    this.link?.close()
    this.link = undefined
    this.inFlight = []
    this.inFlightBytes = 0
    this.sent = this.acked
    this.sentKnownTail = 0
  }

  private pause(): void {
    this.isPaused = true
    this.disconnect()
    this.cancelTimeout?.()
    this.cancelTimeout = undefined
  }

  private timeoutMs(): number {
    const bytes = this.inFlight[0]?.bytes ?? 0
    const transferMs = Math.min(transfer.maxMs, Math.floor(bytes / transfer.bytesPerMs))
    return this.ports.timeouts.forNode(this.server.node, storeTimeoutMs) + transferMs
  }

  /** One timer serves all messages: it checks for how long the link has made no progress. */
  private startTimeout(ms: number): CancelTimer {
    const { clock } = this.ports
    const check = (): void => {
      this.cancelTimeout = undefined
      const [oldest] = this.inFlight
      if (oldest === undefined) return
      const leftMs = Math.max(oldest.sentAt, this.ackedAt) + this.timeoutMs() - clock.now()
      if (leftMs >= 1) this.cancelTimeout = this.startTimeout(leftMs)
      else this.onFailure(new NetError('TIMEOUT', `${this.server.node} has not acked entries`))
    }
    return runAfter(clock, Math.min(ms, storeTimeoutMs), check, { unref: true })
  }

  /** `isMissing`: the server reported that it has no such loglet. */
  private async retry(isMissing: boolean): Promise<void> {
    const { signal } = this.stopping
    try {
      await this.ports.clock.sleep(backoffMs(backoff, this.retries++), signal)
      if (isMissing) await this.source.create(this.server)
    } catch (error) {
      if (signal.aborted) return
      // The server has permanently lost or removed its replica.
      if (isUnknownLoglet(error)) this.stop()
      else void this.retry(isMissing)
      return
    }
    this.isPaused = signal.aborted
    this.sentKnownTail = 0
    this.pump()
  }
}
