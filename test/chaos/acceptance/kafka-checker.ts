// The applicable rules of Jepsen's kafka workload (docs/internals/architecture.md 9). A send has one of three outcomes:
// ok, fail or info. Values are unique, so each record that is read identifies its send. Histories are written in
// Jepsen's format, one operation per line.

export interface Operation {
  readonly type: 'invoke' | 'ok' | 'fail' | 'info'
  readonly f: 'send' | 'poll'
  readonly process: number
  readonly partition: number
  readonly offset?: number
  readonly value: string
  /** ms since the start. */
  readonly time: number
}

export interface Findings {
  readonly attempted: number
  readonly acked: number
  readonly failed: number
  readonly unknown: number
  readonly read: number
  /** Acked but missing, although later records exist. */
  readonly lost: number
  /** Acked, and never read although the final reads passed it. */
  readonly unseen: number
  readonly duplicate: number
  /** One offset with two values. */
  readonly inconsistentOffsets: number
  /** Read although it was never sent, or its send definitely failed. */
  readonly phantom: number
  /** One producer's records are out of order within a partition. */
  readonly reordered: number
  /** A reader went backward, or skipped an existing record. */
  readonly pollNonmonotonic: number
  readonly pollSkip: number
}

type Outcome = 'ok' | 'fail' | 'info' | 'never sent'

/** The send and read history of one value. */
interface Value {
  readonly partition: number
  readonly process: number
  outcome: Outcome
  /** The offset in its ack. */
  offset?: number
  /** Where it was first read. */
  found?: Position
}

/** A partition and an offset packed into one number, because tens of millions of reads must fit into memory. */
type Position = number
const partitionsMost = 1024
const positionOf = (partition: number, offset: number): Position =>
  offset * partitionsMost + partition
const partitionAt = (position: Position): number => position % partitionsMost
const offsetAt = (position: Position): number => Math.floor(position / partitionsMost)

export class KafkaChecker {
  /** In send order. */
  private readonly values = new Map<string, Value>()
  /** Filled from both acks and reads. */
  private readonly byPosition = new Map<Position, Value>()
  /** Values that were read at more than one position. */
  private readonly repeated = new Set<Value>()
  private readonly readers = new Map<string, number>()
  private inconsistent = 0
  private phantoms = 0
  private backwards = 0
  private reads = 0
  private readonly skips: { partition: number; from: number; to: number }[] = []

  invoke(value: string, process: number, partition: number): void {
    this.values.set(value, { partition, process, outcome: 'info' })
  }

  /** `offset` comes from the ack; some clients do not report it. */
  ok(value: string, offset?: number): void {
    const sent = this.values.get(value) as Value
    sent.outcome = 'ok'
    if (offset === undefined) return
    sent.offset = offset
    this.position(sent.partition, offset, sent)
  }

  fail(value: string): void {
    ;(this.values.get(value) as Value).outcome = 'fail'
  }

  /** `reader` is one uninterrupted series of reads of a partition. */
  poll(reader: string, partition: number, offset: number, value: string): void {
    this.reads++
    const key = `${reader}/${partition}`
    const next = this.readers.get(key)
    if (next !== undefined && offset < next) this.backwards++
    if (next !== undefined && offset > next) this.skips.push({ partition, from: next, to: offset })
    this.readers.set(key, offset + 1)
    const known = this.values.get(value) ?? this.neverSent(value, partition)
    if (known.outcome === 'fail' || known.outcome === 'never sent') this.phantoms++
    const position = this.position(partition, offset, known)
    known.found ??= position
    if (known.found !== position) this.repeated.add(known)
  }

  verdict(): Findings {
    const outcomes = { ok: 0, fail: 0, info: 0, 'never sent': 0 }
    const highest = new Map<number, number>()
    for (const { found } of this.values.values()) {
      if (found === undefined) continue
      const partition = partitionAt(found)
      highest.set(partition, Math.max(highest.get(partition) ?? -1, offsetAt(found)))
    }
    let lost = 0
    let unseen = 0
    for (const { outcome, partition, offset, found } of this.values.values()) {
      outcomes[outcome]++
      if (outcome !== 'ok' || found !== undefined) continue
      if ((offset ?? -1) <= (highest.get(partition) ?? -1)) lost++
      else unseen++
    }
    return {
      attempted: this.values.size - outcomes['never sent'],
      acked: outcomes.ok,
      failed: outcomes.fail,
      unknown: outcomes.info,
      read: this.reads,
      lost,
      unseen,
      duplicate: this.repeated.size,
      inconsistentOffsets: this.inconsistent,
      phantom: this.phantoms,
      reordered: this.reordered(),
      pollNonmonotonic: this.backwards,
      pollSkip: this.skips.filter(({ partition, from, to }) => {
        for (let offset = from; offset < to; offset++)
          if (this.byPosition.has(positionOf(partition, offset))) return true
        return false
      }).length,
    }
  }

  private neverSent(value: string, partition: number): Value {
    const unsent: Value = { partition, process: -1, outcome: 'never sent' }
    this.values.set(value, unsent)
    return unsent
  }

  private position(partition: number, offset: number, value: Value): Position {
    const position = positionOf(partition, offset)
    const known = this.byPosition.get(position)
    if (known === undefined) this.byPosition.set(position, value)
    else if (known !== value) this.inconsistent++
    return position
  }

  /** Each producer's records must be in send order within a partition. */
  private reordered(): number {
    const last = new Map<string, Position>()
    let count = 0
    for (const { process, partition, found, outcome } of this.values.values()) {
      if (found === undefined || outcome === 'never sent') continue
      const lane = `${process}/${partition}`
      if (offsetAt(found) <= offsetAt(last.get(lane) ?? -1)) count++
      last.set(lane, found)
    }
    return count
  }
}
