// Asks the other nodes before this one replaces the open segment, like the pre-vote of Raft. A failed request proves
// little: it may be from before this node was reconnected, or it may have waited behind data. Each node reports which
// of its sequencers can commit, and the link view tells whose fault it is if a sequencer is unreachable.

import type { Segment } from '../../../loglets/chain.ts'
import type { SequencerState } from '../../../loglets/native/quorum.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { FailoverVerdict } from '../../core/engine/healer.ts'
import { isServing } from '../node-description.ts'
import { nativeLeaves } from '../repair/leaves.ts'
import type { Roster } from '../roster.ts'
import { isImpaired } from './link-view.ts'

export interface PreVoteOptions {
  readonly self: NodeId
  readonly clock: Clock
  readonly roster: Pick<Roster, 'view' | 'members' | 'brokerNodes' | 'broadcast'>
  /** How long this broker has made no progress; infinite while its state store is full. */
  readonly stalledMs: () => number
}

/** A segment that is said to work, but has failed this broker for this long, has a fault that no report shows. */
const overruleMs = 20_000
const turn = { afterStallMs: 1000, msPerStripe: 60, maxMs: 500 }
/** Failures that are further apart are unrelated. */
const failureGapMs = 60_000

export class PreVote {
  private readonly options: PreVoteOptions
  private lastFailure: { readonly index: number; readonly at: number } | undefined

  constructor(options: PreVoteOptions) {
    this.options = options
  }

  async decide(segment: Segment): Promise<FailoverVerdict> {
    const { roster, self } = this.options
    const leaves = nativeLeaves(segment)
    const sequencers = [...new Set(leaves.map(({ sequencer }) => sequencer.node))]
    // About a sequencer that is unreachable, the other nodes report by themselves as soon as they lose it too.
    if (sequencers.every(node => roster.view.isLinked(node))) await roster.broadcast(sequencers)
    if (this.isWorking(segment)) return this.isStuck ? 'replace' : 'retry'
    const states = leaves.map(({ id, sequencer }) => this.sequencerState(id, sequencer.node))
    if (!this.isAnotherBrokerServing) return 'replace'
    const hasFailed = states.includes('failed') || states.includes('isolated')
    if (!hasFailed && !states.includes('unreachable')) return this.retryOnce(segment.index)
    if (isImpaired(roster.view.condition(self))) return 'isolated'
    if (!hasFailed) return 'undecided'
    await this.awaitTurn(leaves.length)
    return 'replace'
  }

  /** False for a segment without sequencers, about which the reports say nothing. */
  isWorking(segment: Segment | undefined): boolean {
    const leaves = segment === undefined ? [] : nativeLeaves(segment)
    return (
      leaves.length > 0 &&
      leaves.every(({ id, sequencer }) => this.sequencerState(id, sequencer.node) === 'working')
    )
  }

  sequencerState(id: string, node: NodeId): SequencerState {
    const { view } = this.options.roster
    const condition = view.condition(node)
    if (condition === 'isolated') return 'isolated'
    if (condition === 'down') return 'failed'
    const report = view.reports.get(node)
    if (report === undefined || !view.isLinked(node)) {
      return condition === 'healthy' || condition === 'suspect' ? 'unreachable' : 'failed'
    }
    return report.sequencing.includes(id) ? 'working' : 'failed'
  }

  /** If none is, this broker cannot leave the failover to others. One that it cannot reach counts by its links. */
  private get isAnotherBrokerServing(): boolean {
    const { roster, self } = this.options
    const members = roster.members()
    return roster.brokerNodes().some(node => {
      const member = members.find(each => each.node === node)
      return (
        node !== self && (member ? isServing(member) : !isImpaired(roster.view.condition(node)))
      )
    })
  }

  /**
   * After a timeout, all brokers are waiting, and get their verdict at once. Each would create all stripes, which slows
   * the one that wins. After a crash, the first broker may be idle, so none waits for it.
   */
  private async awaitTurn(stripes: number): Promise<void> {
    const { clock, roster, self, stalledMs } = this.options
    const earlier = roster
      .members()
      .filter(member => member.node < self && isServing(member) && !member.penalty)
    if (earlier.length === 0 || stalledMs() < turn.afterStallMs) return
    await clock.sleep(Math.min(turn.maxMs, earlier.length * stripes * turn.msPerStripe))
  }

  private get isStuck(): boolean {
    const { roster, stalledMs } = this.options
    return (
      Number.isFinite(stalledMs()) && Math.min(stalledMs(), roster.view.healthyMs) >= overruleMs
    )
  }

  /** Without a report, one retry shows whether the error was outdated. */
  private retryOnce(index: number): FailoverVerdict {
    const { lastFailure } = this
    const at = this.options.clock.now()
    this.lastFailure = { index, at }
    return lastFailure?.index === index && at - lastFailure.at < failureGapMs ? 'replace' : 'retry'
  }
}
