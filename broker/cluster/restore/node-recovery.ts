// Keeps a node that was restored from a backup out of all quorums, until it may count again
// (docs/internals/design/membership.md).
//
//   restored ── the chain records its recovery ──► votes ── the chain ends that open segment ──► counts
//
// A quorum without this node decides the record, so it cannot have voted on a later one before the restore. The plans
// `resume` and `accept` have no such quorum. One node then *forces* the recovery: restored nodes count for it alone.

import {
  type Chain,
  lastSegment,
  type NodeRecovery,
  type Segment,
  segmentByIndex,
  withRecoveries,
} from '../../../loglets/chain.ts'
import { tailLossId } from '../../../loglets/native/sealed-end.ts'
import type { Standing } from '../../../loglets/native/standing.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { Clock, Disk } from '../../../loglets/ports/ports.ts'
import { segmentIndexOf } from '../../../loglets/registry.ts'
import type { Loss } from '../../../loglets/virtual-log/accept-loss.ts'
import { sleepUnless } from '../../../wire/async/abortable.ts'
import { LogThrottle } from '../../core/host/log-throttle.ts'
import type { Membership } from '../membership.ts'
import type { NodeDescription } from '../node-description.ts'
import { annotateChain, chainIn } from '../stored-chain.ts'
import { hasQuorum, votesOf } from '../votes.ts'
import {
  describeRecovery,
  excludedNodes,
  isComplete,
  planRecovery,
  type RecoveryPlan,
  type RecoveryView,
} from './recovery-plan.ts'
import { type RestoreOptions, type RestoreRecord, writeRestoreRecord } from './restore-record.ts'

export interface RecoveryOptions extends RestoreOptions {
  readonly record: RestoreRecord | undefined
  readonly disk: Disk
  readonly clock: Clock
  /** The description of a node that is connected, or of this one. */
  readonly describe: (node: NodeId) => NodeDescription | undefined
  readonly broadcast: () => Promise<void>
  /** See `findOtherLog`. */
  readonly findOtherLog: () => string | undefined
}

const pollMs = 200
/** Each node that is running reconnects within this time, even one that a restored membership does not list. */
const connectWaitMs = 3000
/** How long a forced recovery waits for the absent members, which may be starting. */
const absentWaitMs = 5000

export class Recovery {
  /** Why this node must not open the log yet. */
  blocker: string | undefined
  /** Whether this node's recovery has discarded the end of the log, which makes offsets jump. */
  isLossRecorded = false
  private readonly options: RecoveryOptions
  private record: RestoreRecord | undefined
  private stored: RestoreRecord | undefined
  private acceptsLoss = false
  private hasOpenedLog = false
  /** The plan of the last check, and since when it is the same. */
  private plan = { key: '', since: 0 }
  /** Set while this node forces a recovery, with the nodes that it is for. */
  private forced:
    | { readonly kind: 'resume' | 'fence'; readonly open: Segment; readonly ids: NodeRecovery[] }
    | undefined
  private wakeUp = new AbortController()

  constructor(options: RecoveryOptions) {
    this.options = options
    this.record = options.record
    this.stored = options.record
    this.acceptsLoss = options.assumeLoss === true && this.isRestored
    if (this.isRestored) this.blocker = 'waiting for the other nodes: this one was restored'
  }

  private get isRestored(): boolean {
    return this.record !== undefined && this.record.counts !== true
  }

  private get hasVote(): boolean {
    return this.record === undefined || this.record.index !== undefined
  }

  /** See `PaxosMetaStoreOptions`. */
  get forcedRecovery(): 'resume' | 'fence' | undefined {
    return this.forced?.kind
  }

  /** The id of the loss that this node must record when it opens the log, if the open segment has it. */
  get acceptLoss(): string | undefined {
    return this.forced?.kind === 'fence' ? tailLossId(this.forced.open.id) : this.options.acceptLoss
  }

  describe(): Pick<NodeDescription, 'restored' | 'acceptsLoss' | 'forcedIndex'> {
    const { record, hasVote, forced } = this
    return {
      ...(record !== undefined && this.isRestored && { restored: { id: record.id, hasVote } }),
      ...(this.acceptsLoss && !this.hasOpenedLog && { acceptsLoss: true }),
      ...(forced !== undefined && { forcedIndex: forced.open.index }),
    }
  }

  /** See `AcceptorOptions`. */
  abstains(proposer: NodeId): boolean {
    return !this.hasVote && this.options.describe(proposer)?.forcedIndex === undefined
  }

  /** See `ReplicaStoreOptions`. */
  standingOf(id: string, caller?: NodeId): Standing {
    if (this.record === undefined || this.record.index === -1) return 'intact'
    const { index = Number.POSITIVE_INFINITY, counts } = this.record
    const segment = segmentIndexOf(id)
    if (segment > index) return 'intact'
    const { forcedIndex = -1 } = (caller !== undefined && this.options.describe(caller)) || {}
    if (counts === true || segment <= forcedIndex) return 'restored'
    return this.hasVote ? 'excluded' : 'unknown'
  }

  /** Makes the record of a loss end the forced recovery, if there is one. */
  complete(loss: Loss): Loss {
    const { forced, options } = this
    const { discarded } = loss
    if (forced?.open.id !== loss.openId || discarded === undefined) return loss
    const recoveries = forced.ids.map(each => ({ ...each, lostFrom: discarded.from }))
    const isAssumed = loss.id !== options.acceptLoss
    return {
      ...loss,
      recoveries,
      discarded: { ...discarded, ...(isAssumed && { isPromotion: true }) },
    }
  }

  /** False if the plan has changed while the log was being opened, so that a loss is still to be recorded. */
  mayServe(chain: Chain): boolean {
    return this.blocker === undefined && this.forced?.open.id !== lastSegment(chain).id
  }

  /** A loss can only be recorded while the log is being opened. */
  onLogOpened(chain: Chain): void {
    const own = chain.recoveries?.find(({ id }) => id === this.record?.id)
    const isOwn = own?.lostFrom !== undefined && this.options.assumeLoss === true
    this.isLossRecorded = isOwn && segmentByIndex(chain, own.index)?.discarded !== undefined
    this.hasOpenedLog = true
    this.forced = undefined
    this.wake()
  }

  /** Checks soon. Call it when the nodes that are up have changed, or the metastore. */
  wake(): void {
    this.wakeUp.abort()
  }

  /** Runs until there is nothing left to do, or the signal is aborted. Never rejects. */
  async run(cluster: Membership, signal: AbortSignal): Promise<void> {
    const { acceptLoss = '', assumeLoss, broadcast, clock } = this.options
    const reminder = new LogThrottle(clock)
    const isBroker = cluster.config.roles.has('broker')
    const mayAccept = isBroker && (acceptLoss !== '' || (assumeLoss === true && this.isRestored))
    const hasWork = (): boolean =>
      this.isRestored || this.stored !== this.record || (mayAccept && !this.hasOpenedLog)
    while (hasWork()) {
      await sleepUnless(clock, pollMs, signal, this.wakeUp.signal)
      if (signal.aborted) return
      this.wakeUp = new AbortController()
      const before = JSON.stringify(this.describe())
      try {
        await this.check(cluster)
      } catch (error) {
        if (!signal.aborted && reminder.isDue) {
          const fields = { error: (error as Error).message }
          cluster.logger.warn(fields, 'cannot recover from the restore yet; retrying')
        }
      }
      if (JSON.stringify(this.describe()) !== before) await broadcast()
      // A broker reports this while it waits for the log.
      if (!isBroker && this.blocker !== undefined && reminder.isDue)
        cluster.logger.warn({}, this.blocker)
    }
  }

  private async check(cluster: Membership): Promise<void> {
    const { config, logger, members, metaStore } = cluster
    const others = members().filter(({ node }) => node !== config.self)
    // A node that does not respond is absent for the rest of the recovery too.
    await Promise.allSettled(others.map(async ({ node }) => metaStore.learnFrom?.(node)))
    const { isVoted } = metaStore
    const chain = chainIn((await (isVoted ? metaStore.known() : metaStore.read())).value)
    this.advance(chain)
    if (chain === undefined) this.blocker = undefined
    else {
      const open = lastSegment(chain)
      const { acceptLoss, assumeLoss } = this.options
      this.acceptsLoss = assumeLoss === true || acceptLoss === tailLossId(open.id)
      const view = { up: members(), members: metaStore.members, isVoted, chain }
      await this.act(cluster, view, planRecovery(view))
    }
    const { record } = this
    if (record === undefined || record === this.stored) return
    await writeRestoreRecord(this.options.disk, record)
    this.stored = record
    if (record.counts === true) logger.info({}, 'this node has recovered from its restore')
  }

  /** Follows the recovery that the chain records. A log that has moved elsewhere needs none. */
  private advance(chain: Chain | undefined): void {
    const { record } = this
    if (record === undefined || !this.isRestored) return
    const recovery = chain?.recoveries?.find(({ id }) => id === record.id)
    if (chain === undefined) this.record = { ...record, index: -1, counts: true }
    else if (recovery !== undefined) {
      const [{ index }, counts] = [recovery, isComplete(recovery, chain)]
      if (counts || index !== record.index) this.record = { ...record, index, counts }
    }
  }

  private async act(cluster: Membership, view: RecoveryView, plan: RecoveryPlan): Promise<void> {
    const { self } = cluster.config
    const open = lastSegment(view.chain)
    const excluded = excludedNodes(view)
    const otherLog = this.options.findOtherLog()
    const isDue = this.isDue(plan, open, otherLog)
    const isForcing = 'by' in plan && plan.by === self && isDue && excluded.length > 0
    const isNew = isForcing && this.forced?.open.id !== open.id
    const ids = view.up.flatMap(({ node, restored }) =>
      restored === undefined
        ? []
        : { node, id: restored.id, index: open.index, isForced: true as const },
    )
    const kind = plan.kind === 'resume' ? 'resume' : 'fence'
    this.forced = isForcing ? { kind, open, ids } : undefined
    // The broker finds and discards the end of the log when it opens it.
    const isLeftToBroker = isForcing && kind === 'fence'
    const isInvolved = this.isRestored || (this.acceptsLoss && this.options.assumeLoss === true)
    const mayOpen = isLeftToBroker || !isInvolved || (plan.kind === 'recover' && this.hasVote)
    if (isNew && plan.kind === 'accept') {
      const fields = { restored: excluded, absent: plan.absent }
      cluster.logger.warn(fields, 'accepting a loss: the log continues without the absent nodes')
    }
    if (isForcing) await this.options.broadcast()
    this.blocker = mayOpen ? undefined : (otherLog ?? describeRecovery(plan, excluded))
    if (isForcing && !isLeftToBroker) {
      const lost = this.acceptsLoss ? { lostFrom: open.start } : {}
      await this.write(cluster, () => ids.map(each => ({ ...each, ...lost })), open)
    } else if (!isForcing && !this.hasVote) await this.recoverVote(cluster, view)
  }

  /** Whether the plan has been the same for long enough, and no running node contradicts its membership. */
  private isDue(plan: RecoveryPlan, open: Segment, otherLog: string | undefined): boolean {
    const { clock } = this.options
    const key = JSON.stringify([plan, open.id, otherLog])
    if (key !== this.plan.key) this.plan = { key, since: clock.now() }
    const waitMs = 'absent' in plan && plan.absent.length > 0 ? absentWaitMs : connectWaitMs
    return otherLog === undefined && clock.now() - this.plan.since >= waitMs
  }

  private async recoverVote(
    cluster: Membership,
    { isVoted, members, up }: RecoveryView,
  ): Promise<void> {
    if (isVoted && !hasQuorum(votesOf(members, up))) return
    const [node, { id }] = [cluster.config.self, this.record as RestoreRecord]
    await this.write(cluster, ({ index }) => [{ node, id, index }])
  }

  /** With `expected`, it writes only while that segment is open. */
  private async write(
    cluster: Membership,
    recoveriesOf: (open: Segment) => readonly NodeRecovery[],
    expected?: Segment,
  ): Promise<void> {
    const version = await annotateChain(cluster.metaStore, chain => {
      const open = lastSegment(chain)
      return open.id === (expected ?? open).id ? withRecoveries(chain, recoveriesOf(open)) : chain
    })
    this.wake()
    if (version !== undefined) await cluster.onChainChanged(version)
  }
}
