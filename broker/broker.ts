// The facade of the broker core, whose members are documented in `core/`. Only `start/` imports it; the other layers
// use the interfaces of core/api.ts. It extends `StateView` instead of forwarding 45 accessors to it.

import type { SpecProperties } from '../loglets/durability.ts'
import type { Clock, Random } from '../loglets/ports/ports.ts'
import type { SwitchCheck } from '../wire/responses/log.ts'
import type { BrokerCore } from './core/api.ts'
import type { BrokerOptions, BrokerSettings } from './core/engine/broker-options.ts'
import type { LevelGate } from './core/engine/level-gate.ts'
import type { LogDescription, SwitchResult } from './core/engine/log-operations.ts'
import type { MirrorChange } from './core/engine/mirror/mirror-admin.ts'
import type { MirrorDescription } from './core/engine/mirror/mirror-status.ts'
import { type ProposalOutcome, type ProposalResult, proposeOne } from './core/engine/proposal.ts'
import type { MovedSegment, MoveOptions } from './core/engine/segment-moves.ts'
import type { ClockGuard } from './core/engine/time/clock-guard.ts'
import type { VerifyResult } from './core/engine/verify-log.ts'
import { findingsOf, quickFindingsOf } from './core/findings.ts'
import type { Task } from './core/host/background-tasks.ts'
import { type BrokerHealth, summarizeHealth } from './core/host/health.ts'
import { Lifecycle } from './core/lifecycle.ts'
import { LogAdmin } from './core/log-admin.ts'
import type { CleaningStats } from './core/maintenance/cleaner/cleaner.ts'
import type { TieringState } from './core/maintenance/tiering/tiering.ts'
import type { SnapshotImage } from './core/snapshot/image.ts'
import type { BatchCommand, Command } from './core/state/commands.ts'
import { recordLocksMax, unfinishedRecordsMax } from './core/state/share/share-partition.ts'
import { StateView } from './core/state-view.ts'

export class Broker extends StateView implements BrokerCore {
  readonly settings: BrokerSettings
  readonly levels: LevelGate
  readonly clockGuard: ClockGuard
  replayed: Lifecycle['replayed']
  private readonly lifecycle: Lifecycle
  private readonly admin: LogAdmin

  private constructor(lifecycle: Lifecycle) {
    const { engine } = lifecycle
    super(engine)
    this.settings = engine.settings
    this.levels = engine.levels
    this.clockGuard = engine.clockGuard
    this.replayed = lifecycle.replayed
    this.lifecycle = lifecycle
    this.admin = new LogAdmin(engine)
  }

  static async open(options: BrokerOptions): Promise<Broker> {
    return new Broker(await Lifecycle.open(options))
  }

  close(
    options: { readonly drainMs?: number; readonly hopeless?: AbortSignal } = {},
  ): Promise<void> {
    return this.lifecycle.close(options)
  }

  startTask(task: Task): void {
    this.lifecycle.startTask(task)
  }

  setWithdrawal(reason: 'stalled' | 'removed' | undefined): void {
    this.lifecycle.setWithdrawal(reason)
  }

  endSessions(hasStopped: (node: string, session: number) => boolean): Promise<void> {
    return this.lifecycle.endSessions(hasStopped)
  }

  sync(): Promise<void> {
    return this.engine.barrier.sync()
  }

  fresh(): Promise<void> {
    return this.engine.barrier.fresh()
  }

  propose(command: Command): Promise<ProposalResult> {
    return proposeOne(this.engine, command)
  }

  proposeBatches(commands: readonly BatchCommand[]): Promise<readonly ProposalOutcome[]> {
    return new Promise(resolve => this.engine.propose(commands, resolve))
  }

  get isLeader(): boolean {
    return this.engine.isLeader
  }

  get logBytes(): { readonly live: number; readonly total: number } {
    return this.engine.logBytes
  }

  get undo(): BrokerCore['undo'] {
    return this.lifecycle.undo
  }

  get isReadOnly(): boolean {
    return this.engine.options.readOnly !== undefined
  }

  get clock(): Clock {
    return this.engine.options.clock
  }

  get random(): Random {
    return this.engine.options.random
  }

  get unfinishedMax(): number {
    return this.engine.heapGate.admitsDeliveries ? unfinishedRecordsMax : recordLocksMax
  }

  get now(): number {
    return this.clockGuard.now
  }

  get time(): number {
    return this.clockGuard.time
  }

  get doubtMs(): number {
    return this.clockGuard.doubtMs
  }

  enforceRetention(): void {
    this.engine.maintenance.scheduleCheck()
  }

  get backlogBytes(): number {
    return this.engine.proposer.backlogBytes
  }

  get stalledMs(): number {
    if (this.engine.persister.stalled) return Number.POSITIVE_INFINITY
    return Math.max(this.engine.proposer.stalledMs, this.engine.barrier.tailCheckMs)
  }

  get saturatingBytes(): number {
    return Math.max(this.engine.options.log.copyBytes, this.engine.mirroring.saturatingBytes)
  }

  get unstoredRowBytes(): number {
    return this.engine.persister.unstoredRowBytes
  }

  get heapGate(): BrokerCore['heapGate'] {
    return this.engine.heapGate
  }

  get caches(): BrokerCore['caches'] {
    return this.engine.options.caches
  }

  get tail(): number {
    return this.engine.applier.tail
  }

  get cleaning(): Readonly<CleaningStats> {
    return this.engine.maintenance.cleaner.stats
  }

  get taskFailures(): ReadonlyMap<string, number> {
    return this.engine.tasks.failures
  }

  get tieringState(): TieringState | undefined {
    return this.engine.maintenance.tiering?.state
  }

  get damagedRanges(): number {
    return this.engine.corruptRanges.size
  }

  get checkpointStats(): { readonly lagBytes: number; readonly uploadedBytes: number } | undefined {
    const { lagBytes } = this.engine.uploader
    const { uploadedBytes } = this.engine.options.log.checkpoints
    return lagBytes === undefined ? undefined : { lagBytes, uploadedBytes }
  }

  get snapshotPosition(): number {
    return this.engine.mirroring.snapshotPosition
  }

  get isBlockedByMirror(): boolean {
    return this.engine.mirroring.isBlocking
  }

  get isFull(): boolean {
    return this.engine.space.gate.isFull
  }

  get isBucketFull(): boolean {
    return this.engine.space.isBucketFull
  }

  get isReady(): boolean {
    return quickFindingsOf(this.engine).every(
      ({ level, isServing }) => level !== 'unavailable' || isServing,
    )
  }

  health(): BrokerHealth {
    return {
      ...summarizeHealth(findingsOf(this.engine)),
      tail: this.engine.applier.tail,
      applied: this.engine.machine.applied,
      loglet: this.engine.options.log.chain.segments.at(-1)?.spec ?? 'file',
    }
  }

  describeLog(): LogDescription {
    return this.admin.describeLog()
  }

  describeMirror(): MirrorDescription | undefined {
    return this.admin.describeMirror()
  }

  changeMirror(change: MirrorChange): Promise<void> {
    return this.admin.changeMirror(change)
  }

  retirePrefix(spec: string, verify?: () => Promise<VerifyResult>): Promise<number> {
    return this.admin.retirePrefix(spec, verify)
  }

  describeLoglet(spec: string, placement?: readonly string[]): SpecProperties {
    return this.admin.describeLoglet(spec, placement)
  }

  switchLog(spec: string, expectedIndex?: number, sequencer?: string): Promise<SwitchResult> {
    return this.admin.switchLog(spec, expectedIndex, sequencer)
  }

  checkSwitch(spec: string): Promise<SwitchCheck> {
    return this.admin.checkSwitch(spec)
  }

  sealLog(): Promise<SwitchResult> {
    return this.admin.sealLog()
  }

  moveSegment(index: number, spec: string, options: MoveOptions = {}): Promise<MovedSegment> {
    return this.admin.moveSegment(index, spec, options)
  }

  storeCheckpoint(): Promise<void> {
    return this.admin.storeCheckpoint()
  }

  trimLog(before: number, force: boolean): Promise<number> {
    return this.admin.trimLog(before, force)
  }

  verifyLog(): Promise<VerifyResult> {
    return this.admin.verifyLog()
  }

  confirmTime(time: number): ReturnType<ClockGuard['confirm']> {
    return this.admin.confirmTime(time)
  }

  captureImage(security: boolean): Promise<SnapshotImage> {
    return this.admin.captureImage(security)
  }
}
