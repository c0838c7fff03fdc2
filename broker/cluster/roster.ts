// This node's membership view: which nodes are connected, and how they describe themselves (architecture.md 4.3,
// "members").
//
// It is only a hint: a node that appears dead may be alive. It is used to place new loglets and to advertise brokers to
// clients, where a mistake costs a retry.

import { type NodeTopology, pickTopology } from '../../loglets/native/topology.ts'
import {
  type Message,
  type MessageValue,
  type Net,
  type NodeId,
  nodeIdPattern,
} from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import type { LogDirStatus } from '../../wire/responses/log.ts'
import type { ClockReading, PeerClock, PeerClockSource } from '../engine/time/peer-clock.ts'
import { parseLogDirs } from '../host/log-dir-status.ts'
import { isPeerUrl } from './cluster-settings.ts'
import { type Connectivity, PartialPartition } from './partial-partition.ts'
import { PeerClocks } from './peer-clocks.ts'

export const describeVerb = 'cluster.describe'

/** Changes of `reaches` do not count as changes of the membership. */
export interface NodeDescription extends Connectivity, NodeTopology {
  readonly incarnation: string
  /** The id of the data directory, as in the metastore. */
  readonly directory?: string
  /** The id of its log server's store; absent if it runs no log server. */
  readonly store?: string
  /** True while its log server accepts no entries, because its disk is full. */
  readonly full?: boolean
  /** True while its broker rejects producers, because the log's bucket is at its quota. */
  readonly isBucketFull?: boolean
  /** The ids of its replicas in log directories that are offline or lost. */
  readonly lostReplicas?: readonly string[]
  /** Ids of the loglets whose replica on its log server has a corrupt entry. */
  readonly corruptReplicas?: readonly string[]
  /** True while it has a standalone log to import into the cluster. */
  readonly brings?: boolean
  /** False when it runs no broker. */
  readonly broker?: boolean
  /** Where clients reach its broker; absent when it runs none, not yet, or has withdrawn. */
  readonly url?: string
  /** Absent while its broker serves; see availability.ts. */
  readonly availability?: 'stalled' | 'withdrawn'
  /** Identifies the admin token without revealing it; absent if each node has its own. */
  readonly adminToken?: string
  /** True if the node generated that token at its last start, because it had no token file. */
  readonly madeToken?: boolean
  readonly version: string
  /** The highest feature level that it supports; absent up to release 0.2.0. */
  readonly level?: number
  /** The finalized feature level, as its data directory records it. */
  readonly finalized?: number
  /** How far its clock is ahead of the observer's, ms; absent while they agree. */
  readonly clockAheadMs?: number
  /** See `ClusterMember`. The observer sets it. */
  readonly penalty?: number
  /** Absent up to release 0.4.0. Changes do not count as changes of the membership. */
  readonly logDirs?: readonly LogDirStatus[]
  /** The nodes that it knows, with the URLs of their listeners. */
  readonly peers?: Readonly<Record<NodeId, string>>
}

/** The roster's view of the peer connections. */
export interface Links {
  /** Connected nodes, with their incarnations. */
  connected(): ReadonlyMap<NodeId, string | undefined>
  onChange(listener: () => void): () => void
}

export interface RosterOptions {
  readonly net: Net
  readonly clock: Clock
  readonly links: Links
  readonly nodes: () => readonly NodeId[]
  readonly self: () => NodeDescription
  readonly clockReading?: () => ClockReading | undefined
  readonly onChange: () => void
}

const pollMs = 500
/** Large clusters poll less often, so that a node sends at most ten requests per second. */
const pollMsPerNode = 100
const describeTimeoutMs = 1000
/** Clocks that differ by less count as equal; larger differences are reported in steps of this size. */
const clockStepMs = 5000

export class Roster implements PeerClockSource {
  private readonly options: RosterOptions
  private readonly known = new Map<NodeId, NodeDescription>()
  private readonly clocks: PeerClocks
  private readonly partition = new PartialPartition()
  private readonly closing = new AbortController()
  private readonly unregisters: readonly (() => void)[]
  private readonly loop: Promise<void>
  private last = ''

  constructor(options: RosterOptions) {
    this.options = options
    this.clocks = new PeerClocks(options.clock)
    this.unregisters = [
      options.net.handle(describeVerb, async (from, request) => {
        this.onDescription(from, request)
        return {
          ...messageOf(this.describeSelf()),
          ...this.clocks.fields(options.clockReading?.()),
        }
      }),
      options.links.onChange(() => this.notifyIfChanged()),
    ]
    this.loop = this.poll()
  }

  /** Every node that is up now, this one included. */
  members(): readonly NodeDescription[] {
    const connected = this.options.links.connected()
    const others = [...this.known.values()].filter(
      ({ node, incarnation }) => connected.get(node) === incarnation,
    )
    return [this.options.self(), ...others].map(member =>
      this.partition.affects(member.node) ? { ...member, penalty: 1 } : member,
    )
  }

  refreshClocks(): Promise<void> {
    return this.broadcast([...this.options.links.connected().keys()])
  }

  peerClocks(): readonly PeerClock[] {
    return this.clocks.read(this.options.links.connected())
  }

  /** The last description of another node, up or not; undefined if it has sent none to this process. */
  lastSeen(node: NodeId): NodeDescription | undefined {
    return this.known.get(node)
  }

  /** Number of nodes with a log server: all except those that reported having none. */
  logServersTotal(): number {
    return this.logServerNodes().length
  }

  /** The nodes that {@link logServersTotal} counts. */
  logServerNodes(): readonly NodeId[] {
    return this.nodesWith(({ store }) => store !== undefined)
  }

  /** Number of nodes with a broker, counted in the same way. */
  brokersTotal(): number {
    return this.brokerNodes().length
  }

  /** The nodes that {@link brokersTotal} counts. */
  brokerNodes(): readonly NodeId[] {
    return this.nodesWith(({ broker }) => broker !== false)
  }

  private nodesWith(has: (description: NodeDescription) => boolean): readonly NodeId[] {
    const { net, nodes, self } = this.options
    return nodes().filter(node => {
      const description = node === net.self ? self() : this.known.get(node)
      return description === undefined || has(description)
    })
  }

  /** Exchanges descriptions with every other node now, without waiting for the next poll. */
  async broadcast(nodes = this.options.nodes()): Promise<void> {
    const request = messageOf(this.describeSelf())
    await Promise.all(nodes.map(node => this.exchangeWith(node, request)))
  }

  async close(): Promise<void> {
    for (const stop of this.unregisters) stop()
    this.closing.abort()
    await this.loop
  }

  private async poll(): Promise<void> {
    const { clock, nodes } = this.options
    while (!this.closing.signal.aborted) {
      await this.broadcast()
      this.partition.observe([this.describeSelf(), ...this.members().slice(1)], clock.now())
      this.notifyIfChanged()
      const delayMs = Math.max(pollMs, pollMsPerNode * nodes().length)
      await clock.sleep(delayMs, this.closing.signal).catch(() => {})
    }
  }

  private describeSelf(): NodeDescription {
    return { ...this.options.self(), reaches: this.members().map(({ node }) => node) }
  }

  /** A request contains the sender's description, unless the sender runs an older version. */
  private onDescription(from: NodeId, request: Message): void {
    const description = parseDescription(request)
    if (description?.node !== from) return
    const before = this.known.get(from)
    const { clockAheadMs } = before ?? {}
    const after = { ...description, ...(clockAheadMs === undefined ? {} : { clockAheadMs }) }
    this.known.set(from, after)
    if (before === undefined || fingerprint(before) !== fingerprint(after)) this.notifyIfChanged()
  }

  private async exchangeWith(node: NodeId, request: Message): Promise<void> {
    const { net, clock } = this.options
    if (node === net.self) return
    try {
      const options = { timeoutMs: describeTimeoutMs, signal: this.closing.signal }
      const sentAt = clock.wall()
      const response = await net.call(node, describeVerb, request, options)
      const description = parseDescription(response)
      if (description?.node !== node) return
      this.clocks.record(description, response)
      const clockAheadMs = stepsAhead(response.time, (sentAt + clock.wall()) / 2)
      this.known.set(node, { ...description, ...(clockAheadMs === 0 ? {} : { clockAheadMs }) })
    } catch {
      // The node is unreachable or stopping, which its connection shows.
    }
  }

  private notifyIfChanged(): void {
    const now = this.members().map(fingerprint).join()
    if (now === this.last) return
    this.last = now
    this.options.onChange()
  }
}

/** The fields whose changes count as changes of the membership. */
function fingerprint(member: NodeDescription): string {
  return JSON.stringify({ ...member, logDirs: undefined, reaches: undefined })
}

function messageOf({ peers, ...fields }: NodeDescription): Message {
  return { ...fields, peers: { ...peers } }
}

/** How far a clock is ahead, in whole steps. Nodes that run older versions do not report their time. */
function stepsAhead(theirs: MessageValue | undefined, ours: number): number {
  if (typeof theirs !== 'number') return 0
  return Math.trunc((theirs - ours) / clockStepMs) * clockStepMs
}

/** Undefined if the message is invalid. */
function parseDescription(message: Message): NodeDescription | undefined {
  const { node, incarnation, directory, store, full, brings, broker, url, version, peers } = message
  const { adminToken, madeToken, level, finalized, lostReplicas, corruptReplicas } = message
  if (typeof node !== 'string' || typeof incarnation !== 'string') return undefined
  const rack = typeof message.rack === 'string' ? message.rack : ''
  const labels = Array.isArray(message.labels) ? message.labels.map(String) : []
  return {
    ...pickTopology({ node, rack, labels }),
    incarnation,
    ...(typeof directory === 'string' ? { directory } : {}),
    ...(typeof store === 'string' ? { store } : {}),
    ...(full === true ? { full } : {}),
    ...(message.isBucketFull === true ? { isBucketFull: true } : {}),
    ...(Array.isArray(lostReplicas)
      ? { lostReplicas: lostReplicas.filter(id => typeof id === 'string') }
      : {}),
    ...(Array.isArray(corruptReplicas) ? { corruptReplicas: corruptReplicas.map(String) } : {}),
    ...(Array.isArray(message.reaches) ? { reaches: message.reaches.map(String) } : {}),
    ...(brings === true ? { brings } : {}),
    ...(typeof broker === 'boolean' ? { broker } : {}),
    ...(typeof url === 'string' ? { url } : {}),
    ...(message.availability === 'stalled' || message.availability === 'withdrawn'
      ? { availability: message.availability }
      : {}),
    ...(typeof adminToken === 'string' ? { adminToken } : {}),
    ...(madeToken === true ? { madeToken } : {}),
    ...(typeof level === 'number' ? { level } : {}),
    ...(typeof finalized === 'number' ? { finalized } : {}),
    ...(Array.isArray(message.logDirs) ? { logDirs: parseLogDirs(message.logDirs) } : {}),
    version: typeof version === 'string' ? version : 'unknown',
    peers: parsePeers(peers),
  }
}

function parsePeers(value: MessageValue | undefined): Readonly<Record<NodeId, string>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return {}
  return Object.fromEntries(
    Object.entries(value).filter(
      (pair): pair is [NodeId, string] =>
        nodeIdPattern.test(pair[0]) && typeof pair[1] === 'string' && isPeerUrl(pair[1]),
    ),
  )
}
