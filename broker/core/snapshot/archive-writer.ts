// Streams a snapshot archive to a temporary file, and renames it only after it is synced. A file with the final name is
// therefore always complete. Memory use is independent of the archive size. Payloads are opaque here.

import { createHash } from 'node:crypto'
import { type FileHandle, open, rename, stat, unlink, utimes } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { syncDirectory, syncFile } from '../../../loglets/ports/node-sync.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import {
  archiveMagic,
  type ChunkType,
  chunkHeader,
  corrupt,
  magicBytes,
  partialSuffix,
  spoolSuffix,
  trailer,
  trailerBytes,
} from './format.ts'

/** Bytes buffered per write. */
const writeBufferBytes = 1 << 20

export class ArchiveWriter {
  readonly path: string
  private readonly partial: string
  private readonly file: FileHandle
  private readonly sha = createHash('sha256')
  private buffered: Uint8Array[] = []
  private bufferedBytes = 0
  private number = 0
  /** Archive size so far, including buffered bytes. */
  bytes = 0

  private constructor(path: string, partial: string, file: FileHandle) {
    this.path = path
    this.partial = partial
    this.file = file
  }

  /** Starts an archive for `path`. @throws INVALID_REQUEST if a file exists there */
  static async create(path: string, uniqueSuffix: string): Promise<ArchiveWriter> {
    await rejectExisting(path)
    const partial = join(dirname(path), `.${basename(path)}.${uniqueSuffix}${partialSuffix}`)
    // It contains the hashes of API keys and all records, so only the owner may read it.
    const file = await open(partial, 'wx', 0o600).catch((error: Error) => {
      throw unwritable(path, error)
    })
    const writer = new ArchiveWriter(path, partial, file)
    writer.put([archiveMagic()])
    return writer
  }

  /** Adds a chunk. The payload buffers MUST NOT change until this resolves. */
  async chunk(type: ChunkType, payload: readonly Uint8Array[]): Promise<void> {
    this.put([chunkHeader(type, this.number++, payload), ...payload])
    await this.flush(writeBufferBytes)
  }

  /** A directory for temporary data. It is removed with the partial file if that is abandoned. */
  get spoolPath(): string {
    return this.partial + spoolSuffix
  }

  /** Shows that the file is not abandoned, while nothing is written. */
  touch(): Promise<void> {
    return utimes(this.partial, new Date(), new Date())
  }

  /**
   * Adds the footer, syncs and renames.
   * @returns the file size, and the SHA-256 of everything before the footer
   */
  async finish(totals: Frame): Promise<{ readonly bytes: number; readonly sha256: string }> {
    const digest = this.sha.copy().digest()
    const footerAt = this.bytes
    const footer = packFrame({ ...totals, sha256: digest })
    this.put([chunkHeader('footer', this.number++, [footer]), footer, trailer(footerAt)])
    await this.flush(0)
    await syncFile(this.file)
    await this.file.close()
    await rejectExisting(this.path)
    await rename(this.partial, this.path)
    await syncDirectory(dirname(this.path))
    return { bytes: this.bytes, sha256: digest.toString('hex') }
  }

  /** Cancels the archive and removes the file. */
  async abandon(): Promise<void> {
    await this.file.close().catch(() => {})
    await unlink(this.partial).catch(() => {})
  }

  private put(buffers: readonly Uint8Array[]): void {
    for (const buffer of buffers) {
      this.sha.update(buffer)
      this.buffered.push(buffer)
      this.bufferedBytes += buffer.length
      this.bytes += buffer.length
    }
  }

  private async flush(threshold: number): Promise<void> {
    if (this.bufferedBytes <= threshold) return
    const buffers = this.buffered
    this.buffered = []
    this.bufferedBytes = 0
    await writeAll(this.file, buffers)
  }
}

/** Loops, because Node does not treat a short write as an error. */
async function writeAll(file: FileHandle, buffers: readonly Uint8Array[]): Promise<void> {
  // Concatenate, because most buffers are small headers.
  const bytes = Buffer.concat(buffers)
  for (let from = 0; from < bytes.length; ) {
    const { bytesWritten } = await file.write(bytes, from, bytes.length - from)
    if (bytesWritten === 0) throw new Error('write failed: no bytes were written')
    from += bytesWritten
  }
}

async function rejectExisting(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined)
  if (found === undefined) return
  throw new LogloomError(
    'INVALID_REQUEST',
    `${path} already exists`,
    { path },
    { hint: 'choose another name, or remove the file first' },
  )
}

/** Checks the minimum size of an archive. @throws SNAPSHOT_CORRUPT */
export function checkSize(path: string, bytes: number): void {
  if (bytes < magicBytes + trailerBytes) throw corrupt(path, bytes, 'the file is too short')
}

function unwritable(path: string, error: Error): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    `${path} cannot be written: ${error.message}`,
    { path },
    { cause: error, hint: 'specify a file in an existing, writable directory' },
  )
}
