// The model of PeerNet, for one process. Each node dials a control and a data connection to each peer, and sends its
// requests only over those.

import type { PeerNetwork } from '../../../broker/cluster/node-ports.ts'
import { isControlVerb } from '../../../broker/cluster/rpc/control-verbs.ts'
import { codedError } from '../../../broker/cluster/rpc/messages.ts'
import type { PeerEvent, PeerNetOptions, PeerStatus } from '../../../broker/cluster/rpc/peer-net.ts'
import { TickDelay } from '../../../broker/cluster/rpc/tick-delay.ts'
import {
  type CallOptions,
  type Handler,
  type Message,
  NetError,
  type NodeId,
  RemoteError,
  type Stream,
  type StreamHandler,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { copyMessage } from '../sim-net.ts'
import type { Process } from '../world.ts'
import { type SimCall, SimCalls } from './sim-calls.ts'
import type { SimLinks } from './sim-links.ts'
import type { SimPeerConnection } from './sim-peer-connection.ts'
import { SimPeerLink } from './sim-peer-link.ts'
import type { SimSocket } from './sim-socket.ts'

export type Channel = 'control' | 'data'

export interface SimPeerNetOptions extends Pick<PeerNetOptions, 'self' | 'incarnation' | 'peers'> {
  readonly process: Process
  readonly links: SimLinks
  readonly findListener: (node: NodeId) => SimPeerNet | undefined
}

interface PeerEntry {
  readonly url: string
  readonly links: Readonly<Record<Channel, SimPeerLink>>
  readonly sessions: Record<Channel, SimPeerConnection | undefined>
  /** The connections that were open at the last change, and the traffic of all earlier ones. */
  open: readonly SimPeerConnection[]
  readonly ended: { sentBytes: number; receivedBytes: number }
  incarnation?: string
  lastError?: string
}

export class SimPeerNet implements PeerNetwork {
  readonly self: NodeId
  readonly port = 5740
  readonly incarnation: string
  readonly process: Process
  readonly links: SimLinks
  readonly findListener: SimPeerNetOptions['findListener']
  readonly streamHandlers = new Map<string, StreamHandler>()
  isListening = true
  private readonly handlers = new Map<string, Handler>()
  private readonly entries = new Map<NodeId, PeerEntry>()
  private readonly peerListeners = new Set<(event: PeerEvent) => void>()
  private readonly connectionListeners = new Set<() => void>()
  private readonly localCalls: SimCalls
  private readonly tickDelay: TickDelay
  private sockets: readonly SimSocket[] = []
  private isTickDue = false

  constructor({ self, incarnation, peers, process, links, findListener }: SimPeerNetOptions) {
    this.self = self
    this.incarnation = incarnation
    this.process = process
    this.links = links
    this.findListener = findListener
    this.localCalls = new SimCalls(self)
    this.tickDelay = new TickDelay(process.now())
    for (const [node, url] of peers) if (node !== self) this.addPeer(node, url)
  }

  call(to: NodeId, verb: string, request: Message, options: CallOptions): Promise<Message> {
    const { process, self } = this
    const link = this.entries.get(to)?.links[isControlVerb(verb) ? 'control' : 'data']
    if (link !== undefined) return link.call(verb, request, options)
    return this.localCalls.add(verb, request, process.now(), options, call => {
      call.isSent = true
      process.defer(() => {
        if (to === self && this.isListening) this.serve(self, call, call.settle)
        else call.settle(new NetError('UNREACHABLE', `node ${to} is not a peer of node ${self}`))
      })
    })
  }

  handle(verb: string, handler: Handler): () => void {
    this.handlers.set(verb, handler)
    return () => this.handlers.delete(verb)
  }

  openStream(
    to: NodeId,
    verb: string,
    request: Message,
    listener: StreamListener,
  ): Stream | undefined {
    return this.entries.get(to)?.links.data.openStream(verb, request, listener)
  }

  handleStream(verb: string, handler: StreamHandler): () => void {
    this.streamHandlers.set(verb, handler)
    return () => this.streamHandlers.delete(verb)
  }

  addPeer(node: NodeId, url: string): void {
    if (this.entries.get(node)?.url === url) return
    this.removePeer(node)
    const createLink = (channel: Channel): SimPeerLink =>
      new SimPeerLink(this, node, channel, error => {
        if (error !== undefined) entry.lastError = error
        this.announce(node, entry)
      })
    const entry: PeerEntry = {
      url,
      links: { control: createLink('control'), data: createLink('data') },
      sessions: { control: undefined, data: undefined },
      open: [],
      ended: { sentBytes: 0, receivedBytes: 0 },
    }
    this.entries.set(node, entry)
  }

  removePeer(node: NodeId): void {
    const entry = this.entries.get(node)
    if (entry === undefined) return
    this.entries.delete(node)
    const reason = `node ${node} is no longer a peer`
    for (const link of Object.values(entry.links)) link.close(reason)
    for (const session of Object.values(entry.sessions)) session?.end(reason)
  }

  peers(): readonly PeerStatus[] {
    const statuses: PeerStatus[] = []
    for (const [node, entry] of this.entries) statuses.push(describePeer(node, entry))
    return statuses
  }

  rejections(): ReadonlyMap<NodeId, never> {
    return new Map<NodeId, never>()
  }

  onPeer(listener: (event: PeerEvent) => void): () => void {
    this.peerListeners.add(listener)
    return () => this.peerListeners.delete(listener)
  }

  onConnectionChange(listener: () => void): () => void {
    this.connectionListeners.add(listener)
    return () => this.connectionListeners.delete(listener)
  }

  eventLoopDelayMs(): number {
    return this.tickDelay.longestMs(this.process.now())
  }

  async close(): Promise<void> {
    for (const node of this.entries.keys()) this.removePeer(node)
    this.localCalls.failAll('BROKEN', `node ${this.self} is closing`)
    this.closeSockets()
  }

  /** Registers a socket for {@link closeSockets}. */
  adopt(socket: SimSocket): void {
    this.sockets = [...this.sockets.filter(({ isOpen }) => isOpen), socket]
  }

  /** Does what the kernel does when the process ends. */
  closeSockets(): void {
    this.isListening = false
    for (const socket of this.sockets) socket.close()
  }

  /** A node must be in the peer list, and its previous incarnation must be gone. */
  admits({ self, incarnation }: SimPeerNet): boolean {
    return this.entries.get(self)?.open.every(each => each.incarnation === incarnation) === true
  }

  accept(node: NodeId, channel: Channel, session: SimPeerConnection): void {
    const entry = this.entries.get(node) as PeerEntry
    entry.sessions[channel]?.end('replaced by a newer connection')
    entry.sessions[channel] = session
    session.endListeners.add(() => {
      entry.sessions[channel] = undefined
      this.announce(node, entry)
    })
    this.announce(node, entry)
    for (const link of Object.values(entry.links)) link.peerSeen()
  }

  serve(from: NodeId, { verb, request }: SimCall, reply: SimCall['settle']): void {
    const handler = this.handlers.get(verb)
    if (handler === undefined) {
      return reply(new RemoteError(this.self, 'UNKNOWN_OP', `this node does not serve ${verb}`))
    }
    handler(from, request).then(
      response => reply(copyMessage(response)),
      error => {
        const { code, message } = codedError(error)
        // The caller would take a bug in the handler for an unavailable node.
        if (code === 'INTERNAL') this.links.world.fail(error)
        reply(new RemoteError(this.self, code, message))
      },
    )
  }

  /** A paused process runs one tick when it resumes. */
  scheduleTick(): void {
    if (this.isTickDue) return
    this.isTickDue = true
    this.process.enter(this.tick)
  }

  private readonly tick = (): void => {
    const now = this.process.now()
    const stalledMs = this.tickDelay.tick(now)
    this.isTickDue = false
    this.localCalls.sweep(now)
    for (const { links, sessions } of this.entries.values()) {
      links.control.tick(now, stalledMs)
      links.data.tick(now, stalledMs)
      sessions.control?.tick(now, stalledMs)
      sessions.data?.tick(now, stalledMs)
    }
  }

  private announce(node: NodeId, entry: PeerEntry): void {
    const { ended, links, open: before, sessions } = entry
    const all = [links.control.connection, links.data.connection, sessions.control, sessions.data]
    const open = all.filter(each => each !== undefined)
    if (open.length === before.length) return
    for (const { socket } of before.filter(each => !open.includes(each))) {
      ended.sentBytes += socket.sentBytes
      ended.receivedBytes += socket.receivedBytes
    }
    const { incarnation } = (open[0] ?? before[0]) as SimPeerConnection
    entry.open = open
    entry.incarnation = incarnation
    if (open.length === 0 || before.length === 0) {
      for (const listener of this.peerListeners)
        listener({ node, up: open.length > 0, incarnation })
    }
    for (const listener of this.connectionListeners) listener()
  }
}

function describePeer(node: NodeId, entry: PeerEntry): PeerStatus {
  const { ended, incarnation, lastError, links, open, sessions, url } = entry
  const status = {
    node,
    url,
    connected: open.length > 0,
    hasOutgoing: (links.control.connection ?? links.data.connection) !== undefined,
    hasIncoming: (sessions.control ?? sessions.data) !== undefined,
    sentBytes: open.reduce((sum, { socket }) => sum + socket.sentBytes, ended.sentBytes),
    receivedBytes: open.reduce(
      (sum, { socket }) => sum + socket.receivedBytes,
      ended.receivedBytes,
    ),
    queuedBytes: open.reduce((sum, { socket }) => sum + socket.queuedBytes, 0),
    incarnation,
    version: '0.0.0',
  }
  return lastError === undefined ? status : Object.assign(status, { lastError })
}
