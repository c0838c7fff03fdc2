// The data and control connections that one node has opened to another, at either end (protocol.md 9.4). They are
// usable together or not at all.
//
// On a full link, TCP's retransmission backoff can silence one connection for seconds, so bytes on either connection
// show that the peer is reachable. An MTU black hole looks the same at first: the data connection stops at its first
// large packet, while the small control messages pass. Requesting padding on the other connection distinguishes the
// two, because the black hole then stops that connection too.
//
// A firewall can also drop a single flow for good. So while one connection is silent, the other measures congestion.
// The backoff doubles, so a connection that congestion has silenced for some time resumes within that time again.

import type { Peer } from './handshake.ts'
import type { PeerConnection } from './peer-connection.ts'
import { closeGraceMs, overdueShare, stalledConnectionTimeouts } from './peer-limits.ts'

export class ConnectionPair {
  readonly data: PeerConnection
  /** Called once. `isTimeout` is false if one of the nodes has closed a connection. */
  onEnd: (reason: string, isTimeout: boolean) => void = () => {}
  private readonly members: PeerConnection[] = []
  private readonly peerTimeoutMs: number
  private readonly overdueMs: number
  private isEnded = false
  /** Why the first connection has ended. The other has `closeGraceMs` to deliver what was sent before that. */
  private closeReason: string | undefined
  private closedAt: number | undefined
  private hasProbed = false
  /** How long the quieter connection had been silent when the path was last congested, or not measured. */
  private congestedMs = 0

  constructor(data: PeerConnection, peerTimeoutMs: number) {
    this.data = data
    this.peerTimeoutMs = peerTimeoutMs
    this.overdueMs = overdueShare * peerTimeoutMs
    this.add(data)
  }

  get peer(): Peer {
    return this.data.peer
  }

  get control(): PeerConnection {
    return this.members[1] ?? this.data
  }

  get connections(): readonly PeerConnection[] {
    return this.members
  }

  /** False while the control connection is still to be added. */
  get isComplete(): boolean {
    return this.members.length === 2
  }

  add(connection: PeerConnection): void {
    this.members.push(connection)
    connection.onEnd = reason => {
      this.closeReason ??= reason
      if (!this.members.some(each => each.isOpen)) this.end(this.closeReason)
    }
  }

  /** `stalledMs`, a stall of this process, does not count as silence. */
  tick(now: number, stalledMs: number): void {
    if (this.closeReason !== undefined) {
      this.closedAt ??= now
      if (now - this.closedAt >= closeGraceMs) this.end(this.closeReason)
      return
    }
    for (const connection of this.members) connection.tick(now, stalledMs)
    this.checkSilence(now)
  }

  /** Ends both connections, and sends the reason to the peer if possible. */
  end(reason: string, code = 1001): void {
    if (this.isEnded) return
    this.isEnded = true
    for (const connection of this.members) connection.end(reason, code)
    this.onEnd(reason, false)
  }

  /** Times out early if each connection has missed a keepalive. The dialer sends none until the pair is complete. */
  timeOutIfOverdue(reason: string): void {
    const isOverdue = this.members.every(({ silentMs }) => silentMs >= this.overdueMs)
    if (this.isComplete && isOverdue) this.timeOut(reason)
  }

  private timeOut(reason: string): void {
    this.isEnded = true
    for (const connection of this.members) connection.abandon(reason)
    this.onEnd(reason, true)
  }

  /** How long one connection may be silent. `overdueMs` allows for TCP's first retransmission timeout. */
  private get stallMsMax(): number {
    const resumedMs = 2 * this.congestedMs + this.overdueMs
    return Math.min(resumedMs, stalledConnectionTimeouts * this.peerTimeoutMs)
  }

  private measureCongestion(now: number, active: PeerConnection, quiet: PeerConnection): void {
    const isStalled = quiet.silentMs >= this.overdueMs
    active.congestion.tick(now, isStalled)
    quiet.congestion.tick(now, false)
    if (!isStalled || active.congestion.mayBeCongested(now)) this.congestedMs = quiet.silentMs
  }

  private checkSilence(now: number): void {
    const { peerTimeoutMs } = this
    const [active, quiet] = this.members
      .filter(connection => !connection.isPaused)
      .sort((a, b) => a.silentMs - b.silentMs)
    if (active === undefined) return
    if (quiet !== undefined) this.measureCongestion(now, active, quiet)
    const quietMs = quiet?.silentMs ?? 0
    if (active.silentMs >= peerTimeoutMs) {
      this.timeOut(`silent for ${Math.round(active.silentMs)} ms (peerTimeoutMs)`)
    } else if (quietMs >= this.stallMsMax) {
      const channel = quiet === this.data ? 'data' : 'control'
      this.timeOut(`the ${channel} connection was silent for ${Math.round(quietMs)} ms`)
    } else if (quietMs < peerTimeoutMs / 2) {
      this.hasProbed = false
    } else if (!this.hasProbed && active.silentMs < peerTimeoutMs / 4) {
      this.hasProbed = true
      active.requestPadding()
    }
  }
}
