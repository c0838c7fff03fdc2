// Counts what the sequences have done, so that a run that compares nothing but errors does not pass.

import { isCode } from '../compare/differences.ts'
import type { AcceptedDifference } from './accepted-differences.ts'
import { operations, type Step } from './step.ts'

interface Counts {
  succeeded: number
  rejected: number
  skipped: number
}

export class Statistics {
  sequences = 0
  /** Sequences that ran to their last step. */
  completed = 0
  /** Sequences that were stopped because the machine was too slow. */
  tooSlow = 0
  private steps = 0
  private fields = 0
  private batches = 0
  private readonly errorCodes = new Set<number>()
  private readonly accepted = new Map<AcceptedDifference, number>()
  private readonly byOperation = new Map<string, Counts>(
    Object.keys(operations).map(name => [name, { succeeded: 0, rejected: 0, skipped: 0 }]),
  )

  /** `result` and `delayed` are Kafka's. A delayed request counts once its response has arrived. */
  addStep(
    step: Step,
    result: object | undefined,
    delayed: Record<string, object>,
    fields: number,
  ): void {
    this.fields += fields
    if ('validateOnly' in step && step.validateOnly && this.inspect(result)) return
    if (result === undefined) this.counts(step.op).skipped++
    else if (!('isSent' in result)) this.addResult(step.op, result)
    for (const response of Object.values(delayed))
      this.addResult((response as { readonly op: string }).op, response)
  }

  addAccepted(difference: AcceptedDifference): void {
    this.accepted.set(difference, (this.accepted.get(difference) ?? 0) + 1)
  }

  /** The reasons why the run has shown too little. `isLong`: it has enough sequences for the rare operations. */
  findLackOfProgress(isLong: boolean): readonly string[] {
    const all = [...this.byOperation]
    const succeeded = all.reduce((sum, [, counts]) => sum + counts.succeeded, 0)
    const unused = all.filter(
      ([name, counts]) => counts.succeeded === 0 && name !== 'pollWithWrongEpoch',
    )
    return [
      ...(2 * succeeded > this.steps ? [] : [`only ${succeeded} of ${this.steps} steps succeeded`]),
      ...(4 * this.completed >= 3 * this.sequences
        ? []
        : ['over a quarter of the sequences ended early']),
      ...(this.batches > 0 ? [] : ['no batch was fetched']),
      ...(isLong ? unused.map(([name]) => `no ${name} succeeded`) : []),
    ]
  }

  /** The last line is a summary. */
  report(): readonly string[] {
    const { accepted, batches, completed, errorCodes, fields, sequences, steps, tooSlow } = this
    return [
      ...[...this.byOperation].map(
        ([name, { rejected, skipped, succeeded }]) =>
          `${name}: ${succeeded} succeeded, ${rejected} rejected, ${skipped} skipped`,
      ),
      ...[...accepted].map(([{ manual }, count]) => `accepted ${count} times: ${manual}`),
      `${sequences} sequences (${completed} to their end, ${tooSlow} too slow), ${steps} steps, ` +
        `${batches} fetched batches, ${errorCodes.size} error codes, ${fields} fields compared`,
    ]
  }

  private addResult(op: string, result: object): void {
    this.steps++
    this.counts(op)[this.inspect(result) ? 'succeeded' : 'rejected']++
  }

  /** Counts the batches and error codes in a result. @returns whether it has no error */
  private inspect(value: unknown, field = ''): boolean {
    if (isCode(field) && value !== 0) {
      this.errorCodes.add(Number(value))
      return false
    }
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return true
    if (field === 'batches' && Array.isArray(value)) this.batches += value.length
    return Object.entries(value).filter(([name, each]) => !this.inspect(each, name)).length === 0
  }

  private counts(op: string): Counts {
    return this.byOperation.get(op) as Counts
  }
}
