// Checks the acknowledged writes to one partition against each other, and against the records that the log ends up with.
//
// In one history, a write gets a higher offset than all writes that were acknowledged before it was sent. A lower offset
// therefore shows that a second history acknowledges writes, or that the log has lost its end without a jump.

import { lostOffsets } from '../../../broker/core/state/topics/topics.ts'
import { check } from '../service/checks.ts'
import type { SimDisk } from '../sim-disk.ts'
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

/** The codes that report lost records, in a finding or an error. */
const lossCodes = [
  'DATA_DIR_FOREIGN',
  'LOG_DIVERGED',
  'LOG_LOST',
  'SEGMENT_LOST',
  'SEGMENT_TRUNCATED',
]
/** The warnings of a node that acts on `--assume-loss` or `--accept-loss`. */
const acceptedLoss = /^(assuming a loss|accepting the loss)/

export class Acks {
  /** The nodes that run a second log and cannot know it yet. Their acknowledgements are not checked. */
  readonly exempt = new Set<string>()
  private readonly context: Context
  private readonly byOffset = new Map<number, Ack>()
  private highest: Ack | undefined
  private lossReportedAt = -1
  private lossAcceptedAt = -1
  /** For each node, the values that its intact directory had when it last met the others. */
  private readonly witnessed = new Map<string, readonly string[]>()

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
      const other = earlier && offset <= earlier.offset ? earlier : this.byOffset.get(offset)
      check(
        other === undefined,
        `two histories: ${describe(ack)}, after ${other && describe(other)}`,
      )
      this.byOffset.set(offset, ack)
      if (offset > (this.highest?.offset ?? -1)) this.highest = ack
    }
  }

  onReport({ code, text }: Report): void {
    const now = this.context.clock.now()
    if (acceptedLoss.test(text)) this.lossAcceptedAt = now
    else if (lossCodes.includes(code)) this.lossReportedAt = now
  }

  /** Call it when a node is about to meet the others, and without a disk when it loses its directory. */
  witness(node: string, disk?: SimDisk): void {
    const files = disk?.paths().filter(path => path.startsWith('loglets/')) ?? []
    const text = files.map(path => Buffer.from(disk?.content(path) ?? []).toString('latin1')).join()
    this.witnessed.set(node, text.match(/<record \d+>/g) ?? [])
  }

  /** Call it before the partition is read, and call the result with all its records. */
  beginRead(): (records: readonly StoredRecord[]) => Promise<void> {
    const acks = [...this.byOffset.values()]
    return records => this.checkLog(acks, records)
  }

  /** Forgets the acknowledgements whose loss was legitimate. */
  private async checkLog(acks: readonly Ack[], records: readonly StoredRecord[]): Promise<void> {
    const values = new Map(records.map(({ offset, value }) => [offset, value]))
    for (const ack of acks) {
      const found = values.get(ack.offset)
      if (found === ack.value) continue
      check(found === undefined, `an offset was reused: ${describe(ack)}, which now has ${found}`)
      await this.checkLoss(ack, records)
      this.byOffset.delete(ack.offset)
      this.context.count('a record was lost with a jump and a report')
    }
  }

  private async checkLoss(ack: Ack, records: readonly StoredRecord[]): Promise<void> {
    const lost = `${describe(ack)}, but the log lacks it`
    const before = records.findLast(({ offset }) => offset < ack.offset)?.offset ?? -1
    const after = records.find(({ offset }) => offset > ack.offset)?.offset ?? -1
    check(after - before > lostOffsets, `a loss without a jump: ${lost}`)
    const [witness] = [...this.witnessed].find(([, values]) => values.includes(ack.value)) ?? []
    const isReported = (): boolean => this.lossReportedAt >= ack.at
    if (witness === undefined) {
      // No directory with the record is left, so the nodes may know only that the operator has accepted a loss.
      check(isReported() || this.lossAcceptedAt >= ack.at, `a loss without a warning: ${lost}`)
    } else {
      const problem = `a loss without a finding: ${lost}, and ${witness} had it`
      check(await this.context.waitFor(meetingMsMax, isReported), problem)
    }
  }
}

function describe({ node, offset, value, at }: Ack): string {
  return `${node} acknowledged offset ${offset} for ${value} at ${(at / 1000).toFixed(1)} s`
}
