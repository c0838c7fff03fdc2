// Orders the reading of a topic whose partition count has increased, so that each key's records stay in order
// (protocol.md 2.1).
//
//   epoch            0              1
//   partition 0   |--------------|----------►        a key can move from partition 0 to partition 2, so all records
//   partition 1   |---------|---------------►        of epoch 0 are delivered before any record of epoch 1
//   partition 2                  |----------►
//                           ends             offsets

import type { PartitionEpoch } from '../../wire/responses/topics.ts'

/** The offset up to which a partition can be read in an epoch, or 0 if it was added later. */
export function limitIn(
  epochs: readonly PartitionEpoch[],
  epoch: number,
  partition: number,
): number {
  const next = epochs[epoch + 1]
  if (next === undefined) return Number.POSITIVE_INFINITY
  return partition >= (epochs[epoch]?.partitions ?? 0) ? 0 : (next.ends[partition] ?? 0)
}

/** The current epoch: the first that some partition has not finished. A finished partition's cursor is infinity. */
export function epochOf(
  epochs: readonly PartitionEpoch[],
  cursors: Iterable<{ readonly partition: number; readonly cursor: number }>,
): number {
  const last = epochs.length - 1
  let epoch = last
  for (const { partition, cursor } of cursors)
    for (let k = 0; k < epoch; k++) if (cursor < limitIn(epochs, k, partition)) epoch = k
  return epoch
}

/** The epochs that existed at a log position; none if the topic did not exist. */
export function epochsAt(
  epochs: readonly PartitionEpoch[],
  position: number,
): readonly PartitionEpoch[] {
  return epochs.filter(({ lsn }) => lsn < position)
}
