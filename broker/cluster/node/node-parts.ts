// The I/O that precedes the construction of a ClusterNode: it reads the data directory, and binds the peer listener.

import type { StoredMetaStoreState } from '../../../loglets/metastore/cluster-metastore.ts'
import { noticeIn } from '../../../loglets/metastore/handover.ts'
import type { ReplicaDirs } from '../../../loglets/native/replica-dirs.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import { Certificate } from '../../core/security/certificate.ts'
import type { ClusterConfig } from '../cluster-settings.ts'
import type { PeerNetwork } from '../node-ports.ts'
import { openReplicaDirs } from '../node-replicas.ts'
import { Divergence, rejectDiverged } from '../restore/diverged.ts'
import {
  openRestoreRecord,
  type RestoreOptions,
  type RestoreRecord,
} from '../restore/restore-record.ts'
import { loadPeers, PeerList } from '../rpc/peer-list.ts'
import type { PeerNetOptions } from '../rpc/peer-net.ts'
import { hasQuorum, votesOf } from '../votes.ts'
import type { MembershipOptions, NodeMembership } from './node-membership.ts'

export interface NodeParts {
  /** Identifies this run of the node. */
  readonly incarnation: string
  readonly net: PeerNetwork
  readonly peers: PeerList
  readonly certificate: Certificate | undefined
  readonly dirs: ReplicaDirs
  readonly stored: StoredMetaStoreState
  readonly restore: RestoreRecord | undefined
  readonly diverged: Divergence
}

/** Undefined until the node is constructed. */
type LateMembership = () => NodeMembership | undefined

/** Contacts no other node. @throws INVALID_CONFIG, PORT_IN_USE, LOG_DIVERGED */
export async function openNodeParts(
  options: MembershipOptions & RestoreOptions & { readonly version: string },
  membership: LateMembership,
): Promise<NodeParts> {
  const { config, version, logger, disk, ports, onFatal } = options
  for (const warning of config.warnings) logger.warn({}, warning)
  const incarnation = ports.random.hex(8)
  const dirs = await openReplicaDirs(options)
  const { self, clusterId, clusterSecret, otherClusterSecret, listen } = config
  // The addresses in the current settings take precedence; nodes that were added at runtime are only in the file.
  const storedPeers = config.peerSource === 'registry' ? undefined : await loadPeers(disk)
  const urls = new Map([...Object.entries(storedPeers?.peers ?? {}), ...config.peers])
  await rejectDiverged(disk)
  const stored = await options.metaStoreKind.stored(disk)
  const hasLog = stored.version > 0 && noticeIn(stored.value) === undefined
  const restore = await openRestoreRecord({ disk, random: ports.random }, options, hasLog)
  const certificate = openPeerCertificate(config, logger)
  const diverged = new Divergence({
    disk,
    logger,
    // Until a broker has opened the log, its start fails instead.
    onFatal: error => {
      if (membership()?.log !== undefined || !config.roles.has('broker')) onFatal(error)
    },
  })
  const listening = ports.listen({
    self,
    birth: () => membership()?.metaStore.birth ?? stored.birth,
    history: () => membership()?.metaStore.history ?? stored.history,
    // With discovery, only the metastore decides who is a member.
    ...(config.peerSource === 'registry'
      ? { isRegistered: peer => membership()?.discovery?.admits(peer) === true }
      : fixedPeerCallbacks(membership, diverged)),
    clusterId,
    clusterSecret,
    otherClusterSecret,
    incarnation,
    ...listen,
    peers: urls,
    logger,
    clock: ports.clock,
    version,
    ...(certificate === undefined ? {} : { certificate }),
  })
  const net = await listening.catch((error: unknown) => {
    certificate?.close()
    throw error
  })
  if (listen?.port === 0) urls.set(self, `${urls.get(self)}`.replace(/:0$/, `:${net.port}`))
  const peers = new PeerList(self, urls, storedPeers?.joining ?? [], net, disk)
  return { incarnation, net, peers, certificate, dirs, stored, restore, diverged }
}

function fixedPeerCallbacks(
  membership: LateMembership,
  diverged: Divergence,
): Pick<PeerNetOptions, 'onForeign' | 'isQuorum' | 'onDialer' | 'onUnknown'> {
  return {
    onForeign: error => void diverged.stop(error, error.details.isSecondLog === true),
    isQuorum: nodes => {
      const { isVoted = false, members = [] } = membership()?.metaStore ?? {}
      return isVoted && hasQuorum(votesOf(members, []), nodes)
    },
    onDialer: peer => membership()?.reconciler.onDialer(peer),
    onUnknown: by => void membership()?.updateError(by),
  }
}

/** @throws INVALID_CONFIG */
function openPeerCertificate(
  { self: name, tls }: ClusterConfig,
  logger: BrokerLogger,
): Certificate | undefined {
  if (tls === undefined) return undefined
  const { reloadMs, ...files } = tls
  const named = { certSetting: 'peerTlsCertFile', name, ...files }
  return Certificate.open('nodes', named, reloadMs, logger)
}
