// Checkpoint format 2: a manifest of data files. Applying their operations in order to an empty store yields the state.
//
//   0 magic "LLCP"   4 u32 format 2   8 JSON { applied, rows, files }   end: hash of all preceding bytes, 32 hex digits

import type { Disk } from '../../../../loglets/ports/ports.ts'
import { getU32, putU32 } from '../../../../wire/bytes/u64.ts'
import { ContentHash, contentHashDigits } from './content-hash.ts'
import type { DataFile } from './data-file.ts'
import { checkpointMagic, isDataFileName, readFile } from './files.ts'

const format = 2
const headerBytes = 8
const idBytes = contentHashDigits
/** Enough for terabytes of state. A larger file is corrupt. */
const manifestBytesMax = 64 << 20

/** How far the sweep (incremental.ts) has come. */
export interface SweepPosition {
  /** Completed passes over the key space. */
  readonly cycle: number
  /** The next key to copy, in hexadecimal, which keeps the bytewise order. */
  readonly key: string
}

/** A data file, and the sweep's position at its end. */
export type ManifestEntry = DataFile & SweepPosition

export interface Manifest {
  /** The manifest's hash. Two checkpoints at the same position may store the state in different rows. */
  readonly id: string
  readonly applied: number
  /** Number of rows in the state. */
  readonly rows: number
  /** Oldest first; never empty. */
  readonly files: readonly ManifestEntry[]
}

export function encodeManifest(body: Omit<Manifest, 'id'>): { id: string; bytes: Uint8Array } {
  const header = new Uint8Array(headerBytes)
  putU32(header, 0, checkpointMagic)
  putU32(header, 4, format)
  const content = Buffer.concat([header, Buffer.from(JSON.stringify(body))])
  const id = idOf(content)
  return { id, bytes: Buffer.concat([content, Buffer.from(id)]) }
}

/** Undefined if the file is corrupt or in another format. The data files are not verified. @throws ENOENT, EIO */
export function readManifest(disk: Disk, path: string): Promise<Manifest | undefined> {
  return readFile(disk, path, async (file, size) => {
    if (size < headerBytes + idBytes || size > manifestBytesMax) return undefined
    const header = await file.read(0, headerBytes)
    if (getU32(header, 0) !== checkpointMagic || getU32(header, 4) !== format) return undefined
    const bytes = Buffer.from(await file.read(0, size))
    const id = idOf(bytes.subarray(0, -idBytes))
    if (bytes.toString('latin1', size - idBytes) !== id) return undefined
    const body = JSON.parse(bytes.toString('utf8', headerBytes, size - idBytes)) as Manifest
    // The manifest may come from another node, and the names become paths.
    return body.files.every(({ name }) => isDataFileName(name)) ? { ...body, id } : undefined
  })
}

/** Total size of the data files. */
export function sizeOf(files: readonly DataFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0)
}

function idOf(content: Uint8Array): string {
  return new ContentHash().update(content).digest()
}
