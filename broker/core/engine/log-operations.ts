// Admin operations on log segments (describe, switch, seal, move), and the background copy of volatile segments to a
// durable loglet after a switch (architecture.md 4.4).

import { ChainConflictError, lastSegment, type Segment } from '../../../loglets/chain.ts'
import type { CheckpointRecord } from '../../../loglets/checkpoint-record.ts'
import { LogletRefusedError, LogletSpecError } from '../../../loglets/contract.ts'
import { durabilityLosses } from '../../../loglets/durability.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { ChainFullError } from '../../../loglets/virtual-log/chain-capacity.ts'
import { NotOwnerError } from '../../../loglets/virtual-log/ownership.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless, withTimeout } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type {
  LogSegment,
  LogSwitch,
  MirrorStatus,
  SwitchCheck,
} from '../../../wire/responses/log.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import type { TaskReporter } from '../host/background-tasks.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { StateMachine } from '../state/state-machine.ts'
import { notOwner } from './not-owner.ts'
import { isDiskFull } from './persister.ts'
import { SegmentMoves } from './segment-moves.ts'
import { asUnavailable, isBacklog } from './unavailable.ts'

export interface SegmentDescription
  extends Omit<Unbranded<LogSegment>, 'stripes' | 'directories' | 'nodes'> {
  /** Approximate size of its untrimmed entries. */
  readonly bytes: number
}

export interface LogDescription {
  readonly version: number
  readonly tail: number
  readonly applied: number
  readonly trim: number
  readonly segments: readonly SegmentDescription[]
  /** The checkpoints on a storage backend, oldest first; absent if there are none. */
  readonly checkpoints?: readonly CheckpointDescription[]
  readonly mirror?: Unbranded<MirrorStatus>
  readonly unnotifiedMirrors?: readonly string[]
}

export interface CheckpointDescription
  extends Pick<CheckpointRecord, 'applied' | 'bytes' | 'createdAt' | 'spec'> {
  /** Ids of the loglets that hold its files. */
  readonly loglets: readonly string[]
}

export interface SwitchResult extends Unbranded<LogSwitch> {
  /** The longest time for which requests were pending and none completed, ms. If none were pending, the seal time. */
  readonly pauseMs: number
  readonly opened: Required<Unbranded<LogSwitch['opened']>>
}

export interface LogOperationsOptions {
  readonly log: VirtualLog
  readonly machine: StateMachine
  readonly clock: Clock
  readonly durableSpec: string | undefined
  readonly volatileCopy: TaskReporter
  readonly backlogBytes: () => number
  readonly appliedUpTo: (lsn: number) => Promise<void>
  /** Runs before a loglet is created or a segment is sealed. See {@link LogOperations.checkSpec}. */
  readonly checkSpec: (spec: string) => Promise<void>
  readonly logger: BrokerLogger | undefined
}

const switchAttemptsMax = 5
const firstResponseWaitMs = 5000
/** How long a switch waits for relocations in flight, which a full disk could otherwise block forever. */
const relocationsWaitMs = 5000

export class LogOperations {
  readonly segmentMoves: SegmentMoves
  private readonly options: LogOperationsOptions
  private readonly stopping = new AbortController()
  private background: Promise<void> = Promise.resolve()
  private copying = false
  /** Batch relocations in flight. */
  private readonly relocations = new Set<Promise<unknown>>()
  private switching = 0
  /** Tracks the longest request stall during a switch. */
  private pause: { longestMs: number; waitingSince: number | undefined } | undefined

  constructor(options: LogOperationsOptions) {
    this.options = options
    this.segmentMoves = new SegmentMoves(options.log, spec => this.checkSpec(spec))
  }

  describe(tail: number, isTiered: (segment: Segment) => boolean): LogDescription {
    const { log, machine } = this.options
    const volatile = new Set(log.volatileSegments().map(s => s.index))
    const lost = new Set(log.lostSegments().map(s => s.index))
    const { version, segments } = log.chain
    const checkpoints = log.checkpoints.kept.map(
      ({ applied, bytes, createdAt, spec, loglets }) => ({
        applied,
        bytes,
        createdAt,
        spec,
        loglets: loglets.map(({ id }) => id),
      }),
    )
    return {
      version,
      tail,
      applied: machine.applied,
      trim: log.trimPoint,
      segments: segments.map(s => ({
        index: s.index,
        id: s.id,
        start: s.start,
        end: s.end ?? null,
        spec: s.spec,
        state: lost.has(s.index) ? 'lost' : s.end === undefined ? 'open' : 'sealed',
        volatile: volatile.has(s.index),
        ...(isTiered(s) ? { tiered: true as const } : {}),
        bytes: this.bytesOf(s),
        ...(s.placement === undefined ? {} : { placement: s.placement }),
        ...(s.reason === undefined ? {} : { reason: s.reason }),
      })),
      ...(checkpoints.length === 0 ? {} : { checkpoints }),
    }
  }

  /** Approximate size of the segment's untrimmed entries. */
  bytesOf({ start, end, isTrimmed }: Segment): number {
    if (isTrimmed === true) return 0
    const { log, machine } = this.options
    const { meter } = machine
    const from = Math.max(start, log.trimPoint)
    const bytesToEnd = end === undefined ? meter.total : meter.estimateBelow(end)
    return Math.max(0, bytesToEnd - meter.estimateBelow(from))
  }

  /** Switches to `spec`, or seals and reopens with the same spec. Without `expectedIndex`, conflicts are retried. */
  async switchTo(
    spec: string | undefined,
    expectedIndex?: number,
    sequencer?: string,
  ): Promise<SwitchResult> {
    if (spec !== undefined) await this.checkSpec(spec)
    this.switching++
    try {
      // Durable batches must not be relocated into a volatile loglet.
      if (this.relocations.size > 0) {
        const settled = Promise.allSettled(this.relocations)
        await withTimeout(this.options.clock, relocationsWaitMs, settled, () => {})
      }
      return await this.switchNow(spec, expectedIndex, sequencer)
    } finally {
      this.switching--
    }
  }

  /** Checks a spec as {@link switchTo} would, without creating or sealing anything. */
  async checkSwitch(spec: string): Promise<SwitchCheck> {
    const { log, durableSpec } = this.options
    await this.checkSpec(spec)
    const open = lastSegment(log.chain)
    const target = log.registry.properties(spec, log.place(spec))
    const isCopied = durableSpec !== undefined && target.volatile
    return {
      from: open.spec,
      to: spec,
      promise: target.durability,
      weaker: durabilityLosses(log.registry.properties(open.spec, open.placement), target),
      afterwards: isCopied
        ? `records written to ${spec} are copied to ${durableSpec}, and are lost if the broker stops first`
        : `records written to ${spec} stay there until they are trimmed, or moved with \`logloom log move\``,
    }
  }

  /** Runs work that relocates batches. @throws THROTTLED during a switch, and while any segment is volatile */
  async whileDurable<T>(work: () => Promise<T>): Promise<T> {
    const { durableSpec, log } = this.options
    const lost = new Set(log.lostSegments().map(s => s.index))
    const volatile = log.volatileSegments().some(s => !lost.has(s.index))
    if (this.switching > 0 || (durableSpec !== undefined && volatile))
      throw new LogloomError(
        'THROTTLED',
        'batches cannot be relocated while the log is being switched or is volatile',
      )
    const done = work()
    this.relocations.add(done)
    try {
      return await done
    } finally {
      this.relocations.delete(done)
    }
  }

  /** Checks that all brokers can use the spec. @throws UNSUPPORTED_VERSION, LOG_UNAVAILABLE, INVALID_SPEC */
  checkSpec(spec: string): Promise<void> {
    return this.options.checkSpec(spec).catch(error => Promise.reject(operatorError(error)))
  }

  private async switchNow(
    spec: string | undefined,
    expectedIndex?: number,
    sequencer?: string,
  ): Promise<SwitchResult> {
    const { log, clock } = this.options
    for (let attempt = 1; ; attempt++) {
      const last = log.chain.segments.at(-1)
      if (last === undefined) throw new LogloomError('INTERNAL', 'the chain is empty')
      const index = expectedIndex ?? last.index
      const watch = {
        longestMs: 0,
        waitingSince: this.options.backlogBytes() > 0 ? clock.now() : undefined,
      }
      this.pause = watch
      try {
        const result = await log.reconfigure(
          index,
          spec ?? last.spec,
          spec === undefined ? 'seal' : 'operator',
          { sequencer },
        )
        if (!result.installed) {
          if (expectedIndex === undefined && attempt < switchAttemptsMax) continue
          throw new LogloomError(
            'RECONFIGURE_CONFLICT',
            `segment ${index} was sealed by another reconfiguration`,
            { expected: index, actual: result.chain.segments.at(-1)?.index },
          )
        }
        await this.firstResponse(result.opened.start)
        const pauseMs = watch.longestMs > 0 ? watch.longestMs : result.sealMs
        return {
          sealed: {
            index: result.sealed.index,
            start: result.sealed.start,
            end: result.sealed.end ?? result.opened.start,
          },
          pauseMs: Math.round(pauseMs * 100) / 100,
          opened: {
            index: result.opened.index,
            start: result.opened.start,
            spec: result.opened.spec,
            promise: log.registry.properties(result.opened.spec).durability,
          },
        }
      } catch (error) {
        if (error instanceof ChainConflictError)
          throw new LogloomError(
            'RECONFIGURE_CONFLICT',
            error.message,
            { expected: index },
            { cause: error },
          )
        throw operatorError(error)
      } finally {
        if (this.pause === watch) this.pause = undefined
      }
    }
  }

  /** Called for each new proposal. */
  onProposal(): void {
    if (this.pause !== undefined) this.pause.waitingSince ??= this.options.clock.now()
  }

  /** Called when proposals complete. */
  onResponse(): void {
    const { pause } = this
    if (pause?.waitingSince === undefined) return
    const now = this.options.clock.now()
    pause.longestMs = Math.max(pause.longestMs, now - pause.waitingSince)
    pause.waitingSince = this.options.backlogBytes() > 0 ? now : undefined
  }

  /** Called when the chain changes. Starts copying sealed segments that a restart would lose. */
  onChainChanged(): void {
    if (this.copying || this.options.durableSpec === undefined) return
    this.copying = true
    this.background = this.copyVolatile().finally(() => {
      this.copying = false
    })
  }

  /** Finishes the copies of volatile segments, unless one of them fails. */
  async close(): Promise<void> {
    this.stopping.abort()
    await this.background
  }

  private async copyVolatile(): Promise<void> {
    const { log, durableSpec, logger, volatileCopy } = this.options
    for (;;) {
      const lost = new Set(log.lostSegments().map(s => s.index))
      const segment = log.volatileSegments().find(s => s.end !== undefined && !lost.has(s.index))
      if (segment === undefined) volatileCopy.succeeded()
      if (segment === undefined || durableSpec === undefined) return
      try {
        await log.modify(segment.index, durableSpec)
        logger?.info(
          { index: segment.index, spec: durableSpec },
          'volatile segment copied to a durable loglet',
        )
      } catch (error) {
        volatileCopy.failed(error as Error)
        if (this.stopping.signal.aborted) return
        await sleepUnless(this.options.clock, 1000, this.stopping.signal)
      }
    }
  }

  /** Waits until a pending request completes in the new segment, so that the pause can be measured. */
  private async firstResponse(start: number): Promise<void> {
    const { appliedUpTo, backlogBytes, clock } = this.options
    if (backlogBytes() === 0) return
    await withTimeout(clock, firstResponseWaitMs, appliedUpTo(start + 1), () => {})
  }
}

/** Maps a storage error to a protocol error, so that the operator sees the cause instead of INTERNAL. */
export function operatorError(error: unknown): unknown {
  if (error instanceof LogletSpecError) return new LogloomError('INVALID_SPEC', error.message)
  if (error instanceof NotOwnerError) return notOwner(error)
  if (error instanceof ChainFullError) {
    const { limit, used: actual } = error.usage
    return new LogloomError('LIMIT_EXCEEDED', error.message, { limit, actual }, { cause: error })
  }
  if (error instanceof Error && 'code' in error && error.code === 'EIO') {
    const options = { cause: error, hint: "check the broker's disk, or use another broker" }
    return new LogloomError(
      'STORAGE_FULL',
      `the data disk is failing: ${error.message}`,
      {},
      options,
    )
  }
  if (error instanceof LogletRefusedError ? error.reason === 'no-space' : isDiskFull(error))
    return new LogloomError('STORAGE_FULL', (error as Error).message, {}, { cause: error })
  if (isBacklog(error))
    return new LogloomError('LOG_UNAVAILABLE', error.message, {}, { cause: error })
  return asUnavailable(error) ?? error
}
