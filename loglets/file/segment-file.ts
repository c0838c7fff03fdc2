// Reads one segment file: finds records through a sparse index, reads them in as few calls as possible, and checks
// them. The file may have been sorted (sorted/format.ts), which its index shows.
//
// The handle and the index are loaded on first use and released when too many files are open. A file is never closed
// during a read: descriptors are reused, and a late read would get the bytes of another file.

import type {
  GapKind,
  LogItem,
  Position,
  Runs,
  Slice,
  SliceResult,
  SliceTable,
} from '../contract.ts'
import type { Allocate, Disk, DiskFile } from '../ports/ports.ts'
import { noRuns } from '../runs.ts'
import { bodyMatches, decodeRecordHeader, recordHeaderBytes, recordType, saltOf } from './format.ts'
import { scanRecords } from './scan.ts'
import { loadFileIndex } from './segment-index.ts'
import { readSlicesOf } from './slice-reader.ts'
import { EntryReader } from './sorted/entry-reader.ts'
import { RunReader } from './sorted/run-reader.ts'
import { SparseIndex } from './sparse-index.ts'

type FileIndex = SparseIndex | { readonly entries: EntryReader; readonly runs: RunReader }

const readAheadBytes = 64 * 1024
const readBytesMax = 4 << 20
/** About the most records in one read, since they are checked without yielding to the event loop. */
const readRecordsMax = 1024

export class SegmentFile {
  readonly path: string
  readonly first: number
  /** The salt of the file; see format.ts. */
  readonly salt: number
  private readonly disk: Disk
  private handle: Promise<DiskFile> | undefined
  private index: Promise<FileIndex> | undefined
  /** The value of `index`, once it is loaded. */
  private loaded: FileIndex | undefined
  /** Size of a closed file, which no longer grows. */
  private closedSize: number | undefined
  private readers = 0
  /** Called when the last reader is done. */
  private onIdle: (() => void)[] = []
  private replacing: Promise<unknown> | undefined
  private retired = false

  constructor(disk: Disk, path: string, id: string, first: number) {
    this.disk = disk
    this.path = path
    this.first = first
    this.salt = saltOf(id, first)
  }

  /** The handle, opened on first use. Readers must use it inside {@link use}. */
  file(): Promise<DiskFile> {
    if (this.retired) return Promise.reject(new Error(`${this.path} is closed`))
    if (this.handle === undefined) {
      this.handle = this.disk.open(this.path)
      this.handle.catch(() => {
        this.handle = undefined
      })
    }
    return this.handle
  }

  /** Takes over the index that the writer has built. */
  useIndex(index: SparseIndex): void {
    this.index = Promise.resolve(index)
    this.loaded = index
  }

  /** Memory held by the entry table or the directory, which {@link release} frees. */
  get tableBytes(): number {
    const { loaded } = this
    return (loaded instanceof SparseIndex ? loaded.entries.bytes : loaded?.runs.bytes) ?? 0
  }

  /** Releases the handle and the index; false while a read is running. */
  async release(): Promise<boolean> {
    if (this.readers > 0) return false
    const { handle } = this
    this.handle = undefined
    this.index = undefined
    this.loaded = undefined
    this.closedSize = undefined
    if (handle !== undefined) await (await handle).close()
    return true
  }

  /** Closes the file permanently, once the last reader is done. Later reads reject. */
  async close(): Promise<void> {
    // Running reads keep their handle, so they can finish.
    if (this.readers > 0) await this.idle()
    this.retired = true
    await this.release()
  }

  /** Runs `rename`, which puts another file with the same entries at its path, between two reads. */
  async replace(rename: () => Promise<void>): Promise<void> {
    const replacing = this.idle()
      .then(() => this.release())
      .then(rename)
    this.replacing = Promise.allSettled([replacing]).then(() => {
      this.replacing = undefined
    })
    await replacing
  }

  /**
   * Items of `[from, to)`: at least one, up to about `maxBytes`. `to` must be within this file, and `end` is where its
   * records end (undefined for a closed file). A corrupt range becomes a `lost` gap up to the next intact record.
   */
  read(from: number, to: number, maxBytes: number, end: number | undefined): Promise<LogItem[]> {
    return this.use(async file => {
      const index = await this.loadedIndex(file)
      if (!(index instanceof SparseIndex)) return index.entries.read(file, from, to, maxBytes)
      return this.readItems(file, index, { from, to }, maxBytes, end ?? (await this.size(file)))
    })
  }

  /** See {@link readSlicesOf}. */
  readSlices(
    slices: readonly Slice[],
    end: number | undefined,
    lost: (slice: Slice) => SliceResult,
  ): Promise<readonly SliceResult[]> {
    return this.use(async file => {
      const index = await this.loadedIndex(file)
      if (!(index instanceof SparseIndex)) return index.entries.readSlices(file, slices, lost)
      const source = { file, salt: this.salt, index, end: end ?? (await this.size(file)) }
      return readSlicesOf(source, slices, lost)
    })
  }

  /** See the contract's `readRuns`. */
  readRuns(slices: SliceTable, allocate?: Allocate): Promise<Runs> {
    return this.use(async file => {
      const index = await this.loadedIndex(file)
      return index instanceof SparseIndex ? noRuns(slices) : index.runs.read(file, slices, allocate)
    })
  }

  /** The file stays open, and is not removed, until `work` is done. */
  async use<T>(work: (file: DiskFile) => Promise<T>): Promise<T> {
    while (this.replacing !== undefined) await this.replacing
    this.readers++
    try {
      return await work(await this.file())
    } finally {
      this.readers--
      if (this.readers === 0) for (const resolve of this.onIdle.splice(0)) resolve()
    }
  }

  private idle(): Promise<void> {
    if (this.readers === 0) return Promise.resolve()
    return new Promise(resolve => this.onIdle.push(resolve))
  }

  private async size(file: DiskFile): Promise<number> {
    this.closedSize ??= await file.size()
    return this.closedSize
  }

  private async readItems(
    file: DiskFile,
    index: SparseIndex,
    { from, to }: { readonly from: number; readonly to: number },
    maxBytes: number,
    end: number,
  ): Promise<LogItem[]> {
    const items: LogItem[] = []
    let { at } = index.rangeOf(from)
    let expected = from
    let bytes = 0
    let chunk: Uint8Array = new Uint8Array(0)
    let start = at
    const fill = async (length: number): Promise<boolean> => {
      if (at - start + length <= chunk.length) return true
      const stepBytes = Math.max(0, index.rangeOf(expected + readRecordsMax).end - at)
      const ahead = Math.max(
        length,
        Math.min(maxBytes - bytes, readBytesMax, stepBytes) + readAheadBytes,
      )
      chunk = await file.read(at, Math.min(ahead, Math.max(0, end - at)))
      start = at
      return length <= chunk.length
    }
    while (expected < to && (items.length === 0 || bytes < maxBytes)) {
      const header = (await fill(recordHeaderBytes))
        ? decodeRecordHeader(chunk, at - start, this.salt)
        : undefined
      const size = recordHeaderBytes + (header?.length ?? 0)
      if (header === undefined || at + size > end) {
        const resumed = await this.resume(file, at + 1, end, expected)
        const next = Math.min(resumed.position, to)
        if (next > expected) items.push(gapItem('lost', expected, next))
        expected = next
        at = resumed.at
        continue
      }
      if (header.type !== recordType.data || header.position < expected) {
        at += size
        continue
      }
      if (items.length > 0 && bytes + header.length > maxBytes) break
      if (header.position > expected) {
        const next = Math.min(header.position, to)
        items.push(gapItem('lost', expected, next))
        expected = next
        continue
      }
      await fill(size)
      const body = at - start + recordHeaderBytes
      if (bodyMatches(chunk, at - start, header))
        items.push({
          kind: 'entry',
          position: expected as Position,
          bytes: chunk.subarray(body, body + header.length),
        })
      else items.push(gapItem('lost', expected, expected + 1))
      bytes += header.length
      expected++
      at += size
    }
    return items
  }

  /** The next data record at or past `at` whose position is not below `expected`. */
  private async resume(
    file: DiskFile,
    at: number,
    end: number,
    expected: number,
  ): Promise<{ at: number; position: number }> {
    for await (const item of scanRecords(file, at, end, this.salt))
      if (
        item.kind === 'record' &&
        item.header.type === recordType.data &&
        item.header.position >= expected
      )
        return { at: item.at, position: item.header.position }
    return { at: end, position: Number.MAX_SAFE_INTEGER }
  }

  private loadedIndex(file: DiskFile): Promise<FileIndex> {
    if (this.index === undefined) {
      this.index = this.loadIndex(file)
      this.index.then(
        index => {
          this.loaded = index
        },
        () => {
          this.index = undefined
        },
      )
    }
    return this.index
  }

  private async loadIndex(file: DiskFile): Promise<FileIndex> {
    const { first, salt } = this
    const index = await loadFileIndex(file, first, salt)
    if (index instanceof SparseIndex) return index
    const { blocks, pages } = index
    return { entries: new EntryReader(blocks, first, salt), runs: new RunReader(pages, first) }
  }
}

export function gapItem(kind: GapKind, from: number, to: number): LogItem {
  return { kind: 'gap', gap: kind, from: from as Position, to: to as Position }
}
