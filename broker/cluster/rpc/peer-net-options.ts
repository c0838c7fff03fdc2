// The options of a `PeerNet`, and their validation.

import type { History } from '../../../loglets/metastore/paxos/lineage.ts'
import { type NodeId, nodeIdPattern } from '../../../loglets/ports/net.ts'
import type { Clock, Random } from '../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { dialPeer } from '../../../wire/transport/peer-socket.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import { isName } from '../../core/host/cluster-file.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import type { Certificate } from '../../core/security/certificate.ts'
import { type Identity, type Peer, type ProtocolRange, protocolRange } from './handshake.ts'
import { secretBytesMin } from './peer-limits.ts'
import { isSocketUrl } from './socket-url.ts'

/** Replaces the machine's sockets and timer in the simulation. */
export interface PeerTransport {
  readonly dial: typeof dialPeer
  /** Accepts connections, and calls `onTick` every `tickMs`. */
  start(onSocket: (socket: ServerSocket) => void, onTick: () => void): void
  close(): void
}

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
  readonly transport?: PeerTransport
  /**
   * A peer that sends nothing for this long is disconnected; default 2000. Each peer sends keepalives according to
   * *its own* value.
   */
  readonly peerTimeoutMs?: number
  /** Software version, shown to the other nodes. */
  readonly version?: string
  /** See {@link Identity}; undefined without a metastore. */
  readonly birth?: () => string | undefined
  /** See {@link Identity}. */
  readonly history?: () => History | undefined
  /** Called for each authenticated dialer before it is admitted, so that it can still be added to the peers. */
  readonly onDialer?: (peer: Peer) => void
  /**
   * Called once, when other nodes show that this node's data directory belongs to another cluster or history; see
   * contradictions.ts. The node cannot participate then. Nothing has been changed at that point.
   */
  readonly onForeign?: (error: LogloomError) => void
  /** See `Contradictions`. */
  readonly isQuorum?: (nodes: readonly NodeId[]) => boolean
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

/** @throws INVALID_CONFIG */
export function parseIdentity(options: PeerNetOptions): Identity {
  const { self, clusterId, clusterSecret, incarnation, version = 'unknown' } = options
  if (!nodeIdPattern.test(self)) throw invalid('self', `${self} is not a valid node id`)
  for (const [name, value] of Object.entries({ clusterId, incarnation, version })) {
    if (!isName(value)) throw invalid(name, `${name} must be 1 to 64 visible ASCII characters`)
  }
  const secretBytes = Buffer.byteLength(clusterSecret)
  if (options.host !== undefined && secretBytes < secretBytesMin) {
    throw invalid(
      'clusterSecret',
      `the cluster secret has ${secretBytes} bytes, it needs at least ${secretBytesMin} (secretBytesMin)`,
    )
  }
  return {
    clusterId,
    incarnation,
    version,
    node: self,
    secret: clusterSecret,
    otherSecret: options.otherClusterSecret,
    protocols: options.protocols ?? protocolRange,
    birth: options.birth ?? (() => undefined),
    history: options.history,
    url: options.peers.get(self),
  }
}

/** @throws INVALID_CONFIG */
export function validatePeer(self: NodeId, node: NodeId, url: string): void {
  if (!nodeIdPattern.test(node)) throw invalid('peers', `${node} is not a valid node id`)
  if (node === self) throw invalid('peers', `${node} is this node`)
  if (!isSocketUrl(url)) throw invalid('peers', `${url} of node ${node} is not ws://HOST:PORT`)
}

function invalid(key: string, message: string): LogloomError {
  return new LogloomError('INVALID_CONFIG', message, { key }, { hint: `correct ${key}` })
}
