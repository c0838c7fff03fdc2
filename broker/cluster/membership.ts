// Changes of the cluster's membership: adding nodes, and keeping the metastore's member list up to date.
//
// A member is identified by name and data directory, so that a node that lost its disk gets a new vote instead of using
// its old one with empty state. The metastore decides each change, so any node may safely propose it.

import { majority } from '../../loglets/majority.ts'
import { type ClusterMetaStore, nodeOf } from '../../loglets/metastore/cluster-metastore.ts'
import { OutcomeUnknownError } from '../../loglets/metastore/paxos/paxos-metastore.ts'
import { type NodeId, nodeIdPattern } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { recoverySection } from './cluster-health.ts'
import { type ClusterConfig, isPeerUrl } from './cluster-settings.ts'
import type { NodeDescription } from './roster.ts'
import type { PeerList } from './rpc/peer-list.ts'
import { canRemove, isQuorumLost, type Votes } from './votes.ts'

export interface Membership {
  readonly config: ClusterConfig
  readonly metaStore: ClusterMetaStore
  readonly peers: PeerList
  /** The nodes that are up. */
  readonly members: () => readonly NodeDescription[]
  readonly logger: BrokerLogger
}

const checkIntervalMs = 1000

/** Durably allows a node to join; it becomes a member as soon as it is up. @throws NODE_EXISTS, INVALID_CONFIG */
export async function addNode(
  cluster: Membership,
  node: NodeId,
  url: string,
  beforeInvite: () => Promise<void>,
): Promise<void> {
  const { config, peers, logger } = cluster
  const invalid = (message: string): LogloomError => new LogloomError('INVALID_CONFIG', message)
  if (config.peerSource === 'registry')
    throw new LogloomError(
      'INVALID_CONFIG',
      'brokers with storage join by themselves',
      {},
      { hint: `start node ${node} with the same --storage and cluster secret` },
    )
  if (!nodeIdPattern.test(node))
    throw invalid(`${node} is not a valid node id: use 1 to 32 characters from a-z 0-9 -`)
  if (!isPeerUrl(url)) throw invalid(`${url} is not a peer listener URL of the form ws://HOST:PORT`)
  const scheme = config.tls === undefined ? 'ws' : 'wss'
  if (!url.startsWith(`${scheme}:`))
    throw invalid(`${url}: the peer connections of this cluster use ${scheme}://`)
  const known = peers.all.get(node)
  if (known !== undefined && !peers.joining.has(node)) {
    const message = `node ${node} is already in the cluster, at ${known}`
    throw new LogloomError('NODE_EXISTS', message, { node })
  }
  await beforeInvite()
  await peers.invite(node, url)
  logger.info({ node, url }, 'a node may join')
}

/**
 * Keeps the metastore's member list equal to the cluster's nodes, until the signal is aborted. Calls `onMembership` on
 * every check, with whether this node is a member. Never rejects.
 */
export async function reconcileMembers(
  { config, metaStore, members, peers, logger }: Membership,
  clock: Clock,
  onMembership: (isMember: boolean) => void,
  signal: AbortSignal,
): Promise<void> {
  /** Set after a logged failure, so that it is logged only once until a change succeeds. */
  let isStuck = false
  while (!signal.aborted) {
    await clock.sleep(checkIntervalMs, signal).catch(() => {})
    if (signal.aborted) return
    try {
      await metaStore.refresh()
      const up = new Map(members().map(member => [member.node, member]))
      const { instance, members: current } = await metaStore.known()
      if (instance > 0) {
        onMembership(current.some(member => nodeOf(member) === config.self))
        const peerUrls = new Map(
          [...up.values()].flatMap(({ peers: known = {} }) => Object.entries(known)),
        )
        const changedNodes = await peers.follow(current.map(nodeOf), peerUrls)
        if (changedNodes.length > 0)
          logger.info({ nodes: [...peers.all.keys()] }, 'the cluster has changed')
      }
      // A joining node must not create the metastore: its peers may not be the cluster's first members.
      if (instance === 0 && config.join) continue
      // A join is proposed by the node that received the operator's request. For all other changes one proposer is
      // enough: the first live node by name.
      const joining = [...peers.joining].filter(node => up.has(node))
      if ([...up.keys()].sort()[0] !== config.self && joining.length === 0) continue
      // Add one node at a time, so that the quorums before and after the change overlap.
      const desired = [...current, ...joining.slice(0, 1)].map(member => {
        const { directory, store = directory } = up.get(nodeOf(member)) ?? {}
        return store === undefined ? member : `${nodeOf(member)}@${store}`
      })
      if (desired.join() === current.join()) continue
      const changed = await metaStore.changeMembers(current, desired)
      isStuck = false
      // A new cluster records the directories of its nodes once, which is not worth a log line.
      if (!current.some(member => member.includes('@'))) continue
      logger.info({ members: changed }, 'the metastore members have changed')
    } catch (error) {
      // The change raced with writes of the chain, as in a new cluster. The next check retries it if necessary.
      if (error instanceof OutcomeUnknownError) continue
      if (!signal.aborted && !isStuck)
        logger.warn(
          { error: (error as Error).message },
          'the metastore members could not be changed',
        )
      isStuck = true
    }
  }
}

/** The voters need a quorum both to remove the node and after it is removed. @throws TOO_FEW_NODES */
export function checkRemoval(votes: Votes, node: NodeId): void {
  if (canRemove(votes, node)) return
  const { total, needed, up, replaced } = votes
  const rest = up.filter(each => each !== node).length
  const limit = Math.max(majority(total - 1), up.includes(node) ? needed - 1 : needed)
  const lost =
    replaced.length === 0 ? '' : `; ${replaced.join(', ')} lost their votes with their directories`
  throw new LogloomError(
    'TOO_FEW_NODES',
    `without ${node} the cluster has ${pluralize(total - 1, 'node')}, ` +
      `of which ${rest} are up and ${limit} are needed${lost}`,
    { node, limit, actual: rest },
    isQuorumLost(votes) ? { hint: `see ${recoverySection}` } : {},
  )
}
