// The feature levels of the nodes of a cluster.

import { baseLevel, type NodeLevel, scaleOutLevel } from '../../core/state/feature-level.ts'
import type { MembershipOptions, NodeMembership } from './node-membership.ts'

export class NodeLevels {
  private readonly membership: NodeMembership
  /** The level that a member is assumed to have while it is down. */
  private readonly absentLevel: number

  constructor(membership: NodeMembership, adoptsLog: boolean) {
    this.membership = membership
    // An adopted log is finalized without waiting for absent nodes, which keeps older releases out.
    this.absentLevel = adoptsLog ? scaleOutLevel : 0
  }

  /** The feature level that all discovered brokers support; 0 if the cluster has fixed peers. */
  get registered(): number {
    return this.membership.discovery?.metaStore.registry?.level ?? 0
  }

  /** The feature levels of the other members. One that is down has level 0; one that has not joined yet is left out. */
  others(): readonly NodeLevel[] {
    const { config, discovery, members, peers } = this.membership
    if (discovery !== undefined) return discovery.levels()
    const up = new Map(members().map(({ node, level = baseLevel }) => [node, level]))
    return [...peers.all.keys()]
      .filter(node => node !== config.self && (up.has(node) || !peers.joining.has(node)))
      .map(node => ({ node, level: up.get(node) ?? this.absentLevel }))
  }

  /** A node without a broker does not apply the log, so it learns the finalized level from the others. */
  follow({ directory, onFatal }: MembershipOptions): void {
    const levels = this.membership.members().map(({ finalized = 0 }) => finalized)
    try {
      directory.raiseLevel(Math.max(...levels))
    } catch (error) {
      onFatal(error as Error)
    }
  }
}
