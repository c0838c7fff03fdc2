// The links of a cluster node to its peers. Each node reports its own, so a query over all nodes gives the matrix.

import {
  diskConditions,
  type LinkStatus,
  linkStates,
  nodeConditions,
} from '../../wire/responses/links.ts'
import type { LinkView } from '../cluster/links/link-view.ts'
import type { PeerStatus } from '../cluster/rpc/peer-net.ts'
import type { Series } from '../core/stats/metric-registry.ts'
import type { Families } from './families.ts'
import type { LogDirSources } from './log-dir-metrics.ts'

export interface LinkSources extends Pick<LogDirSources, 'nodeId' | 'broker' | 'logServers'> {
  /** Absent on a standalone broker. */
  readonly links?: { readonly view: LinkView; readonly peers: () => readonly PeerStatus[] }
}

type Link = LinkStatus & { readonly node: string }

export function linkMetrics(families: Families, sources: LinkSources): void {
  const { broker, links, logServers = () => [], nodeId: node } = sources
  const labels = ['node', 'peer'] as const
  const linksFrom = (from: string): readonly Link[] =>
    links?.view.describe(from).links?.map(link => ({ ...link, node: from })) ?? []
  // A node without a broker has no metrics of its own.
  const reporters = (): readonly { readonly node: string }[] => [
    { node },
    ...(broker.isLeader ? logServers() : []),
  ]
  const reported = (): readonly Link[] => reporters().flatMap(each => linksFrom(each.node))
  const seconds = (field: 'roundTripMs' | 'latencyMs') => (): Series<'node' | 'peer'> =>
    reported().flatMap(({ node, to: peer, [field]: ms }) =>
      ms === undefined ? [] : [[{ node, peer }, ms / 1000]],
    )
  const bytes =
    (field: 'sentBytes' | 'receivedBytes' | 'queuedBytes') => (): Series<'node' | 'peer'> =>
      links?.peers().map(peer => [{ node, peer: peer.node }, peer[field]]) ?? []

  families.gauge(
    'logloom_peer_link_state',
    "1 for the link's current state, such as up or down, otherwise 0",
    [...labels, 'state'],
    () =>
      reported().flatMap(link =>
        linkStates.map(
          state =>
            [{ node: link.node, peer: link.to, state }, Number(link.state === state)] as const,
        ),
      ),
  )
  families.gauge(
    'logloom_peer_condition',
    "1 for the peer's current condition, such as healthy or isolated, otherwise 0; derived from the links of " +
      'all nodes',
    [...labels, 'condition'],
    () =>
      linksFrom(node).flatMap(({ to: peer }) =>
        nodeConditions.map(
          condition =>
            [{ node, peer, condition }, Number(links?.view.condition(peer) === condition)] as const,
        ),
      ),
  )
  families.gauge(
    'logloom_disk_condition',
    "1 for the current condition of the node's disks, such as healthy or slow, otherwise 0; relative to the disks " +
      'of the other nodes',
    ['node', 'condition'],
    () =>
      reporters().flatMap(({ node }) => {
        const current = links?.view.disk(node)
        if (current === undefined) return []
        return diskConditions.map(
          condition => [{ node, condition }, Number(condition === current)] as const,
        )
      }),
  )
  families.gauge(
    'logloom_peer_round_trip_seconds',
    'Minimum round-trip time of the recent heartbeats to the peer',
    labels,
    seconds('roundTripMs'),
  )
  families.gauge(
    'logloom_peer_latency_seconds',
    'Round-trip time to the peer, including time queued behind other traffic and excluding event loop delays',
    labels,
    seconds('latencyMs'),
  )
  families.counter(
    'logloom_peer_link_failures_total',
    'Times that the link has broken',
    labels,
    () => reported().map(({ node, to: peer, failures = 0 }) => [{ node, peer }, failures]),
  )
  families.counter(
    'logloom_peer_sent_bytes_total',
    'Bytes sent to the peer',
    labels,
    bytes('sentBytes'),
  )
  families.counter(
    'logloom_peer_received_bytes_total',
    'Bytes received from the peer',
    labels,
    bytes('receivedBytes'),
  )
  families.gauge(
    'logloom_peer_queued_bytes',
    'Bytes for the peer that the kernel has not accepted yet',
    labels,
    bytes('queuedBytes'),
  )
}
