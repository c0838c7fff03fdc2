// The cluster's nodes and their addresses (architecture.md 4.3, "members"). The metastore decides the membership. This
// list adds the addresses, which the nodes exchange, and persists both.
//
//   joining   added by an operator; may connect, but has no vote and no replicas until it has caught up
//   member    listed in the metastore
//   removed   no longer listed in the metastore: its connections are closed, and it may not reconnect

import { makeDir, readFile, replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import { MetaStoreCorruptError } from '../../../loglets/metastore/metastore.ts'
import { type NodeId, nodeIdPattern } from '../../../loglets/ports/net.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { isSocketUrl } from './socket-url.ts'

export interface PeerLinks {
  addPeer(node: NodeId, url: string): void
  removePeer(node: NodeId): void
}

export interface StoredPeers {
  readonly peers: Readonly<Record<NodeId, string>>
  readonly joining: readonly NodeId[]
}

const dir = 'metastore'
const fileName = 'peers.json'
export const peersFile = `${dir}/${fileName}`

/** Undefined when nothing was ever stored. @throws {MetaStoreCorruptError} */
export async function loadPeers(disk: Disk): Promise<StoredPeers | undefined> {
  const bytes = await readFile(disk, peersFile)
  return bytes === undefined ? undefined : parsePeers(new TextDecoder().decode(bytes))
}

function parsePeers(text: string): StoredPeers {
  try {
    const { peers, joining } = JSON.parse(text) as { peers?: unknown; joining?: unknown }
    const isList = Array.isArray(joining) && joining.every(isNodeId)
    if (isList && typeof peers === 'object' && peers !== null) {
      const pairs = Object.entries(peers)
      if (
        pairs.every(([node, url]) => isNodeId(node) && typeof url === 'string' && isSocketUrl(url))
      )
        return { peers: Object.fromEntries(pairs), joining }
    }
  } catch {
    // Reported below.
  }
  throw new MetaStoreCorruptError(
    `${peersFile} is not a list of peers: delete it; the node then uses its --peers`,
  )
}

function isNodeId(value: unknown): value is NodeId {
  return typeof value === 'string' && nodeIdPattern.test(value)
}

export class PeerList {
  private readonly self: NodeId
  private readonly disk: Disk
  private readonly links: PeerLinks
  private readonly urls: Map<NodeId, string>
  private readonly joiningNodes: Set<NodeId>
  private saving: Promise<void> = Promise.resolve()
  /** The last change is not on disk yet, for example because the disk was full. */
  private unsaved = false

  constructor(
    self: NodeId,
    urls: ReadonlyMap<NodeId, string>,
    joining: readonly NodeId[],
    links: PeerLinks,
    disk: Disk,
  ) {
    this.self = self
    this.urls = new Map(urls)
    this.joiningNodes = new Set(joining)
    this.links = links
    this.disk = disk
  }

  /** Nodes and the URLs of their listeners, including this node and joining ones. */
  get all(): ReadonlyMap<NodeId, string> {
    return this.urls
  }

  get joining(): ReadonlySet<NodeId> {
    return this.joiningNodes
  }

  /** Allows a node to join. Durable once resolved. @throws INVALID_CONFIG for an invalid URL */
  async invite(node: NodeId, url: string): Promise<void> {
    this.links.addPeer(node, url)
    this.urls.set(node, url)
    this.joiningNodes.add(node)
    await this.save()
  }

  /** Ends a node's connections; it may no longer connect. Durable once resolved. */
  async remove(node: NodeId): Promise<void> {
    if (!this.urls.delete(node)) return
    this.joiningNodes.delete(node)
    this.links.removePeer(node)
    await this.save()
  }

  /** Adds a discovered node, or removes it without a URL. This is not stored: the metastore has it. */
  track(node: NodeId, url: string | undefined): void {
    if (url === undefined) {
      this.urls.delete(node)
      this.links.removePeer(node)
    } else {
      this.links.addPeer(node, url)
      this.urls.set(node, url)
    }
  }

  /** Adds a node that knows a later membership than this one. The next {@link follow} keeps it or removes it. */
  admit(node: NodeId, url: string): void {
    this.track(node, url)
    this.unsaved = true
  }

  /** Replaces the joining nodes with the chain's, at these URLs. Call {@link follow} next. */
  setJoining(nodes: ReadonlyMap<NodeId, string>): void {
    for (const node of this.joiningNodes) {
      if (nodes.has(node)) continue
      this.joiningNodes.delete(node)
      this.unsaved = true
    }
    for (const [node, url] of nodes) {
      if (this.joiningNodes.has(node) && this.urls.get(node) === url) continue
      if (node !== this.self) this.track(node, url)
      this.joiningNodes.add(node)
      this.unsaved = true
    }
  }

  /** Applies the metastore's membership, with addresses from other nodes. Returns the nodes that changed. */
  async follow(
    members: readonly NodeId[],
    knownUrls: ReadonlyMap<NodeId, string>,
  ): Promise<readonly NodeId[]> {
    const changed: NodeId[] = []
    for (const node of this.urls.keys())
      if (node !== this.self && !members.includes(node) && !this.joiningNodes.has(node)) {
        this.urls.delete(node)
        this.links.removePeer(node)
        changed.push(node)
      }
    for (const node of members) {
      const url = knownUrls.get(node)
      if (this.joiningNodes.delete(node)) changed.push(node)
      if (node === this.self || this.urls.has(node) || url === undefined) continue
      this.links.addPeer(node, url)
      this.urls.set(node, url)
      changed.push(node)
    }
    if (changed.length > 0 || this.unsaved) await this.save()
    return changed
  }

  private save(): Promise<void> {
    const stored: StoredPeers = {
      peers: Object.fromEntries(this.urls),
      joining: [...this.joiningNodes],
    }
    const content = [new TextEncoder().encode(`${JSON.stringify(stored)}\n`)]
    this.unsaved = true
    this.saving = this.saving
      .catch(() => {})
      .then(async () => {
        await makeDir(this.disk, dir)
        await replaceFile(this.disk, dir, fileName, content)
        this.unsaved = false
      })
    return this.saving
  }
}
