// Writes the sorted copy of one full segment file, and verifies it. This is the CPU work of sorting, and it needs
// only the two files, so the host can run it in another thread.

import { Knob } from '../../knob.ts'
import { noKey, type SplitEntry } from '../../pieces.ts'
import type { DiskFile } from '../../ports/ports.ts'
import { fileHeaderBytes, recordType, saltOf } from '../format.ts'
import { scanRecords } from '../scan.ts'
import { loadFileIndex } from '../segment-index.ts'
import { SparseIndex } from '../sparse-index.ts'
import { EntryReader } from './entry-reader.ts'
import { SortedWriter, Window } from './sorted-writer.ts'

export interface SortRequest {
  /** The id of the loglet. */
  readonly id: string
  /** The file serves the positions `[from, to)`. */
  readonly from: number
  readonly to: number
  /** The most memory for the entries that are sorted together. */
  readonly windowBytes: number
}

/**
 * `sorted`: the copy is synced and verified. `corrupt`: the source has a corrupt record, whose intact slices stay
 * readable only if the file stays as it is.
 */
export type SortOutcome = 'sorted' | 'already-sorted' | 'no-gain' | 'corrupt'

/** Sorting must save the readers of single keys one read for this many bytes. */
const savedReadBytesMax = 32 << 10
/** It must also replace at least this many reads with one. */
const readsPerRun = new Knob('sort.readsPerRun', 2)
const samples = 8
const sampleBytes = 64 << 10
const verifyBytes = 4 << 20

/**
 * Why the file need not be sorted, if a sample shows that. It costs far less than the start of a thread.
 * @throws the errors of the file
 */
export async function findReasonToSkip(
  source: DiskFile,
  { id, from, to }: SortRequest,
  split: SplitEntry,
): Promise<SortOutcome | undefined> {
  const salt = saltOf(id, from)
  const index = await loadFileIndex(source, from, salt)
  if (!(index instanceof SparseIndex)) return 'already-sorted'
  const sample = await readSample(source, await source.size(), salt, index, split)
  return to - from >= 2 ** 32 || !isWorthSorting(sample, 0) ? 'no-gain' : undefined
}

/**
 * Sorts a file that {@link findReasonToSkip} has passed.
 * @throws the errors of the files, and an `Error` if the copy does not read back
 */
export async function sortFile(
  source: DiskFile,
  target: DiskFile,
  request: SortRequest,
  split: SplitEntry,
): Promise<SortOutcome> {
  const { id, from, to, windowBytes } = request
  const salt = saltOf(id, from)
  const size = await source.size()
  const writer = new SortedWriter(target, id, from)
  let window = new Window()
  let [next, count] = [from, 0]
  /** The first window decides, because a sample does not show how many keys there are. */
  const lacksGain = (): boolean =>
    count === window.entries.length &&
    !isWorthSorting(window, new Set(window.keys).add(noKey).size - 1)
  for await (const item of scanRecords(source, fileHeaderBytes, size, salt)) {
    if (item.kind === 'bad' || !item.isIntact || item.header.position < next) return 'corrupt'
    const { type, position } = item.header
    if (position > next && type !== recordType.skip) return 'corrupt'
    next = position
    if (type === recordType.data && position < to) {
      window.add(next++, item.body, split([item.body]))
      count++
    }
    if (next < to && window.memoryBytes < windowBytes) continue
    if (lacksGain()) return 'no-gain'
    await writer.write(window)
    window = new Window()
    // After a recovery, the records from `to` on are in the next file.
    if (next >= to) break
  }
  if (next < to) return 'corrupt'
  // A replica takes a file that has shrunk for a truncated one.
  await writer.finish(to, size)
  await target.datasync()
  await verify(target, request, count)
  return 'sorted'
}

/** Some entries from all over the file, so that one of large batches need not be read. */
async function readSample(
  file: DiskFile,
  size: number,
  salt: number,
  { points }: SparseIndex,
  split: SplitEntry,
): Promise<Window> {
  const window = new Window()
  const stride = 2 * Math.ceil(points.length / 2 / samples)
  for (let point = 1; point < points.length; point += stride) {
    const [at, end] = [points[point] as number, points[point + stride] ?? size]
    for await (const item of scanRecords(file, at, end, salt)) {
      if (item.kind === 'bad' || item.at >= at + sampleBytes) break
      if (item.isIntact && item.header.type === recordType.data)
        window.add(item.header.position, item.body, split([item.body]))
    }
  }
  return window
}

/** Compares the reads that the readers of single keys need now with the `runs` that they would need. */
function isWorthSorting({ bytes, keys }: Window, runs: number): boolean {
  let [reads, last] = [0, noKey]
  for (const key of keys) {
    if (key === noKey || key === last) continue
    reads++
    last = key
  }
  return (reads - runs) * savedReadBytesMax >= bytes && readsPerRun.isReachedBy(reads / runs)
}

/** Reads the copy as any reader would, which reassembles each entry and checks the CRC that it had in the source. */
async function verify(file: DiskFile, { id, from, to }: SortRequest, count: number): Promise<void> {
  const salt = saltOf(id, from)
  const index = await loadFileIndex(file, from, salt)
  const reader = new EntryReader('blocks' in index ? index.blocks : [], from, salt, true)
  let intact = 0
  for (let next = from; next < to; ) {
    for (const item of await reader.read(file, next, to, verifyBytes)) {
      if (item.kind === 'entry') intact++
      next = item.kind === 'entry' ? item.position + 1 : item.to
    }
  }
  if (intact !== count)
    throw new Error(`only ${intact} of ${count} entries read back from the sorted copy`)
}
