// Decides which entries the mirror needs, and holds them back from apply while `acks: 'both'` is enforced. Responses
// and reads come from apply, so no client sees what only one side has.
//
// Heartbeats change nothing that a client relies on. They are applied at once, and shipped with the next other entry,
// so that an idle cluster makes almost no requests.

import { Knob } from '../../../../loglets/knob.ts'
import { LogThrottle } from '../../host/log-throttle.ts'
import type { ParsedEntry } from '../../state/commands.ts'
import { idleStampMs } from '../time/clock-guard.ts'
import type { MirrorContext } from './mirror-context.ts'
import { blockedMs, hasAllAcked } from './mirror-status.ts'

/** Bounds the entries that the first write after an idle period has to wait for. */
const unshippedHeartbeatsMax = new Knob('mirror.heartbeats', 10_000)

export class MirrorGate {
  private readonly context: MirrorContext
  private readonly signal: AbortSignal
  private readonly logThrottle: LogThrottle
  /** The time of the last entry that the mirror needs. */
  private neededStamp = 0
  private waitingSince: number | undefined
  private isClosed = false

  /** Once `signal` is aborted, a held entry is never released. */
  constructor(context: MirrorContext, signal: AbortSignal) {
    this.context = context
    this.signal = signal
    this.logThrottle = new LogThrottle(context.clock)
  }

  /** How long apply has been waiting for its next entry. */
  get waitMs(): number {
    return this.waitingSince === undefined ? 0 : this.context.clock.now() - this.waitingSince
  }

  /**
   * The applied position for clients. It excludes the heartbeats and fillers that a synchronous mirror lacks, because
   * a promotion gives their positions to other entries.
   */
  get snapshotPosition(): number {
    const { log, machine, progress } = this.context
    if (log.chain.mirror === undefined || !hasAllAcked(log.chain, progress.report))
      return machine.applied
    // The report of a new shipper may be older than that of the last one.
    return Math.min(machine.applied, Math.max(machine.visiblePosition, progress.report?.tail ?? 0))
  }

  /** Undefined if the entry may be applied now. */
  hold(lsn: number, entry: ParsedEntry): Promise<void> | undefined {
    const { clock, progress } = this.context
    const { stamp } = entry.header
    const isHeartbeat = this.isHeartbeat(entry)
    // After days without an entry, a promoted broker would doubt its clock.
    const isOverdue =
      unshippedHeartbeatsMax.isReachedBy(lsn - progress.needed) ||
      stamp - this.neededStamp >= idleStampMs
    if (!isHeartbeat || isOverdue) {
      this.neededStamp = stamp
      progress.need(lsn + 1)
    }
    if (isHeartbeat || this.mayApply(lsn)) return undefined
    this.waitingSince = clock.now()
    return progress
      .until(() => this.mayApply(lsn), this.signal)
      .finally(() => {
        this.waitingSince = undefined
      })
  }

  /** Holds back all further entries. */
  close(): void {
    this.isClosed = true
  }

  /** A broker that waits in its replay has no `health` yet, and accepts no command to pause the mirror. */
  warnIfWaiting(): void {
    const { log, logger, progress } = this.context
    if (this.waitMs < blockedMs.value || !this.logThrottle.isDue) return
    const { id, spec } = log.chain.mirror ?? {}
    const hint = `repair it, run \`logloom log mirror pause\`, or start with --remove-mirror ${id}`
    logger?.warn({ spec, error: progress.problem, hint }, 'waiting for the mirror')
  }

  private mayApply(lsn: number): boolean {
    const { log, progress } = this.context
    if (this.isClosed) return false
    return log.chain.mirror?.enforcedAfter === undefined || lsn < (progress.report?.tail ?? 0)
  }

  private isHeartbeat({ header, commands }: ParsedEntry): boolean {
    if (commands.length !== 1 || commands[0]?.command.type !== 'stamp') return false
    // Otherwise it may release entries of its session that reached the log before it.
    return this.context.machine.sessions.live.get(header.session)?.held.size === 0
  }
}
