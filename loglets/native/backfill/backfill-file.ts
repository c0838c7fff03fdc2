// A backfill file holds consecutive entries that a replica has fetched from other replicas. The replica's own segment
// files are append-only, so entries that they skipped or that are corrupt there cannot be written in place.
//
// It is named `<from>-<to>.backfill` and has the layout of a closed segment file (file/format.ts). It gets its name
// only once it is complete and durable, and is only ever replaced by its sorted copy, so it needs no recovery.

import {
  type LogItem,
  LogletClosedError,
  type Runs,
  type Slice,
  type SliceResult,
  type SliceTable,
} from '../../contract.ts'
import type { FileLogletLocation } from '../../file/file-loglet.ts'
import {
  encodeFileHeader,
  encodeRecordHeader,
  fileHeaderBytes,
  recordHeaderBytes,
  recordType,
  saltOf,
} from '../../file/format.ts'
import { finishSegmentFile } from '../../file/segment-create.ts'
import { gapItem, SegmentFile } from '../../file/segment-file.ts'
import { SparseIndex } from '../../file/sparse-index.ts'
import type { DiskFile } from '../../ports/ports.ts'
import type { Ranges } from '../../ranges.ts'
import { noRuns } from '../../runs.ts'

/** Opening the replica deletes it after a crash. */
const temporaryName = 'backfill.tmp'

export class BackfillFile {
  readonly name: string
  readonly from: number
  readonly to: number
  readonly file: SegmentFile
  /** Positions that could not be read from it. */
  gaps: Ranges = []
  private readonly location: FileLogletLocation
  private isClosed = false

  constructor(location: FileLogletLocation, from: number, to: number) {
    const { disk, directory, id } = location
    this.name = `${[from, to].map(at => String(at).padStart(16, '0')).join('-')}.backfill`
    this.from = from
    this.to = to
    this.location = location
    this.file = new SegmentFile(disk, `${directory}/${this.name}`, id, from)
  }

  /** Undefined if the name is not that of a backfill file. */
  static named(location: FileLogletLocation, name: string): BackfillFile | undefined {
    const match = /^(\d{16})-(\d{16})\.backfill$/.exec(name)
    return match === null
      ? undefined
      : new BackfillFile(location, Number(match[1]), Number(match[2]))
  }

  async read(from: number, to: number, maxBytes: number): Promise<readonly LogItem[]> {
    const items = await this.use(() => this.file.read(from, to, maxBytes, undefined))
    return items ?? [gapItem('lost', from, to)]
  }

  /** The slices must be sorted. */
  async readSlices(slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    const lost = (): SliceResult => ({ gap: 'lost' })
    return (await this.use(() => this.file.readSlices(slices, undefined, lost))) ?? slices.map(lost)
  }

  async readRuns(slices: SliceTable): Promise<Runs> {
    return (await this.use(() => this.file.readRuns(slices))) ?? noRuns(slices)
  }

  async close(): Promise<void> {
    this.isClosed = true
    await this.file.close()
    this.location.openFiles.forget(this.file)
  }

  /** Undefined if the file is missing. */
  private async use<T>(read: () => Promise<T>): Promise<T | undefined> {
    const { openFiles, guard } = this.location
    try {
      return await openFiles.read(async () => {
        const result = await read()
        if (!this.isClosed) await openFiles.touch(this.file, () => this.file.release())
        return result
      })
    } catch (error) {
      if (this.isClosed)
        throw new LogletClosedError(`${this.file.path} is closed`, 'refused', error)
      if ((error as { code?: unknown }).code !== 'ENOENT') throw error
      await guard?.checkMounted()
      return undefined
    }
  }
}

/** Writes one backfill file. A replica has one writer at a time. */
export class BackfillWriter {
  /** The position of the next entry. */
  next: number
  /** The size of the file so far. */
  bytes = 0
  private readonly location: FileLogletLocation
  private readonly path: string
  private readonly from: number
  private readonly salt: number
  private readonly index = new SparseIndex()
  private lastCrc: number
  private file: DiskFile | undefined

  constructor(location: FileLogletLocation, from: number) {
    this.location = location
    this.path = `${location.directory}/${temporaryName}`
    this.from = from
    this.next = from
    this.salt = saltOf(location.id, from)
    this.lastCrc = this.salt
  }

  /** Also syncs: a large amount of dirty data would delay the syncs of appends on the same disk. */
  async write(entries: readonly Uint8Array[]): Promise<void> {
    const { disk, id } = this.location
    const start = this.bytes
    const buffers: Uint8Array[] = []
    if (this.file === undefined) {
      await disk.remove(this.path)
      this.file = await disk.open(this.path, { create: true })
      buffers.push(encodeFileHeader(id, this.from))
      this.bytes = fileHeaderBytes
    }
    for (const entry of entries) {
      const header = new Uint8Array(recordHeaderBytes)
      const fields = {
        type: recordType.data,
        position: this.next,
        watermark: fileHeaderBytes,
        length: entry.length,
        previousCrc: this.lastCrc,
      }
      this.lastCrc = encodeRecordHeader(header, 0, fields, [entry], this.salt)
      this.index.add(this.next++, this.bytes, entry.length)
      this.bytes += recordHeaderBytes + entry.length
      buffers.push(header, entry)
    }
    await this.file.write(buffers, start)
    await this.file.datasync()
  }

  /** Makes the file durable under its name; undefined if it has no entries. Not allowed after a failed write. */
  async commit(): Promise<BackfillFile | undefined> {
    const { file, location, next, lastCrc, salt } = this
    if (file === undefined) return undefined
    await finishSegmentFile(file, { end: this.bytes, next, lastCrc, salt }, this.index.points)
    this.file = undefined
    await file.close()
    const written = new BackfillFile(location, this.from, next)
    await location.disk.rename(this.path, `${location.directory}/${written.name}`)
    await location.disk.syncDir(location.directory)
    return written
  }

  /** Deletes the file unless it was committed. */
  async close(): Promise<void> {
    if (this.file === undefined) return
    await this.file.close()
    await this.location.disk.remove(this.path)
  }
}
