// Failover: when the last log segment is unavailable, the broker reconfigures the log onto live loglets
// (architecture.md 4.2). As in Delos, any node that detects the failure may do this, but it asks its peers first.
//
// A broker makes one attempt at a time. Jitter staggers nodes that detect the failure together, so all but the first
// find that the chain has already changed. Repeated attempts back off, so that two nodes with different views of the
// network do not keep taking the log from each other.

import { lastSegment, type Segment } from '../../../loglets/chain.ts'
import { LogletLostError, LogletUnavailableError } from '../../../loglets/contract.ts'
import type { Clock, Random } from '../../../loglets/ports/ports.ts'
import { LogletStalledError } from '../../../loglets/striped/errors.ts'
import { AppendError, type VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../../wire/async/abortable.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'

/**
 * - `replace`: the segment has failed
 * - `retry`: it works, and this node can reach it
 * - `undecided`: this node cannot reach it, and the others may not have noticed the failure yet
 * - `isolated`: this node's own links are at fault, so a failover is up to the others
 */
export type FailoverVerdict = 'replace' | 'retry' | 'undecided' | 'isolated'

export interface HealerOptions {
  /** Without it, a segment is replaced at its first failure. */
  readonly preVote?: ((segment: Segment) => Promise<FailoverVerdict>) | undefined
  readonly log: VirtualLog
  readonly clock: Clock
  readonly random: Random
  readonly onError: (error: Error, index: number) => void
}

/** Maximum jitter before the first attempt, so that usually only one node reconfigures. */
const jitterMs = 20
/** The delay before the peers are asked again, or the failed request is retried. */
const preVoteBackoff = { baseMs: 5, maxMs: 100 }
const preVotesMax = 20
const backoff = { baseMs: 50, maxMs: 5000 }
/** The backoff resets after this long without an attempt: the next failure is new, not a conflict between nodes. */
const backoffResetMs = 2000

/** Whether the error is transient: the log may recover by itself or after a reconfiguration. */
export function isUnavailable(error: unknown): boolean {
  const cause = error instanceof AppendError ? error.cause : error
  return (
    cause instanceof LogletUnavailableError ||
    cause instanceof LogletStalledError ||
    // A stale chain may refer to a loglet that has been dropped.
    cause instanceof LogletLostError
  )
}

export class Healer {
  private readonly options: HealerOptions
  private readonly stopping = new AbortController()
  private healing: Promise<void> | undefined
  private attempts = 0
  private lastAttemptAt = Number.NEGATIVE_INFINITY
  private lastProblem: string | undefined

  constructor(options: HealerOptions) {
    this.options = options
  }

  /** Why the log is unavailable; undefined if it is healthy. */
  get problem(): string | undefined {
    return this.lastProblem
  }

  /** Handles an unavailable segment. Resolves once the log is reconfigured or a retry is due. Never rejects. */
  heal(index: number, reason: string): Promise<void> {
    if (this.hasMoved(index)) return Promise.resolve()
    this.healing ??= this.run(index, reason).finally(() => {
      this.healing = undefined
    })
    const { healing } = this
    // If another node is first, appends need not wait for this attempt's backoff or cleanup.
    return new Promise(resolve => {
      const unsubscribe = this.options.log.onChain(() => {
        if (this.hasMoved(index)) resolve()
      })
      void healing.finally(unsubscribe).then(resolve)
    })
  }

  /** Reports a successful log operation: the log has recovered without a reconfiguration. */
  onSuccess(): void {
    this.lastProblem = undefined
  }

  stop(): void {
    this.stopping.abort()
  }

  private async run(index: number, reason: string): Promise<void> {
    const { log, clock, random, onError } = this.options
    if (clock.now() - this.lastAttemptAt > backoffResetMs) this.attempts = 0
    try {
      const waitMs = this.attempts === 0 ? 0 : backoffMs(backoff, this.attempts - 1)
      await clock.sleep((waitMs + jitterMs) * random.next(), this.stopping.signal)
      await log.refresh()
      if (!(await this.mayReplace(index, reason))) return
      this.lastAttemptAt = clock.now()
      this.attempts++
      const spec = log.chain.segments.at(-1)?.spec as string
      await log.reconfigure(index, spec, `failure: ${reason}`, { isRecovery: true })
      this.lastProblem = undefined
    } catch (error) {
      if (this.stopping.signal.aborted) return
      this.lastProblem =
        `restore the log's nodes or disk: segment ${index} is unavailable, and no new segment could be opened: ` +
        `${(error as Error).message} (${reason})`
      onError(error as Error, index)
      await sleepUnless(clock, backoff.baseMs, this.stopping.signal)
    }
  }

  private async mayReplace(index: number, reason: string): Promise<boolean> {
    const { clock, log, preVote } = this.options
    for (let round = 0; round < preVotesMax && !this.hasMoved(index); round++) {
      const verdict = (await preVote?.(lastSegment(log.chain))) ?? 'replace'
      if (verdict === 'replace') return !this.hasMoved(index)
      if (verdict === 'isolated') {
        this.lastProblem = `repair this node's links to the others: it cannot use segment ${index} (${reason})`
      }
      const delayMs = verdict === 'retry' ? preVoteBackoff.maxMs : backoffMs(preVoteBackoff, round)
      await clock.sleep(delayMs, this.stopping.signal)
      if (verdict === 'retry') break
    }
    return false
  }

  private hasMoved(index: number): boolean {
    const moved = (this.options.log.chain.segments.at(-1)?.index ?? 0) > index
    if (moved) this.lastProblem = undefined
    return moved
  }
}
