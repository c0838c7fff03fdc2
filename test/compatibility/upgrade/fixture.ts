// A release's stored data in test/fixtures, and the content that the release reported. Written by write-fixture.ts.

import type { BackendDump } from './backend-dump.ts'
import type { Contents } from './contents.ts'

export interface Expected {
  readonly contents: Contents
  /** The key of User:alice, valid only for this fixture. */
  readonly apiKey: string
  readonly producer: {
    readonly transactionalId: string
    readonly id: number
    readonly epoch: number
    /** The next sequence number of its lane to partition 0 of `paid`. */
    readonly nextSequence: number
    /** Its last batch on that lane, in base64, and the batch's offset. */
    readonly last: { readonly batch: string; readonly offset: number }
  }
  /** The join request, without topics, of a group member that was connected when the broker stopped. */
  readonly member?: {
    readonly group: string
    readonly memberId: string
    readonly groupInstanceId: string
    readonly assignor: string
  }
  /** The lease of the row `leased` in the table `stock`. */
  readonly lease?: string
  /** From format 7 on: see kafka-state.ts. */
  readonly kafkaState?: unknown
}

/** Written by write-bucket-fixture.ts and write-mirror-fixture.ts. */
export interface BucketFixture {
  readonly objects: BackendDump
  readonly contents: Contents
}

/** Offset and delivery count of the records that the queue `workers` delivers next. */
export const deliveries = [
  [3, 3],
  [4, 2],
  [5, 2],
  [6, 2],
  [7, 1],
  [8, 1],
  [9, 1],
] as const
