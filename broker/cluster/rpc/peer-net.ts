// The production `Net`: nodes communicate over WebSockets on a dedicated peer listener (protocol.md 9).
//
// Each node sends its requests over a connection that it opened itself, so there are two between any two nodes. Only
// nodes that are in the peer list and have the cluster secret are served. A node id has one live incarnation at a time,
// and a second one is rejected until the first is gone. Connections are retried, calls never. Bytes in messages are
// views of the received frame: copy them to keep them for long.

import { majority } from '../../../loglets/majority.ts'
import {
  type CallOptions,
  type Handler,
  type Message,
  type Net,
  NetError,
  type NodeId,
  nodeIdPattern,
  RemoteError,
  type Stream,
  type StreamHandler,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Clock, Random } from '../../../loglets/ports/ports.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isName } from '../../host/cluster-file.ts'
import type { BrokerLogger } from '../../host/logger.ts'
import type { Certificate } from '../../security/certificate.ts'
import { CallTable } from './call-table.ts'
import {
  type Identity,
  otherMetaStoreReason,
  type Peer,
  type ProtocolRange,
  protocolRange,
} from './handshake.ts'
import { codedError } from './messages.ts'
import type { PeerConnection } from './peer-connection.ts'
import { closeWaitMsMax, peerTimeoutMsDefault, secretBytesMin, tickMs } from './peer-limits.ts'
import { PeerLink } from './peer-link.ts'
import { PeerListener } from './peer-listener.ts'
import { PeerSession } from './peer-session.ts'
import { isSocketUrl } from './socket-url.ts'
import { TickDelay } from './tick-delay.ts'

export interface PeerNetOptions {
  readonly self: NodeId
  /** 1 to 64 visible ASCII characters; nodes of other clusters are rejected. */
  readonly clusterId: string
  /** Shared by all nodes and never sent; at least 16 bytes. 32 random bytes in base64 are recommended. */
  readonly clusterSecret: string
  /** Also accepted from dialing nodes. */
  readonly otherClusterSecret?: string | undefined
  /** Unique for each process of this node. */
  readonly incarnation: string
  /** Address of the peer listener. Without it, the node has no listener and needs no secret. */
  readonly host?: string
  /** 0 picks a free port. */
  readonly port?: number
  /** `ws://` or `wss://` URLs of the other nodes' listeners; an entry for this node is ignored. */
  readonly peers: ReadonlyMap<NodeId, string>
  readonly logger: BrokerLogger
  readonly clock: Clock
  readonly random?: Random
  /**
   * A peer that sends nothing for this long is disconnected; default 2000. Each peer sends a ping every quarter of *its
   * own* value.
   */
  readonly peerTimeoutMs?: number
  /** Software version, shown to the other nodes. */
  readonly version?: string
  /** See {@link Identity}; undefined without a metastore. */
  readonly birth?: () => string | undefined
  /**
   * Called once, when a majority of all nodes says that this node's data directory belongs to another cluster. The node
   * cannot participate then. Nothing has been changed at that point.
   */
  readonly onForeign?: (error: LogloomError) => void
  /**
   * Called with their names when a majority of the other nodes has rejected this node as unknown for a while, and none
   * is connected. Called with an empty list once one of them accepts it again.
   */
  readonly onUnknown?: (by: readonly NodeId[]) => void
  /** An additional condition for authenticated peers, if the peer list follows the metastore. */
  readonly isRegistered?: (peer: Peer) => boolean
  /** If set, all connections use mutual TLS, and each side presents a certificate for its node name. */
  readonly certificate?: Certificate
  /** For rolling upgrades and tests; default: what this version supports. */
  readonly protocols?: ProtocolRange
}

export interface PeerStatus {
  readonly node: NodeId
  readonly url: string
  /** Whether there is an authenticated connection, in either direction. */
  readonly connected: boolean
  /** Whether this node can send requests to it: the connection that this node dialed is open. */
  readonly hasOutgoing: boolean
  /** Whether it can send requests to this node. */
  readonly hasIncoming: boolean
  /** Bytes that the kernel has taken, over all connections that this process has had with the node. */
  readonly sentBytes: number
  readonly receivedBytes: number
  /** Bytes for the node that the kernel has not taken yet. */
  readonly queuedBytes: number
  /** Why the last outgoing connection failed or broke. */
  readonly lastError?: string
  /** Incarnation on the current connection, or on the last one. */
  readonly incarnation: string | undefined
  readonly version: string | undefined
}

/** A hint for failure detectors: the first connection to a node was opened, or the last one has ended. */
export interface PeerEvent {
  readonly node: NodeId
  readonly up: boolean
  readonly incarnation: string
  readonly reason?: string
}

interface PeerEntry {
  readonly link: PeerLink
  session: PeerSession | undefined
  last: Peer | undefined
  up: boolean
  /** The connections that were open at the last change, and the traffic of all earlier ones. */
  open: readonly PeerConnection[]
  readonly ended: { sentBytes: number; receivedBytes: number }
  lastError?: string
  lastFailure: string | undefined
  /** When the node became unreachable; undefined while it is reachable, or before the first attempt. */
  failingSince: number | undefined
  /** The last attempt found that the two data directories belong to different clusters. */
  foreign: boolean
  /** In the last attempt, the node rejected this one as unknown. */
  unknown: boolean
  /** Why one of the two nodes rejected the other in the last attempt. */
  rejection: LogloomError | undefined
}

/** An unreachable node is logged after this time; a rejection is logged immediately. */
const quietMs = 2000
/** Error codes from OpenSSL and Node for an invalid peer certificate. */
const certificateCodes = /CERT|LEAF_SIGNATURE/

export class PeerNet implements Net {
  readonly self: NodeId
  private readonly options: PeerNetOptions
  private readonly me: Identity
  private readonly peerTimeoutMs: number
  private readonly listener: PeerListener
  private readonly entries = new Map<NodeId, PeerEntry>()
  private readonly handlers = new Map<string, Handler>()
  private readonly streamHandlers = new Map<string, StreamHandler>()
  private readonly localCalls = new CallTable()
  private readonly listeners = new Set<(event: PeerEvent) => void>()
  private readonly connectionListeners = new Set<() => void>()
  private readonly ending = new Set<PeerSession>()
  private boundPort = 0
  private ticker: ReturnType<typeof setInterval> | undefined
  private readonly tickDelay: TickDelay
  private lastRejection = ''
  private foreign = false
  private unknown = false
  private closing: Promise<void> | undefined

  private constructor(options: PeerNetOptions) {
    const { self, clusterId, clusterSecret, incarnation, version = '0', clock } = options
    if (!nodeIdPattern.test(self)) throw invalid('self', `${self} is not a valid node id`)
    for (const [name, value] of Object.entries({ clusterId, incarnation, version }))
      if (!isName(value)) throw invalid(name, `${name} must be 1 to 64 visible ASCII characters`)
    const secretBytes = Buffer.byteLength(clusterSecret)
    if (options.host !== undefined && secretBytes < secretBytesMin)
      throw invalid(
        'clusterSecret',
        `the cluster secret has ${secretBytes} bytes, it needs at least ${secretBytesMin} (secretBytesMin)`,
      )
    this.options = options
    this.self = self
    this.peerTimeoutMs = options.peerTimeoutMs ?? peerTimeoutMsDefault
    this.me = {
      clusterId,
      incarnation,
      version,
      node: self,
      secret: clusterSecret,
      otherSecret: options.otherClusterSecret,
      protocols: options.protocols ?? protocolRange,
      birth: options.birth ?? (() => undefined),
    }
    this.tickDelay = new TickDelay(clock.now())
    this.listener = new PeerListener({
      me: this.me,
      certificate: options.certificate,
      peerTimeoutMs: this.peerTimeoutMs,
      now: () => clock.now(),
      admit: peer => this.admit(peer),
      onConnection: connection => this.accept(connection),
      onRejection: (error, address) => this.logRejection(error, address),
    })
    for (const [node, url] of options.peers) if (node !== self) this.addPeer(node, url)
  }

  /** Binds the listener; peers are dialed on their first call. @throws INVALID_CONFIG, PORT_IN_USE */
  static async listen(options: PeerNetOptions): Promise<PeerNet> {
    const net = new PeerNet(options)
    const { host, port = 0 } = options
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
    if (!nodeIdPattern.test(node)) throw invalid('peers', `${node} is not a valid node id`)
    if (node === this.self) throw invalid('peers', `${node} is this node`)
    if (!isSocketUrl(url)) throw invalid('peers', `${url} of node ${node} is not ws://HOST:PORT`)
    const old = this.entries.get(node)
    if (old?.link.url === url) return
    this.removePeer(node)
    const { options } = this
    const { clock, random = nodeRandom, logger } = options
    const entry: PeerEntry = {
      link: new PeerLink({
        me: this.me,
        to: node,
        url,
        certificate: options.certificate,
        peerTimeoutMs: this.peerTimeoutMs,
        now: () => clock.now(),
        random: () => random.next(),
        admit: peer => this.admit(peer),
        onUp: peer => this.checkUp(node, entry, peer),
        onDown: reason => {
          entry.lastError = reason
          this.checkUp(node, entry, undefined, reason)
        },
        onInternalError: (verb, error) => this.logInternalError(node, verb, error),
        onFailure: error => {
          entry.lastError = error.message
          entry.foreign =
            error instanceof LogloomError && error.details.reason === otherMetaStoreReason
          if (entry.foreign) this.checkForeign(error as LogloomError)
          entry.failingSince ??= clock.now()
          entry.unknown = error instanceof LogloomError && error.code === 'PEER_UNKNOWN'
          this.checkUnknown()
          entry.rejection = rejectionIn(error, node)
          const { code } = entry.rejection ?? {}
          const fault = options.certificate?.fault()
          const hint = entry.rejection?.hint ?? (fault && `replace the certificate: ${fault}`)
          // Nodes that start together take a moment to find each other, which is not worth a log line.
          const isRoutine = code === undefined || this.isDiscoveryLag(code)
          if (isRoutine && clock.now() - entry.failingSince < quietMs) return
          // Log a repeated failure only once.
          if (entry.lastFailure === error.message) return
          entry.lastFailure = error.message
          logger.warn({ node, url, code, error: error.message, hint }, 'cannot reach a node')
        },
      }),
      session: undefined,
      last: undefined,
      up: false,
      open: [],
      ended: { sentBytes: 0, receivedBytes: 0 },
      lastFailure: undefined,
      failingSince: undefined,
      foreign: false,
      unknown: false,
      rejection: undefined,
    }
    this.entries.set(node, entry)
  }

  /** Ends its connections and stops serving it. */
  removePeer(node: NodeId): void {
    const entry = this.entries.get(node)
    if (entry === undefined) return
    this.entries.delete(node)
    entry.link.close(`node ${node} was removed from the peer list`)
    entry.session?.connection.end('PEER_UNKNOWN')
  }

  peers(): readonly PeerStatus[] {
    return [...this.entries].map(([node, { link, session, up, last, open, ended, lastError }]) => ({
      node,
      url: link.url,
      connected: up,
      hasOutgoing: link.connection?.isOpen === true,
      hasIncoming: session?.connection.isOpen === true,
      sentBytes: open.reduce((sum, each) => sum + each.sentBytes, ended.sentBytes),
      receivedBytes: open.reduce((sum, each) => sum + each.receivedBytes, ended.receivedBytes),
      queuedBytes: open.reduce((sum, each) => sum + each.outputBytes, 0),
      ...(lastError === undefined ? {} : { lastError }),
      incarnation: last?.incarnation,
      version: last?.version,
    }))
  }

  /** Nodes that are running, but reject this one or are rejected by it, with the reason. */
  rejections(): ReadonlyMap<NodeId, LogloomError> {
    return new Map(
      [...this.entries].flatMap(([node, { rejection, up }]) =>
        rejection === undefined || up ? [] : [[node, rejection]],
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
      for (const { session } of this.entries.values()) if (session) this.ending.add(session)
      for (const { link, session } of this.entries.values()) {
        link.close(`node ${this.self} is closing`)
        session?.connection.end('going away', 1001)
      }
      this.localCalls.failAll('BROKEN', `node ${this.self} is closing`)
      clearInterval(this.ticker)
      const handlers = Promise.all([...this.ending].map(session => session.settled()))
      await withTimeout(nodeClock, closeWaitMsMax, handlers, () => {})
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
    const live = connectionsOf(entry).find(({ peer: other }) => other.incarnation !== incarnation)
    if (live === undefined) return undefined
    return new LogloomError(
      'PEER_DUPLICATE',
      `node ${node} is connected to node ${this.self} as incarnation ${live.peer.incarnation}, ` +
        `which is alive; ${incarnation} must wait until that one is gone`,
      { node, expected: live.peer.incarnation, actual: incarnation },
    )
  }

  private accept(connection: PeerConnection): void {
    const { node } = connection.peer
    const entry = this.entries.get(node)
    // `admit` has just checked this.
    if (entry === undefined) return
    // The same process dials again only after abandoning its older connection.
    entry.session?.connection.end('replaced by a newer connection', 1001)
    const session = new PeerSession(connection, this.handlers, this.streamHandlers, (verb, error) =>
      this.logInternalError(node, verb, error),
    )
    entry.session = session
    connection.onEnd = reason => {
      session.streams.endAll(`the connection from node ${node} broke: ${reason}`)
      this.ending.add(session)
      void session.settled().finally(() => this.ending.delete(session))
      if (entry.session === session) entry.session = undefined
      this.checkUp(node, entry, undefined, reason)
    }
    this.checkUp(node, entry, connection.peer)
    entry.link.peerSeen()
  }

  private checkUp(node: NodeId, entry: PeerEntry, peer: Peer | undefined, reason?: string): void {
    if (peer !== undefined) {
      entry.last = peer
      entry.lastFailure = undefined
      entry.failingSince = undefined
      entry.foreign = false
      entry.unknown = false
      entry.rejection = undefined
      this.checkUnknown()
    }
    for (const { sentBytes, receivedBytes } of entry.open.filter(each => !each.isOpen)) {
      entry.ended.sentBytes += sentBytes
      entry.ended.receivedBytes += receivedBytes
    }
    entry.open = connectionsOf(entry)
    this.announce(node, entry, reason)
    for (const listener of this.connectionListeners) listener()
  }

  private announce(node: NodeId, entry: PeerEntry, reason: string | undefined): void {
    const up = entry.open.length > 0
    if (up === entry.up) return
    entry.up = up
    const incarnation = entry.last?.incarnation ?? ''
    this.options.logger.info(
      { node, incarnation, ...(reason === undefined ? {} : { reason }) },
      up ? 'node connected' : 'node disconnected',
    )
    const event = { node, up, incarnation, ...(reason === undefined || up ? {} : { reason }) }
    for (const listener of this.listeners) listener(event)
  }

  private checkForeign(error: LogloomError): void {
    const reporters = [...this.entries].flatMap(([node, { foreign }]) => (foreign ? [node] : []))
    if (this.foreign || reporters.length < majority(this.entries.size + 1)) return
    this.foreign = true
    this.options.onForeign?.(
      new LogloomError(
        'DATA_DIR_FOREIGN',
        `this data directory and those of nodes ${reporters.join(', ')} belong to different clusters ` +
          `named ${this.options.clusterId}; its log was not changed`,
        { nodes: reporters },
        { cause: error },
      ),
    )
  }

  /**
   * Checks whether the other nodes reject this one as unknown; unreachable nodes do not count. A joining node is known
   * to one of them first, and to the others a little later.
   */
  private checkUnknown(): void {
    const now = this.options.clock.now()
    const isPersistent = ({ unknown, failingSince = now }: PeerEntry): boolean =>
      unknown && now - failingSince >= quietMs
    const reporters = [...this.entries].flatMap(([node, entry]) =>
      isPersistent(entry) ? [node] : [],
    )
    const isConnected = [...this.entries.values()].some(entry => connectionsOf(entry).length > 0)
    const isUnknown = !isConnected && reporters.length >= majority(this.entries.size)
    if (isUnknown === this.unknown) return
    this.unknown = isUnknown
    this.options.onUnknown?.(isUnknown ? reporters : [])
  }

  /** Whether a rejection only means that one side has not read the latest registrations yet. */
  private isDiscoveryLag(code: string): boolean {
    return code === 'PEER_UNKNOWN' && this.options.isRegistered !== undefined
  }

  private logInternalError(from: NodeId, verb: string, error: unknown): void {
    this.options.logger.error(
      { from, verb, error: error instanceof Error ? (error.stack ?? '') : String(error) },
      'a request from another node failed',
    )
  }

  private logRejection(error: LogloomError, address: string): void {
    if (this.isDiscoveryLag(error.code)) return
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
    for (const entry of this.entries.values()) {
      entry.link.tick(now, stalledMs)
      entry.session?.tick(now, stalledMs)
    }
  }
}

function register<T>(handlers: Map<string, T>, verb: string, handler: T): () => void {
  if (handlers.has(verb)) throw new LogloomError('INTERNAL', `${verb} already has a handler`)
  handlers.set(verb, handler)
  return () => {
    if (handlers.get(verb) === handler) handlers.delete(verb)
  }
}

/** A rejection that an operator can act on; undefined if the node is down or shutting down. */
function rejectionIn(error: Error, node: NodeId): LogloomError | undefined {
  if (!(error instanceof LogloomError) || error.code === 'SHUTTING_DOWN') return undefined
  if (error.code !== 'CONNECTION_CLOSED') return error
  const { code = '' } = (error.cause ?? {}) as NodeJS.ErrnoException
  if (!certificateCodes.test(code)) return undefined
  const hint =
    `replace the certificate of node ${node} (no restart is needed): it must be valid, ` +
    `have the node id as a DNS name, and be signed by the CA in peerTlsCaFile`
  return new LogloomError('PEER_CERTIFICATE', error.message, { node }, { cause: error, hint })
}

function connectionsOf({ link, session }: PeerEntry): readonly PeerConnection[] {
  const all = [link.connection, session?.connection]
  return all.filter(connection => connection?.isOpen === true) as PeerConnection[]
}

function invalid(key: string, message: string): LogloomError {
  return new LogloomError('INVALID_CONFIG', message, { key }, { hint: `correct ${key}` })
}
