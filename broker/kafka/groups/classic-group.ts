// The state machine of a classic group on its coordinator: members join, the leader computes the assignment, all
// members receive it, and heartbeats keep their sessions alive.
//
//   Empty ──join──► PreparingRebalance ──all joined, or timeout──► CompletingRebalance ──assignment stored──► Stable
//                           ▲                                              │                                    │
//                           └────── a member joins, leaves or expires ─────┴────────────────────────────────────┘
//
// Guarantees: an assignment is distributed only once it is in the log, and each rebalance has its own generation. If
// this broker fails, a generation that is not in the log is lost: the next coordinator does not know its members, or
// knows them from an older generation, so they rejoin.

import type { ClassicArrangement } from '../../core/state/groups/classic.ts'
import { kafkaError } from '../errors.ts'
import { ClassicGroupMember, type PendingResponse } from './classic-member.ts'
import type { MemberCounter } from './member-connection.ts'
import {
  type JoinRequest,
  type JoinResponse,
  joinError,
  type MemberDescription,
  type MemberIdentity,
  noBytes,
  type SyncRequest,
  type SyncResponse,
} from './messages.ts'
import type { SetTimer } from './pause-tolerant-timer.ts'
import { selectProtocol, supportsProtocols } from './select-protocol.ts'

export type ClassicState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable'

export interface ClassicGroupDependencies {
  readonly now: () => number
  readonly after: SetTimer
  /** Generates the unique suffix of a member id. */
  readonly randomId: () => string
  /** How long an empty group waits for more members after each new one (group.initial.rebalance.delay.ms). */
  readonly initialDelayMs: number
  readonly membersMax: number
  /** True if the members' subscriptions may use this many bytes in total. */
  readonly hasCapacity: (bytes: number) => boolean
  /** Writes the assignment to the log, with retries if it has no members. Resolves with an error code, or 0. */
  readonly store: (arrangement: ClassicArrangement, generation: number) => Promise<number>
  /** Called when the group has no members and no pending members. */
  readonly onIdle: () => void
}

export class ClassicGroup {
  state: ClassicState = 'Empty'
  generation: number
  protocolType = ''
  protocol = ''
  leader = ''
  private readonly deps: ClassicGroupDependencies
  private readonly members = new Map<string, ClassicGroupMember>()
  /** Member ids by instance id. */
  private readonly staticMembers = new Map<string, string>()
  /** Member ids that were issued but not used yet, each with the function that cancels its timeout. */
  private readonly pendingMembers = new Map<string, () => void>()
  private cancelPhaseTimer: () => void = () => {}
  /** True during the initial rebalance delay. */
  private isInInitialDelay = false
  /** The rebalance that ends `Empty` does not wait for pending members, whose clients may be gone. */
  private isFirstRebalance = false
  private newMemberAdded = false
  /** True if the group's record in the log may have members, now or after a write in flight. */
  private isStored = false
  private storing = 0
  /** The generation for which the leader has sent assignments. */
  private assignedGeneration = -1

  constructor(deps: ClassicGroupDependencies, generation: number) {
    this.deps = deps
    this.generation = generation
  }

  /** Loads the group from the log after a failover or restart, with a new session timeout for each member. */
  load({ protocolType, protocol, leader, members }: ClassicArrangement): void {
    Object.assign(this, { protocolType, protocol, leader })
    for (const stored of members.values()) {
      const { instanceId = null, subscription } = stored
      const protocols = [{ name: protocol, metadata: subscription }]
      const member = new ClassicGroupMember(
        stored.id,
        { ...stored, instanceId, protocols },
        this.deps.now(),
      )
      member.assignment = stored.assignment
      member.hasJoined = true
      member.isConfirmed = leader === ''
      this.register(member)
    }
    this.isStored = members.size > 0
    this.state = members.size > 0 ? 'Stable' : 'Empty'
    // A group that was converted from a consumer group has no leader yet.
    if (members.size > 0 && leader === '') this.prepareRebalance()
  }

  has(memberId: string): boolean {
    return this.members.has(memberId)
  }

  get size(): number {
    return this.members.size
  }

  /** Total size of the members' subscriptions. */
  get bytes(): number {
    let bytes = 0
    for (const member of this.members.values()) bytes += member.bytes
    return bytes
  }

  get isIdle(): boolean {
    return this.members.size === 0 && this.pendingMembers.size === 0 && this.storing === 0
  }

  /** True while an assignment is being written to the log. */
  get isStoring(): boolean {
    return this.storing > 0
  }

  join(request: JoinRequest): JoinResponse | Promise<JoinResponse> {
    const response = this.doJoin(request)
    if (!(response instanceof Promise)) this.notifyIfIdle()
    return response
  }

  private doJoin(request: JoinRequest): JoinResponse | Promise<JoinResponse> {
    const { instanceId, memberId, protocols, protocolType } = request
    const others = [...this.members.values()].filter(({ id }) => id !== memberId)
    const isSame = this.members.size === 0 || protocolType === this.protocolType
    if (protocolType === '' || !isSame || !supportsProtocols(others, protocols))
      return joinError(request, kafkaError.inconsistentGroupProtocol)
    if (!this.hasCapacity(request)) return joinError(request, kafkaError.groupMaxSizeReached)
    if (memberId === '')
      return instanceId === null ? this.joinNewDynamic(request) : this.joinNewStatic(request)
    if (instanceId === null && this.pendingMembers.has(memberId)) return this.add(memberId, request)
    const member = this.validateMember(request)
    return typeof member === 'number' ? joinError(request, member) : this.rejoin(member, request)
  }

  sync(request: SyncRequest): SyncResponse | Promise<SyncResponse> {
    const member = this.validateGeneration(request)
    if (typeof member === 'number') return { errorCode: member }
    const isOther = (requested: string | null, actual: string): boolean =>
      requested !== null && requested !== actual
    if (
      isOther(request.protocolType, this.protocolType) ||
      isOther(request.protocolName, this.protocol)
    )
      return { errorCode: kafkaError.inconsistentGroupProtocol }
    member.lastHeartbeatAt = this.deps.now()
    if (this.state === 'PreparingRebalance') return { errorCode: kafkaError.rebalanceInProgress }
    if (this.state === 'Stable') return this.syncResponse(member)
    const response = this.delay<SyncResponse>(
      request,
      pending => {
        member.completeSync({ errorCode: kafkaError.rebalanceInProgress })
        member.pendingSync = pending
      },
      pending => {
        if (member.pendingSync !== pending) return
        member.pendingSync = undefined
        member.lastHeartbeatAt = this.deps.now()
      },
    )
    if (member.id === this.leader && this.assignedGeneration !== this.generation) {
      this.assignedGeneration = this.generation
      void this.storeAssignments(request.assignments)
    }
    return response
  }

  /** @returns an error code, or 0 */
  heartbeat(sender: MemberIdentity & { readonly generationId: number }): number {
    const member = this.validateGeneration(sender)
    if (typeof member === 'number') return member
    member.lastHeartbeatAt = this.deps.now()
    return this.state === 'PreparingRebalance' ? kafkaError.rebalanceInProgress : 0
  }

  /** Records the connection that a member last used. */
  trackConnection(memberId: string, counter: MemberCounter): void {
    this.members.get(memberId)?.connection.set(counter)
  }

  /** Checks whether a member may commit now. @returns an error code, or 0 */
  validateCommit(
    sender: MemberIdentity & { readonly generationId: number },
    isTransactional = false,
  ): number {
    if (sender.generationId < 0 && this.members.size === 0) return 0
    const member = this.validateGeneration(sender)
    if (typeof member === 'number') return member
    member.lastHeartbeatAt = this.deps.now()
    // The member's partitions may already have been reassigned. A transaction is fenced by the generation alone: its
    // producer does not expect this error, and the next owner waits for pending offsets.
    const isRejected = this.state === 'CompletingRebalance' && !isTransactional
    return isRejected ? kafkaError.rebalanceInProgress : 0
  }

  /** Removes a member, by its id or instance id. @returns an error code, or 0 */
  leave({ instanceId, memberId }: MemberIdentity): number {
    if (instanceId === null && this.removePending(memberId)) {
      this.maybeCompleteJoin()
      this.notifyIfIdle()
      return 0
    }
    const resolvedId = memberId === '' ? (this.staticMembers.get(instanceId ?? '') ?? '') : memberId
    const member = this.validateMember({ instanceId, memberId: resolvedId })
    if (typeof member === 'number') return member
    this.removeAndRebalance(member)
    return 0
  }

  describe(): readonly MemberDescription[] {
    const isStable = this.state === 'Stable'
    return [...this.members.values()].map(member => ({
      memberId: member.id,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      metadata: isStable ? member.subscription(this.protocol) : noBytes,
      assignment: member.assignment,
    }))
  }

  /** The members' latest subscriptions. The log has them only from the next assignment on. */
  subscriptions(): readonly Uint8Array[] {
    return [...this.members.values()].flatMap(({ protocols }) => protocols[0]?.metadata ?? [])
  }

  /** Invalidates the member ids that were issued but not used yet. Call when an empty group is deleted. */
  removePendingMembers(): void {
    for (const memberId of this.pendingMembers.keys()) this.removePending(memberId)
    this.notifyIfIdle()
  }

  /** Unloads the group and fails all pending requests with `errorCode`. */
  unload(errorCode: number): void {
    this.cancelPhaseTimer()
    for (const stop of this.pendingMembers.values()) stop()
    this.pendingMembers.clear()
    for (const member of this.members.values()) {
      member.cancelExpiration()
      member.connection.set()
      member.completeJoin({ errorCode, memberId: member.id })
      member.completeSync({ errorCode })
    }
    this.members.clear()
    this.staticMembers.clear()
    this.state = 'Empty'
  }

  private hasCapacity({ instanceId, memberId, protocols }: JoinRequest): boolean {
    const { membersMax } = this.deps
    const existing = this.members.get(memberId || (this.staticMembers.get(instanceId ?? '') ?? ''))
    let bytes = protocols.reduce((sum, { metadata }) => sum + metadata.length, 0)
    for (const member of this.members.values()) if (member !== existing) bytes += member.bytes
    if (!this.deps.hasCapacity(bytes)) return false
    const isCounted = existing !== undefined || this.pendingMembers.has(memberId)
    return isCounted || this.members.size + this.pendingMembers.size < membersMax
  }

  private joinNewDynamic(request: JoinRequest): JoinResponse | Promise<JoinResponse> {
    const memberId = `${request.clientId}-${this.deps.randomId()}`
    if (!request.requiresMemberId) return this.add(memberId, request)
    const stop = this.deps.after(request.sessionTimeoutMs, () => {
      this.pendingMembers.delete(memberId)
      this.maybeCompleteJoin()
      this.notifyIfIdle()
    })
    this.pendingMembers.set(memberId, stop)
    return { errorCode: kafkaError.memberIdRequired, memberId }
  }

  /** Joins a static member. After a restart, it replaces its old incarnation without a rebalance (KIP-345). */
  private joinNewStatic(request: JoinRequest): JoinResponse | Promise<JoinResponse> {
    const name = request.instanceId ?? ''
    const memberId = `${name}-${this.deps.randomId()}`
    const oldMember = this.members.get(this.staticMembers.get(name) ?? '')
    if (oldMember === undefined) return this.add(memberId, request)
    const oldLeader = this.leader
    const fenced = kafkaError.fencedInstanceId
    oldMember.completeJoin({ errorCode: fenced, memberId: oldMember.id })
    oldMember.completeSync({ errorCode: fenced })
    oldMember.cancelExpiration()
    oldMember.connection.set()
    const member = new ClassicGroupMember(memberId, request, this.deps.now())
    member.assignment = oldMember.assignment
    member.hasJoined = true
    // Keep the old member's position in the member order.
    const all = [...this.members.values()].map(each => (each === oldMember ? member : each))
    this.members.clear()
    for (const each of all) this.members.set(each.id, each)
    this.register(member)
    if (this.leader === oldMember.id) this.leader = memberId
    if (this.state === 'Stable' && selectProtocol(all) === this.protocol)
      return this.completeReplacement(member, request, oldLeader)
    const response = this.delayJoin(member, request)
    this.rebalance()
    return response
  }

  private async completeReplacement(
    member: ClassicGroupMember,
    { supportsSkipAssignment }: JoinRequest,
    oldLeader: string,
  ): Promise<JoinResponse> {
    const { generation } = this
    const errorCode = await this.store()
    if (errorCode !== 0) return { errorCode, memberId: member.id }
    if (this.generation !== generation || this.state !== 'Stable')
      return { errorCode: kafkaError.rebalanceInProgress, memberId: member.id }
    const isLeader = this.leader === member.id
    // Clients that cannot skip the assignment must not consider themselves the leader.
    if (!supportsSkipAssignment) return { ...this.joinResponse(member, false), leader: oldLeader }
    return { ...this.joinResponse(member, isLeader), skipAssignment: isLeader }
  }

  private rejoin(
    member: ClassicGroupMember,
    request: JoinRequest,
  ): JoinResponse | Promise<JoinResponse> {
    member.lastHeartbeatAt = this.deps.now()
    const isLeader = member.id === this.leader
    const isSame = member.matches(request.protocols)
    // An unchanged rejoin means that the response was lost. A stable leader, however, rejoins to trigger a rebalance.
    if (isSame && (this.state === 'CompletingRebalance' || (this.state === 'Stable' && !isLeader)))
      return this.joinResponse(member, isLeader)
    member.update(request)
    const response = this.delayJoin(member, request)
    this.rebalance()
    return response
  }

  private add(memberId: string, request: JoinRequest): Promise<JoinResponse> {
    this.removePending(memberId)
    const member = new ClassicGroupMember(memberId, request, this.deps.now())
    if (this.members.size === 0) this.protocolType = request.protocolType
    this.register(member)
    if (this.isInInitialDelay) this.newMemberAdded = true
    const response = this.delayJoin(member, request)
    this.rebalance()
    return response
  }

  private register(member: ClassicGroupMember): void {
    this.members.set(member.id, member)
    if (member.instanceId !== null) this.staticMembers.set(member.instanceId, member.id)
    this.scheduleExpiration(member)
  }

  private delayJoin(member: ClassicGroupMember, request: JoinRequest): Promise<JoinResponse> {
    return this.delay<JoinResponse>(
      request,
      pending => {
        // Fail the earlier request, which is on a connection that the member has abandoned.
        member.completeJoin({ errorCode: kafkaError.rebalanceInProgress, memberId: member.id })
        member.pendingJoin = pending
      },
      pending => {
        if (member.pendingJoin !== pending) return
        member.pendingJoin = undefined
        member.lastHeartbeatAt = this.deps.now()
        // A new dynamic member has not received a generation, so it is not expected to return.
        if (!member.hasJoined && member.instanceId === null) this.removeAndRebalance(member)
      },
    )
  }

  /** Delays a response until `complete` is called or the client disconnects. */
  private delay<T>(
    { onDisconnect }: { readonly onDisconnect: JoinRequest['onDisconnect'] },
    begin: (pending: PendingResponse<T>) => void,
    abandoned: (pending: PendingResponse<T>) => void,
  ): Promise<T> {
    return new Promise(resolve => {
      const pending: PendingResponse<T> = {
        complete: value => {
          unsubscribe()
          resolve(value)
        },
      }
      const unsubscribe = onDisconnect(() => {
        unsubscribe()
        abandoned(pending)
        resolve({ errorCode: kafkaError.notCoordinator, memberId: '' } as T)
      })
      begin(pending)
    })
  }

  /** Call when a member has joined or left. */
  private rebalance(): void {
    if (this.state === 'PreparingRebalance') this.maybeCompleteJoin()
    else this.prepareRebalance()
  }

  /** Enters PreparingRebalance: every member has to rejoin. */
  private prepareRebalance(): void {
    const isFirst = this.state === 'Empty'
    this.isFirstRebalance = isFirst
    for (const member of this.members.values()) {
      member.completeSync({ errorCode: kafkaError.rebalanceInProgress })
      if (this.state === 'CompletingRebalance') member.assignment = noBytes
    }
    this.state = 'PreparingRebalance'
    this.cancelPhaseTimer()
    for (const member of this.members.values()) {
      if (member.isConfirmed) continue
      member.cancelExpiration()
      this.scheduleExpiration(member)
    }
    // Members that have just expired may have completed the rebalance.
    if (this.state !== 'PreparingRebalance') return
    if (isFirst && this.deps.initialDelayMs > 0) {
      this.isInInitialDelay = true
      this.delayInitialJoin(this.deps.now() + this.rebalanceTimeoutMs)
      return
    }
    // Without members, the rebalance timeout is 0, so pending members are not waited for.
    if (this.members.size === 0) {
      this.completeJoin()
      return
    }
    this.cancelPhaseTimer = this.deps.after(this.rebalanceTimeoutMs, () => this.completeJoin())
    this.maybeCompleteJoin()
  }

  /** Extends the initial delay as long as new members keep joining, up to `until`. */
  private delayInitialJoin(until: number): void {
    this.newMemberAdded = false
    const ms = Math.min(this.deps.initialDelayMs, until - this.deps.now())
    this.cancelPhaseTimer = this.deps.after(Math.max(0, ms), () => {
      if (this.newMemberAdded && this.deps.now() < until) {
        this.delayInitialJoin(until)
        return
      }
      this.isInInitialDelay = false
      this.cancelPhaseTimer = this.deps.after(this.rebalanceTimeoutMs, () => this.completeJoin())
      this.maybeCompleteJoin()
    })
  }

  private get rebalanceTimeoutMs(): number {
    let longest = 0
    for (const member of this.members.values())
      longest = Math.max(longest, member.rebalanceTimeoutMs)
    return longest
  }

  private maybeCompleteJoin(): void {
    if (
      this.state !== 'PreparingRebalance' ||
      this.isInInitialDelay ||
      (this.pendingMembers.size > 0 && !this.isFirstRebalance)
    )
      return
    for (const { pendingJoin } of this.members.values()) if (pendingJoin === undefined) return
    this.completeJoin()
  }

  /** Starts the next generation with the members that rejoined. Static members stay until their sessions expire. */
  private completeJoin(): void {
    this.cancelPhaseTimer()
    this.isInInitialDelay = false
    for (const member of this.members.values())
      if (member.pendingJoin === undefined && member.instanceId === null) this.remove(member)
    if (this.members.size === 0) {
      this.becomeEmpty()
      return
    }
    const present = [...this.members.values()].filter(
      ({ pendingJoin }) => pendingJoin !== undefined,
    )
    const [first] = present
    if (first === undefined) {
      this.cancelPhaseTimer = this.deps.after(this.rebalanceTimeoutMs, () => this.completeJoin())
      return
    }
    if (this.members.get(this.leader)?.pendingJoin === undefined) this.leader = first.id
    this.generation++
    this.protocol = selectProtocol([...this.members.values()])
    this.state = 'CompletingRebalance'
    for (const member of present) {
      member.hasJoined = true
      member.lastHeartbeatAt = this.deps.now()
      member.completeJoin(this.joinResponse(member, member.id === this.leader))
    }
    this.cancelPhaseTimer = this.deps.after(this.rebalanceTimeoutMs, () => this.removeUnsynced())
  }

  /** Removes members that joined but never sent SyncGroup, so that they do not block the others. */
  private removeUnsynced(): void {
    for (const member of this.members.values())
      if (member.pendingSync === undefined && member.instanceId === null) this.remove(member)
    this.prepareRebalance()
  }

  private async storeAssignments(assignments: SyncRequest['assignments']): Promise<void> {
    const { generation } = this
    const byId = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]))
    for (const member of this.members.values())
      member.assignment = new Uint8Array(byId.get(member.id) ?? noBytes)
    const errorCode = await this.store()
    if (this.generation !== generation || this.state !== 'CompletingRebalance') return
    if (errorCode !== 0) {
      for (const member of this.members.values()) member.completeSync({ errorCode })
      this.prepareRebalance()
      return
    }
    this.cancelPhaseTimer()
    this.state = 'Stable'
    for (const member of this.members.values()) {
      if (member.pendingSync === undefined) continue
      member.lastHeartbeatAt = this.deps.now()
      member.completeSync(this.syncResponse(member))
    }
  }

  private becomeEmpty(): void {
    this.generation++
    // Keep the protocol, because DescribeGroups reports the last one used.
    this.state = 'Empty'
    this.leader = ''
    if (this.isStored) void this.store()
    else this.notifyIfIdle()
  }

  private async store(): Promise<number> {
    const { generation, leader, protocol, protocolType } = this
    const members = new Map(
      [...this.members.values()].map(member => {
        const { id, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = member
        const instanceId = member.instanceId ?? undefined
        const subscription = member.subscription(protocol)
        const { assignment } = member
        const times = { sessionTimeoutMs, rebalanceTimeoutMs }
        return [
          id,
          { id, instanceId, clientId, clientHost, ...times, subscription, assignment },
        ] as const
      }),
    )
    if (members.size > 0) this.isStored = true
    this.storing++
    const code = await this.deps.store({ leader, protocol, protocolType, members }, generation)
    this.storing--
    if (code === 0 && members.size === 0 && this.generation === generation) this.isStored = false
    this.notifyIfIdle()
    return code
  }

  private joinResponse(member: ClassicGroupMember, isLeader: boolean): JoinResponse {
    const { generation: generationId, leader, protocol: protocolName, protocolType } = this
    const members = isLeader
      ? [...this.members.values()].map(each => ({
          memberId: each.id,
          instanceId: each.instanceId,
          metadata: each.subscription(protocolName),
        }))
      : []
    const { id: memberId } = member
    return { errorCode: 0, memberId, generationId, protocolType, protocolName, leader, members }
  }

  private syncResponse({ assignment }: ClassicGroupMember): SyncResponse {
    const { protocol: protocolName, protocolType } = this
    return { errorCode: 0, protocolType, protocolName, assignment }
  }

  /** Returns the sending member, or an error code if it is not a member. */
  private validateMember({ instanceId, memberId }: MemberIdentity): ClassicGroupMember | number {
    if (instanceId !== null) {
      const resolvedId = this.staticMembers.get(instanceId)
      if (resolvedId === undefined) return kafkaError.unknownMemberId
      if (resolvedId !== memberId) return kafkaError.fencedInstanceId
    }
    const member = this.members.get(memberId)
    if (member === undefined) return kafkaError.unknownMemberId
    member.isConfirmed = true
    return member
  }

  private validateGeneration(
    sender: MemberIdentity & { readonly generationId: number },
  ): ClassicGroupMember | number {
    const member = this.validateMember(sender)
    if (typeof member === 'number') return member
    return sender.generationId === this.generation ? member : kafkaError.illegalGeneration
  }

  /** Schedules a member's session expiration. A member with a pending request counts as alive. */
  private scheduleExpiration(member: ClassicGroupMember): void {
    const now = this.deps.now()
    if (member.isWaiting) member.lastHeartbeatAt = now
    const remainingMs = member.lastHeartbeatAt + this.effectiveTimeoutMs(member) - now
    if (remainingMs > 0)
      member.cancelExpiration = this.deps.after(remainingMs, () => this.scheduleExpiration(member))
    else this.removeAndRebalance(member)
  }

  /**
   * The effective session timeout. After a failover, some clients join with a new member id and would then wait for
   * their old one to expire. Live members send at least three heartbeats per session timeout, so during a rebalance, a
   * member not seen since the failover expires after a third of it.
   */
  private effectiveTimeoutMs({
    instanceId,
    isConfirmed,
    sessionTimeoutMs,
  }: ClassicGroupMember): number {
    const isUnconfirmed = this.state === 'PreparingRebalance' && !isConfirmed && instanceId === null
    return isUnconfirmed ? sessionTimeoutMs / 3 : sessionTimeoutMs
  }

  private removeAndRebalance(member: ClassicGroupMember): void {
    this.remove(member)
    this.rebalance()
  }

  private remove(member: ClassicGroupMember): void {
    member.cancelExpiration()
    member.connection.set()
    member.completeJoin({ errorCode: kafkaError.unknownMemberId, memberId: member.id })
    member.completeSync({ errorCode: kafkaError.unknownMemberId })
    this.members.delete(member.id)
    const { instanceId } = member
    if (instanceId !== null && this.staticMembers.get(instanceId) === member.id)
      this.staticMembers.delete(instanceId)
  }

  private removePending(memberId: string): boolean {
    this.pendingMembers.get(memberId)?.()
    return this.pendingMembers.delete(memberId)
  }

  private notifyIfIdle(): void {
    if (this.isIdle) this.deps.onIdle()
  }
}
