// One end of an authenticated connection between two nodes (protocol.md 9.2 to 9.4).
//
// Frames from one event loop iteration are sent in one write, and stream messages immediately. The end is reported once
// and immediately, whatever the cause. A side that has sent nothing for a while sends a keepalive, and any byte ends a
// silence, so a peer whose requests are held back by backpressure counts as alive. connection-pair.ts decides when a
// silence is too long.

import { joinChunks } from '../../../loglets/ports/chunk-reader.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import { CongestionProbe } from './congestion-probe.ts'
import { type Peer } from './handshake.ts'
import { streamHeaderBytes, streamIdOf } from './messages.ts'
import {
  closeGraceMs,
  corkedBytesMax,
  keepAliveShare,
  overdueShare,
  peerFrameBytesMax,
  peerGuardLimits,
  peerOutputBytesMax,
  probeBytes,
} from './peer-limits.ts'

/** The socket is read between two stalls. If all were ignored, a busy process would never notice a silent peer. */
const ignoredStallsMax = 4
const padding = new Uint8Array(probeBytes)

export class PeerConnection {
  readonly peer: Peer
  readonly congestion = new CongestionProbe(() => this.send(packFrame({ op: 'peer-echo' })))
  receivedBytes = 0
  /** For how long nothing had arrived at the last tick. */
  silentMs = 0
  onFrame: (frame: Frame, bytes: number) => void = () => {}
  onStreamMessage: (stream: number, payload: readonly Buffer[]) => void = () => {}
  /** Called once, when the connection can no longer be used. */
  onEnd: (reason: string) => void = () => {}
  onDrain: () => void = () => {}
  private readonly socket: ServerSocket
  private readonly peerTimeoutMs: number
  private readonly now: () => number
  private corkedBytes: number | undefined
  private acceptedBytes = 0
  private takenBytes = 0
  private onProbeReply: (() => void) | undefined
  private ended = false
  private paused = false
  private hasReceived = true
  private receivedAt: number
  /** The stalls of this process since `receivedAt`. */
  private readonly stalls = { totalMs: 0, longestMs: 0 }
  private sentAt: number
  private pingedAt = Number.NEGATIVE_INFINITY
  /** `acceptedBytes` at the last tick. */
  private tickedBytes = 0

  constructor(socket: ServerSocket, peer: Peer, peerTimeoutMs: number, now: () => number) {
    this.socket = socket
    this.peer = peer
    this.peerTimeoutMs = peerTimeoutMs
    this.now = now
    this.receivedAt = now()
    this.sentAt = this.receivedAt
    socket.watchBytes(bytes => {
      this.receivedBytes += bytes
      this.hasReceived = true
    })
    socket.onClose = (code, reason) =>
      this.finish(`closed with ${code}${reason === '' ? '' : ` (${reason})`}`)
    socket.onMessage = bytes => this.receive([bytes as Buffer])
    socket.receiveChunks?.({
      bytesMax: peerFrameBytesMax,
      onChunks: chunks => this.receive(chunks),
    })
    socket.onText = () => this.end('BAD_FRAME: text message')
    socket.onDrain = () => this.onDrain()
  }

  get isOpen(): boolean {
    return !this.ended
  }

  get isPaused(): boolean {
    return this.paused
  }

  /** Bytes accepted by `send` that the kernel has not taken yet. */
  get outputBytes(): number {
    return this.socket.bufferedAmount
  }

  /** Bytes of messages that the kernel has taken. */
  get sentBytes(): number {
    // The output includes WebSocket framing, so the difference alone could decrease.
    this.takenBytes = Math.max(this.takenBytes, this.acceptedBytes - this.outputBytes)
    return this.takenBytes
  }

  send(bytes: Uint8Array): void {
    if (this.ended) return
    if (this.corkedBytes === undefined) {
      this.corkedBytes = 0
      this.socket.cork()
      setImmediate(() => this.flush())
    }
    this.corkedBytes += bytes.length
    this.acceptedBytes += bytes.length
    this.socket.send(bytes)
    if (this.corkedBytes >= corkedBytesMax) {
      // The kernel can start sending while more is produced; the socket stays corked for this iteration.
      this.corkedBytes = 0
      this.socket.uncork()
      this.socket.cork()
    }
  }

  /** Sends the chunks as one message without waiting for further ones, since the users of streams batch them. */
  sendNow(chunks: readonly Uint8Array[]): void {
    if (this.ended) return
    for (const chunk of chunks) this.acceptedBytes += chunk.length
    this.socket.cork()
    this.socket.sendChunks(chunks)
    this.socket.uncork()
    this.flush()
  }

  /** Resolves once a full-size packet has passed in each direction, which may be never. */
  probe(): Promise<void> {
    return new Promise(resolve => {
      this.onProbeReply = resolve
      this.send(packFrame({ op: 'peer-probe', padding }))
    })
  }

  /** Makes the peer send a full-size packet. */
  requestPadding(): void {
    this.send(packFrame({ op: 'peer-probe' }))
  }

  /** Stops reading, so that TCP applies backpressure. The peer timeout is suspended until `resume`. */
  pause(): void {
    if (this.paused || this.ended) return
    this.paused = true
    this.socket.pause()
  }

  resume(): void {
    if (!this.paused || this.ended) return
    this.paused = false
    this.hasReceived = true
    this.socket.resume()
  }

  /** Measures the silence and sends keepalives. `stalledMs`, a stall of this process, does not count as silence. */
  tick(now: number, stalledMs: number): void {
    if (this.hasReceived || this.paused) {
      this.hasReceived = false
      this.receivedAt = now
      this.stalls.totalMs = 0
      this.stalls.longestMs = 0
    } else {
      this.stalls.totalMs += stalledMs
      this.stalls.longestMs = Math.max(this.stalls.longestMs, stalledMs)
    }
    const ignoredMs = Math.min(this.stalls.totalMs, ignoredStallsMax * this.stalls.longestMs)
    this.silentMs = now - this.receivedAt - ignoredMs
    if (this.acceptedBytes > this.tickedBytes) {
      this.tickedBytes = this.acceptedBytes
      this.sentAt = now
    } else if (now - this.sentAt >= keepAliveShare * this.peerTimeoutMs) {
      this.sentAt = now
      this.socket.keepAlive()
    }
    // The peer's keepalives are late, perhaps because its timeout is longer.
    if (Math.min(this.silentMs, now - this.pingedAt) >= overdueShare * this.peerTimeoutMs) {
      this.pingedAt = now
      this.socket.ping()
    }
  }

  /** Ends the connection, and sends the reason to the peer if possible. */
  end(reason: string, code = 1008): void {
    if (this.ended) return
    this.flush()
    this.finish(reason)
    this.socket.close(code, reason)
    this.socket.resume()
    setTimeout(() => this.socket.terminate(), closeGraceMs).unref()
  }

  /** Ends a connection on which nothing arrives. If packets still pass the other way, the peer finds out now. */
  abandon(reason: string): void {
    this.end(reason, 3008)
    this.socket.reset?.()
  }

  private receive(chunks: readonly Buffer[]): void {
    if (this.ended) return
    try {
      const first = chunks[0] as Buffer
      if (first.length < streamHeaderBytes && chunks.length > 1)
        return this.receive([joinChunks(chunks)])
      const stream = streamIdOf(first)
      if (stream === undefined) {
        const bytes = joinChunks(chunks)
        this.dispatch(unpackFrame(bytes, peerGuardLimits), bytes.length)
      } else this.onStreamMessage(stream, chunks.with(0, first.subarray(streamHeaderBytes)))
    } catch (error) {
      if (!(error instanceof LogloomError)) throw error
      this.end(`BAD_FRAME: ${error.message}`)
    }
  }

  private dispatch(frame: Frame, bytes: number): void {
    if (frame.op === 'peer-probe') {
      // Buffered output fills packets too, and must stay bounded.
      if (this.outputBytes < corkedBytesMax) this.send(packFrame({ op: 'peer-probed', padding }))
    } else if (frame.op === 'peer-echo') {
      if (this.outputBytes < peerOutputBytesMax) this.send(packFrame({ op: 'peer-echoed' }))
    } else if (frame.op === 'peer-echoed') this.congestion.onResponse(this.now())
    else if (frame.op === 'peer-probed') this.onProbeReply?.()
    else this.onFrame(frame, bytes)
  }

  private flush(): void {
    if (this.corkedBytes === undefined) return
    this.corkedBytes = undefined
    this.socket.uncork()
  }

  private finish(reason: string): void {
    if (this.ended) return
    this.ended = true
    this.onEnd(reason)
  }
}
