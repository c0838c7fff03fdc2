// Reads batches from their indexed log locations, as scattered slices, and verifies each CRC. Missing batches are
// reported, and the caller determines the cause.

import type { Chain } from '../../../../loglets/chain.ts'
import type { Lsn } from '../../../../loglets/contract.ts'
import type { LsnSlice } from '../../../../loglets/virtual-log/segment.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { partitionPoint } from '../../../../wire/binary-search.ts'
import { isIntactKafkaBatch } from '../../../../wire/kafka/kafka-batch.ts'
import { checkStored, verifyStored } from '../../batches/stored-batch.ts'
import type { IndexEntry } from '../../state/topics/topics.ts'
import { readWithRefresh } from './read-with-refresh.ts'

/** Why a batch cannot be read. */
export interface MissingBatch {
  /** Its position has been trimmed, so the batch may have been relocated. */
  readonly trimmed: boolean
  readonly detail: string
}

export type FoundBatch = Uint8Array | MissingBatch
/** Where a batch is in the log. */
export type Location = Pick<IndexEntry, 'lsn' | 'start' | 'length'>

/** The limits of one `readSlices` call. Verifying its result takes about a millisecond. */
const chunkBatchesMax = 2048
const chunkBytesMax = 2 << 20

/** Orders batches as they are in the log. */
export function byLocation(a: Location, b: Location): number {
  return a.lsn - b.lsn || a.start - b.start || a.length - b.length
}

/** Splits sorted batches into chunks for {@link readBatches}: bounded in size, and each within one segment. */
export function chunksOf<T extends Location>(sorted: readonly T[], { segments }: Chain): T[][] {
  const chunks: T[][] = []
  let chunk: T[] = []
  let bytes = 0
  let segmentEnd = -1
  for (const batch of sorted) {
    bytes += batch.length
    if (batch.lsn >= segmentEnd || bytes > chunkBytesMax || chunk.length === chunkBatchesMax) {
      segmentEnd =
        segments[partitionPoint(segments, ({ start }) => start <= batch.lsn)]?.start ?? Infinity
      bytes = batch.length
      chunk = []
      chunks.push(chunk)
    }
    chunk.push(batch)
  }
  return chunks
}

export function isMissing(found: FoundBatch | undefined): found is MissingBatch {
  return found !== undefined && 'detail' in found
}

/**
 * Returns, in the order of `entries`, each batch or the reason why it is missing. With `willBeStored`, the CRCs are
 * cached for the log entry that will contain the batches.
 * @throws the log's error if the log is unavailable
 */
export async function readBatches(
  log: VirtualLog,
  entries: readonly Location[],
  { willBeStored = false }: { readonly willBeStored?: boolean } = {},
): Promise<readonly FoundBatch[]> {
  const slices = entries as readonly LsnSlice[]
  const results = await readWithRefresh(log, () => log.readSlices(slices))
  /** The indexes of the batches that failed their CRC, by LSN. */
  const corrupt = new Map<Lsn, number[]>()
  const batches = entries.map((entry, i) => {
    const slice = results[i]
    if (!(slice instanceof Uint8Array)) {
      const gap = slice?.gap
      return { trimmed: gap === 'trimmed', detail: `bytes are ${gap ?? 'missing'}` }
    }
    const batch = verified(slice, entry.start, willBeStored)
    if (batch === slice) return batch
    const indexes = corrupt.get(entry.lsn as Lsn) ?? []
    indexes.push(i)
    corrupt.set(entry.lsn as Lsn, indexes)
    return batch
  })
  // Loglets verify only whole entries. Reading one finds an intact replica, and evicts a corrupt copy from the caches.
  for (const [at, indexes] of corrupt) {
    const [item] = await log.readNext(at, (at + 1) as Lsn, 1)
    if (item?.kind !== 'entry') continue
    for (const i of indexes) {
      const entry = entries[i] as Location
      batches[i] = verified(
        item.bytes.subarray(entry.start, entry.start + entry.length),
        entry.start,
        willBeStored,
      )
    }
  }
  return batches
}

/** Whether `bytes[from, to)` is a stored batch with a correct CRC. */
export function isIntact(bytes: Uint8Array, from: number, to: number): boolean {
  if (to > bytes.length) return false
  return isIntactKafkaBatch(bytes, from, to) || !isMissing(verified(bytes.subarray(from, to), from))
}

function verified(batch: Uint8Array, start: number, willBeStored = false): FoundBatch {
  try {
    if (willBeStored) checkStored(batch, { bytesMax: Number.MAX_SAFE_INTEGER })
    // The header was validated before the batch was stored, so a correct CRC suffices.
    else if (!isIntactKafkaBatch(batch)) verifyStored(batch)
    return batch
  } catch (error) {
    return { trimmed: false, detail: `batch at byte ${start}: ${(error as Error).message}` }
  }
}
