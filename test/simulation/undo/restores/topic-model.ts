// What the producers have written to one topic name, and what that topic must contain after each undo. It knows only
// what clients know: when they sent a record, and what the response was. Each record has a unique value.
//
//            deletion              restore
//   ---old---|=======|---newer---|=========|---afterwards--->  time
//
// A write that overlaps a deletion may be in both topics, because each has its own lanes. No other write may.

import { partitionForKey } from '../../../../wire/batches/partitioner.ts'
import { check } from '../../service/checks.ts'
import type { TextRecord } from '../../service/record-model.ts'

export interface Location {
  readonly partition: number
  readonly offset: number
}

export type FoundRecord = TextRecord & Location

/** Shared by the records of a batch or a transaction. With `unknown`, its producer has given up. */
export interface Outcome {
  state: 'open' | 'committing' | 'committed' | 'aborted' | 'unknown'
  readonly isTransaction: boolean
  /** When the producer learned the state. */
  endedAt: number
}

export interface Written {
  readonly writer: string
  readonly serial: number
  readonly key: string
  readonly value: string
  readonly outcome: Outcome
  readonly sentAt: number
  /** Whether an attempt got no response, and so may take effect late. */
  isInDoubt: boolean
  ack?: Location & { readonly at: number }
  /** Where the last comparison has found it. */
  location?: Location
}

export interface Interval {
  readonly from: number
  to: number
}

export interface Deletion extends Interval {
  /** The partition count of the deleted topic. */
  readonly partitions: number
  /** Infinity until its undo has ended. */
  undoneAt: number
}

/** The partition count of a topic that a producer creates. */
export const defaultPartitions = 3
/** An abandoned request can wait this long in a paused or partitioned broker. */
const lateMsMax = 10_000

export class TopicModel {
  readonly topic: string
  private readonly now: () => number
  private readonly written = new Map<string, Written>()
  private readonly deletions: Deletion[] = []
  /** The records that were sent before this time may be gone, because an undo came too late. */
  private lostBefore = 0

  constructor(topic: string, now: () => number) {
    this.topic = topic
    this.now = now
  }

  create(writer: string, key: string, outcome: Outcome): Written {
    const serial = this.written.size
    const value = `${writer} ${serial}`
    const record = { writer, serial, key, value, outcome, sentAt: this.now(), isInDoubt: false }
    this.written.set(value, record)
    return record
  }

  acknowledge(records: readonly Written[], { partition, offset }: Location): void {
    for (const [i, record] of records.entries())
      record.ack = { partition, offset: offset + i, at: this.now() }
  }

  end(outcome: Outcome, state: Outcome['state']): void {
    const wasRead = outcome.state === 'committed'
    check(!wasRead || state !== 'aborted', `an aborted transaction of ${this.topic} was read`)
    Object.assign(outcome, { state: wasRead ? 'committed' : state, endedAt: this.now() })
  }

  /** Call it before the request. The caller sets `to` and `undoneAt`. */
  beginDeletion(partitions: number): Deletion {
    const deletion = { from: this.now(), to: Infinity, undoneAt: Infinity, partitions }
    this.deletions.push(deletion)
    return deletion
  }

  loseBefore(time: number): void {
    this.lostBefore = Math.max(this.lostBefore, time)
  }

  /** Only a deletion may reset a lane. The restored topic takes over the lanes of the newer one. */
  checkLaneReset(writer: string, usedSince: number): void {
    check(
      this.deletions.some(({ to }) => usedSince <= to),
      `the lane of ${writer} in ${this.topic} was reset without a deletion`,
    )
  }

  /** Call it for each record that a client reads. */
  observe({ key, value }: TextRecord): Written {
    const record = this.written.get(value)
    check(record?.key === key, `"${value}" was not written to ${this.topic}`)
    const { outcome } = record
    check(
      !outcome.isTransaction || !['open', 'aborted'].includes(outcome.state),
      `read "${value}" of an ${outcome.state} transaction in ${this.topic}`,
    )
    if (outcome.state === 'committing') outcome.state = 'committed'
    return record
  }

  /** The records that were sent and committed within the interval, and that no mistake may have cost. */
  committedIn({ from, to }: Interval): readonly Written[] {
    return [...this.written.values()].filter(
      each =>
        each.sentAt > Math.max(from, this.lostBefore) &&
        each.outcome.state === 'committed' &&
        each.outcome.endedAt < to &&
        !(each.outcome.isTransaction && this.overlaps(each.sentAt, each.outcome.endedAt) > 0),
    )
  }

  /** `found` is all of the topic, from a read that began at `readAt`. @returns how many records have moved */
  compare(found: readonly FoundRecord[], readAt: number): number {
    const single = this.checkPresence(this.topic, found, readAt)
    const moved = single.filter(([record, at]) => this.checkLocation(record, at))
    this.checkOrder(single)
    this.checkIssuedOffsets(single, new Set(moved.map(([record]) => record)))
    for (const [record, { partition, offset }] of single) record.location = { partition, offset }
    return moved.length
  }

  /** A copy has the records from before the mistake at their offsets, and none from after it. */
  compareCopy(name: string, found: readonly FoundRecord[], mistake: Interval): void {
    for (const [record, at] of this.checkPresence(name, found, mistake.from)) {
      check(record.sentAt < mistake.to, `${name} has "${record.value}" from after the mistake`)
      this.checkLocation(record, at)
    }
  }

  /** @returns the acknowledged records that can be there only once */
  private checkPresence(name: string, found: readonly FoundRecord[], until: number): Located[] {
    const copies = Map.groupBy(found, each => this.observe(each))
    for (const record of this.committedIn({ from: -1, to: until }))
      check(copies.has(record), `${name} lacks ${describe(record)}`)
    return [...copies].flatMap(([record, all]): Located[] => {
      const { sentAt, ack, isInDoubt } = record
      const overlaps = isInDoubt ? this.overlaps(sentAt, (ack?.at ?? Infinity) + lateMsMax) : 0
      check(
        all.length <= 1 + overlaps,
        `${name} has ${describe(record)} at ${all.map(formatAt).join()}`,
      )
      const isKnown = overlaps === 0 && ack !== undefined && sentAt > this.lostBefore
      return isKnown ? [[record, all[0] as FoundRecord]] : []
    })
  }

  /** @returns whether a restore has appended the record since the last comparison */
  private checkLocation(record: Written, at: Location): boolean {
    const { ack, key, location, sentAt } = record
    const expected = (location ?? ack) as Location
    if (formatAt(at) === formatAt(expected)) return false
    const isAppended = ({ from, undoneAt, partitions }: Deletion): boolean =>
      (ack?.at ?? 0) > from &&
      sentAt < undoneAt &&
      at.partition ===
        (partitions === defaultPartitions ? expected.partition : partitionOf(key, partitions))
    check(
      location === undefined && this.deletions.some(isAppended),
      `${this.topic} has ${describe(record)} at ${formatAt(at)}`,
    )
    return true
  }

  /** A writer's records of one key keep their order, if it has sent them to the same partition. */
  private checkOrder(located: readonly Located[]): void {
    const lanes = Map.groupBy(
      located,
      ([{ writer, key, ack }, at]) => `${writer} ${key} ${ack?.partition} ${at.partition}`,
    )
    for (const lane of lanes.values()) {
      const records = lane.toSorted(([, a], [, b]) => a.offset - b.offset).map(([each]) => each)
      const late = records.find(({ serial }, i) => serial < (records[i - 1]?.serial ?? 0))
      check(late === undefined, `${this.topic} has "${late?.value}" after a later record`)
    }
  }

  /** What was written after the last deletion is above each offset that the deleted or the newer topic has issued. */
  private checkIssuedOffsets(located: readonly Located[], moved: ReadonlySet<Written>): void {
    const deletion = this.deletions.at(-1)
    if (deletion === undefined || deletion.to <= this.lostBefore) return
    const highest = new Map<number, number>()
    for (const [record, at] of located) {
      const ack = record.ack as NonNullable<Written['ack']>
      const issued = ack.at < deletion.from ? at : moved.has(record) && ack
      if (issued)
        highest.set(issued.partition, Math.max(issued.offset, highest.get(issued.partition) ?? 0))
    }
    for (const [record, at] of located)
      check(
        record.sentAt <= deletion.to || at.offset > (highest.get(at.partition) ?? -1),
        `${this.topic} has issued the offset ${formatAt(at)} of ${describe(record)} before`,
      )
  }

  private overlaps(from: number, to: number): number {
    return this.deletions.filter(each => from <= each.to && to >= each.from).length
  }
}

type Located = readonly [Written, FoundRecord]

export const openOutcome = (isTransaction: boolean): Outcome => ({
  state: 'open',
  isTransaction,
  endedAt: Infinity,
})

export const partitionOf = (key: string, partitions: number): number =>
  partitionForKey(Buffer.from(key), partitions)

const formatAt = ({ partition, offset }: Location): string => `${partition}@${offset}`

export function describe({ value, sentAt, ack }: Written): string {
  const acked = ack && `, acknowledged as ${formatAt(ack)} at ${Math.round(ack.at)}`
  return `"${value}" (sent at ${Math.round(sentAt)}${acked ?? ''})`
}
