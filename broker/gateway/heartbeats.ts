// The heartbeats of a connection on a slow link (protocol.md 1.6). Each side sends them while it receives, because the
// other side's pings are queued behind its own data, in buffers that it cannot see.

import { wireLimits } from '../../wire/limits.ts'
import type { Settings } from '../core/config/settings.ts'

/** Less input per check is a pong, credit or a heartbeat. */
const uploadBytesMin = 256
/** The output that one heartbeat of the client acknowledges. Clients may count WebSocket headers too. */
const acknowledgedBytes = wireLimits.heartbeatBytes / 2

export class Heartbeats {
  private readonly settings: Settings
  /** Since the last check. */
  private inputBytes = 0
  private hasOutput = false
  private unacknowledgedBytes = 0
  /** The responses that were added to a full send buffer. */
  private excessBytes = 0

  constructor(settings: Settings) {
    this.settings = settings
  }

  /** Whether to keep reading although the send buffer is full, since heartbeats could not arrive otherwise. */
  get keepsReading(): boolean {
    return this.excessBytes <= this.settings.outputBytesMax / 2
  }

  onInput(bytes: number): void {
    this.inputBytes += bytes
  }

  onOutput(chunks: readonly Uint8Array[]): void {
    this.hasOutput = true
    let bytes = this.unacknowledgedBytes
    for (const { length } of chunks) bytes += length
    this.unacknowledgedBytes = Math.min(bytes, 2 * this.settings.outputBytesMax)
  }

  /** Call before a response is added to a full send buffer. */
  onExcess(bytes: number): void {
    this.excessBytes += bytes
  }

  onDrain(): void {
    this.excessBytes = 0
  }

  /** @returns whether it counts as progress. A client cannot hold its send buffer by heartbeats alone. */
  onHeartbeat(): boolean {
    if (this.unacknowledgedBytes < acknowledgedBytes) return false
    this.unacknowledgedBytes -= acknowledgedBytes
    return true
  }

  /** Called periodically. @returns whether to send a heartbeat */
  check(): boolean {
    const isDue = this.inputBytes >= uploadBytesMin && !this.hasOutput
    this.inputBytes = 0
    this.hasOutput = false
    return isDue
  }
}
