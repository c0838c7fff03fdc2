// Decides when a node may open its cluster's log. Creating the log too early, or on the wrong node, would result in two
// logs.

import { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { type KnownMetaStoreState, nodeOf } from '../../loglets/metastore/cluster-metastore.ts'
import { ForwardingMetaStore } from '../../loglets/metastore/forwarding-metastore.ts'
import { MetaStoreUnavailableError } from '../../loglets/metastore/metastore.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { invalidConfig } from '../core/config/setting-value.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { Membership } from './membership.ts'

const pollMs = 20
const blockedPollMs = 250
/** Nodes that start together take a moment to find each other, which is not worth a log line. */
const quietMs = 500
/**
 * How long a new node waits for all others before it creates the log, so that the log is placed on all of them. A node
 * without peers waits too: it may have founded a cluster and lost its disk, and then the members reconnect in this
 * time.
 */
const firstStartWaitMs = 3000

export interface StartConditions {
  readonly clock: Clock
  /** Whether the data directory had never seen the log when the process started. */
  readonly isNew: boolean
  /** See {@link findOtherLog}. */
  readonly findOtherLog: () => string | undefined
  /** Another reason to wait. It throws if the node must stop. */
  readonly findOtherBlocker: () => string | undefined
}

/** Resolves when this node may open the log, or create it if there is none. */
export async function awaitLog(cluster: Membership, conditions: StartConditions): Promise<void> {
  const { config, metaStore, members, peers, logger } = cluster
  const { clock, isNew, findOtherBlocker } = conditions
  // The members accept a joining node one by one. Until then, it would take their sequencer for failed.
  const isJoining = config.join && isNew
  const startedAt = clock.now()
  let deadline = clock.now() + firstStartWaitMs
  const reminder = new LogThrottle(clock)
  for (;;) {
    const outage = await checkMetaStore(cluster)
    const known = await metaStore.known()
    const blocker =
      findOtherBlocker() ??
      outage ??
      findBlocker(cluster, known) ??
      (metaStore.isVoted && known.version === 0 ? conditions.findOtherLog() : undefined)
    if (blocker === undefined) {
      const healthy = members().filter(({ penalty }) => penalty === undefined)
      const isAlone = metaStore.isVoted && peers.all.size === 1
      const areAllUp = !isAlone && healthy.length >= Math.max(peers.all.size, known.members.length)
      const isComplete = areAllUp || clock.now() >= deadline
      if ((known.version > 0 && !isJoining) || isComplete) return
    } else if (clock.now() - startedAt >= quietMs && reminder.isDue)
      logger.warn({ self: config.self }, blocker)
    if (isJoining && blocker !== undefined) deadline = clock.now() + firstStartWaitMs
    await clock.sleep(blocker === undefined ? pollMs : blockedPollMs)
  }
}

/**
 * Why the metastore is unavailable. A Paxos metastore is first contacted when the log is opened, except by a joining
 * node, which must find out whether there is a log.
 * @throws if the metastore belongs to another cluster or is corrupt
 */
async function checkMetaStore({ config, metaStore }: Membership): Promise<string | undefined> {
  if (metaStore.isVoted && (!config.join || (await metaStore.known()).version > 0)) return undefined
  try {
    await metaStore.read()
    return undefined
  } catch (error) {
    if (!(error instanceof MetaStoreUnavailableError)) throw error
    return `waiting for the metastore: ${error.message}`
  }
}

/**
 * Why an empty or restored directory must not create a log or continue one: a running node contradicts its membership.
 * Those in `ahead` have connected with a later history, and those in `rejecting` do not know this node.
 */
export function findOtherLog(
  ahead: readonly NodeId[],
  rejecting: readonly NodeId[],
): string | undefined {
  const remedy = 'start this node with --join, and the current members in --peers'
  if (ahead.length > 0)
    return `waiting for the cluster of ${ahead.join(', ')}, which has a later log: ${remedy}`
  if (rejecting.length === 0) return undefined
  return (
    `waiting for the cluster of ${rejecting.join(', ')}, which does not know this node: ` +
    `run \`logloom cluster add\` and ${remedy}; in a new cluster, use the same --peers on all nodes`
  )
}

/** Why the node must wait, without a time limit. @throws INVALID_CONFIG if it can never join */
function findBlocker(
  { config, metaStore, members }: Membership,
  { instance, version, members: clusterMembers }: KnownMetaStoreState,
): string | undefined {
  const { self, join, peers } = config
  const importer = members().find(({ node, brings }) => brings === true && node !== self)
  if (importer !== undefined)
    return `waiting for node ${importer.node} to import its log into this cluster`
  if (join && version === 0)
    return 'waiting for the cluster that this node joins: it has no log yet'
  // Paxos voters respond only to members, but a storage backend responds to any node that has its address.
  if (metaStore.isVoted) return undefined
  if (instance === 0 || clusterMembers.some(member => nodeOf(member) === self)) return undefined
  const own = metaStore instanceof ForwardingMetaStore ? metaStore.origin : metaStore
  if (own instanceof BackendMetaStore && own.registry !== undefined)
    throw invalidConfig(
      `${own.name} is the metastore of brokers that use storage; nothing was changed`,
      'metastore',
      'use --storage instead of --metastore and --peers',
    )
  return (
    `waiting to be added to the cluster: ` +
    `run \`logloom cluster add ${self} ${peers.get(self)}\` against another node`
  )
}
