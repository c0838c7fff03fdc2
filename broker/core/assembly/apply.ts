// Assembles the path of a command: the proposer appends it to the log, and the applier passes it to the state machine.

import { acceptedLossEndOf } from '../../../loglets/chain.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { Applier, type ApplierOptions } from '../engine/applier.ts'
import type { BrokerSettings, EngineOptions } from '../engine/broker-options.ts'
import { LevelGate } from '../engine/level-gate.ts'
import type { Persister } from '../engine/persister.ts'
import type { ProposalResult } from '../engine/proposal.ts'
import { Proposer, type ProposerOptions } from '../engine/proposer.ts'
import type { ReadBarrier } from '../engine/read-barrier.ts'
import { RemoteGaps } from '../engine/remote-gaps.ts'
import { ClockGuard } from '../engine/time/clock-guard.ts'
import { TimelineStarter } from '../engine/timeline-starter.ts'
import type { Command } from '../state/commands.ts'
import type { Session } from '../state/sessions.ts'
import type { StateMachine } from '../state/state-machine.ts'

/** The events of the path, which the engine passes on to its other parts. */
export interface ApplyEvents
  extends Required<
      Pick<
        ApplierOptions,
        'onApplied' | 'onWholeEntry' | 'hold' | 'onProgress' | 'onLost' | 'onFatal'
      >
    >,
    Required<Pick<ProposerOptions, 'beforeReopen' | 'onCommitted' | 'onFull'>> {}

export interface ApplyArguments {
  readonly options: EngineOptions
  readonly settings: BrokerSettings
  readonly machine: StateMachine
  readonly barrier: ReadBarrier
  readonly persister: Pick<Persister, 'flushWithRetry'>
  /** The other brokers' sessions. */
  readonly peers: () => Iterable<Session>
  readonly propose: (command: Command) => Promise<ProposalResult>
  readonly events: ApplyEvents
}

export interface ApplyParts {
  readonly levels: LevelGate
  readonly clockGuard: ClockGuard
  readonly timelines: TimelineStarter
  readonly applier: Applier
  readonly proposer: Proposer
}

const replayReadBytes = 4 << 20

export function assembleApply(args: ApplyArguments): ApplyParts {
  const { options, settings, machine, barrier, peers, propose, events } = args
  const { log, clock, clockSource, defer, readOnly } = options
  const levels = new LevelGate({
    machine,
    registry: log.registry,
    node: options.nodeId,
    sessions: peers,
    members: options.members ?? (() => []),
    onLevel: options.onLevel ?? (() => {}),
  })
  const clockGuard: ClockGuard = new ClockGuard({
    clock,
    machine,
    jumpMaxMs: settings.clockJumpMaxMs,
    frozenAt: readOnly?.moment?.time,
    store: options.clockStore,
    isShared: settings.shared,
    source: clockSource,
    session: () => machine.sessions.live.get(proposer.sessionId ?? -1),
    propose,
  })
  const timelines = new TimelineStarter(options, settings, machine)
  const applier = createApplier(args)
  const proposer = new Proposer({
    log,
    clock,
    defer,
    node: options.nodeId,
    incarnation: options.random.hex(8),
    appendsInFlightMax: settings.appendsInFlightMax,
    entryBytesMax: settings.entryBytesMax,
    backlogBytesMax: settings.backlogBytesMax,
    appliedBytes: () => machine.meter.total,
    stamp: () => clockGuard.stamp(),
    hasHeads: () => settings.shared,
    withOpen: () => [...levels.finalizeCommands(), ...clockGuard.openCommands(), timelines.begin()],
    beforeReopen: events.beforeReopen,
    onCommitted: events.onCommitted,
    onStage: (stage, ms, commands) => options.observe?.produced?.(stage, ms, commands),
    onFatal: events.onFatal,
    onFull: events.onFull,
    onUnavailable: (index, cause) => barrier.healer.heal(index, cause.message),
  })
  return { levels, clockGuard, timelines, applier, proposer }
}

function createApplier({ options, machine, barrier, persister, events }: ApplyArguments): Applier {
  const { log, clock, checkpoints } = options
  const remoteGaps = new RemoteGaps(clock)
  /** Before skipping a lost range, prefers the state of another node that applied the range while it was readable. */
  const preferPeerState = async (to: number): Promise<void> => {
    const applied = (await checkpoints?.ahead(to)) ?? -1
    if (applied < to) return
    throw new LogloomError(
      'STATE_BEHIND',
      `log positions up to ${to} are lost; loading the state of another node that had applied them`,
      { applied: machine.applied, start: to },
    )
  }
  return new Applier({
    log,
    machine,
    clock,
    onApplied: events.onApplied,
    onWholeEntry: events.onWholeEntry,
    hold: events.hold,
    onProgress: events.onProgress,
    // Entries after a volatile segment may be acknowledged only once the stored state covers that segment.
    beforeSegment: end => {
      const isVolatile = log.volatileSegments().some(segment => segment.end === end)
      return isVolatile ? persister.flushWithRetry() : undefined
    },
    beforeLost: async (from, to) => {
      remoteGaps.confirm(log.chain, from, to)
      await preferPeerState(to)
      await remoteGaps.rejectMissing(log, from, to)
    },
    onLost: events.onLost,
    onFatal: events.onFatal,
    onUnavailable: async error => {
      await barrier.backOffAndRefresh(machine.applied, error)
      // Before an accepted loss, only nodes that were given up may have the entries.
      const end = acceptedLossEndOf(log.chain)
      const peer = end > machine.applied ? await checkpoints?.progress?.() : undefined
      if (peer !== undefined && peer.applied >= end) await preferPeerState(end)
    },
    readBytesMax: replayReadBytes,
  })
}
