// The operator's commands on the log.

import type { SpecProperties } from '../../loglets/durability.ts'
import { unnotifiedMirrors } from '../../loglets/mirror/primary-chain.ts'
import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { SwitchCheck } from '../../wire/responses/log.ts'
import { type LogDescription, operatorError, type SwitchResult } from './engine/log-operations.ts'
import { changeMirror, type MirrorChange } from './engine/mirror/mirror-admin.ts'
import { verifyMirror } from './engine/mirror/mirror-damage.ts'
import { describeMirror, type MirrorDescription } from './engine/mirror/mirror-status.ts'
import { retirePrefix } from './engine/mirror/retire-prefix.ts'
import { runWithApplyPaused } from './engine/paused-scan.ts'
import type { MovedSegment, MoveOptions } from './engine/segment-moves.ts'
import type { ClockGuard } from './engine/time/clock-guard.ts'
import { isKnownLoss, type VerifyResult, verifyLog } from './engine/verify-log.ts'
import type { Engine } from './engine.ts'
import { packImage, type SnapshotImage } from './snapshot/image.ts'
import { copyState } from './snapshot/state-copy.ts'
import { deletionWaitMs } from './state/time/clock-wait.ts'

export class LogAdmin {
  private readonly engine: Engine
  /** One runs at a time, because each reads the whole log into buffers of its own. */
  private readonly verifications = new SerialQueue()

  constructor(engine: Engine) {
    this.engine = engine
  }

  describeLog(): LogDescription {
    const { engine } = this
    const mirror = this.describeMirror()
    const description = engine.logOperations.describe(
      engine.applier.tail,
      segment => engine.maintenance.tiering?.isTiered(segment) === true,
    )
    const unnotified = unnotifiedMirrors(engine.options.log.chain)
    return {
      ...description,
      ...(mirror && { mirror }),
      ...(unnotified.length > 0 && { unnotifiedMirrors: unnotified }),
    }
  }

  /** Undefined if the log has no mirror. */
  describeMirror(): MirrorDescription | undefined {
    const { mirrorContext, window } = this.engine
    const mirror = describeMirror(mirrorContext)
    const history = window.windowMs('mirror') > 0 ? window.describeMirror() : undefined
    return mirror && { ...mirror, ...(history && { history }) }
  }

  /** Resolves once the change is recorded; {@link describeMirror} shows its progress. */
  changeMirror(change: MirrorChange): Promise<void> {
    const { mirrorContext, mirroring, options } = this.engine
    const describeBrokers = mirroring.describeBrokers.bind(mirroring)
    const checkSpec = async (spec: string): Promise<void> => options.prove?.(spec)
    const { kafkaClusterId } = options.mirror ?? {}
    const { signal } = this.engine.stopping
    return this.ifWritable(async () => {
      await changeMirror(
        { ...mirrorContext, checkSpec, describeBrokers, kafkaClusterId, signal },
        change,
      )
    })
  }

  /**
   * Verifies the log, and empties the prefix that it has left, except for the fence. `verify` may check more than
   * {@link verifyLog} does. @returns the number of deleted objects
   */
  retirePrefix(
    spec: string,
    verify: () => Promise<VerifyResult> = () => this.verifyLog(),
  ): Promise<number> {
    const { mirrorContext, mirroring, stopping } = this.engine
    const describeBrokers = mirroring.describeBrokers.bind(mirroring)
    return this.ifWritable(() =>
      retirePrefix({ ...mirrorContext, describeBrokers, verify, signal: stopping.signal }, spec),
    )
  }

  /** What the spec's provider declares. @throws INVALID_SPEC */
  describeLoglet(spec: string, placement?: readonly string[]): SpecProperties {
    try {
      return this.engine.options.log.registry.properties(spec, placement)
    } catch (error) {
      throw operatorError(error)
    }
  }

  /** `sequencer` is the preferred node for it, instead of this one. */
  switchLog(spec: string, expectedIndex?: number, sequencer?: string): Promise<SwitchResult> {
    return this.ifWritable(() => this.engine.logOperations.switchTo(spec, expectedIndex, sequencer))
  }

  checkSwitch(spec: string): Promise<SwitchCheck> {
    return this.ifWritable(() => this.engine.logOperations.checkSwitch(spec))
  }

  sealLog(): Promise<SwitchResult> {
    return this.ifWritable(() => this.engine.logOperations.switchTo(undefined))
  }

  moveSegment(index: number, spec: string, options: MoveOptions = {}): Promise<MovedSegment> {
    return this.ifWritable(async () => {
      // The operator may shut the old backend down once the last segment has left it.
      const moved = await this.engine.logOperations.segmentMoves.move(index, spec, options)
      await this.engine.uploader.follow()
      return moved
    })
  }

  /** Brings both checkpoints on the backend up to the tail. @throws INVALID_REQUEST if the brokers keep them */
  storeCheckpoint(): Promise<void> {
    return this.ifWritable(() => this.engine.uploader.coverTail())
  }

  trimLog(before: number, force: boolean): Promise<number> {
    return this.ifWritable(() => this.engine.trimmer.trim(before, force))
  }

  /** @throws LOG_LOST on a read-only broker whose records were trimmed, and so could not be verified */
  verifyLog(): Promise<VerifyResult> {
    return this.verifications.run(() => this.verifyWithMirror())
  }

  private async verifyWithMirror(): Promise<VerifyResult> {
    const { mirrorContext, options, stopping } = this.engine
    const result = await this.verifyWithoutMirror()
    if (options.readOnly !== undefined) return result
    const damaged = [...result.damaged, ...(await verifyMirror(mirrorContext, stopping.signal))]
    return { ...result, ok: damaged.length === 0, damaged }
  }

  private async verifyWithoutMirror(): Promise<VerifyResult> {
    const { engine } = this
    const { log, readOnly } = engine.options
    const result = await verifyLog(log, engine.machine, () => engine.barrier.fresh())
    for (const { kind, from, detail } of result.damaged) {
      const isCorrupt = kind === 'lost' && !isKnownLoss(log, from)
      if (kind === 'missing' || isCorrupt) engine.reportCorruption(from, detail)
    }
    if (readOnly === undefined) return result
    await engine.persister.flush()
    await readOnly.checkNotTrimmed(log, await engine.liveBatches.lowest(engine.stopping.signal))
    return result
  }

  /** See {@link ClockGuard.confirm}. */
  async confirmTime(time: number): ReturnType<ClockGuard['confirm']> {
    const { engine } = this
    await engine.barrier.fresh()
    const result = await engine.clockGuard.confirm(time)
    await engine.checkClock()
    engine.maintenance.scheduleCheck()
    return result
  }

  /** Captures the state for a snapshot. `security` includes API keys, ACLs and quotas. @throws LIMIT_EXCEEDED */
  async captureImage(security: boolean): Promise<SnapshotImage> {
    const { engine } = this
    const { wait } = engine.clockGuard
    // The snapshot would date all records by that clock, and retention would delete them after a restore.
    if (wait.kind === 'behind' && wait.ms > deletionWaitMs) {
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `the clock has jumped back by ${wait.ms} ms: the limit for a snapshot is ${deletionWaitMs}`,
        { limit: deletionWaitMs, actual: wait.ms },
        { hint: 'correct the clock or, if it is right, run `logloom log confirm-time`' },
      )
    }
    const { clock, defer } = engine.options
    const options = { clock, defer, pauseApply: () => engine.applier.pause() }
    const copy = await runWithApplyPaused(copyState(engine.machine, security), options)
    return packImage({ ...copy, time: engine.options.readOnly?.moment?.time ?? copy.time })
  }

  /** Runs an operator's change. @throws READ_ONLY, or as mapped by {@link operatorError} */
  private ifWritable<T>(change: () => Promise<T>): Promise<T> {
    const { readOnly } = this.engine.options
    if (readOnly !== undefined) return Promise.reject(readOnly.writeError())
    return change().catch(error => {
      throw operatorError(error)
    })
  }
}
