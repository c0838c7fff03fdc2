// The production `Net`: nodes communicate over WebSockets on a dedicated peer listener (protocol.md 9).
//
// Each node sends its requests over a data and a control connection that it opened itself, so there are four between
// any two nodes. Only nodes that are in the peer list and have the cluster secret are served. A node id has one live
// incarnation at a time, and a second one is rejected until the first is gone. Connections are retried, calls never.
// Bytes in messages are views of the received frame: copy them to keep them for long.

import { majority } from '../../../loglets/majority.ts'
import {
  type CallOptions,
  type Handler,
  type Message,
  type Net,
  NetError,
  type NodeId,
  RemoteError,
  type Stream,
  type StreamHandler,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { dialPeer } from '../../../wire/transport/peer-socket.ts'
import { CallTable } from './call-table.ts'
import { findContradictingNode, judgeContradictions } from './contradictions.ts'
import { DialFailures, isDiscoveryLag } from './dial-failures.ts'
import { divergedReason, type Identity, type Peer } from './handshake.ts'
import { codedError } from './messages.ts'
import type { PeerConnection } from './peer-connection.ts'
import { closeWaitMsMax, peerTimeoutMsDefault, tickMs } from './peer-limits.ts'
import { PeerListener } from './peer-listener.ts'
import { type PeerNetOptions, parseIdentity, validatePeer } from './peer-net-options.ts'
import { PeerSession } from './peer-session.ts'
import { type PeerEvent, type PeerStatus, RemoteNode } from './remote-node.ts'
import { TickDelay } from './tick-delay.ts'

export type { PeerEvent, PeerNetOptions, PeerStatus }

export class PeerNet implements Net {
  readonly self: NodeId
  private readonly options: PeerNetOptions
  private readonly me: Identity
  private readonly peerTimeoutMs: number
  private readonly listener: PeerListener
  private readonly entries = new Map<NodeId, RemoteNode>()
  private readonly handlers = new Map<string, Handler>()
  private readonly streamHandlers = new Map<string, StreamHandler>()
  private readonly localCalls = new CallTable()
  private readonly listeners = new Set<(event: PeerEvent) => void>()
  private readonly connectionListeners = new Set<() => void>()
  /** The sessions that are open, or still have running handlers. */
  private readonly sessions = new Set<PeerSession>()
  /** See `Contradictions`. */
  private readonly outsiders = new Set<NodeId>()
  private boundPort = 0
  private ticker: ReturnType<typeof setInterval> | undefined
  private readonly tickDelay: TickDelay
  private lastRejection = ''
  private foreign = false
  private unknown = false
  private closing: Promise<void> | undefined

  private constructor(options: PeerNetOptions) {
    const { self, clock } = options
    this.options = options
    this.self = self
    this.peerTimeoutMs = options.peerTimeoutMs ?? peerTimeoutMsDefault
    this.me = parseIdentity(options)
    this.tickDelay = new TickDelay(clock.now())
    this.listener = new PeerListener({
      me: this.me,
      certificate: options.certificate,
      peerTimeoutMs: this.peerTimeoutMs,
      now: () => clock.now(),
      admit: peer => {
        this.outsiders.delete(peer.node)
        if (peer.node !== self && this.closing === undefined) options.onDialer?.(peer)
        return this.admit(peer)
      },
      onConnection: (connection, channel) =>
        this.entries.get(connection.peer.node)?.accept(connection, channel),
      onRejection: (error, address) => {
        this.logRejection(error, address)
        const node = findContradictingNode(error)
        if (node === undefined || node === self || this.entries.has(node)) return
        this.outsiders.add(node)
        this.checkForeign()
      },
    })
    for (const [node, url] of options.peers) if (node !== self) this.addPeer(node, url)
  }

  /** Binds the listener; peers are dialed on their first call. @throws INVALID_CONFIG, PORT_IN_USE */
  static async listen(options: PeerNetOptions): Promise<PeerNet> {
    const net = new PeerNet(options)
    const { host, port = 0, transport } = options
    if (transport !== undefined) {
      transport.start(
        socket => net.listener.startHandshake(socket),
        () => net.tick(),
      )
      return net
    }
    if (host !== undefined) net.boundPort = await net.listener.listen(host, port)
    net.ticker = setInterval(() => net.tick(), tickMs)
    net.ticker.unref()
    return net
  }

  /** The bound port. */
  get port(): number {
    return this.boundPort
  }

  call(to: NodeId, verb: string, request: Message, options: CallOptions): Promise<Message> {
    if (this.closing !== undefined)
      return Promise.reject(new NetError('UNREACHABLE', `node ${this.self} is closing`))
    if (to === this.self) return this.callSelf(verb, request, options)
    const entry = this.entries.get(to)
    if (entry !== undefined) return entry.link.call(verb, request, options)
    return Promise.reject(
      new NetError('UNREACHABLE', `node ${to} is not in the peer list of node ${this.self}`),
    )
  }

  handle(verb: string, handler: Handler): () => void {
    return register(this.handlers, verb, handler)
  }

  openStream(
    to: NodeId,
    verb: string,
    request: Message,
    listener: StreamListener,
  ): Stream | undefined {
    return this.entries.get(to)?.link.openStream(verb, request, listener)
  }

  handleStream(verb: string, handler: StreamHandler): () => void {
    return register(this.streamHandlers, verb, handler)
  }

  /** Adds a node, or moves it to another URL, which ends the calls to the old one. @throws INVALID_CONFIG */
  addPeer(node: NodeId, url: string): void {
    validatePeer(this.self, node, url)
    const old = this.entries.get(node)
    if (old?.link.url === url) return
    this.removePeer(node)
    const { options } = this
    const { clock, random = nodeRandom } = options
    const entry = new RemoteNode({
      me: this.me,
      to: node,
      url,
      dialSocket: options.transport?.dial ?? dialPeer,
      certificate: options.certificate,
      peerTimeoutMs: this.peerTimeoutMs,
      failures: new DialFailures(node, url, options),
      now: () => clock.now(),
      random: () => random.next(),
      admit: peer => this.admit(peer),
      serve: connection => this.serve(connection),
      onTimeout: (direction, reason) =>
        options.logger.info({ node, direction, reason }, 'a peer connection timed out'),
      onChange: event => this.announce(event),
      onInternalError: (verb, error) => this.logInternalError(node, verb, error),
      onFailure: () => {
        this.checkForeign()
        this.checkUnknown()
      },
    })
    this.entries.set(node, entry)
  }

  /** Ends its connections and stops serving it. */
  removePeer(node: NodeId): void {
    const entry = this.entries.get(node)
    if (entry === undefined) return
    this.entries.delete(node)
    entry.close(`node ${node} was removed from the peer list`)
    // Only the node with the longer history can tell, so this node's listener never rejects it.
    const { rejection } = entry.failures
    if (rejection?.details.reason !== divergedReason || rejection.details.node !== this.self) return
    this.outsiders.add(node)
    this.checkForeign()
  }

  peers(): readonly PeerStatus[] {
    return [...this.entries.values()].map(entry => entry.status)
  }

  /** Nodes that are running, but reject this one or are rejected by it, with the reason. */
  rejections(): ReadonlyMap<NodeId, LogloomError> {
    return new Map(
      [...this.entries].flatMap(([node, { failures, isConnected }]) =>
        failures.rejection === undefined || isConnected ? [] : [[node, failures.rejection]],
      ),
    )
  }

  /** Calls `listener` on every change; returns a function that unsubscribes. */
  onPeer(listener: (event: PeerEvent) => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  /** Calls `listener` when `hasOutgoing` or `hasIncoming` of a peer changes; returns a function that unsubscribes. */
  onConnectionChange(listener: () => void): () => void {
    this.connectionListeners.add(listener)
    return () => this.connectionListeners.delete(listener)
  }

  /** The longest delay of this process's event loop in the last 2 s, including a stall that has only just ended. */
  eventLoopDelayMs(): number {
    return this.tickDelay.longestMs(this.options.clock.now())
  }

  /** Ends every connection; calls in flight reject. Waits briefly for running handlers. Idempotent. */
  close(): Promise<void> {
    this.closing ??= (async () => {
      const listenerClosed = this.listener.close()
      for (const entry of this.entries.values()) entry.close(`node ${this.self} is closing`)
      this.localCalls.failAll('BROKEN', `node ${this.self} is closing`)
      clearInterval(this.ticker)
      this.options.transport?.close()
      const handlers = Promise.all([...this.sessions].map(session => session.settled()))
      await withTimeout(this.options.clock, closeWaitMsMax, handlers, () => {})
      await listenerClosed
    })()
    return this.closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  private callSelf(verb: string, request: Message, options: CallOptions): Promise<Message> {
    return this.localCalls.add(this.self, verb, this.options.clock.now(), options, id => {
      void this.serveSelf(id, verb, request)
      return undefined
    })
  }

  private async serveSelf(id: number, verb: string, request: Message): Promise<void> {
    // The handler never runs synchronously inside the call.
    await Promise.resolve()
    try {
      const handler = this.handlers.get(verb)
      if (handler === undefined)
        throw new LogloomError('UNKNOWN_OP', `this node does not serve ${verb}`)
      this.localCalls.resolve(id, await handler(this.self, request))
    } catch (error) {
      const { code, message } = codedError(error)
      this.localCalls.fail(id, new RemoteError(this.self, code, message))
    }
  }

  /** Why an authenticated node is rejected, whichever side dialed. */
  private admit(peer: Peer): LogloomError | undefined {
    const { node, incarnation } = peer
    if (this.closing !== undefined)
      return new LogloomError('SHUTTING_DOWN', `node ${this.self} is shutting down`)
    if (node === this.self)
      return new LogloomError(
        'PEER_DUPLICATE',
        `another process claims to be node ${node}, which is this node`,
        { node },
      )
    const entry = this.entries.get(node)
    if (this.options.isRegistered?.(peer) === false || entry === undefined)
      return new LogloomError(
        'PEER_UNKNOWN',
        `node ${node} is not in the peer list of node ${this.self}`,
        { node },
      )
    const live = entry.connections.find(
      each => each.isOpen && each.peer.incarnation !== incarnation,
    )
    if (live === undefined) return undefined
    return new LogloomError(
      'PEER_DUPLICATE',
      `node ${node} is connected to node ${this.self} as incarnation ${live.peer.incarnation}, ` +
        `which is alive; ${incarnation} must wait until that one is gone`,
      { node, expected: live.peer.incarnation, actual: incarnation },
    )
  }

  private serve(connection: PeerConnection): PeerSession {
    const session = new PeerSession(connection, this.handlers, this.streamHandlers, (verb, error) =>
      this.logInternalError(connection.peer.node, verb, error),
    )
    this.sessions.add(session)
    session.onSettled = () => this.sessions.delete(session)
    return session
  }

  private announce(event: PeerEvent | undefined): void {
    if (event !== undefined) {
      const { up, ...fields } = event
      if (up) this.checkUnknown()
      this.options.logger.info(fields, up ? 'node connected' : 'node disconnected')
      for (const listener of this.listeners) listener(event)
    }
    for (const listener of this.connectionListeners) listener()
  }

  private nodesWhere(matches: (entry: RemoteNode) => boolean): readonly NodeId[] {
    return [...this.entries].flatMap(([node, entry]) => (matches(entry) ? [node] : []))
  }

  private checkForeign(): void {
    if (this.foreign) return
    const { self, outsiders, options } = this
    const peers = new Map(
      [...this.entries].map(([node, entry]) => [node, entry.failures.rejection]),
    )
    const { clusterId, isQuorum } = options
    const error = judgeContradictions({ self, clusterId, peers, outsiders, isQuorum })
    if (error === undefined) return
    this.foreign = true
    options.onForeign?.(error)
  }

  /**
   * Checks whether the other nodes reject this one as unknown; unreachable nodes do not count. A joining node is known
   * to one of them first, and to the others a little later.
   */
  private checkUnknown(): void {
    const reporters = this.nodesWhere(({ failures }) => failures.isUnknown)
    const isConnected = [...this.entries.values()].some(entry => entry.isConnected)
    const isUnknown = !isConnected && reporters.length >= majority(this.entries.size)
    if (isUnknown === this.unknown) return
    this.unknown = isUnknown
    this.options.onUnknown?.(isUnknown ? reporters : [])
  }

  private logInternalError(from: NodeId, verb: string, error: unknown): void {
    this.options.logger.error(
      { from, verb, error: error instanceof Error ? (error.stack ?? '') : String(error) },
      'a request from another node failed',
    )
  }

  private logRejection(error: LogloomError, address: string): void {
    if (isDiscoveryLag(error.code, this.options)) return
    // A rejected node keeps retrying, so log a repeated rejection only once.
    const text = `${address} ${error.message}`
    if (text === this.lastRejection) return
    this.lastRejection = text
    this.options.logger.warn({ address, code: error.code, error: error.message }, 'rejected a node')
  }

  private tick(): void {
    const now = this.options.clock.now()
    // Data that arrived during a stall of this process is read only after this tick, so the stall must not count toward
    // the peer timeout.
    const stalledMs = this.tickDelay.tick(now)
    this.listener.tick(now)
    this.localCalls.sweep(now)
    for (const entry of this.entries.values()) entry.tick(now, stalledMs)
  }
}

function register<T>(handlers: Map<string, T>, verb: string, handler: T): () => void {
  if (handlers.has(verb)) throw new LogloomError('INTERNAL', `${verb} already has a handler`)
  handlers.set(verb, handler)
  return () => {
    if (handlers.get(verb) === handler) handlers.delete(verb)
  }
}
