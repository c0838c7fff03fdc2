// The count and the checksum of a set of records, by which a replay is compared with what was written. It also runs in
// a browser. WorkloadClient.java and `checksumSql` compute the same sum.
//
// The checksum does not depend on the order. It ties a record's timestamp, and samples of its key and value, to its
// partition and offset. It leaves the other bytes to the clients' CRC checks, so that it adds little to their cost.

export interface Totals {
  readonly records: number
  /** A signed 32-bit integer. */
  readonly checksum: number
}

/** Texts must be ASCII. */
export interface TalliedRecord<T extends Uint8Array | string> {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: T | null
  readonly value: T | null
}

/** An aggregate over a topic's rows, equal to the checksum modulo 2³². */
export const checksumSql = `(sum(
  (epoch_ms(_timestamp) + ascii(right(_key, 1)) + strlen(_value) + ascii(_value)
    + 256 * ascii(substr(_value, strlen(_value) // 2 + 1, 1)) + 65536 * ascii(right(_value, 1)))::hugeint
  * (2 * (_offset * 1021 + _partition) + 1)) % 4294967296)::bigint`

export class Tally implements Totals {
  records = 0
  checksum = 0

  /** @returns the number of records so far */
  add({ partition, offset, timestamp, key, value }: TalliedRecord<Uint8Array>): number {
    if (key === null || value === null) throw new Error('a record lacks its key or its value')
    const { length } = value
    const samples =
      (value[0] as number) +
      ((value[length >> 1] as number) << 8) +
      ((value[length - 1] as number) << 16)
    return this.#add(
      partition,
      offset,
      timestamp + (key[key.length - 1] as number) + length + samples,
    )
  }

  /** Like {@link add}. */
  addText({ partition, offset, timestamp, key, value }: TalliedRecord<string>): number {
    if (key === null || value === null) throw new Error('a record lacks its key or its value')
    const { length } = value
    const samples =
      value.charCodeAt(0) +
      (value.charCodeAt(length >> 1) << 8) +
      (value.charCodeAt(length - 1) << 16)
    return this.#add(
      partition,
      offset,
      timestamp + key.charCodeAt(key.length - 1) + length + samples,
    )
  }

  /** Adds the records of another tally. */
  merge({ records, checksum }: Totals): void {
    this.records += records
    this.checksum = (this.checksum + checksum) | 0
  }

  #add(partition: number, offset: number, content: number): number {
    this.checksum = (this.checksum + Math.imul(content, 2 * (offset * 1021 + partition) + 1)) | 0
    return ++this.records
  }
}
