// Writes the state in the formats of releases before 0.5.0, for the tests of broker/core/state/old-formats/.

import {
  checkpointMagic,
  checkpointName,
  writeVerified,
} from '../../../../broker/core/state/checkpoints/files.ts'
import { firstKey, pageAt } from '../../../../broker/core/state/checkpoints/scan.ts'
import { entriesOf } from '../../../../broker/core/state/index/batch-index.ts'
import type { Lane } from '../../../../broker/core/state/producers/lane.ts'
import {
  batchKey,
  locationKey,
  migrationKey,
  partitionOfKey,
  prefixRange,
} from '../../../../broker/core/state/store/keys.ts'
import type { StateStore, StoreOp } from '../../../../broker/core/state/store/store.ts'
import type { Disk } from '../../../../loglets/ports/ports.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'

/** Big-endian numbers, each with its size in bytes. */
function numbers(...fields: readonly (readonly [value: number, bytes: 4 | 8])[]): Buffer {
  return Buffer.concat(
    fields.map(([value, bytes]) => Buffer.from(value.toString(16).padStart(2 * bytes, '0'), 'hex')),
  )
}

/** Writes a checkpoint of format 1. @returns its size */
export async function writeFullCheckpoint(
  disk: Disk,
  dir: string,
  store: StateStore,
  applied: number,
): Promise<number> {
  const parts: Uint8Array[] = [numbers([checkpointMagic, 4], [1, 4], [applied, 8])]
  for (let low: Uint8Array | undefined = firstKey; low !== undefined; ) {
    const { rows, next } = pageAt(store, low)
    for (const [key, value] of rows)
      parts.push(numbers([key.length, 4], [value.length, 4]), key, value)
    low = next
  }
  const content = Buffer.concat(parts)
  await disk.mkdir(dir)
  const file = [content, numbers([0, 4], [crc32(content), 4])]
  const size = await writeVerified(
    disk,
    `${dir}/${checkpointName(applied)}`,
    file,
    async () => true,
  )
  await disk.syncDir(dir)
  return size
}

/** Replaces the blocks and windows of the batch index with two rows for each batch. */
export function rewriteAsSingleRows(store: StateStore): Promise<void> {
  const [blocks, windows] = [store.range(prefixRange(4)), store.range(prefixRange(10))]
  const keys = [...blocks, ...windows].map(([key]) => key)
  const ops: StoreOp[] = [...keys, migrationKey].map(key => ({ type: 'delete', key }))
  for (const block of blocks) {
    const { topicId, partition } = partitionOfKey(block[0])
    for (const entry of entriesOf([block]).entries()) {
      const { base, lsn, start, length, count, span, effectLsn, timestamp, maxTimestamp } = entry
      const row = numbers(
        [lsn, 8],
        [start, 4],
        [length, 4],
        [count, 4],
        [span, 8],
        [effectLsn, 8],
        [timestamp, 8],
        [maxTimestamp, 8],
      )
      const location = numbers([topicId, 4], [partition, 4], [base, 8])
      ops.push({ type: 'put', key: batchKey(topicId, partition, base), value: row })
      ops.push({ type: 'put', key: locationKey(lsn, start), value: location })
    }
  }
  return store.commit(ops)
}

export function laneMapOf(lane: Lane): Frame {
  const d = Array.from({ length: lane.size }, (_, i) => [
    lane.sequenceAt(i),
    lane.countAt(i),
    JSON.stringify(lane.decisionAt(i)),
  ])
  return { e: lane.epoch, n: lane.next, d }
}
