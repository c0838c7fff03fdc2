// Makes a simulated node act like a release with a lower feature level. It still runs this release's code, so it shows
// only what depends on levels: the log is not finalized above its level, and it cannot read a log that is.

import type { ClusterNode } from '../../../broker/cluster/cluster-node.ts'
import type { NodeLevel } from '../../../broker/core/state/feature-level.ts'
import { LogloomError } from '../../../wire/errors.ts'

/** Announces `level` to the other nodes. @returns a replacement for `BrokerOptions.members` */
export function announceLevel(cluster: ClusterNode, level: number): () => readonly NodeLevel[] {
  const rosterOptions = cluster.roster['options']
  const { self } = rosterOptions
  Object.assign(rosterOptions, { self: () => ({ ...self(), level }) })
  return () => [...cluster.levels.others(), { node: cluster.self, level }]
}

export function newerLevelError(actual: number, limit: number): LogloomError {
  const message = `feature level ${actual} is newer than this broker supports (${limit})`
  return new LogloomError('UNSUPPORTED_VERSION', message, { actual, limit })
}
