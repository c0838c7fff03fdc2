// Loads the index of a closed file, which is either a segment file or its sorted replacement (sorted/format.ts).

import type { DiskFile } from '../ports/ports.ts'
import {
  bodyMatches,
  decodeIndex,
  decodeRecordHeader,
  decodeTrailer,
  fileHeaderBytes,
  recordHeaderBytes,
  recordType,
  trailerBytes,
} from './format.ts'
import { scanRecords } from './scan.ts'
import { addTable, decodeSortedIndex, type SortedIndex, type TableBlock } from './sorted/format.ts'
import { SparseIndex } from './sparse-index.ts'

/** The index of a sorted file usually comes with the trailer in one read. */
const endBytes = 8 << 10

/** Reads the index record; scans the records if there is no intact one. */
export async function loadFileIndex(
  file: DiskFile,
  first: number,
  salt: number,
): Promise<SparseIndex | SortedIndex> {
  const size = await file.size()
  const endAt = Math.max(0, size - endBytes)
  const end = await file.read(endAt, size - endAt)
  const at = decodeTrailer(end.subarray(-trailerBytes))
  if (at !== undefined) {
    const record = at >= endAt ? end.subarray(at - endAt) : await file.read(at, size - at)
    const header = decodeRecordHeader(record, 0, salt)
    if (header !== undefined && bodyMatches(record, 0, header)) {
      const body = record.subarray(recordHeaderBytes, recordHeaderBytes + header.length)
      if (header.type === recordType.index) return new SparseIndex(decodeIndex(body))
      if (header.type === recordType.sortedIndex) return decodeSortedIndex(body)
    }
  }
  const index = new SparseIndex()
  const blocks: TableBlock[] = []
  let next = first
  for await (const item of scanRecords(file, fileHeaderBytes, size, salt)) {
    if (item.kind === 'bad') continue
    const { type, position, length } = item.header
    if (type === recordType.data) index.add(position, item.at, length)
    // An entry may contain a stray copy of a record: positions must increase.
    else if (type === recordType.table && position >= next) {
      addTable(blocks, position - first, item.at, item.end - item.at)
      next = position + 1
    }
  }
  // Both kinds of files start with their records, so stray copies of the other kind come later.
  const isSorted = (blocks[0]?.at ?? Infinity) < (index.points[1] ?? Infinity)
  return isSorted ? { blocks, pages: [] } : index
}
