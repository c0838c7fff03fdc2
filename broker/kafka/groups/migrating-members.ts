// Classic members of a consumer group, during a rolling change of `group.protocol` (state/groups/migration.ts). The
// broker assigns the partitions, so each member rebalances on its own, and none is the leader:
//
//   Heartbeat    fails with REBALANCE_IN_PROGRESS if the member's assignment or the group's epoch has changed
//   JoinGroup    reports the partitions that the member still owns; the generation is the member's epoch
//   SyncGroup    returns the assignment

import { type ClassicMemberRow, rowOf } from '../../core/state/groups/classic.ts'
import { readOwnedPartitions, writeAssignment } from '../../core/state/groups/consumer-protocol.ts'
import { type Group, isReconciled, type Member } from '../../core/state/groups/group.ts'
import { groupEpochOf } from '../../core/state/groups/member-epoch.ts'
import type { MemberView } from '../../core/state/groups/member-view.ts'
import { subscribedTopics } from '../../core/state/groups/migration.ts'
import type { HandlerContext } from '../../service/context.ts'
import { byTopic } from '../by-topic.ts'
import { ApiError, kafkaCodeOf, kafkaError } from '../errors.ts'
import { randomMemberId } from './member-id.ts'
import {
  findMember,
  type MemberSession,
  type MemberSessions,
  nextEpoch,
  notMember,
  type Sender,
} from './member-sessions.ts'
import {
  type JoinRequest,
  type JoinResponse,
  joinError,
  type MemberIdentity,
  noBytes,
  type Protocol,
  type SyncRequest,
  type SyncResponse,
  subscriptionBytesMax,
} from './messages.ts'
import { selectProtocol, supportsProtocols } from './select-protocol.ts'

const protocolType = 'consumer'
/** The member ids that `join` issues. */
const issuedId = /^[0-9a-f-]{36}$/

export class MigratingMembers {
  private readonly context: HandlerContext
  private readonly sessions: MemberSessions
  /** Groups that are being converted to the classic protocol. */
  private readonly downgrading = new Set<string>()

  constructor(context: HandlerContext, sessions: MemberSessions) {
    this.context = context
    this.sessions = sessions
  }

  /** @throws ApiError, LIMIT_EXCEEDED … */
  async join(sender: Sender, group: Group, request: JoinRequest): Promise<JoinResponse> {
    const { instanceId, protocols } = request
    const errorCode = this.checkProtocols(group, request)
    if (errorCode !== 0) return joinError(request, errorCode)
    const memberId = request.memberId || randomMemberId(this.context.broker.random)
    if (request.memberId === '' && request.requiresMemberId)
      return { errorCode: kafkaError.memberIdRequired, memberId }
    const { name: protocolName, metadata } = protocols[0] as Protocol
    const owned = readOwnedPartitions(metadata)
    // A removed member that still reports partitions must learn that it has lost them.
    const isNew =
      request.memberId === '' ||
      (instanceId === null &&
        !group.members.has(memberId) &&
        issuedId.test(memberId) &&
        owned.every(({ partitions }) => partitions.length === 0))
    const before = isNew ? undefined : classicMember(group, request)
    const epoch = this.sessions.get(group.name, before)?.joined?.generation ?? 0
    const session = await this.attach(sender, group, {
      ...request,
      id: memberId,
      instanceId: instanceId ?? before?.instanceId,
      // An assignment would reveal a topic and its partitions.
      topics: subscribedTopics(metadata).filter(
        topic => sender.caller.access?.mayDescribe('topic', topic) !== false,
      ),
    })
    if (session === undefined) return joinError(request, kafkaError.rebalanceInProgress)
    const { revoking } = this.current(group, memberId).view
    const ownsRevoked = byTopic(this.context.broker, revoking).some(([{ name }, revoked]) => {
      const partitions = new Set(
        owned.flatMap(each => (each.topic === name ? each.partitions : [])),
      )
      return revoked.some(partition => partitions.has(partition))
    })
    if (revoking.length > 0 && !ownsRevoked)
      await this.sessions.release(group.name, memberId, revoking)
    const { member, view } = this.current(group, memberId)
    const generation = nextEpoch(group, member, view, epoch).epoch
    session.joined = { generation, protocols }
    return { errorCode: 0, memberId, generationId: generation, protocolType, protocolName }
  }

  /** @throws ApiError */
  sync(sender: Sender, group: Group, request: Omit<SyncRequest, 'onDisconnect'>): SyncResponse {
    const member = classicMember(group, request)
    const session = this.sessions.get(group.name, member)
    if (session?.joined === undefined) return { errorCode: kafkaError.rebalanceInProgress }
    const { generation, protocols } = session.joined
    if (request.generationId !== generation) return { errorCode: kafkaError.illegalGeneration }
    this.sessions.keepAlive(sender, group.name, member.id, member.sessionTimeoutMs)
    session.sentRevision = group.holdings.revision(member.id)
    const { assigned } = this.current(group, member.id).view
    const assignment = this.encode(assigned.filter(claim => claim.generation < generation))
    return { errorCode: 0, protocolType, protocolName: protocols[0]?.name ?? '', assignment }
  }

  /** @returns an error code, or 0 @throws ApiError, LOG_UNAVAILABLE … */
  async heartbeat(
    sender: Sender,
    group: Group,
    request: MemberIdentity & { readonly generationId: number },
  ): Promise<number> {
    const member = classicMember(group, request)
    const session = this.sessions.get(group.name, member)
    if (session === undefined || member.session === undefined) {
      await this.attach(sender, group, member)
      return kafkaError.rebalanceInProgress
    }
    if (request.generationId !== (session.joined?.generation ?? request.generationId))
      return kafkaError.illegalGeneration
    this.sessions.keepAlive(sender, group.name, member.id, member.sessionTimeoutMs)
    const isRevoking = this.current(group, member.id).view.revoking.length > 0
    return isRevoking || !isInSync(group, member, session) ? kafkaError.rebalanceInProgress : 0
  }

  /**
   * Converts the group to the classic protocol if it has only classic members, which all have their final assignment.
   * It is stored without a leader, so it rebalances with the clients' assignor when it is loaded.
   */
  async maybeDowngrade(group: Group, term: number): Promise<void> {
    const { name } = group
    const members: (Member & { readonly protocols: readonly Protocol[] })[] = []
    for (const member of group.members.values()) {
      const session = this.sessions.get(name, member)
      if (session?.joined === undefined || !isInSync(group, member, session)) return
      members.push({ ...member, protocols: session.joined.protocols })
    }
    const protocol = selectProtocol(members)
    if (protocol === '' || !isReconciled(group) || this.downgrading.has(name)) return
    const rows = members.map(
      (member): ClassicMemberRow =>
        rowOf({
          ...member,
          clientId: member.client?.id ?? '',
          clientHost: `/${member.client?.host ?? ''}`,
          subscription: member.protocols.find(each => each.name === protocol)?.metadata ?? noBytes,
          assignment: this.encode(group.holdings.of(member.id)),
        }),
    )
    this.downgrading.add(name)
    try {
      const { ok } = await this.context.broker.propose({
        type: 'arrangeClassicGroup',
        group: name,
        term,
        generation: groupEpochOf(group),
        protocolType,
        protocol,
        leader: '',
        members: rows,
      })
      // Otherwise the group has changed in the meantime, and a later heartbeat tries again.
      if (ok) for (const { id } of members) this.sessions.end(name, id)
    } finally {
      this.downgrading.delete(name)
    }
  }

  /** The members must be able to form a classic group again. @returns an error code, or 0 */
  private checkProtocols(group: Group, request: JoinRequest): number {
    const { instanceId, memberId, protocols } = request
    const others = [...group.members.values()]
      .filter(member => member.id !== memberId && member.instanceId !== instanceId)
      .flatMap(member => this.sessions.get(group.name, member)?.joined ?? [])
    if (request.protocolType !== protocolType || !supportsProtocols(others, protocols))
      return kafkaError.inconsistentGroupProtocol
    let bytes = 0
    for (const each of [request, ...others])
      for (const { metadata } of each.protocols) bytes += metadata.length
    return bytes > subscriptionBytesMax ? kafkaError.groupMaxSizeReached : 0
  }

  /** @returns undefined if the group has become empty or classic in the meantime */
  private async attach(
    sender: Sender,
    { assignor, name }: Group,
    member: Pick<
      Member,
      'id' | 'instanceId' | 'topics' | 'sessionTimeoutMs' | 'rebalanceTimeoutMs'
    >,
  ): Promise<MemberSession | undefined> {
    const { id: memberId, instanceId, rebalanceTimeoutMs, sessionTimeoutMs, topics } = member
    try {
      return await this.sessions.join(sender, {
        group: name,
        memberId,
        ...(instanceId === undefined ? {} : { instanceId }),
        topics,
        assignor,
        sessionTimeoutMs,
        rebalanceTimeoutMs,
        isClassic: true,
      })
    } catch (error) {
      if (kafkaCodeOf(error) === kafkaError.illegalGeneration) return undefined
      throw error
    }
  }

  /** @throws ApiError */
  private current(group: Group, memberId: string): { member: Member; view: MemberView } {
    if (group.classic !== undefined)
      throw new ApiError(kafkaError.rebalanceInProgress, 'the group has become a classic group')
    const member = group.members.get(memberId)
    const view = this.context.broker.memberView(group.name, memberId)
    if (member === undefined || view === undefined) throw notMember(memberId)
    return { member, view }
  }

  private encode(claims: Iterable<MemberView['revoking'][number]>): Uint8Array {
    const topics = byTopic(this.context.broker, claims)
    return writeAssignment(topics.map(([{ name }, partitions]) => ({ topic: name, partitions })))
  }
}

/** @throws ApiError */
function classicMember(group: Group, sender: MemberIdentity): Member {
  const member = findMember(group, sender)
  if (member.isClassic !== true || member.id !== sender.memberId) throw notMember(sender.memberId)
  return member
}

/** Whether the member has the group's epoch and its latest assignment. */
function isInSync(group: Group, { id }: Member, { joined, sentRevision }: MemberSession): boolean {
  return joined?.generation === groupEpochOf(group) && sentRevision === group.holdings.revision(id)
}
