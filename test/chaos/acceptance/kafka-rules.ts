// Kafka's guarantees beyond the rules of kafka-checker.ts: transactions are atomic, and a group receives each record
// before it commits a later offset.

export interface KafkaRuleFindings {
  /** Transactions whose records are only partly visible. */
  readonly torn: number
  /** Records below a committed offset that no member received. */
  readonly skipped: number
  /** Records that a group received although they were aborted or not yet committed. */
  readonly uncommitted: number
}

export class KafkaRules {
  /** The values that each transaction wrote. */
  private readonly transactions: (readonly string[])[] = []
  /** The committed values, by partition and offset. */
  private readonly visible = new Map<string, string>()
  private readonly ends = new Map<number, number>()
  private readonly delivered = new Map<string, string>()
  private readonly committed = new Map<number, number>()

  transaction(values: readonly string[]): void {
    this.transactions.push(values)
  }

  /** The final read_committed read returned `value`. */
  found(partition: number, offset: number, value: string): void {
    this.visible.set(`${partition}/${offset}`, value)
    this.ends.set(partition, Math.max(this.end(partition), offset + 1))
  }

  /** The offset after the last record found. */
  end(partition: number): number {
    return this.ends.get(partition) ?? 0
  }

  /** A group member received this record. */
  deliver(partition: number, offset: number, value: string): void {
    this.delivered.set(`${partition}/${offset}`, value)
  }

  /** The group committed the offset `next`. */
  commit(partition: number, next: number): void {
    this.committed.set(partition, Math.max(next, this.committed.get(partition) ?? 0))
  }

  verdict(): KafkaRuleFindings {
    const values = new Set(this.visible.values())
    const torn = this.transactions.filter(written => {
      const seen = written.filter(value => values.has(value)).length
      return seen > 0 && seen < written.length
    })
    const skipped = [...this.visible.keys()].filter(position => {
      const [partition = 0, offset = 0] = position.split('/').map(Number)
      return offset < (this.committed.get(partition) ?? 0) && !this.delivered.has(position)
    })
    const uncommitted = [...this.delivered].filter(
      ([position, value]) => this.visible.get(position) !== value,
    )
    return { torn: torn.length, skipped: skipped.length, uncommitted: uncommitted.length }
  }
}
