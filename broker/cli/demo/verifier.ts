// Checks that a consumer receives each acked record exactly once, and each key's records in the order they were sent.
//
// Records are identified by a number that increases with each send. Memory is bounded by the number of keys plus the
// records that have not been consumed yet.

export class Verifier {
  acked = 0
  duplicated = 0
  reordered = 0
  private nextId = 0
  /** Sent but not yet consumed: whether each record was acked. A record whose send failed may or may not arrive. */
  private readonly pending = new Map<number, boolean>()
  private readonly lastIds = new Map<string, number>()

  /** The ids of acked records that have not been consumed yet. */
  outstanding(): readonly number[] {
    return [...this.pending].filter(([, isAcked]) => isAcked).map(([id]) => id)
  }

  /** Registers a record that is about to be sent. @returns its id */
  onSend(): number {
    this.pending.set(this.nextId, false)
    return this.nextId++
  }

  onAck(id: number): void {
    this.acked++
    // The consumer can receive a record before its producer receives the ack.
    if (this.pending.has(id)) this.pending.set(id, true)
  }

  onConsume(key: string, id: number): void {
    if (!this.pending.delete(id)) this.duplicated++
    else if (id < (this.lastIds.get(key) ?? 0)) this.reordered++
    else this.lastIds.set(key, id)
  }
}
