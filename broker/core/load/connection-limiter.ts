// Limits sockets that have not completed the handshake (docs/reference/configuration.md, "Connections"). Their number,
// lifetime and share per address are bounded, so a connection flood is cheap and does not lock out other clients.
//
//   TCP accept ──► HTTP headers ──► upgrade ──► hello ──► a connection with an account
//    └ connectionsPerAddressMax      └ handshakesPerSecondMax (503, Retry-After)
//    └────────── strangersMax: an old one is evicted ──────────┘
//
// An old socket is closed first, because a legitimate client sends its hello within a round trip or two. An HTTP
// connection may stay open for minutes between requests, so at each limit an idle one is closed to admit a new
// connection.

import type { Socket } from 'node:net'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { count } from '../../../wire/count.ts'
import { evictOldest } from '../../../wire/lru.ts'
import type { Settings } from '../config/settings.ts'
import { addressKey } from '../security/address-key.ts'
import { isLoopback } from '../security/origin.ts'
import { PendingSockets, socketName } from './pending-sockets.ts'
import { TokenBucket } from './token-bucket.ts'

/** The largest fraction of the handshake rate that one address may use. */
const addressShare = 0.25
/** A further fraction of that rate is kept for addresses that have not tried for `quietMs`, as a flood never does. */
const reservedShare = 0.1
const quietMs = 500

interface Address {
  sockets: number
  /** Its part of {@link ConnectionLimiter.idle}. */
  readonly idle: Map<string, Socket>
  readonly handshakes: TokenBucket
  /** The time of its last attempt. */
  upgradedAt: number
}

export class ConnectionLimiter {
  /** Called for each new socket, which {@link limitInput} must then check. */
  onPending: () => void = () => {}
  private readonly settings: Settings
  private readonly rejected: Map<string, number>
  private readonly handshakes: TokenBucket
  private readonly reservedHandshakes: TokenBucket
  private readonly addresses = new Map<string, Address>()
  private readonly pending = new PendingSockets()
  /** HTTP connections between requests, the longest idle first. */
  private readonly idle = new Map<string, Address>()
  /** Those of them that have never authenticated, and so are also in `pending`. */
  private readonly pendingIdle = new Map<string, Address>()
  private sockets = 0
  private readonly clock: Clock

  constructor(settings: Settings, rejected: Map<string, number>, clock: Clock) {
    this.clock = clock
    this.settings = settings
    this.rejected = rejected
    this.handshakes = new TokenBucket(settings.handshakesPerSecondMax, this.clock.now())
    this.reservedHandshakes = new TokenBucket(
      settings.handshakesPerSecondMax * reservedShare,
      this.clock.now(),
    )
  }

  /** Number of sockets that have not sent a hello, except idle HTTP connections. */
  get pendingHandshakes(): number {
    return this.pending.size - this.pendingIdle.size
  }

  /** Registers an accepted TCP connection. May destroy it immediately. */
  onAccept(socket: Socket): void {
    const key = addressKey(socket.remoteAddress ?? '')
    const address = this.addressOf(key)
    const { connectionsPerAddressMax, strangersMax } = this.settings
    if (!isLoopback(key) && address.sockets >= connectionsPerAddressMax) {
      if (address.idle.size === 0) {
        count(this.rejected, 'ADDRESS_LIMIT')
        socket.destroy()
        return
      }
      const [oldest] = address.idle.keys()
      this.closeIdle(oldest as string, address)
    }
    const name = socketName(socket)
    address.sockets++
    this.sockets++
    this.pending.add(socket, key)
    this.onPending()
    socket.once('close', () => {
      this.pending.delete(name)
      this.endIdle(name)
      address.sockets--
      this.sockets--
    })
    this.keepSlotFree()
    while (this.idle.size - this.pendingIdle.size > strangersMax) this.closeLongestIdle()
    if (this.pending.size > strangersMax && this.pendingIdle.size > 0)
      this.closeIdle(...evictOldest(this.pendingIdle))
    if (this.pending.size <= strangersMax) return
    count(this.rejected, 'STRANGER_LIMIT')
    this.pending.closeOne()
  }

  /**
   * Bounds what the pending sockets have received beyond the size of a login. Call it periodically.
   * @returns whether any socket is still pending
   */
  limitInput(bytesMax: number): boolean {
    for (let closed = this.pending.limitInput(bytesMax); closed > 0; closed--)
      count(this.rejected, 'STRANGER_LIMIT')
    return this.pending.size > 0
  }

  /** Call this when a complete HTTP request arrives on the socket. */
  onRequest(socket: Socket): void {
    const name = socketName(socket)
    this.endIdle(name)
    this.pending.touch(name)
  }

  /** Call this when an HTTP connection has no request left. */
  onIdle(socket: Socket): void {
    const name = socketName(socket)
    const key = addressKey(socket.remoteAddress ?? '')
    const address = this.addressOf(key)
    if (this.pending.has(name)) {
      this.pending.add(socket, key)
      this.pendingIdle.set(name, address)
    }
    address.idle.set(name, socket)
    this.idle.set(name, address)
    this.keepSlotFree()
  }

  /** Whether the handshake rate limits allow another WebSocket upgrade now. */
  mayUpgrade(socket: Socket): boolean {
    const now = this.clock.now()
    const key = addressKey(socket.remoteAddress ?? '')
    const address = this.addressOf(key)
    const isQuiet = now - address.upgradedAt >= quietMs
    address.upgradedAt = now
    if (!isLoopback(key) && !address.handshakes.tryTake(now)) return false
    return this.handshakes.tryTake(now) || (isQuiet && this.reservedHandshakes.tryTake(now))
  }

  /** Call this once a connection or an HTTP request is authenticated. The socket no longer counts as pending. */
  onHandshake(socket: Pick<Socket, 'remoteAddress' | 'remotePort'>): void {
    const name = socketName(socket)
    this.pending.delete(name)
    this.endIdle(name)
  }

  /** Removes addresses that have no sockets, once their handshake bucket has refilled. */
  sweep(now: number): void {
    for (const [key, { sockets, handshakes }] of this.addresses)
      if (sockets === 0 && handshakes.isFull(now)) this.addresses.delete(key)
  }

  /** A full listener drops new connections without an event. */
  private keepSlotFree(): void {
    const { connectionsMax, strangersMax } = this.settings
    if (this.sockets >= connectionsMax + strangersMax && this.idle.size > 0) this.closeLongestIdle()
  }

  private endIdle(name: string): void {
    this.idle.get(name)?.idle.delete(name)
    this.idle.delete(name)
    this.pendingIdle.delete(name)
  }

  private closeLongestIdle(): void {
    this.closeIdle(...evictOldest(this.idle))
  }

  private closeIdle(name: string, address: Address): void {
    const socket = address.idle.get(name)
    address.idle.delete(name)
    this.endIdle(name)
    this.pending.delete(name)
    socket?.destroy()
  }

  private addressOf(key: string): Address {
    return this.addresses.getOrInsertComputed(key, () => {
      const rate = Math.max(1, this.settings.handshakesPerSecondMax * addressShare)
      return {
        sockets: 0,
        idle: new Map(),
        handshakes: new TokenBucket(rate, this.clock.now()),
        upgradedAt: -Infinity,
      }
    })
  }
}
