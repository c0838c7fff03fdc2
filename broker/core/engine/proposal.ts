// A command that waits for its decision. Commands are proposed as lists with one callback, because a promise for each
// would cost as much as applying a small batch.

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

/** Gets an outcome for each command of a list. It may be called synchronously, or by apply, and MUST NOT throw. */
export type OnOutcomes = (outcomes: readonly ProposalOutcome[]) => void

/** Proposes a list of one command. @throws the outcome, if that is an error */
export function proposeOne(
  target: { propose(commands: readonly [Command], onOutcomes: OnOutcomes): void },
  command: Command,
): Promise<ProposalResult> {
  return new Promise((resolve, reject) =>
    target.propose([command], outcomes => {
      const outcome = outcomes[0] as ProposalOutcome
      if (isDecision(outcome)) resolve(outcome)
      else reject(outcome)
    }),
  )
}

export class Proposal {
  readonly command: Command
  readonly bytes: number
  /** Arrival time on the monotonic clock, ms. */
  readonly at: number
  private readonly group: ProposalGroup
  private readonly index: number

  constructor(command: Command, bytes: number, at: number, group: ProposalGroup, index: number) {
    this.command = command
    this.bytes = bytes
    this.at = at
    this.group = group
    this.index = index
  }

  resolve(result: ProposalResult): void {
    this.group.settle(result, this.index)
  }

  reject(error: Error): void {
    this.group.settle(error, this.index)
  }
}

/** Collects the outcomes of `count` proposals, which may settle in any order. */
export class ProposalGroup {
  private readonly outcomes: ProposalOutcome[] = []
  private readonly onSettled: OnOutcomes
  private pending: number

  constructor(count: number, onSettled: OnOutcomes) {
    this.onSettled = onSettled
    this.pending = count
    if (count === 0) onSettled(this.outcomes)
  }

  /** As with a promise, only the first outcome at an index counts. */
  settle(outcome: ProposalOutcome, index: number): void {
    if (this.outcomes[index] !== undefined) return
    this.outcomes[index] = outcome
    if (--this.pending === 0) this.onSettled(this.outcomes)
  }
}
