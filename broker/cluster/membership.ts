// The operator's changes of the cluster's membership. member-reconciler.ts turns a node that was added into a member.

import { annotationOf, replaceList } from '../../loglets/chain-annotation.ts'
import { majority } from '../../loglets/majority.ts'
import type { ClusterMetaStore } from '../../loglets/metastore/cluster-metastore.ts'
import { type NodeId, nodeIdPattern } from '../../loglets/ports/net.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import { annotations, type Learner } from '../core/host/chain-annotations.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { recoverySection } from './cluster-health.ts'
import { type ClusterConfig, isPeerUrl } from './cluster-settings.ts'
import type { NodeDescription } from './roster.ts'
import type { PeerList } from './rpc/peer-list.ts'
import { annotateChain } from './stored-chain.ts'
import { canRemove, isQuorumLost, type Votes } from './votes.ts'

export interface Membership {
  readonly config: ClusterConfig
  readonly metaStore: ClusterMetaStore
  readonly peers: PeerList
  /** The nodes that are up. */
  readonly members: () => readonly NodeDescription[]
  readonly logger: BrokerLogger
  /** Has the brokers read the chain, after a change that has bypassed their logs. Never rejects. */
  readonly onChainChanged: (version: number) => Promise<void>
}

/** Durably allows a node to join; it becomes a member once it has caught up. @throws NODE_EXISTS, INVALID_CONFIG */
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
  // A learner needs the connections of all voters before it is a member, so they must know it.
  if (cluster.metaStore.isVoted) {
    await changeLearners(cluster, all => [...all.filter(each => each.node !== node), { node, url }])
  }
  await peers.invite(node, url)
  logger.info({ node, url }, 'a node may join')
}

/** Applies `step` to the chain's latest list of learners. @throws {MetaStoreUnavailableError} */
export async function changeLearners(
  cluster: Membership,
  step: (learners: readonly Learner[]) => readonly Learner[],
): Promise<void> {
  const version = await annotateChain(cluster.metaStore, chain => {
    const before = annotationOf(chain, annotations.learners) ?? []
    const learners = step(before)
    if (JSON.stringify(learners) === JSON.stringify(before)) return chain
    return replaceList(chain, annotations.learners, learners)
  })
  if (version !== undefined) await cluster.onChainChanged(version)
}

/** The voters need a quorum both to remove the node and after it is removed. @throws TOO_FEW_NODES */
export function checkRemoval(votes: Votes, node: NodeId): void {
  if (canRemove(votes, node)) return
  const { members, needed, up, replaced } = votes
  const total = members.length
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
