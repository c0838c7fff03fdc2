// A checkpoint's data file is a sequence of store operations (op-codec.ts). It is named after its hash, so the
// name is also its checksum, and files from different nodes can share a directory.

import type { Disk } from '../../../../loglets/ports/ports.ts'
import { decodeOps, encodeOps } from '../store/op-codec.ts'
import type { StoreOp } from '../store/store.ts'
import { ContentHash } from './content-hash.ts'
import { chunkBytes, ifReadable, readFile, writeVerified } from './files.ts'

export interface DataFile {
  readonly name: string
  readonly bytes: number
}

/** Collects the content of one data file in memory. */
export class DataFileBuilder {
  bytes = 0
  ops = 0
  private readonly chunks: Uint8Array[] = []
  private readonly hash = new ContentHash()

  /** @returns the encoded size of the operations */
  add(ops: readonly StoreOp[]): number {
    const chunk = encodeOps(ops)
    this.chunks.push(chunk)
    this.hash.update(chunk)
    this.bytes += chunk.length
    this.ops += ops.length
    return chunk.length
  }

  /** Writes and verifies the file. The caller must sync the directory. */
  async write(disk: Disk, dir: string): Promise<DataFile> {
    const file = { name: nameOf(this.hash), bytes: this.bytes }
    await writeDataFile(disk, dir, file, this.chunks)
    return file
  }
}

/** Stores the content of `file`. The caller must sync the directory. @throws if the content does not match */
export async function writeDataFile(
  disk: Disk,
  dir: string,
  file: DataFile,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<void> {
  await writeVerified(disk, `${dir}/${file.name}`, chunks, path => matches(disk, path, file))
}

/** Whether the file exists and has the right size. Does not read it. */
export async function isPresent(disk: Disk, dir: string, file: DataFile): Promise<boolean> {
  const size = readFile(disk, `${dir}/${file.name}`, async (_, size) => size)
  return (await ifReadable(size)) === file.bytes
}

/** Whether the file exists and has the right content. */
export function isIntact(disk: Disk, dir: string, file: DataFile): Promise<boolean> {
  return matches(disk, `${dir}/${file.name}`, file)
}

/** Undefined if the file is missing or corrupt. */
export async function readContent(
  disk: Disk,
  dir: string,
  file: DataFile,
): Promise<Uint8Array | undefined> {
  const chunks: Uint8Array[] = []
  const isValid = await matches(disk, `${dir}/${file.name}`, file, chunk => chunks.push(chunk))
  return isValid ? Buffer.concat(chunks) : undefined
}

/** @throws if the file is missing or corrupt */
export async function readDataFile(
  disk: Disk,
  dir: string,
  file: DataFile,
): Promise<readonly StoreOp[]> {
  const content = await readContent(disk, dir, file)
  const ops = content && decodeOps(content)
  if (ops === undefined) throw new Error(`${dir}/${file.name} is missing or corrupt`)
  return ops
}

function nameOf(hash: ContentHash): string {
  return `${hash.digest()}.data`
}

async function matches(
  disk: Disk,
  path: string,
  { name, bytes }: DataFile,
  onChunk: (chunk: Uint8Array) => void = () => {},
): Promise<boolean> {
  const actual = readFile(disk, path, async (file, size) => {
    if (size !== bytes) return undefined
    const hash = new ContentHash()
    for (let at = 0; at < size; at += chunkBytes) {
      const chunk = await file.read(at, Math.min(chunkBytes, size - at))
      hash.update(chunk)
      onChunk(chunk)
    }
    return nameOf(hash)
  })
  return (await ifReadable(actual)) === name
}
