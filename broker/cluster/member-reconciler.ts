// Keeps this node's peers equal to the metastore's members and learners, and proposes the changes of member-changes.ts.
// The metastore decides each change, so any node may safely propose it.

import { annotationOf } from '../../loglets/chain-annotation.ts'
import { type KnownMetaStoreState, nodeOf } from '../../loglets/metastore/cluster-metastore.ts'
import { OutcomeUnknownError } from '../../loglets/metastore/paxos/paxos-metastore.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { annotations, type Learner } from '../core/host/chain-annotations.ts'
import { planMembers } from './member-changes.ts'
import { changeLearners, type Membership } from './membership.ts'
import type { Peer } from './rpc/handshake.ts'
import { chainIn } from './stored-chain.ts'

export interface ReconcilerOptions {
  readonly cluster: Membership
  readonly clock: Clock
  /** Called on each check, with whether this node is a member. */
  readonly onMembership: (isMember: boolean) => void
  /** While it is true, this node proposes nothing. */
  readonly isPaused: () => boolean
}

const checkIntervalMs = 1000

/** What the chain of this version says about the nodes. */
interface StoredMembership {
  readonly version: number
  readonly learners: readonly Learner[]
  readonly draining: readonly string[]
}

export class MemberReconciler {
  private readonly options: ReconcilerOptions
  /** The instances that dialing nodes know, while they are later than this node's. */
  private readonly claims = new Map<NodeId, number>()
  private stored: StoredMembership = { version: 0, learners: [], draining: [] }
  private wakeUp = new AbortController()
  /** Since when the members need a change. */
  private outdatedAt: number | undefined
  /** Set after a logged failure, so that it is logged only once until a change succeeds. */
  private isStuck = false

  constructor(options: ReconcilerOptions) {
    this.options = options
  }

  /** The nodes that have connected with a later history than the one that this node has learned. */
  nodesAhead(): readonly NodeId[] {
    const { instance = 0 } = this.options.cluster.metaStore.history ?? {}
    for (const [node, claimed] of this.claims) if (claimed <= instance) this.claims.delete(node)
    return [...this.claims.keys()].sort()
  }

  /** After the loss or the restore of a disk, `--peers` may be outdated. A node with a later history knows better. */
  onDialer({ node, instance = 0, url }: Peer): void {
    const { metaStore, peers } = this.options.cluster
    if (!metaStore.isVoted) return
    const isAhead = instance > (metaStore.history?.instance ?? 0)
    const isMember = metaStore.members.some(member => nodeOf(member) === node)
    if (url !== undefined && !peers.all.has(node) && (isAhead || isMember)) peers.admit(node, url)
    if (!isAhead) return
    this.claims.set(node, instance)
    this.wake()
  }

  /** Checks soon. Call it when the nodes that are up have changed, or the metastore. */
  wake(): void {
    this.wakeUp.abort()
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { cluster, clock } = this.options
    for (;;) {
      // A metastore on a storage backend is polled, which has a cost.
      const wakeUp = cluster.metaStore.isVoted ? this.wakeUp.signal : undefined
      await sleepUnless(clock, checkIntervalMs, signal, wakeUp)
      if (signal.aborted) return
      this.wakeUp = new AbortController()
      try {
        await this.check()
      } catch (error) {
        // The change raced with writes of the chain, as in a new cluster. The next check retries it if necessary.
        if (error instanceof OutcomeUnknownError || signal.aborted || this.isStuck) continue
        this.isStuck = true
        const { message } = error as Error
        cluster.logger.warn({ error: message }, 'the metastore members could not be changed')
      }
    }
  }

  private async check(): Promise<void> {
    const { config, metaStore } = this.options.cluster
    await metaStore.refresh()
    await this.catchUp()
    const known = await metaStore.known()
    if (known.instance > 0) await this.follow(known)
    // Only a broker creates a Paxos metastore (await-log.ts). The peers of a joining node may not be the first members.
    else if (metaStore.isVoted || config.join) return
    if (!this.options.isPaused()) await this.propose(known)
  }

  /** Decisions are sent only to the members that are up. */
  private async catchUp(): Promise<void> {
    const { config, members, metaStore } = this.options.cluster
    const ahead = this.nodesAhead()
    const isMember = metaStore.members.some(member => nodeOf(member) === config.self)
    if (isMember && ahead.length === 0) return
    const nodes = new Set([...ahead, ...members().map(({ node }) => node)])
    nodes.delete(config.self)
    // A node that does not respond has a finding of its own, and the next check repeats the request.
    await Promise.allSettled([...nodes].map(async node => metaStore.learnFrom?.(node)))
  }

  private async follow({ members: current, version, value }: KnownMetaStoreState): Promise<void> {
    const { config, members, metaStore, peers, logger } = this.options.cluster
    const nodes = current.map(nodeOf)
    this.options.onMembership(nodes.includes(config.self))
    if (metaStore.isVoted) {
      if (version !== this.stored.version) {
        const chain = chainIn(value)
        const learners = (chain && annotationOf(chain, annotations.learners)) ?? []
        this.stored = { version, learners, draining: chain?.draining ?? [] }
      }
      const learners = this.stored.learners.filter(({ node }) => !nodes.includes(node))
      const urlOf = ({ node, url }: Learner): string => config.peers.get(node) ?? url
      peers.setJoining(new Map(learners.map(each => [each.node, urlOf(each)])))
    }
    const urls = new Map(members().flatMap(({ peers: known = {} }) => Object.entries(known)))
    const changed = await peers.follow(nodes, urls)
    if (changed.length > 0) logger.info({ nodes: [...peers.all.keys()] }, 'the cluster has changed')
  }

  private async propose({ members: current, version }: KnownMetaStoreState): Promise<void> {
    const { cluster, clock } = this.options
    const { config, members, metaStore, peers, logger } = cluster
    const { isVoted } = metaStore
    const { draining, learners: listed } = this.stored
    const up = members()
    const learners = [...peers.joining].filter(node => !draining.includes(node))
    const desired = planMembers({ members: current, up, learners, isVoted })
    const isChanged = desired.join() !== current.join()
    const promoted = listed.filter(({ node }) => current.some(member => nodeOf(member) === node))
    if (!isChanged && promoted.length === 0) {
      this.outdatedAt = undefined
      return
    }
    // The nodes take turns by name, so that they do not compete, and one that makes no progress delays a change only
    // briefly. With a storage backend, only the node that received the operator's request knows of a learner.
    // In a new cluster, the brokers are still competing to create the log.
    const isNew = !current.some(member => member.includes('@'))
    const rank = up.filter(({ node }) => node < config.self).length + Number(isNew && isVoted)
    const delayMs = !isVoted && desired.length > current.length ? 0 : rank * checkIntervalMs
    this.outdatedAt ??= clock.now()
    if (clock.now() < this.outdatedAt + delayMs) return
    if (isChanged) {
      // The version shows that no operator has begun to remove the learner.
      const expectedVersion = desired.length > current.length ? version : undefined
      const changed = await metaStore.changeMembers(current, desired, expectedVersion)
      // A new cluster records the directories of its nodes once, which is not worth a log line.
      if (changed.join() === desired.join() && !isNew) {
        logger.info({ members: changed }, 'the metastore members have changed')
      }
    } else {
      await changeLearners(cluster, all =>
        all.filter(({ node }) => promoted.every(each => each.node !== node)),
      )
    }
    this.isStuck = false
  }
}
