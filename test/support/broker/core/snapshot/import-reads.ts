// Reads back what imports.ts has written.

import { parseItems } from '../../../../../broker/core/snapshot/items.ts'
import { unpackNumbers } from '../../../../../broker/core/snapshot/rows.ts'
import type { RestoredBatch } from '../../../../../broker/core/state/restore/commands.ts'
import type { Connection } from '../../../../../client/connection/connection.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'

/** The import's row, with its numbers unpacked. */
export async function describeImport(connection: Connection, restore: string): Promise<Frame> {
  const { topics } = await connection.call('describeRestore', { restore })
  const [{ done, next, ranges, source }] = topics as [Frame]
  const { leaderEpochs, copiedAt } = source as Frame
  const unpack = (numbers: unknown): number[] => unpackNumbers(numbers, Infinity)
  return {
    done,
    next: unpack(next),
    ranges: unpack(ranges),
    leaderEpochs: unpack(leaderEpochs),
    copiedAt,
  }
}

/** The first page of a hidden partition. */
export async function hiddenBatches(
  connection: Connection,
  restore: string,
  partition: number,
): Promise<readonly RestoredBatch[]> {
  const range = { from: 0, to: Number.MAX_SAFE_INTEGER }
  const { items } = await connection.call('readImport', { restore, partition, ...range })
  return parseItems(items as Uint8Array, Infinity)
}

/** The bounds of a visible partition, and the offsets in its records' values. */
export async function visibleRecords(
  connection: Connection,
  topic: string,
  partition: number,
): Promise<{ start: unknown; end: unknown; offsets: readonly number[] }> {
  const request = { topic, partition, from: 'beginning', format: 'records', maxWaitMs: 0 }
  const { start, end, items } = await connection.call('fetch', request)
  const values = (items as { value?: Uint8Array }[]).flatMap(({ value }) => (value ? [value] : []))
  return { start, end, offsets: values.map(value => Number(Buffer.from(value).toString())) }
}
