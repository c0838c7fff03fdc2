// An offset counts the records of one partition, and an LSN the entries of the shared log. Brands keep them apart.

declare const offsetBrand: unique symbol
declare const lsnBrand: unique symbol

/** A record's position in its partition: a safe integer ≥ 0, or −1 if unknown (`acks: 0`). */
export type Offset = number & { readonly [offsetBrand]: true }

/** A log sequence number, which is a position in the shared log: a safe integer ≥ 0, or −1 if unknown (`acks: 0`). */
export type Lsn = number & { readonly [lsnBrand]: true }

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export interface PartitionOffset extends TopicPartition {
  readonly offset: number
}
