// Congestion control for a replication stream: the window has a fixed number of messages, whose size varies. Pure.
//
// A message has the usual size unless the acks suggest another. A fast server gets larger ones, and syncs more at a
// time. A full link gets smaller ones, so that commits keep advancing and little is queued ahead of other messages.
//
// Smaller messages would only reduce the throughput of a long round trip or a slow sync, so a high latency is not
// enough. It must be well above the lowest one, and the acks must be spaced: a group commit acks messages together.

export const messagesInFlightMax = 4
export const messageBytes = { min: 64 << 10, usual: 1 << 20, max: 4 << 20 } as const
/** A fast server's message has what it stores in this time. */
const fastMessageMs = 50
/** The target latency is a multiple of the lowest one, because a message may wait for a sync before its own. */
const targetLatency = { factor: 3, minMs: 500, maxMs: 2000 }
/** An ack belongs to the previous one's group if it follows within this fraction of its message's transfer time. */
const groupedFraction = 0.25
const growthMax = 2

export interface SentMessage {
  readonly sentAt: number
  readonly bytes: number
  /** Its bytes, and those that were in flight before it. */
  readonly queuedBytes: number
  /** The window's `messageBytesMax` when it was sent. */
  readonly bytesMax: number
}

export class StoreWindow {
  messageBytesMax: number = messageBytes.usual
  ackedAt = -Infinity
  private latencyMsMin = Infinity
  private acksSinceGroup = Infinity

  onAck({ sentAt, bytes, queuedBytes, bytesMax }: SentMessage, now: number): void {
    const latencyMs = Math.max(1, now - sentAt)
    const bytesPerMs = queuedBytes / latencyMs
    const isGrouped = now - this.ackedAt < (groupedFraction * bytes) / bytesPerMs
    this.acksSinceGroup = isGrouped ? 0 : this.acksSinceGroup + 1
    this.latencyMsMin = Math.min(this.latencyMsMin, latencyMs)
    this.ackedAt = now

    const hasGroups = this.acksSinceGroup < messagesInFlightMax
    const gain = hasGroups ? growthMax : Math.min(growthMax, this.targetMs / latencyMs)
    // A decrease starts from what was in flight, which may be far below the limit.
    const scaled = gain * (gain < 1 ? queuedBytes / messagesInFlightMax : bytesMax)
    const { min, usual, max } = messageBytes
    const fast = Math.min(max, bytesPerMs * fastMessageMs)
    this.messageBytesMax = Math.max(min, Math.min(usual, scaled), fast)
  }

  onTimeout(): void {
    this.messageBytesMax = messageBytes.min
  }

  private get targetMs(): number {
    const { factor, minMs, maxMs } = targetLatency
    return Math.min(maxMs, Math.max(minMs, factor * this.latencyMsMin))
  }
}
