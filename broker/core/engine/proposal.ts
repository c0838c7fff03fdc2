// A command that waits for its decision. The proposals of one request can share a promise, because a promise and its
// callbacks cost as much as applying a small batch.

import type { Command, Decision } from '../state/commands.ts'

/** A reconfiguration that delayed a proposal. */
export interface SealDelay {
  /** Index of the sealed segment. */
  readonly index: number
  /** Time from the seal, or from the proposal if that came later, until the next segment accepted appends. */
  readonly pauseMs: number
}

export type ProposalResult = Decision & { readonly sealedAndRetried?: SealDelay }
/** The result of a proposal, or the error that it failed with. */
export type ProposalOutcome = ProposalResult | Error

/** `instanceof Error` would miss an error from another realm. */
export function isDecision(outcome: ProposalOutcome): outcome is ProposalResult {
  return 'ok' in outcome
}

/** As with a promise, only the first outcome at an index counts. */
export interface OutcomeListener {
  settle(outcome: ProposalOutcome, index: number): void
}

export class Proposal {
  readonly command: Command
  readonly bytes: number
  /** Arrival time on the monotonic clock, ms. */
  readonly at: number
  private readonly listener: OutcomeListener
  private readonly index: number

  constructor(command: Command, bytes: number, at: number, listener: OutcomeListener, index = 0) {
    this.command = command
    this.bytes = bytes
    this.at = at
    this.listener = listener
    this.index = index
  }

  resolve(result: ProposalResult): void {
    this.listener.settle(result, this.index)
  }

  reject(error: Error): void {
    this.listener.settle(error, this.index)
  }
}

/** Collects the outcomes of `count` proposals, which may settle in any order. */
export class ProposalGroup implements OutcomeListener {
  private readonly outcomes: ProposalOutcome[] = []
  private readonly onSettled: (outcomes: readonly ProposalOutcome[]) => void
  private pending: number

  constructor(count: number, onSettled: (outcomes: readonly ProposalOutcome[]) => void) {
    this.onSettled = onSettled
    this.pending = count
    if (count === 0) onSettled(this.outcomes)
  }

  settle(outcome: ProposalOutcome, index: number): void {
    if (this.outcomes[index] !== undefined) return
    this.outcomes[index] = outcome
    if (--this.pending === 0) this.onSettled(this.outcomes)
  }
}
