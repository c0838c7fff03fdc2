// Starts this broker's timelines, and finds out whether the log must be recovered first
// (docs/internals/design/recovery.md).

import { acceptedLossEndOf, lostEndOf } from '../../../loglets/chain.ts'
import type { BeginTimeline, Recovery, RecoveryCause } from '../state/history/commands.ts'
import type { StateMachine } from '../state/state-machine.ts'
import { lostOffsets } from '../state/topics/topics.ts'
import type { BrokerOptions, BrokerSettings } from './broker-options.ts'

type StarterOptions = Pick<
  BrokerOptions,
  | 'checkpoints'
  | 'directoryCopyId'
  | 'firstTopicId'
  | 'isLossRecorded'
  | 'log'
  | 'logger'
  | 'nodeId'
  | 'onAssumeLossUnused'
  | 'random'
>
type StarterSettings = Pick<BrokerSettings, 'assumeLoss' | 'offsetJump' | 'promote'>

/** No node has this name. */
const bucketStore = ''

export class TimelineStarter {
  private readonly options: StarterOptions
  private readonly settings: StarterSettings
  private readonly machine: StateMachine
  /** What the start has found, until the first session is open. */
  private recovery: Recovery | undefined

  constructor(options: StarterOptions, settings: StarterSettings, machine: StateMachine) {
    this.options = options
    this.settings = settings
    this.machine = machine
  }

  /** Call it after the replay, and before the first session opens. */
  async inspect(): Promise<void> {
    const position = this.machine.applied
    const cause = await this.findCause()
    const assumesLoss = cause === 'copy' && this.settings.assumeLoss
    const lost = this.options.log.lastLostSegment()
    this.recovery = cause && {
      cause,
      position,
      ...(assumesLoss && { assumesLoss }),
      ...(lost && { lostSegment: [lost.start, lost.end ?? position] }),
    }
    this.warnOfRisks()
  }

  /** Call it once the first session is open. */
  finishStart(): void {
    this.recovery = undefined
  }

  /** The last command of each entry that opens a session. */
  begin(): BeginTimeline {
    const { directoryCopyId, firstTopicId = 1, log, nodeId, random } = this.options
    const { applied: position, history, topics } = this.machine
    const loss = history.needsRecovery ? ({ cause: 'loss', position } as const) : undefined
    const recovery = this.recovery ?? loss
    const copies: [store: string, copyId: string][] = []
    if (directoryCopyId !== undefined) copies.push([nodeId, directoryCopyId])
    if (log.chain.copyId !== undefined) copies.push([bucketStore, log.chain.copyId])
    return {
      type: 'beginTimeline',
      seed: Number.parseInt(random.hex(6), 16),
      nextTopicId: topics.nextTopicId === 1 ? firstTopicId : topics.nextTopicId,
      offsetJump: this.settings.offsetJump,
      copies,
      ...(recovery && { recovery }),
    }
  }

  private async findCause(): Promise<RecoveryCause | undefined> {
    const { checkpoints, directoryCopyId, log } = this.options
    const { applied, history, sessions } = this.machine
    const { copyId, promotion } = log.chain
    if (applied === 0) return undefined
    if (history.hasBegun ? history.needsRecovery : this.endsWithLoss()) return 'loss'
    if (this.options.isLossRecorded === true) return undefined
    if (promotion !== undefined && sessions.term < promotion.position) return 'promotion'
    const isNew = (id: string | undefined): boolean => id !== undefined && !history.hasCopy(id)
    const isBucketCopy = isNew(copyId) && copyId !== promotion?.mirrorId
    // The operator may know of a restore that has left no trace, such as the rollback of a disk.
    const isForced = this.settings.assumeLoss && !this.settings.promote
    if (!isBucketCopy && !isNew(directoryCopyId) && !isForced) return undefined
    // A restored node counts only after its recovery, so a running broker has missed nothing, or has recovered the log.
    return (await checkpoints?.progress?.()) === undefined ? 'copy' : undefined
  }

  /** A state without timelines does not record its losses, but the chain does. */
  private endsWithLoss(): boolean {
    const { log } = this.options
    const { live, term } = this.machine.sessions
    const ends = [
      acceptedLossEndOf(log.chain),
      ...log.lostSegments().map(({ end }) => end ?? 0),
      ...log.chain.segments.map(segment => lostEndOf(segment)?.to ?? 0),
    ]
    return live.size === 0 && ends.some(end => end > term)
  }

  private explainNoEffect(): string {
    if (this.machine.applied === 0) return 'the log is new'
    return this.settings.promote
      ? 'the promotion is complete: to make offsets jump again, omit --promote'
      : 'another broker is running'
  }

  private warnOfRisks(): void {
    const { logger } = this.options
    const { offsetJump } = this.settings
    const { cause, assumesLoss = false } = this.recovery ?? {}
    if (cause === 'copy' && !assumesLoss) {
      logger?.warn(
        { hint: 'to skip those offsets, restart with --assume-loss before clients write' },
        'this is the first start on a copy of the log: open transactions are aborted, and if the original ' +
          'has acknowledged later records, their offsets are used again',
      )
    }
    if (assumesLoss) {
      const hint = 'remove --assume-loss now, or the next start repeats this'
      logger?.warn({ hint }, 'assuming a loss: offsets jump, and open transactions are aborted')
    } else if (this.settings.assumeLoss && cause === undefined && !this.options.isLossRecorded) {
      this.options.onAssumeLossUnused?.(this.explainNoEffect())
    }
    if (offsetJump >= lostOffsets || (cause !== 'loss' && !assumesLoss)) return
    logger?.warn(
      { offsetJump },
      assumesLoss || this.machine.history.hasBegun
        ? `offsets jump by only ${offsetJump}: a partition that has lost more records reuses offsets and ` +
            "fencing tokens, and Kafka's consumers can then skip records"
        : `offsets have jumped by ${lostOffsets}: offsetJump has no effect on a log of a release before 0.16.0`,
    )
  }
}
