import { at } from '../../../wire/kafka/kafka-batch.ts'

/** Sets the fields of a Kafka batch that its CRC does not cover. */
export function setBaseOffset(view: DataView, batchAt: number, offset: number): void {
  view.setInt32(batchAt + at.baseOffset, Math.floor(offset / 2 ** 32))
  view.setUint32(batchAt + at.baseOffset + 4, offset >>> 0)
  // The log is never truncated, so there is only one leader epoch.
  view.setInt32(batchAt + at.leaderEpoch, 0)
}
