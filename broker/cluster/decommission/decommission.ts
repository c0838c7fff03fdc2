// Takes a node out of a cluster with fixed peers (docs/internals/design/log.md).
//
//   member ── drain ──► draining ── the repair moves its replicas ──► drained ── remove ──► removed
//      ▲─────── cancel ─────┘
//
// The chain's `draining` list is the only state, so any broker can continue or cancel. A removal needs no drain if
// losses.ts finds nothing. A removed node stays on the list until it is added again, so that a copy that began before
// the drain is never installed on it.

import { lastSegment } from '../../../loglets/chain.ts'
import { majority } from '../../../loglets/majority.ts'
import { type MetaStoreMember, nodeOf } from '../../../loglets/metastore/cluster-metastore.ts'
import { isUnusable } from '../../../loglets/native/faulty-disks.ts'
import { encodePlacement } from '../../../loglets/native/placement.ts'
import type { Net, NodeId } from '../../../loglets/ports/net.ts'
import { usesNode } from '../../../loglets/virtual-log/draining.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import type { DrainStatus, SegmentLoss } from '../../../wire/responses/log.ts'
import { drainCancelled } from '../../../wire/text/node-removal.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { BrokerCore } from '../../core/api.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import { requireLabeledServers } from '../labeled-servers.ts'
import { changeLearners, checkRemoval, type Membership } from '../membership.ts'
import { nativeLeaves } from '../repair/leaves.ts'
import type { Replication } from '../repair/replication.ts'
import type { Roster } from '../roster.ts'
import { votesOf } from '../votes.ts'
import { findLosses, lossError } from './losses.ts'
import { sendRemovalNotice } from './removal-notice.ts'

export interface DecommissionOptions extends Membership {
  readonly net: Net
  readonly log: VirtualLog
  readonly broker: Pick<BrokerCore, 'endSessions'>
  readonly roster: Pick<Roster, 'view' | 'logServerNodes' | 'brokerNodes'>
  readonly replication: Pick<Replication, 'survey' | 'progress'>
  /** False if the state cannot be rebuilt from the log alone. */
  readonly isReplayable: () => boolean
}

/** How many removed nodes stay on the list. */
const removedKeptMax = 50

export class Decommission {
  private readonly options: DecommissionOptions

  constructor(options: DecommissionOptions) {
    this.options = options
  }

  /** Starts moving the node's replicas. Idempotent. @throws UNKNOWN_NODE, TOO_FEW_NODES */
  async drain(node: NodeId): Promise<DrainStatus> {
    const voters = await this.refreshForRemoval(node)
    await this.startDraining(node, draining => {
      this.checkVotes(voters, node)
      this.checkRemaining(node, draining)
    })
    return this.statusOf(node)
  }

  /** Makes the node eligible for replicas again. Those that have moved stay where they are. @throws UNKNOWN_NODE */
  async cancel(node: NodeId): Promise<DrainStatus> {
    await this.refresh(node)
    await this.stopDraining(node)
    return this.statusOf(node)
  }

  /** @throws UNKNOWN_NODE */
  async describe(node: NodeId): Promise<DrainStatus> {
    await this.refresh(node)
    return this.statusOf(node)
  }

  /** Call it before a node that is not a member is added. */
  async forget(node: NodeId): Promise<void> {
    await this.options.log.refresh()
    await this.stopDraining(node)
  }

  /** Returns what was lost, which is nothing without `force`. @throws UNKNOWN_NODE, TOO_FEW_NODES */
  async remove(node: NodeId, force: boolean): Promise<readonly SegmentLoss[]> {
    const { broker, config, logger, peers } = this.options
    if (node === config.self) {
      const message = `node ${node} cannot remove itself: send the request to another node`
      throw new LogloomError('INVALID_REQUEST', message, { node })
    }
    await this.check(await this.refreshForRemoval(node), node, force)
    const isUp = this.options.roster.view.condition(node) !== 'down'
    if (isUp && !force) this.checkRemaining(node, this.options.log.chain.draining ?? [])
    const wasDraining = this.isDraining(node)
    let losses: readonly SegmentLoss[]
    try {
      await this.avoid(node, force)
      await sendRemovalNotice(this.options, node, 'removing')
      // From here on, no node can promote it.
      await changeLearners(this.options, all => all.filter(each => each.node !== node))
      losses = await this.removeVoter(node, force)
    } catch (error) {
      const isRejected = hasCode(error, ['TOO_FEW_NODES', 'NODE_EXISTS'])
      if (isRejected) await sendRemovalNotice(this.options, node, 'rejected')
      if (isRejected && !wasDraining) await this.stopDraining(node)
      throw error
    }
    await sendRemovalNotice(this.options, node, 'removed')
    await peers.remove(node)
    if (losses.length === 0) logger.info({ node }, 'a node was removed')
    else logger.warn({ node, losses }, 'a node was removed by force')
    // If this fails, the session times out instead.
    broker
      .endSessions(each => each === node)
      .catch(logUnexpected(logger, 'end the session of a removed node', unavailableCodes))
    return losses
  }

  findings(): readonly Finding[] {
    return [...this.options.peers.all.keys()]
      .filter(node => this.isDraining(node))
      .map(node => {
        const left = pluralize(this.statusOf(node).segments, 'segment')
        return finding(
          'MEMBERSHIP_CHANGING',
          `node ${node} is draining, with ${left} left: ` +
            `\`logloom cluster remove ${node}\` completes its removal, and --cancel keeps it`,
        )
      })
  }

  /** Reads the chain, and returns the latest members. @throws UNKNOWN_NODE */
  private async refresh(node: NodeId): Promise<readonly MetaStoreMember[]> {
    const { log, metaStore, peers } = this.options
    await log.refresh()
    const { members } = await metaStore.known()
    if (peers.joining.has(node) || members.some(member => nodeOf(member) === node)) return members
    throw new LogloomError('UNKNOWN_NODE', `node ${node} is not in the cluster`, { node })
  }

  /** If the metastore has no quorum, TOO_FEW_NODES says why. */
  private async refreshForRemoval(node: NodeId): Promise<readonly MetaStoreMember[]> {
    try {
      return await this.refresh(node)
    } catch (error) {
      this.checkVotes(this.options.metaStore.members, node)
      throw error
    }
  }

  private isDraining(node: NodeId): boolean {
    return this.options.log.chain.draining?.includes(node) === true
  }

  private statusOf(node: NodeId): DrainStatus {
    const { log, replication } = this.options
    const segments = log.chain.segments.filter(segment => usesNode(segment, node)).length
    if (!this.isDraining(node)) return { node, state: 'active', segments, bytes: 0 }
    if (segments === 0) return { node, state: 'drained', segments, bytes: 0 }
    const { bytes, blocker: problem = this.placementProblem(node) } = replication.progress(node)
    return { node, state: 'draining', segments, bytes, ...(problem && { problem }) }
  }

  /** Why the log cannot continue in a segment without the node. */
  private placementProblem(node: NodeId): string | undefined {
    const { log } = this.options
    const open = lastSegment(log.chain)
    try {
      if (usesNode(open, node)) log.place(open.spec)
      return undefined
    } catch (error) {
      return `start or add a node, or switch the log: ${(error as Error).message}`
    }
  }

  /** `check` gets the other draining nodes, as of the compare-and-set. */
  private startDraining(node: NodeId, check?: (others: readonly NodeId[]) => void): Promise<void> {
    return this.changeDraining(draining => {
      if (draining.includes(node)) return draining
      check?.(draining)
      const removed = draining.filter(each => !this.options.peers.all.has(each))
      const expired = removed.slice(0, -removedKeptMax)
      return [...draining.filter(each => !expired.includes(each)), node]
    })
  }

  private stopDraining(node: NodeId): Promise<void> {
    return this.changeDraining(draining => draining.filter(each => each !== node))
  }

  private async changeDraining(step: Parameters<VirtualLog['changeDraining']>[0]): Promise<void> {
    const { log, onChainChanged } = this.options
    if (await log.changeDraining(step)) await onChainChanged(log.chain.version)
  }

  /** The nodes that stay must be able to run the cluster. @throws TOO_FEW_NODES */
  private checkRemaining(node: NodeId, draining: readonly NodeId[]): void {
    const { log, members, peers, roster } = this.options
    // A broker that is still loading the state has no copy of it.
    const started = members().filter(({ url, availability }) => url ?? availability)
    const stays = (name: NodeId): boolean =>
      name !== node && !draining.includes(name) && !peers.joining.has(name)
    const check = (role: string, nodes: readonly NodeId[], limit: number, up = members()): void => {
      const actual = up.filter(each => nodes.includes(each.node) && !isUnusable(each.disk)).length
      if (actual >= limit) return
      throw new LogloomError(
        'TOO_FEW_NODES',
        `without ${node} and the other draining nodes, the cluster has ${pluralize(nodes.length, role)}, ` +
          `of which ${actual} are up and ${limit} are needed`,
        { node, limit, actual },
        { hint: 'start or add a node first, or switch the log to a spec that needs fewer' },
      )
    }
    const brokers = roster.brokerNodes().filter(stays)
    check(
      'broker',
      brokers,
      this.options.isReplayable() || log.chain.checkpoints ? 1 : majority(brokers.length),
      started,
    )
    const servers = roster.logServerNodes().filter(stays)
    // Otherwise no failover could place a new segment.
    const open = lastSegment(log.chain)
    const disjoint = open.spec.includes('servers=disjoint') ? nativeLeaves(open).length : 0
    if (log.chain.segments.some(segment => nativeLeaves(segment).length > 0))
      check('log server', servers, Math.max(majority(servers.length), disjoint))
    const staying = members().filter(member => stays(member.node))
    if (usesNode(open, node)) requireLabeledServers(open.spec, staying)
  }

  private checkVotes(voters: readonly MetaStoreMember[], node: NodeId): void {
    const { members, metaStore } = this.options
    if (metaStore.isVoted && voters.some(voter => nodeOf(voter) === node))
      checkRemoval(votesOf(voters, members()), node)
  }

  /** @throws TOO_FEW_NODES */
  private async check(
    voters: readonly MetaStoreMember[],
    node: NodeId,
    force: boolean,
  ): Promise<readonly SegmentLoss[]> {
    const { replication } = this.options
    this.checkVotes(voters, node)
    const leaves = await replication.survey()
    const members = this.options.members()
    const nodes = new Set(voters.map(nodeOf))
    const view = { members: () => members, nodes: () => nodes }
    const losses = findLosses({ ...view, leaves }, node)
    const isUp = members.some(member => member.node === node)
    if (losses.length > 0 && !force) throw lossError(node, isUp, losses)
    return losses
  }

  /** Keeps new loglets off the node. */
  private async avoid(node: NodeId, force: boolean): Promise<void> {
    const { log } = this.options
    await this.startDraining(node)
    const open = lastSegment(log.chain)
    // Afterwards it may be too late to seal it.
    if (force && usesNode(open, node) && this.placementProblem(node) === undefined) {
      await log.reconfigure(open.index, open.spec, `placement: node ${node} is removed`, {
        isRecovery: true,
      })
    }
  }

  /** The change succeeds only for the members that the check saw, so concurrent removals cannot each pass it. */
  private async removeVoter(node: NodeId, force: boolean): Promise<readonly SegmentLoss[]> {
    const { log, metaStore } = this.options
    const lost = new Map<number, SegmentLoss>()
    for (;;) {
      await log.refresh()
      const { members } = await metaStore.known()
      const losses = await this.check(members, node, force)
      if (!this.isDraining(node)) throw drainCancelled(node)
      for (const loss of losses) lost.set(loss.index, loss)
      if (!(await this.dropLastCopies(node, losses))) continue
      const rest = members.filter(member => nodeOf(member) !== node)
      const found =
        rest.length < members.length ? await metaStore.changeMembers(members, rest) : rest
      if (!found.some(member => nodeOf(member) === node)) return [...lost.values()]
    }
  }

  /**
   * Takes the node out of the sealed placements that lose records, so that readers get a `lost` gap instead of waiting
   * for it. False if the chain has changed.
   */
  private async dropLastCopies(node: NodeId, losses: readonly SegmentLoss[]): Promise<boolean> {
    const { log, members, onChainChanged, peers } = this.options
    const { segments, version } = log.chain
    const lost = new Set(losses.flatMap(({ index, loses }) => (loses === 'records' ? [index] : [])))
    const affected = segments.slice(0, -1).filter(({ index }) => lost.has(index))
    const [other] = members().flatMap(({ node: name, store }) =>
      store === undefined || this.isDraining(name) ? [] : [{ node: name, store }],
    )
    if (affected.length === 0 || !other) return true
    const placements = affected.map(segment => {
      const placement = nativeLeaves(segment).map(leaf => {
        const rest = leaf.servers.filter(each => each.node !== node && peers.all.has(each.node))
        // A placement cannot be empty. A server without the loglet reports its positions as lost.
        return encodePlacement({ ...leaf, servers: rest.length > 0 ? rest : [other] })
      })
      return [segment.id, placement] as const
    })
    if (!(await log.replacePlacements(version, new Map(placements)))) return false
    await onChainChanged(log.chain.version)
    return true
  }
}
