// One entry of the peer list: the connections to and from that node, and what they show about it.

import type { NodeId } from '../../../loglets/ports/net.ts'
import { ConnectionPair } from './connection-pair.ts'
import type { DialFailures } from './dial-failures.ts'
import type { Channel, Peer } from './handshake.ts'
import type { PeerConnection } from './peer-connection.ts'
import { PeerLink, type PeerLinkOptions } from './peer-link.ts'
import type { PeerSession } from './peer-session.ts'

export interface PeerStatus {
  readonly node: NodeId
  readonly url: string
  /** Whether there is an authenticated connection, in either direction. */
  readonly connected: boolean
  /** Whether this node can send requests to it: the data and control connections that it dialed are open. */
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

export interface RemoteNodeOptions extends Omit<PeerLinkOptions, 'onUp' | 'onDown'> {
  readonly failures: DialFailures
  readonly onTimeout: (direction: 'outgoing' | 'incoming', reason: string) => void
  readonly serve: (connection: PeerConnection) => PeerSession
  /** Called when either direction opens or ends, with an event if that changes `connected`. */
  readonly onChange: (event: PeerEvent | undefined) => void
}

export class RemoteNode {
  readonly link: PeerLink
  readonly failures: DialFailures
  private readonly options: RemoteNodeOptions
  private incoming: ConnectionPair | undefined
  private readonly sessions: PeerSession[] = []
  private last: Peer | undefined
  private wasConnected = false
  /** The traffic of the connections that have ended. */
  private readonly past = { sentBytes: 0, receivedBytes: 0 }

  constructor(options: RemoteNodeOptions) {
    this.options = options
    this.failures = options.failures
    this.link = new PeerLink({
      ...options,
      onUp: peer => this.onUp(peer),
      onDown: (pair, reason, isTimeout) => {
        if (isTimeout) options.onTimeout('outgoing', reason)
        this.onDown(pair, reason)
        // A node that receives nothing keeps sending for a while, and can reset only the connections that it accepted.
        this.incoming?.timeOutIfOverdue(reason)
      },
      onFailure: error => {
        this.failures.add(error)
        options.onFailure(error)
      },
    })
  }

  /** The authenticated connections of both directions. */
  get connections(): readonly PeerConnection[] {
    return [...(this.link.pair?.connections ?? []), ...(this.incoming?.connections ?? [])]
  }

  get isConnected(): boolean {
    return this.link.pair !== undefined || this.incoming?.isComplete === true
  }

  get status(): PeerStatus {
    const { connections, past, last } = this
    const { url, pair, lastError } = this.link
    return {
      node: this.options.to,
      url,
      connected: this.isConnected,
      hasOutgoing: pair !== undefined,
      hasIncoming: this.incoming?.isComplete === true,
      sentBytes: connections.reduce((sum, each) => sum + each.sentBytes, past.sentBytes),
      receivedBytes: connections.reduce(
        (sum, each) => sum + each.receivedBytes,
        past.receivedBytes,
      ),
      queuedBytes: connections.reduce((sum, each) => sum + each.outputBytes, 0),
      ...(lastError === undefined ? {} : { lastError }),
      incarnation: last?.incarnation,
      version: last?.version,
    }
  }

  /** Serves a connection that the node has opened. Its data connection comes first. */
  accept(connection: PeerConnection, channel: Channel): void {
    if (channel === 'data') this.replaceIncoming(connection)
    else if (this.incoming?.isComplete === false) this.incoming.add(connection)
    else return connection.end('the data connection has ended', 1001)
    this.sessions.push(this.options.serve(connection))
    if (this.incoming?.isComplete !== true) return
    this.link.onPeerSeen(connection.peer.incarnation !== this.last?.incarnation)
    this.onUp(connection.peer)
  }

  tick(now: number, stalledMs: number): void {
    this.link.tick(now, stalledMs)
    this.incoming?.tick(now, stalledMs)
    for (const session of this.sessions) session.tick()
  }

  close(reason: string): void {
    this.link.close(reason)
    this.incoming?.end(reason)
  }

  private replaceIncoming(data: PeerConnection): void {
    // The same process dials again only after abandoning its older connections.
    this.incoming?.end('replaced by a newer connection')
    const pair = new ConnectionPair(data, this.options.peerTimeoutMs)
    this.incoming = pair
    pair.onEnd = (reason, isTimeout) => {
      if (isTimeout && pair.isComplete) this.options.onTimeout('incoming', reason)
      this.incoming = undefined
      for (const session of this.sessions.splice(0)) session.end(reason)
      this.onDown(pair, reason)
    }
  }

  private onUp(peer: Peer): void {
    this.last = peer
    this.failures.clear()
    this.report({})
  }

  private onDown(pair: ConnectionPair, reason: string): void {
    for (const { sentBytes, receivedBytes } of pair.connections) {
      this.past.sentBytes += sentBytes
      this.past.receivedBytes += receivedBytes
    }
    if (pair.isComplete) this.report({ reason })
  }

  private report(details: Pick<PeerEvent, 'reason'>): void {
    const { isConnected: up, wasConnected } = this
    const { to: node, onChange } = this.options
    const incarnation = this.last?.incarnation ?? ''
    this.wasConnected = up
    onChange(up === wasConnected ? undefined : { node, up, incarnation, ...details })
  }
}
