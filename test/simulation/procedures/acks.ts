// Checks the acknowledged writes to one partition against each other, and against the records that the log ends up
// with.
//
// In one history, a write gets a higher offset than all writes that were acknowledged before it was sent. A lower
// offset therefore shows that a second history acknowledges writes, or that the log has lost its end without a jump.

import { lostOffsets } from '../../../broker/core/state/topics/topics.ts'
import { check } from '../service/checks.ts'
import type { Context } from './context.ts'
import type { Report } from './host.ts'

export interface StoredRecord {
  readonly offset: number
  readonly value: string
}

interface Ack extends StoredRecord {
  readonly node: string
  readonly at: number
}

/** How long a node may take to notice another history, once it can reach the other nodes. */
export const meetingMsMax = 5000

/** The codes that report lost records, in a finding or in the error that stops a node. */
const lossCodes = ['LOG_DIVERGED', 'LOG_LOST', 'LOSS_ACCEPTED', 'SEGMENT_LOST', 'SEGMENT_TRUNCATED']

export class Acks {
  /** The nodes that run a second log and cannot know it yet. Their acknowledgements are not checked. */
  readonly exempt = new Set<string>()
  /** Whether the operator has ever passed `--assume-loss`. */
  isLossAllowed = false
  private readonly context: Context
  private readonly byOffset = new Map<number, Ack>()
  private highest: Ack | undefined
  /** Those that may be lost without a jump, but not without a finding. */
  private beforeRollback: readonly Ack[] = []
  /** A disk that was rolled back has also forgotten its seals, so later writes can be lost until the nodes meet. */
  private isRolledBack = false
  private lossReportedAt = -1

  constructor(context: Context) {
    this.context = context
  }

  /** Call it before a write is sent, and call the result with the acknowledged offset. */
  beginWrite(node: string, value: string): (offset: number) => void {
    const earlier = this.highest
    const isExempt = this.exempt.has(node)
    return offset => {
      if (isExempt || this.exempt.has(node)) return this.context.count('an exempt write')
      const ack = { node, value, offset, at: this.context.clock.now() }
      this.context.print(describe(ack))
      const isBehind = earlier !== undefined && offset <= earlier.offset && this.has(earlier)
      const other = isBehind ? earlier : this.byOffset.get(offset)
      if (other !== undefined) {
        check(this.isRolledBack, `two histories: ${describe(ack)}, after ${describe(other)}`)
        this.forgetAllBut([...this.beforeRollback, other])
      }
      this.byOffset.set(offset, ack)
      if (offset > (this.highest?.offset ?? -1)) this.highest = ack
    }
  }

  /** Call it before the partition is read, and call the result with all its records. */
  beginRead(): (records: readonly StoredRecord[]) => Promise<void> {
    const acks = [...this.byOffset.values()]
    return records => this.checkLog(acks, records)
  }

  onReport({ source, code }: Report): void {
    if (source !== 'log' && lossCodes.includes(code)) this.lossReportedAt = this.context.clock.now()
  }

  /**
   * A disk is rolled back without `--assume-loss`, so any offset may be reused. The `witnesses` have stored a state
   * with the writes that they acknowledged, and must report the loss of those.
   */
  onUndeclaredRollback(witnesses: readonly string[]): void {
    this.isRolledBack = true
    this.forgetAllBut([...this.byOffset.values()].filter(({ node }) => witnesses.includes(node)))
  }

  private forgetAllBut(mustBeReported: readonly Ack[]): void {
    this.beforeRollback = mustBeReported
    this.byOffset.clear()
    this.highest = undefined
  }

  private has(ack: Ack): boolean {
    return this.byOffset.get(ack.offset) === ack
  }

  /** Forgets the acknowledgements whose loss was legitimate. */
  private async checkLog(acks: readonly Ack[], records: readonly StoredRecord[]): Promise<void> {
    const values = new Map(records.map(({ offset, value }) => [offset, value]))
    const isLost = ({ offset, value }: Ack): boolean => values.get(offset) !== value
    // Before the jump, the log may keep entries that were never acknowledged, at offsets that the lost history has
    // used.
    const kept = records.filter(({ offset, value }) => this.byOffset.get(offset)?.value === value)
    for (const ack of acks.filter(isLost)) {
      const lost = `${describe(ack)}, but the log has ${values.get(ack.offset) ?? 'no record'} there`
      const before = kept.findLast(({ offset }) => offset <= ack.offset)?.offset ?? -1
      const after = kept.find(({ offset }) => offset >= ack.offset)?.offset ?? -1
      if (!this.isRolledBack) {
        check(after - before > lostOffsets, `a loss without a jump: ${lost}`)
        check(this.isLossAllowed, `a loss that the operator has not accepted: ${lost}`)
      }
      await this.checkReported(ack)
      this.byOffset.delete(ack.offset)
      this.context.count('a record was lost with a jump and a finding')
    }
    for (const ack of this.beforeRollback.filter(isLost)) {
      await this.checkReported(ack)
      this.context.count('an undeclared rollback was reported')
    }
    this.beforeRollback = []
    this.isRolledBack = false
  }

  private async checkReported(ack: Ack): Promise<void> {
    const isReported = await this.context.waitFor(meetingMsMax, () => this.lossReportedAt >= ack.at)
    check(isReported, `a loss without a finding: ${describe(ack)}`)
  }
}

function describe({ node, offset, value, at }: Ack): string {
  return `${node} acknowledged offset ${offset} for ${value} at ${(at / 1000).toFixed(1)} s`
}
