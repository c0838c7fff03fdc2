// One end of a simulated TCP connection. A message is a size and a function that runs in the receiving process.
//
// Messages arrive once and in order, so a small one waits behind a large one. They travel in bursts of packets. A lost
// burst is retransmitted with exponential backoff, and nothing passes it. If the ACKs are dropped, one more burst
// arrives, and then that direction stalls too. Slow start and the receive window are not modeled.

import type { NodeId } from '../../../loglets/ports/net.ts'
import type { Process } from '../world.ts'
import { type Path, packetBytesMax, type SimLinks } from './sim-links.ts'

export interface SocketOwner {
  readonly node: NodeId
  readonly process: Process
}

interface UnsentMessage {
  bytes: number
  readonly arrive: (() => void) | undefined
}

/** The part of a message that is in one burst. */
interface Fragment {
  readonly arrivesAt: number
  readonly bytes: number
  /** Set for the last part. */
  readonly arrive: (() => void) | undefined
}

/** Linux's minimum retransmission timeout, and its timeout for a SYN. */
const retransmitMsMin = 200
const synRetransmitMs = 1000
const sendBufferBytes = 128 << 10
/** Loss keeps the congestion window small. */
const lossyWindowBytes = 4 * packetBytesMax
/** Keeps an event after the time that it waits for, despite rounding. */
const tieBreakMs = 0.001

export class SimSocket {
  readonly owner: SocketOwner
  readonly remote: SimSocket
  isOpen = true
  isPaused = false
  onBytes: (bytes: number) => void = () => {}
  /** Called when the other end has closed. */
  onClose: () => void = () => {}
  private readonly links: SimLinks
  readonly isDialer: boolean
  private unsent: UnsentMessage[] = []
  private unsentBytes = 0
  private transmittedBytes = 0
  private readonly inbound: Fragment[] = []
  /** Set while a timer will continue to transmit. */
  private isWaiting = false
  /** When the last full burst leaves the queues of its links. */
  private windowOpensAt = 0
  private isDropped = false
  private isAckLost = false
  private retransmissions = 0

  /** Without `dialer`, it creates both ends. The first message is the SYN. */
  constructor(links: SimLinks, owner: SocketOwner, peer: SocketOwner, dialer?: SimSocket) {
    this.links = links
    this.owner = owner
    this.isDialer = dialer === undefined
    this.remote = dialer ?? new SimSocket(links, peer, owner, this)
  }

  /** Bytes that the kernel has not taken yet. */
  get queuedBytes(): number {
    return Math.max(0, this.unsentBytes - sendBufferBytes)
  }

  /** A message without `arrive` costs no event: the receiver sees its bytes at its next {@link read}. */
  send(bytes: number, arrive?: () => void): void {
    if (!this.isOpen) return
    this.unsent.push({ bytes, arrive })
    this.unsentBytes += bytes
    this.transmit()
  }

  /** Delivers what has arrived. */
  readonly read = (): void => {
    const { now } = this.links.world
    while (this.isOpen && !this.isPaused && (this.inbound[0]?.arrivesAt ?? Infinity) <= now) {
      const { bytes, arrive } = this.inbound.shift() as Fragment
      this.onBytes(bytes)
      arrive?.()
    }
  }

  /** Discards the unsent messages, and sends a FIN. */
  close(): void {
    if (!this.isOpen) return
    this.unsent = []
    this.unsentBytes = 0
    this.send(1, this.remote.onRemoteClose)
    this.isOpen = false
  }

  /** Sends an RST, which waits behind no data, and is not retransmitted. */
  reset(): void {
    const { path, remote } = this
    const { jitterMs, world } = this.links
    this.close()
    if (this.isFiltered(path, 0) || world.rng.chance(path.loss)) return
    world.at(path.delayMs + jitterMs, () => remote.owner.process.enter(remote.onRemoteClose))
  }

  /** Drops this connection's packets until the result is called, like a firewall that has lost its state. */
  dropPackets(): () => void {
    const set = (isDropped: boolean): void => {
      for (const socket of [this, this.remote]) socket.isDropped = isDropped
    }
    set(true)
    return () => set(false)
  }

  private readonly onRemoteClose = (): void => {
    if (!this.isOpen) return
    this.isOpen = false
    this.onClose()
  }

  private get path(): Path {
    return this.links.path(this.owner.node, this.remote.owner.node)
  }

  private transmit(): void {
    const { now, rng } = this.links.world
    while (!this.isWaiting && this.unsent.length > 0 && (this.isOpen || this.remote.isOpen)) {
      if (now < this.windowOpensAt) return this.wait(this.windowOpensAt - now)
      const { path, remote } = this
      let bytes = Math.min(this.unsentBytes, path.loss > 0 ? lossyWindowBytes : Infinity)
      for (const queue of path.queues) bytes = Math.min(bytes, queue.window(now))
      const dropsAcks = remote.isFiltered(remote.path, 0)
      const isLost =
        this.isFiltered(path, bytes) ||
        path.queues.some(queue => queue.isDropping(now)) ||
        (path.loss > 0 && rng.chance(path.loss))
      if (isLost || (this.isAckLost && dropsAcks)) return this.retransmitLater()
      this.isAckLost = dropsAcks
      this.retransmissions = 0
      this.sendBurst(path, bytes)
    }
  }

  private isFiltered({ filters }: Path, bytes: number): boolean {
    if (this.isDropped) return true
    return filters.some(
      filter =>
        filter === 'drop all' ||
        (filter === 'drop large packets' && bytes >= packetBytesMax) ||
        (filter === 'drop to port' && this.isDialer) ||
        (filter === 'drop SYN' && this.isDialer && this.transmittedBytes === 0),
    )
  }

  private sendBurst({ delayMs, queues }: Path, bytes: number): void {
    const { jitterMs, world } = this.links
    const { inbound, owner, read } = this.remote
    const { now } = world
    let leavesAt = now
    for (const queue of queues) leavesAt = Math.max(leavesAt, queue.add(this, bytes, now))
    if (bytes >= packetBytesMax) this.windowOpensAt = leavesAt
    const travelMs = leavesAt - now + delayMs - jitterMs * Math.log(1 - world.rng.next())
    const previous = inbound.at(-1)?.arrivesAt ?? 0
    const afterMs = Math.max(travelMs, previous - now + tieBreakMs)
    const fragments = this.take(bytes, now + afterMs)
    inbound.push(...fragments)
    if (fragments.some(({ arrive }) => arrive)) world.at(afterMs, () => owner.process.enter(read))
  }

  /** Removes bytes from the send buffer. */
  private take(bytes: number, arrivesAt: number): readonly Fragment[] {
    const fragments: Fragment[] = []
    this.unsentBytes -= bytes
    this.transmittedBytes += bytes
    for (let left = bytes; left > 0; ) {
      const first = this.unsent[0] as UnsentMessage
      const taken = Math.min(left, first.bytes)
      left -= taken
      first.bytes -= taken
      const arrive = first.bytes === 0 ? this.unsent.shift()?.arrive : undefined
      fragments.push({ arrivesAt, bytes: taken, arrive })
    }
    return fragments
  }

  private retransmitLater(): void {
    const roundTripMs = this.path.delayMs + this.remote.path.delayMs
    const timeoutMs = this.transmittedBytes === 0 ? synRetransmitMs : retransmitMsMin + roundTripMs
    this.wait(timeoutMs * 2 ** this.retransmissions++)
  }

  /** The kernel's timers also run while the process is paused, and after it has died. */
  private wait(ms: number): void {
    this.isWaiting = true
    this.links.world.at(ms + tieBreakMs, () => {
      this.isWaiting = false
      this.transmit()
    })
  }
}
