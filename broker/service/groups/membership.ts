// A consumer group member on this connection (protocol.md 10). It pushes every assignment change to the client, and
// starts the member's session timeout when the connection closes.
//
// A push contains the full assignment, or a delta if the client supports that: each delta names the revision it
// follows, and a new connection starts with a full assignment. A partition is withheld while an open Kafka transaction
// has a pending offset for it, since starting at the committed offset would reprocess that transaction's input.

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  logUnexpected,
  proposeWithRetry,
  unavailableCodes,
} from '../../core/host/background-proposals.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { claimKey } from '../../core/state/groups/claim.ts'
import type { Member } from '../../core/state/groups/group.ts'
import type { MemberView } from '../../core/state/groups/member-view.ts'
import type { MemberCaller } from '../caller.ts'
import type { GroupContext } from '../context.ts'
import { proposeOrThrow } from '../propose.ts'
import { memberKey } from './memberships.ts'

const withheldCheckMs = 100

type Assigned = MemberView['assigned']
type Owned = MemberView['revoking']

export interface MembershipOptions {
  readonly group: string
  readonly memberId: string
  readonly instanceId: string | undefined
  /** Changes when another connection takes over the member. */
  readonly attachment: number
  readonly joinedAt: number
  /** True if the client supports delta pushes. */
  readonly steps: boolean
  /** True if the client wants pushes about disconnected members. */
  readonly notify: boolean
  /** True if the client reads replay topics. */
  readonly replays: boolean
  /** @throws AUTHORIZATION_FAILED if the principal may not be a member */
  readonly mayJoin: (access: Access) => void
}

export class Membership {
  private readonly context: GroupContext
  private readonly caller: MemberCaller
  private readonly options: MembershipOptions
  private readonly stops: (() => void)[]
  private sentRevision = -1
  private ended = false
  private attaching = false
  /** Assigned partitions that have not been sent to the client yet, by {@link claimKey}. */
  private readonly withheld = new Map<string, Assigned[number]>()
  private cancelCheck: (() => void) | undefined

  constructor(context: GroupContext, caller: MemberCaller, options: MembershipOptions) {
    this.context = context
    this.caller = caller
    this.options = options
    this.stops = [
      context.broker.onMember(options.group, options.memberId, () => this.pushChanges()),
      caller.onClosing(() => {
        if (!this.ended) context.crashLoops.onDisconnect(context, options.group, options.memberId)
        this.detach()
      }),
    ]
    if (!options.notify) return
    const { group, memberId } = options
    this.stops.push(
      context.disconnectedMembers.watch(group, memberId, notice =>
        caller.push({ op: 'assignment', group, memberId, ...notice }),
      ),
    )
  }

  /** The full assignment in wire format. The next delta is relative to it. */
  view(): Frame {
    const { group: name, memberId, steps } = this.options
    const { broker } = this.context
    const view = broker.memberView(name, memberId)
    const holdings = broker.group(name)?.holdings
    if (view === undefined || holdings === undefined) {
      // The member was removed right after its join. The next push says so.
      return { generation: 0, assigned: [], revoking: [], ...(steps && { revision: 0 }) }
    }
    this.sentRevision = holdings.revision(memberId)
    this.withheld.clear()
    if (!steps) return this.frameOf(view)
    holdings.track(memberId)
    return { revision: this.sentRevision, ...this.frameOf(view) }
  }

  /** The delta since the last push, or the full assignment if no delta is available. */
  private delta(): Frame {
    const { group: name, memberId, steps } = this.options
    const { broker } = this.context
    const holdings = steps ? broker.group(name)?.holdings : undefined
    const moved = holdings?.takeMoved(memberId)
    if (holdings === undefined || moved === undefined) return this.view()
    const view = broker.memberView(name, memberId, moved)
    // A deleted topic no longer has a name, so only a full assignment can drop it.
    const hasNames = view?.gone.every(({ topicId }) => broker.topicById(topicId) !== undefined)
    if (view === undefined || hasNames !== true) return this.view()
    const after = this.sentRevision
    this.sentRevision = holdings.revision(memberId)
    return {
      gone: this.partitionRows(this.withReplays(view.gone)),
      revision: this.sentRevision,
      after,
      ...this.frameOf(view),
    }
  }

  /** Call when the connection closes, or the member has joined on another one. */
  detach(): void {
    if (this.ended) return
    this.end()
    this.proposeDetach()
  }

  /** Removes the member if it is no longer authorized. @returns whether it still is */
  reauthorize(access: Access): boolean {
    if (this.ended) return false
    const { group, memberId, mayJoin } = this.options
    try {
      mayJoin(access)
      return true
    } catch (error) {
      const denial = error as LogloomError
      this.end()
      this.caller.reportDenied('joinGroup', denial)
      this.caller.push({ op: 'assignment', group, memberId, error: denial.toWire() })
      // Free its partitions now. If that cannot be proposed, the session timeout frees them.
      this.context.broker.propose({ type: 'leaveGroup', group, memberId }).catch(error => {
        logUnexpected(this.context.logger, 'remove a group member', unavailableCodes)(error)
        this.proposeDetach()
      })
      return false
    }
  }

  /** Retried until it is in the log, because otherwise the member would never expire. */
  proposeDetach(): void {
    const { group, memberId, attachment } = this.options
    const member = this.currentMember()
    // At shutdown, the end of this broker's session detaches its members.
    void proposeWithRetry(this.context, {
      operation: 'detach a group member',
      propose: () =>
        proposeOrThrow(this.context, { type: 'detachMember', group, memberId, attachment }),
      isNeeded: () => member !== undefined && this.currentMember() === member,
    })
  }

  /** The member in the state. Each join replaces the object. */
  private currentMember(): Member | undefined {
    return this.context.broker.group(this.options.group)?.members.get(this.options.memberId)
  }

  /** Stops all notifications. */
  end(): void {
    this.ended = true
    this.cancelCheck?.()
    const { group, memberId } = this.options
    this.context.broker.group(group)?.holdings.untrack(memberId)
    for (const stop of this.stops) stop()
  }

  /** Pushes any assignment change, or the end of the membership. @returns the number of partitions pushed */
  pushChanges(): number {
    const { group: name, memberId, attachment, instanceId } = this.options
    // While the member rejoins on this connection, the new membership reports changes.
    if (this.ended || this.caller.memberships.isJoining(memberKey(name, memberId))) return 0
    const group = this.context.broker.group(name)
    const member = group?.members.get(memberId)
    if (member !== undefined && member.attachment === attachment) {
      if (member.session === undefined) this.attach()
      if (group?.holdings.revision(memberId) === this.sentRevision) return 0
      const update = this.delta()
      this.caller.push({ op: 'assignment', group: name, memberId, ...update })
      return rowCount(update)
    }
    this.end()
    const holder =
      member ??
      [...(group?.members.values() ?? [])].find(
        other => instanceId !== undefined && other.instanceId === instanceId,
      )
    const error =
      holder !== undefined
        ? new LogloomError(
            'MEMBER_FENCED',
            `another process took over member ${memberId} of group ${name}`,
            { group: name, memberId, holder: holder.id },
          )
        : new LogloomError('UNKNOWN_MEMBER', `group ${name} no longer has a member ${memberId}`, {
            group: name,
            memberId,
          })
    this.caller.push({ op: 'assignment', group: name, memberId, error: error.toWire() })
    return 0
  }

  /** Reattaches the member after this broker's session was replaced while the connection stayed open. */
  private attach(): void {
    if (this.attaching) return
    this.attaching = true
    const { group, memberId, attachment } = this.options
    void proposeWithRetry(this.context, {
      operation: 'attach a group member',
      propose: () =>
        proposeOrThrow(this.context, { type: 'attachMember', group, memberId, attachment }),
      isNeeded: () => !this.ended,
    }).finally(() => {
      this.attaching = false
    })
  }

  /**
   * The start offset of a partition whose topic was created after the member joined, if apply has not stored it.
   * Starting at the end instead could skip the topic's first records.
   */
  private startOfNewTopic(topicId: number, partition: number): number | undefined {
    const topic = this.context.broker.topicById(topicId)
    const [creation] = topic?.epochs ?? []
    const isNew = creation !== undefined && creation.lsn > this.options.joinedAt
    return isNew ? topic?.partitions[partition]?.start : undefined
  }

  /** Withholds the partitions that have a pending offset. */
  private withoutPending(assigned: Assigned): Assigned {
    const isPending = this.context.broker.pendingOffsets(this.options.group)
    const ready = assigned.filter(row => {
      if (!isPending(row.topicId, row.partition)) return true
      this.withheld.set(claimKey(row.topicId, row.partition), row)
      return false
    })
    this.checkWithheldSoon()
    return ready
  }

  private checkWithheldSoon(): void {
    if (this.withheld.size === 0) return
    this.cancelCheck ??= this.context.timers.after(withheldCheckMs, () => {
      this.cancelCheck = undefined
      const { group, memberId } = this.options
      const isPending = this.context.broker.pendingOffsets(group)
      const isReady = [...this.withheld.values()].some(
        ({ topicId, partition }) => !isPending(topicId, partition),
      )
      if (isReady) {
        this.sentRevision = -1
        this.context.broker.group(group)?.holdings.untrack(memberId)
        this.pushChanges()
      }
      if (!this.ended) this.checkWithheldSoon()
    })
  }

  private frameOf({ generation, assigned, revoking }: MemberView): Frame {
    const ready = this.withoutPending(assigned)
    const { offsets, hasOnlyStarts } = this.context.broker.group(this.options.group) ?? {}
    return {
      generation,
      ...(hasOnlyStarts === true && { onlyStarts: true }),
      assigned: [
        ...ready.map(({ topicId, partition, partitions, generation: since, offset, until }) => ({
          topic: this.nameOf(topicId),
          partition,
          partitions,
          generation: since,
          offset: offset ?? this.startOfNewTopic(topicId, partition) ?? null,
          ...(until === undefined ? {} : { until }),
        })),
        ...this.replayPartitions(ready).map(({ topicId, ...row }) => ({
          topic: this.nameOf(topicId),
          ...row,
          offset: offsets?.get(topicId)?.get(row.partition)?.offset ?? 0,
        })),
      ],
      revoking: this.partitionRows(this.withReplays(revoking)),
    }
  }

  /** A partition of a replay topic is assigned and revoked together with that of its source. */
  private replayPartitions(owned: Owned): Owned {
    if (!this.options.replays) return []
    const replayTopics = this.context.broker.replayTopics(this.options.group)
    if (replayTopics.size === 0) return []
    return owned.flatMap(({ topicId, partition, generation }) => {
      const topic = replayTopics.get(this.nameOf(topicId))
      return topic?.partitions[partition] ? [{ topicId: topic.id, partition, generation }] : []
    })
  }

  private withReplays(owned: Owned): Owned {
    return [...owned, ...this.replayPartitions(owned)]
  }

  private partitionRows(partitions: Owned): readonly Frame[] {
    return partitions.map(({ topicId, partition, generation }) => ({
      topic: this.nameOf(topicId),
      partition,
      generation,
    }))
  }

  private nameOf(topicId: number): string {
    return this.context.broker.deliveredTopic(topicId)?.name ?? ''
  }
}

function rowCount({ assigned, revoking, gone }: Frame): number {
  const lists = [assigned, revoking, gone] as readonly (readonly unknown[] | undefined)[]
  return lists.reduce((sum, list) => sum + (list?.length ?? 0), 0)
}
