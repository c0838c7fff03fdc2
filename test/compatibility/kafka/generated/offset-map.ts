// Translates between Kafka's offsets and Logloom's, in one partition. A transaction marker takes an offset only in
// Kafka, so Logloom's offset of a position is the number of records before it.
//
//   Kafka     0  1  2  3  4  5  6
//             r  r  M  r  M  M  end
//   Logloom   0  1     2        3

export class OffsetMap {
  /** Kafka's offset of each record. */
  private readonly offsets: number[] = []

  /** The number of records that were ever appended. */
  get size(): number {
    return this.offsets.length
  }

  /** The offset of the last record, or -1. */
  get last(): number {
    return this.offsets.at(-1) ?? -1
  }

  /** Records an acknowledged batch. The acknowledgment of a duplicate changes nothing. */
  append(baseOffset: number, count: number): void {
    if (baseOffset <= this.last) return
    for (let i = 0; i < count; i++) this.offsets.push(baseOffset + i)
  }

  /** Negative values are not offsets, and stay as they are. */
  toLogloom(offset: number): number {
    return offset < 0 ? offset : this.offsets.filter(each => each < offset).length
  }

  /** `end` is Kafka's end offset, which is used only for positions after the last record. */
  toKafka(offset: number, end: number): number {
    return this.offsets[offset] ?? end + offset - this.size
  }
}
