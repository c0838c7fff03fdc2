// The state machine, which computes the state from a prefix of the log (architecture.md 5). It is synchronous and
// deterministic: the same entries at the same positions produce the same state, decisions and hash on all brokers,
// whether they are applied live or replayed.
//
// It does no I/O other than store reads. Its clock is log time (time/log-time.ts).

import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { lostSpan } from '../../../loglets/chain.ts'
import { runUnsliced } from '../../../wire/async/time-slice.ts'
import { isCopy } from '../../../wire/copies.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import type { RetentionTimes } from '../config/retention-defaults.ts'
import type { StateApplication, TopicRules } from './application.ts'
import { Applications } from './applications.ts'
import { type ApplyFlags, applyFlagsAt, baseLevel } from './apply-flags.ts'
import type { Command, Decision, LocatedCommand, ParsedCommand, ParsedEntry } from './commands.ts'
import { coordinatorOf } from './coordinator.ts'
import {
  type ApplyContext,
  accepted,
  type Outcome,
  type Rejection,
  rejected,
  wrongGroupKind,
} from './decisions.ts'
import { featureLevel } from './feature-level.ts'
import { isShareGroupName } from './group-kind.ts'
import { notCoordinator } from './groups/classic-machine.ts'
import type { Coordinated, GroupCommand } from './groups/commands.ts'
import { GroupConfigs } from './groups/group-configs.ts'
import { GroupMachine } from './groups/group-machine.ts'
import { GroupRegistry } from './groups/registry.ts'
import { applyStatusCommand } from './groups/status-machine.ts'
import { History, type Loss } from './history/history.ts'
import { applyLoss, beginTimeline, type RecoveryParts } from './history/recover.ts'
import { LogMeter } from './index/log-meter.ts'
import { ProducerMachine } from './producers/producer-machine.ts'
import { Producers } from './producers/producers.ts'
import { ReplayMachine } from './replay-machine.ts'
import { isOutdatedDrop, recordActivity } from './restore/activity.ts'
import { RestoreMachine } from './restore/restore-machine.ts'
import { SecurityMachine } from './security/security-machine.ts'
import { SecurityRegistry } from './security/security-registry.ts'
import { type HeldEntry, noStamp, type Session, Sessions } from './sessions.ts'
import type { ShareCommand } from './share/commands.ts'
import { ShareMachine } from './share/share-machine.ts'
import { ShareRegistry } from './share/share-registry.ts'
import { type HashSample, StateHash } from './state-hash.ts'
import type { Steps } from './steps.ts'
import { metaKey } from './store/keys.ts'
import type { StateStore, StoreOp } from './store/store.ts'
import { SwitchRecords } from './switch-records.ts'
import type { CorrectTime } from './time/commands.ts'
import { correctState } from './time/correct-state.ts'
import { LogTime } from './time/log-time.ts'
import { AppendMachine } from './topics/append-machine.ts'
import { TopicMachine } from './topics/topic-machine.ts'
import { TopicRegistry } from './topics/topic-registry.ts'
import { lostOffsets } from './topics/topics.ts'
import { TouchedPartitions } from './topics/touched-partitions.ts'
import { TransactionMachine } from './transactions/transaction-machine.ts'
import { unpackTrusted } from './trusted-frame.ts'
import { checkAttemptOwner } from './undo/attempt-owner.ts'
import { OperationMachine } from './undo/operation-machine.ts'
import { entryTime, type Moment, UndoMachine } from './undo/undo-machine.ts'
import { checkFence, type FenceDependencies } from './undo/write-fence.ts'

/** An entry that has just taken effect. */
export interface AppliedEntry {
  readonly session: number
  readonly sequence: number
  /** One per command. */
  readonly decisions: readonly Decision[]
}

export interface OpenedSession {
  readonly id: number
  readonly node: string
  readonly incarnation: string
}

export interface ApplyResult {
  readonly applied: readonly AppliedEntry[]
  readonly opened?: OpenedSession
}

export interface MachineChanges {
  readonly ops: readonly StoreOp[]
  /** Applied position that the operations bring the store to. */
  readonly applied: number
  /** Must be called once the operations are durable. */
  done(): void
}

type HoldRow = [hold: string, begunAt: number, until: number]

const noEffect: ApplyResult = { applied: [] }
/**
 * The meta row's `version` at `baseLevel`. At higher levels, `version` is the finalized level, because releases up to
 * 0.2.0 check only that field and must reject the state.
 */
const unfinalizedVersion = 1

export class StateMachine {
  readonly topics: TopicRegistry
  readonly producers: Producers
  readonly sessions: Sessions
  readonly time: LogTime
  readonly groups: GroupMachine
  readonly shares: ShareMachine
  readonly groupConfigs: GroupConfigs
  readonly security: SecurityMachine
  readonly restores: RestoreMachine
  readonly transactions: TransactionMachine
  readonly applications: Applications
  readonly replays: ReplayMachine
  readonly meter: LogMeter
  readonly history: History
  readonly switches: SwitchRecords
  readonly undo: UndoMachine
  /** Changed partitions. The caller clears it. */
  readonly touched = new TouchedPartitions()
  /** Called with each state hash sample in the log. It must not affect the state. */
  onHashSample: ((sample: HashSample, session: number) => void) | undefined
  /** For a replay of the past: called before each command, which has no effect if the result is true. */
  isExcluded: ((moment: Readonly<Moment>, command: ParsedCommand) => boolean) | undefined
  /** The end of the last applied entry that clients can notice. A synchronous mirror may lack later heartbeats. */
  visiblePosition = 0
  /** Entries applied since the state was loaded. Unlike `applied`, it leaves out empty and lost positions. */
  entryCount = 0
  private readonly appendMachine: AppendMachine
  private readonly topicMachine: TopicMachine
  private readonly producerMachine: ProducerMachine
  private readonly operationMachine: OperationMachine
  private readonly recoveryParts: RecoveryParts
  private readonly fenceParts: FenceDependencies
  private readonly hash = new StateHash()
  private appliedLsn = 0
  /** That of the command that is being applied. */
  private readonly moment: Moment = { position: 0, index: 0, time: 0 }
  /** Stays true if apply throws. */
  private isApplying = false
  /** Takes effect after the current entry, so that each position has one time. */
  private pendingCorrection: CorrectTime | undefined
  private finalized: number = baseLevel
  private flags: ApplyFlags
  private readonly flagsAt: typeof applyFlagsAt

  /** Loads the state from the store. Only tests replace `flagsAt`. */
  constructor(
    store: StateStore,
    registered: readonly StateApplication[] = [],
    caches = new CachePool(),
    flagsAt = applyFlagsAt,
  ) {
    this.flagsAt = flagsAt
    this.flags = flagsAt(baseLevel)
    const { hash, touched } = this
    const flags = (): ApplyFlags => this.flags
    const statusOf = registered.find(application => application.statusOf)?.statusOf
    const topics = new TopicRegistry(store, statusOf)
    this.history = new History(store)
    this.switches = new SwitchRecords(store, hash)
    const producers = new Producers(store, this.history, caches)
    const registry = new GroupRegistry(store, topic => flags().isolatesCopies && isCopy(topic))
    const groups = new GroupMachine(registry, topics, hash, flags, () =>
      this.history.findRecoveryId(topics.restores.size > 0),
    )
    const rules = (): readonly TopicRules[] => this.applications.rules
    const shares = new ShareMachine(new ShareRegistry(store), topics, hash, flags, rules)
    this.replays = new ReplayMachine({ topics, groups, shares, hash })
    const applications = new Applications(registered, {
      replays: this.replays,
      caches,
      store,
      topics,
      shares,
      hash,
      touched,
      isHeld: time => this.restores.holds.isActive(time),
      time: () => this.time,
      flags,
    })
    const common = { topics, producers, groups, shares, applications, hash, touched }
    this.applications = applications
    this.topics = topics
    this.producers = producers
    this.groups = groups
    this.shares = shares
    this.groupConfigs = new GroupConfigs(store, shares.registry, hash)
    this.undo = new UndoMachine({ ...common, groupConfigs: this.groupConfigs, flags })
    const { operations } = this.undo
    this.meter = new LogMeter(store)
    this.sessions = new Sessions(store)
    this.time = new LogTime(this.sessions, topics.timeCorrections)
    this.sessions.onClose = session => groups.sessionClosed(session.id, this.time.now)
    this.security = new SecurityMachine(new SecurityRegistry(store), hash)
    this.restores = new RestoreMachine({
      ...common,
      groupConfigs: this.groupConfigs,
      security: this.security.registry,
      operations,
    })
    this.producerMachine = new ProducerMachine(producers, hash, topics.laneTopics)
    const { meter, producerMachine, restores } = this
    const transactions = new TransactionMachine(store, {
      ...common,
      producerMachine,
      flags,
    })
    this.transactions = transactions
    this.appendMachine = new AppendMachine({ ...common, transactions })
    this.topicMachine = new TopicMachine({
      ...common,
      transactions,
      restores,
      meter,
      history: this.history,
      operations,
    })
    const { topicMachine, undo } = this
    const parts = { ...common, transactions, restores, topicMachine, undo }
    this.operationMachine = new OperationMachine(parts)
    this.fenceParts = { topics, transactions, operations }
    this.recoveryParts = { ...common, transactions, history: this.history, security: this.security }
    const meta = store.get(metaKey)
    if (meta !== undefined) this.load(unpackTrusted(meta))
    this.undo.load(store)
    applications.load()
  }

  private load(row: Frame): void {
    const level = row.version === unfinalizedVersion ? baseLevel : (row.version as number)
    if (!(level >= baseLevel && level <= featureLevel)) throw newerState(level)
    this.setLevel(level)
    this.appliedLsn = row.applied as number
    this.time.load(row)
    // Absent in older states. It is then set when this broker opens its session.
    this.sessions.term = (row.term as number | undefined) ?? 0
    this.topics.nextTopicId = row.nextTopicId as number
    this.topics.firstOffset = (row.firstOffset as number | undefined) ?? 0
    this.topics.longRetention = (row.longRetention as RetentionTimes | undefined) ?? {}
    this.meter.trimPoint = (row.trimPoint as number | undefined) ?? 0
    this.meter.deletedAt = (row.deletedAt as number | undefined) ?? this.appliedLsn
    this.producers.nextProducerId = row.nextProducerId as number
    this.producers.nextRandomId = row.nextRandomId as number | undefined
    // Absent in states that predate groups.
    this.groups.registry.nextGroupId = (row.nextGroupId as number | undefined) ?? 1
    this.shares.registry.nextShareGroupId = (row.nextShareGroupId as number | undefined) ?? 1
    this.security.registry.nextAclId = (row.nextAclId as number | undefined) ?? 1
    this.hash.restore(row.hash as string)
    this.restores.holds.load((row.holds as HoldRow[] | undefined) ?? [])
    this.topics.load()
    this.meter.load(row.logBytes as number | undefined, this.topics.bytes)
    if (row.logBytes === undefined) this.topics.indexAllLocations()
    this.producers.load()
    this.transactions.load(row.nextTransaction as number | undefined)
    if (this.flags.recordsTransactionEnds)
      this.transactions.history.endsFrom = (row.endsFrom as number | undefined) ?? this.appliedLsn
    this.sessions.load()
    this.groups.registry.load()
    this.shares.registry.load()
    this.groupConfigs.load()
    this.security.registry.load()
  }

  /** The location index has each batch below this position that is or may become live. */
  get locationsCompleteBelow(): number {
    const heldFrom = this.sessions.heldFrom() ?? this.appliedLsn
    return Math.min(this.appliedLsn, heldFrom, this.topics.locations.completeBelow)
  }

  /** The next position to apply. */
  get applied(): number {
    return this.appliedLsn
  }

  /** The log's finalized feature level. */
  get level(): number {
    return this.finalized
  }

  /** Log time, ms. */
  get logTime(): number {
    return this.time.now
  }

  digest(): string {
    return this.hash.digest()
  }

  /** Applies the entry at `lsn`, which MUST be `applied`. */
  apply(lsn: number, entry: ParsedEntry): ApplyResult {
    this.expectPosition(lsn)
    this.applications.requireKnown(entry)
    this.appliedLsn = lsn + 1
    this.entryCount++
    this.meter.add(lsn, entry.bytes)
    this.isApplying = true
    const { deletions } = this.topics
    const result = entry.header.session < 0 ? this.open(lsn, entry) : this.admit(lsn, entry)
    if (this.pendingCorrection !== undefined) this.correctTime(this.pendingCorrection, lsn)
    if (this.topics.deletions !== deletions) this.meter.deletedAt = lsn
    this.isApplying = false
    return result
  }

  /** Skips empty positions. */
  skip(from: number, to: number): void {
    this.expectPosition(from)
    this.appliedLsn = to
  }

  /** Skips lost positions. Their content is unknown, so all sessions end, and the next one recovers the state. */
  lose(from: number, to: number, isPowerCut = false): void {
    this.skipLost({ from, kind: isPowerCut ? 'power-cut' : 'unreadable' }, to)
  }

  /** Skips the discarded end of a log, as one loss for each `lostSpan`. */
  discard(from: number, to: number, isPromotion = false): void {
    const kind = isPromotion ? 'promotion' : 'discarded'
    for (let at = from; at < to; at += lostSpan) {
      this.skipLost({ from: at, kind }, Math.min(to, at + lostSpan))
    }
  }

  /** Returns the changes since the last call, for one atomic commit. */
  takeChanges(): MachineChanges {
    return runUnsliced(runUnsliced(this.gatherChanges()))
  }

  /**
   * Like {@link takeChanges}, but one row at a time. Nothing may be applied between the first step and the last. The
   * steps that it returns encode the batch index, the lanes, the transaction history and the applications' rows, which
   * are most of a commit. Apply may continue during those.
   */
  *gatherChanges(): Steps<Steps<MachineChanges>> {
    // The next start would skip the rest of that entry, and diverge from the other brokers.
    if (this.isApplying) throw new Error(`entry ${this.appliedLsn - 1} is only partly applied`)
    const ops: StoreOp[] = []
    const batches = yield* this.topics.takeChanges(ops)
    const lanes = yield* this.producers.takeChanges(ops)
    const pending = [batches, lanes, ...(yield* this.transactions.takeChanges(ops))]
    pending.push(...this.applications.takeChanges())
    yield* this.sessions.takeChanges(ops)
    yield* this.groups.registry.takeChanges(ops)
    yield* this.shares.registry.takeChanges(ops)
    this.groupConfigs.takeChanges(ops)
    this.security.registry.takeChanges(ops)
    this.meter.takeChanges(ops)
    this.history.takeChanges(ops)
    this.switches.takeChanges(ops)
    this.undo.takeChanges(ops)
    ops.push({
      type: 'put',
      key: metaKey,
      value: packFrame({
        version: this.finalized === baseLevel ? unfinalizedVersion : this.finalized,
        applied: this.appliedLsn,
        hash: this.hash.digest(),
        ...this.time.toRow(),
        term: this.sessions.term,
        nextTopicId: this.topics.nextTopicId,
        nextProducerId: this.producers.nextProducerId,
        ...(this.history.hasBegun && { nextRandomId: this.producers.nextRandomId }),
        nextTransaction: this.transactions.registry.nextNumber,
        nextGroupId: this.groups.registry.nextGroupId,
        nextShareGroupId: this.shares.registry.nextShareGroupId,
        nextAclId: this.security.registry.nextAclId,
        logBytes: this.meter.total,
        ...(this.meter.trimPoint > 0 && { trimPoint: this.meter.trimPoint }),
        ...(this.flags.storesDeletionState && {
          deletedAt: this.meter.deletedAt,
          longRetention: this.topics.longRetention,
        }),
        ...(this.topics.firstOffset > 0 && { firstOffset: this.topics.firstOffset }),
        holds: this.restores.holds.rows(),
        ...(this.flags.recordsTransactionEnds && { endsFrom: this.transactions.history.endsFrom }),
      }),
    })
    const applied = this.appliedLsn
    const done = (): void => {
      for (const commit of pending) commit.done()
    }
    return (function* () {
      for (const commit of pending) yield* commit.encode(ops)
      return { ops, applied, done }
    })()
  }

  private expectPosition(lsn: number): void {
    if (lsn !== this.appliedLsn) throw new Error(`apply at ${lsn}, expected ${this.appliedLsn}`)
  }

  private skipLost(loss: Loss, to: number): void {
    this.expectPosition(loss.from)
    applyLoss(this.recoveryParts, loss, this.time.now, this.flags)
    this.sessions.closeAll()
    this.sessions.term = loss.from
    this.hash.string('lost')
    this.hash.number(loss.from)
    this.hash.number(to)
    this.appliedLsn = to
  }

  private open(lsn: number, entry: ParsedEntry): ApplyResult {
    const command = entry.commands[0]?.command
    if (command?.type !== 'open')
      throw new Error(`entry ${lsn} neither has a session nor opens one`)
    const { node, incarnation } = command
    const { stamp } = entry.header
    const { epoch } = this.time.corrections
    const session = this.sessions.open(lsn, command, epoch === 0 ? stamp : noStamp)
    this.sessions.term = lsn
    this.visiblePosition = lsn + 1
    for (const { command: next } of entry.commands) {
      if (next.type === 'reportClock') this.time.report(session, next, stamp)
      else if (next.type === 'correctTime' && next.epoch === epoch) this.correctTime(next, lsn)
    }
    if (this.flags.ticksAtOpen && this.time.now > 0) this.time.tick()
    this.time.advance(session)
    // If this is the only session, no broker was running until now.
    if (this.sessions.live.size === 1) this.groups.restartTimeouts(this.time.now)
    this.hash.string(node)
    this.hash.number(lsn)
    const context = { time: this.time.now, effectLsn: lsn, entryLsn: lsn, session: lsn }
    for (const { command: next } of entry.commands) {
      if (next.type === 'finalizeLevel') this.finalize(next.level)
      else if (next.type === 'beginTimeline') beginTimeline(this.recoveryParts, next, context)
    }
    // Its broker has encoded the entry before it learned that the log has timelines.
    if (this.history.pendingLosses.length > 0) {
      const defaults = {
        seed: this.history.logId,
        nextTopicId: 1,
        offsetJump: lostOffsets,
        copies: [],
      }
      beginTimeline(this.recoveryParts, { type: 'beginTimeline', ...defaults }, context)
    }
    return { applied: [], opened: { id: lsn, node, incarnation } }
  }

  private admit(lsn: number, entry: ParsedEntry): ApplyResult {
    const session = this.sessions.admit(lsn, entry, this.flags)
    return session === undefined ? noEffect : { applied: this.drain(session, lsn, entry) }
  }

  private setLevel(level: number): void {
    this.finalized = level
    this.flags = this.flagsAt(level)
  }

  private finalize(level: number): void {
    const before = this.flags
    const isNew = this.finalized === baseLevel && this.topics.byId.size === 0
    this.setLevel(Math.max(this.finalized, level))
    if (this.flags.recordsTransactionEnds && !before.recordsTransactionEnds)
      this.transactions.history.endsFrom = this.appliedLsn
    // Earlier releases did not store it, so all brokers assume the worst at the same position.
    if (this.flags.storesDeletionState && !before.storesDeletionState)
      this.meter.deletedAt = isNew ? -1 : this.appliedLsn - 1
    this.hash.number(this.finalized)
  }

  /** Applies the entry and all held entries that it releases. */
  private drain(session: Session, effectLsn: number, first: ParsedEntry): AppliedEntry[] {
    const applied: AppliedEntry[] = []
    this.time.advance(session)
    const { moment } = this
    moment.position = effectLsn
    moment.index = -1
    moment.time = entryTime(first.header.stamp, this.time.now)
    let ready: HeldEntry | undefined = { lsn: effectLsn, entry: first }
    while (ready !== undefined) {
      const { entry, lsn: entryLsn } = ready
      const context = { time: this.time.now, effectLsn, entryLsn, session: session.id }
      this.hash.number(effectLsn)
      this.hash.number(entry.header.sequence)
      if (entry.commands.length > 1 || entry.commands[0]?.command.type !== 'stamp') {
        this.visiblePosition = effectLsn + 1
      }
      const defersRebalances = entry.header.together === true
      if (defersRebalances) this.groups.deferRebalances()
      const decisions = entry.commands.map(located => this.decide(located, context))
      if (defersRebalances) this.groups.runDeferredRebalances(this.time.now)
      applied.push({ session: session.id, sequence: entry.header.sequence, decisions })
      ready = this.sessions.advance(session)
    }
    return applied
  }

  private correctTime(command: CorrectTime, lsn: number): void {
    this.pendingCorrection = undefined
    const correction = this.time.correct(command, lsn)
    for (const time of [correction.from, correction.to, correction.after]) this.hash.number(time)
    correctState(this, correction, command.jump)
  }

  private decide(located: LocatedCommand, context: ApplyContext): Decision {
    const { command } = located
    this.moment.index++
    if (this.isExcluded?.(this.moment, command) === true) return accepted(context)
    const decision = this.producerMachine.once(command, this.time.now, () => {
      const first =
        command.event === undefined
          ? this.perform(located, context)
          : this.undo.record(command, command.event, this.moment, () =>
              this.perform(located, context),
            )
      // Not for a retry: its stored decision may come from a release whose details were never compared.
      if (!first.ok && this.flags.hashesErrorDetails) this.hash.fields(first.details)
      return first
    })
    if (decision.ok) {
      this.hash.number(1)
      for (const o of decision.offsets ?? []) this.hash.number(o.offset)
    } else this.hash.string(decision.code)
    return decision
  }

  private perform(located: LocatedCommand, context: ApplyContext): Decision {
    const { command, batchStarts } = located
    const vetoed =
      checkFence(this.fenceParts, command) ??
      checkAttemptOwner(this.fenceParts, command, context.session) ??
      this.applications.checkChange(command)
    if (vetoed !== undefined) return vetoed
    if (this.time.isStaleDeletion(command.type, context.session)) return accepted(context)
    switch (command.type) {
      case 'application':
        return toDecision(this.applications.apply(command, context), context)
      case 'produce':
        return this.appendMachine.produce(command, batchStarts, context)
      case 'publish':
        return this.appendMachine.publish(command, batchStarts, context)
      case 'createTopic':
      case 'deleteTopic':
      case 'alterTopic':
      case 'addPartitions':
      case 'trim':
      case 'relocate':
      case 'compacting':
      case 'compacted':
      case 'deleteRecords':
      case 'retain':
        return this.topicMachine.apply(command, batchStarts, context)
      case 'initProducer':
      case 'expireProducers':
        return this.applyProducerCommand(command, context)
      case 'initTransactions':
      case 'addToTransaction':
      case 'endTransaction':
      case 'abortTransaction':
        return this.transactions.apply(command, context)
      case 'abortedRemoved':
        // A restore may be about to put batches of these transactions back.
        if (this.undo.operations.isLocked(command.topicId)) break
        return this.transactions.apply(command, context)
      case 'addOffsetsToTransaction': {
        const rejection = this.checkCoordinator(command, context)
        if (rejection !== undefined) return toDecision(rejection, context)
        return this.transactions.apply(command, context)
      }
      case 'expire': {
        const session = this.sessions.live.get(command.session)
        if (session === undefined || session.next !== command.next) return accepted(context)
        this.sessions.close(session)
        this.sessions.term = context.effectLsn
        return accepted(context)
      }
      case 'joinGroup':
      case 'leaveGroup':
      case 'detachMember':
      case 'attachMember':
      case 'releasePartitions':
      case 'commitOffsets':
      case 'resetOffsets':
      case 'deleteGroup':
      case 'sweepGroups':
        return toDecision(this.applyGroupCommand(command, context), context)
      case 'arrangeClassicGroup':
      case 'commitClassicOffsets':
      case 'deleteOffsets':
        return toDecision(
          this.checkCoordinator(command, context) ?? this.applyGroupCommand(command, context),
          context,
        )
      case 'openShareGroup':
      case 'acquireRecords':
      case 'acknowledgeRecords':
      case 'releaseRecords':
      case 'deleteShareOffsets':
      case 'sweepShareGroups':
        return toDecision(this.applyShareCommand(command), context)
      case 'markLeftTopics':
      case 'sweepGroupStatus':
      case 'deleteGroupTopics':
      case 'recordGroupStarts':
      case 'recordGroupError': {
        const { topics, groups, shares, hash } = this
        const outcome = applyStatusCommand({ topics, groups, shares, hash }, command, context.time)
        return toDecision(outcome, context)
      }
      case 'alterGroupConfig':
        return toDecision(this.groupConfigs.alter(command), context)
      case 'createToken':
      case 'revokeToken':
      case 'revokeSubject':
      case 'sweepTokens':
      case 'createAcls':
      case 'deleteAcls':
      case 'setQuota':
      case 'setClientQuota':
      case 'setScramCredential':
        return toDecision(this.security.apply(command, this.time.now), context)
      case 'holdSnapshot':
      case 'releaseSnapshot':
      case 'restoreTopic':
      case 'restoreBatches':
      case 'restoreState':
      case 'finishRestore':
      case 'dropRestore': {
        if (isOutdatedDrop(this.topics, command, context.time))
          return accepted(context, { topics: 0 })
        const outcome = this.restores.apply(command, batchStarts, context)
        if (outcome.ok && this.flags.tracksRestoreActivity)
          recordActivity(this.topics, command, context)
        return toDecision(outcome, context)
      }
      case 'startRestore':
      case 'updateRestore':
      case 'indexBatches':
      case 'revealTopics':
      case 'endRestore':
      case 'forgetRestores':
      case 'reserveTrim':
        return toDecision(this.operationMachine.apply(command, context), context)
      case 'open':
        throw new Error('a session can only be opened by a dedicated entry')
      case 'stamp':
        if (command.level !== undefined) this.sessions.setLevel(context.session, command.level)
        if (command.note !== undefined) this.onHashSample?.(command.note, context.session)
        break
      case 'finalizeLevel':
        this.finalize(command.level)
        break
      case 'beginTimeline':
        beginTimeline(this.recoveryParts, command, context)
        break
      case 'recordSwitch':
        this.switches.apply(command)
        break
      case 'reportClock': {
        const session = this.sessions.live.get(context.session)
        if (session !== undefined) this.time.report(session, command)
        break
      }
      case 'correctTime':
        if (command.epoch !== this.time.corrections.epoch || this.pendingCorrection !== undefined) {
          return rejected('CONFLICT', 'log time was corrected by another request', {})
        }
        this.pendingCorrection = command
        break
      case 'setWindow':
      case 'addRestorePoint':
      case 'cutHistory':
        this.undo.apply(command, this.moment)
        break
      case 'restorePointPart':
      case 'recordEvent':
      case 'void':
        break
    }
    return accepted(context)
  }

  private applyProducerCommand(
    command: Command & { readonly type: 'initProducer' | 'expireProducers' },
    context: ApplyContext,
  ): Decision {
    if (command.type === 'initProducer') return this.transactions.initProducer(command, context)
    const decision = this.producerMachine.apply(command, context)
    this.transactions.producersExpired(command.ids, context)
    return decision
  }

  /** Rejects a command from a broker that is not the group's coordinator in the current term. */
  private checkCoordinator(
    { group, term }: Coordinated,
    context: ApplyContext,
  ): Rejection | undefined {
    const coordinator = coordinatorOf(this.sessions, group)
    if (coordinator?.session.id === context.session && coordinator.term === term) return undefined
    return notCoordinator(group)
  }

  /** Routes a group command by the kind of group that has this name. */
  private applyGroupCommand(command: GroupCommand, context: ApplyContext): Outcome {
    if (command.type === 'sweepGroups' || !isShareGroupName(this, command.group))
      return this.groups.apply(command, context)
    if (command.type === 'resetOffsets')
      return this.shares.reset(command.group, command.offsets, this.time.now)
    if (command.type === 'deleteGroup') return this.shares.delete(command.group, this.time.now)
    return wrongGroupKind(command.group, 'share')
  }

  private applyShareCommand(command: ShareCommand): Outcome {
    const isOther =
      command.type !== 'sweepShareGroups' && this.groups.registry.byName.has(command.group)
    if (isOther) return wrongGroupKind(command.group, 'consumer')
    const outcome = this.shares.apply(command, this.time.now)
    if (command.type === 'openShareGroup') this.groupConfigs.shareGroupOpened(command.group)
    return outcome
  }
}

function toDecision(outcome: Outcome, context: ApplyContext): Decision {
  return outcome.ok ? accepted(context, outcome.result) : outcome
}

function newerState(actual: number): LogloomError {
  return new LogloomError(
    'DATA_DIR_NEWER',
    `the stored state has feature level ${actual}, but this version supports up to ${featureLevel}`,
    { actual, limit: featureLevel },
  )
}
