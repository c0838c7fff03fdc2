// Reads a snapshot archive chunk by chunk. It opens only the given file and does not follow symbolic links.
//
// Each returned chunk has a verified number, length and CRC. Memory for a chunk is allocated only if the file is long
// enough to hold it. check-archive.ts validates the contents of pages and batches.

import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { LogloomError } from '../../../wire/errors.ts'
import { checkSize } from './archive-writer.ts'
import {
  type ChunkType,
  checkMagic,
  chunkHeaderBytes,
  corrupt,
  isIntact,
  magicBytes,
  parseChunkHeader,
  parseTrailer,
  trailerBytes,
} from './format.ts'

export interface Chunk {
  readonly type: ChunkType
  /** Byte position in the file. */
  readonly at: number
  readonly payload: Uint8Array
}

/** Read-ahead size, about four chunks. */
const readAheadBytes = 4 << 20

export class ArchiveReader {
  readonly path: string
  readonly bytes: number
  private readonly file: FileHandle

  private constructor(path: string, file: FileHandle, bytes: number) {
    this.path = path
    this.file = file
    this.bytes = bytes
  }

  /** @throws SNAPSHOT_CORRUPT; INVALID_REQUEST if the path is not a readable regular file */
  static async open(path: string): Promise<ArchiveReader> {
    // Without O_NONBLOCK, opening a named pipe would block.
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
    const file = await open(path, flags).catch((error: NodeJS.ErrnoException) => {
      throw error.code === 'ELOOP' ? notRegular(path) : unreadable(path, error)
    })
    try {
      const stat = await file.stat()
      if (!stat.isFile()) throw notRegular(path)
      checkSize(path, stat.size)
      return new ArchiveReader(path, file, stat.size)
    } catch (error) {
      await file.close()
      throw error
    }
  }

  close(): Promise<void> {
    return this.file.close()
  }

  /** Reads only the footer. @throws SNAPSHOT_CORRUPT */
  async footer(): Promise<Chunk> {
    const end = this.bytes - trailerBytes
    const fail = (reason: string) => corrupt(this.path, end, reason)
    // Check the magic number first, so that a file of another type is not reported as truncated.
    checkMagic(await this.read(0, magicBytes), reason => corrupt(this.path, 0, reason))
    const at = parseTrailer(await this.read(end, trailerBytes), fail)
    if (!Number.isSafeInteger(at) || at < magicBytes || at + chunkHeaderBytes > end)
      throw fail(`the trailer has an invalid footer position ${at}`)
    const header = await this.read(at, chunkHeaderBytes)
    const { type, length } = parseChunkHeader(header, reason => corrupt(this.path, at, reason))
    if (type !== 'footer' || at + chunkHeaderBytes + length !== end)
      throw corrupt(this.path, at, 'the trailer does not point to the footer')
    const payload = await this.read(at + chunkHeaderBytes, length)
    this.check(at, header, payload)
    return { type, at, payload }
  }

  /**
   * All chunks in order, the footer last. `onDigest` gets the SHA-256 of everything before the footer. The caller owns
   * the payloads. @throws SNAPSHOT_CORRUPT
   */
  async *chunks(onDigest?: (digest: Uint8Array) => void): AsyncGenerator<Chunk> {
    const end = this.bytes - trailerBytes
    const sha = onDigest === undefined ? undefined : createHash('sha256')
    const input = new ReadAhead((at, length) => this.read(at, length), end)
    const start = await input.take(0, magicBytes)
    checkMagic(start, reason => corrupt(this.path, 0, reason))
    sha?.update(start)
    let at = magicBytes
    for (let number = 0; ; number++) {
      if (at + chunkHeaderBytes > end) throw corrupt(this.path, at, 'the footer is missing')
      const header = (await input.take(at, chunkHeaderBytes)).slice()
      const parsed = parseChunkHeader(header, reason => corrupt(this.path, at, reason))
      const next = at + chunkHeaderBytes + parsed.length
      if (next > end)
        throw corrupt(
          this.path,
          at,
          `a chunk of ${parsed.length} bytes extends past the end of the file`,
        )
      if (parsed.number !== number)
        throw corrupt(this.path, at, `expected chunk ${number}, found chunk ${parsed.number}`)
      const payload = (await input.take(at + chunkHeaderBytes, parsed.length)).slice()
      this.check(at, header, payload)
      const { type } = parsed
      if (type === 'footer') {
        if (sha !== undefined) onDigest?.(sha.digest())
        if (next !== end) throw corrupt(this.path, next, 'unexpected data after the footer')
        yield { type, at, payload }
        return
      }
      sha?.update(header)
      sha?.update(payload)
      yield { type, at, payload }
      at = next
    }
  }

  private check(at: number, header: Uint8Array, payload: Uint8Array): void {
    const parsed = parseChunkHeader(header, reason => corrupt(this.path, at, reason))
    if (!isIntact(header, payload, parsed))
      throw corrupt(this.path, at, `the ${parsed.type} chunk does not match its CRC`)
  }

  private async read(at: number, length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length)
    for (let done = 0; done < length; ) {
      const { bytesRead } = await this.file.read(bytes, done, length - done, at + done)
      if (bytesRead === 0)
        throw corrupt(this.path, at + done, 'the file was truncated while it was being read')
      done += bytesRead
    }
    return bytes
  }
}

/** A read-ahead buffer for sequential reads. */
class ReadAhead {
  private readonly read: (at: number, length: number) => Promise<Uint8Array>
  private readonly end: number
  private bytes: Uint8Array = new Uint8Array()
  private from = 0

  constructor(read: ReadAhead['read'], end: number) {
    this.read = read
    this.end = end
  }

  /** A view that is valid until the next call. */
  async take(at: number, length: number): Promise<Uint8Array> {
    if (at < this.from || at + length > this.from + this.bytes.length) {
      const size = Math.min(Math.max(length, readAheadBytes), this.end - at)
      this.bytes = await this.read(at, size)
      this.from = at
    }
    return this.bytes.subarray(at - this.from, at - this.from + length)
  }
}

function notRegular(path: string): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    `${path} is not a regular file`,
    { path },
    { hint: 'specify the archive itself, not a link or a directory' },
  )
}

function unreadable(path: string, error: NodeJS.ErrnoException): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    `${path} cannot be read: ${error.message}`,
    { path },
    { cause: error, hint: 'specify an existing, readable file' },
  )
}
