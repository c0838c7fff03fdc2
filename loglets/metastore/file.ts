// A MetaStore in a directory: the default for a standalone broker (architecture.md 4.3).
//
//   <dir>/register          magic "LLMS" | format u32 | version u64 | length u32 | crc32 u32 | value
//                           big-endian; the CRC covers everything else
//   <dir>/notes/<id>.json   {"format":1,"note":{"id","spec",…}}
//
// A write that resolved survives a power failure, and a crash leaves either the old or the new value. Writers in one
// process are serialized; the data directory's LOCK file excludes other processes.

import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import type { Disk } from '../ports/ports.ts'
import { makeDir, readFile, replaceFile } from './atomic-file.ts'
import {
  type MetaStore,
  MetaStoreCorruptError,
  type Note,
  type NoteStore,
  type WriteResult,
} from './metastore.ts'

export interface FileMetaStoreOptions {
  readonly disk: Disk
  /** Created if it does not exist. */
  readonly dir: string
}

interface VersionedValue {
  readonly value: Uint8Array | undefined
  readonly version: number
}

const magic = 0x4c4c4d53
const format = 1
const headerBytes = 24
const fileName = 'register'
/** Largest value; a chain of 10,000 segments is much smaller. */
const valueBytesMax = 64 << 20

export class FileMetaStore implements MetaStore {
  readonly valueBytesMax: number = valueBytesMax
  readonly notes: NoteStore
  private readonly disk: Disk
  private readonly dir: string
  private readonly queue = new SerialQueue()
  /** False while the directory may hold a rename that is not durable yet; it must be synced before it is trusted. */
  private isSynced = false

  constructor({ disk, dir }: FileMetaStoreOptions) {
    this.disk = disk
    this.dir = dir
    this.notes = {
      list: () => this.queue.run(() => this.listNotes()),
      put: note => this.queue.run(() => this.putNote(note)),
      delete: id => this.queue.run(() => this.deleteNote(id)),
    }
  }

  /** @throws {MetaStoreCorruptError} */
  read(): Promise<VersionedValue> {
    return this.queue.run(() => this.load())
  }

  /** @throws {MetaStoreCorruptError} */
  write(value: Uint8Array, expectedVersion: number): Promise<WriteResult> {
    return this.writeAs(value, expectedVersion)
  }

  /** `next` is for a value from a metastore in which it had a higher version. @throws {MetaStoreCorruptError} */
  writeAs(
    value: Uint8Array,
    expectedVersion: number,
    next = expectedVersion + 1,
  ): Promise<WriteResult> {
    return this.queue.run(async () => {
      const { version, value: found } = await this.load()
      if (version !== expectedVersion) return { ok: false, version, value: found }
      this.isSynced = false
      await replaceFile(this.disk, this.dir, fileName, encode(value, next))
      this.isSynced = true
      return { ok: true, version: next }
    })
  }

  private async load(): Promise<VersionedValue> {
    if (!this.isSynced) {
      await makeDir(this.disk, `${this.dir}/notes`)
      await this.disk.syncDir(this.dir)
      this.isSynced = true
    }
    const bytes = await readFile(this.disk, `${this.dir}/${fileName}`)
    return bytes === undefined ? { value: undefined, version: 0 } : decode(bytes, this.dir)
  }

  private async listNotes(): Promise<readonly Note[]> {
    await this.load()
    const names = await this.disk.list(`${this.dir}/notes`)
    for (const name of names) {
      // A temporary file that a crash left behind.
      if (!name.endsWith('.json')) await this.disk.remove(`${this.dir}/notes/${name}`)
    }
    return readNotes(this.disk, this.dir, names)
  }

  private async putNote(note: Note): Promise<void> {
    await this.load()
    const text = JSON.stringify({ format, note })
    await replaceFile(this.disk, `${this.dir}/notes`, `${note.id}.json`, [
      new TextEncoder().encode(text),
    ])
  }

  private async deleteNote(id: string): Promise<void> {
    await this.disk.remove(`${this.dir}/notes/${id}.json`)
    await this.disk.syncDir(`${this.dir}/notes`)
  }
}

/** Reads the value and the notes without creating or syncing anything. @throws {MetaStoreCorruptError} */
export async function peekFileMetaStore({ disk, dir }: FileMetaStoreOptions): Promise<{
  readonly value: Uint8Array | undefined
  readonly notes: readonly Note[]
}> {
  const bytes = await readFile(disk, `${dir}/${fileName}`)
  const names = (await disk.exists(`${dir}/notes`)) ? await disk.list(`${dir}/notes`) : []
  return { value: bytes && decode(bytes, dir).value, notes: await readNotes(disk, dir, names) }
}

async function readNotes(
  disk: Disk,
  dir: string,
  names: readonly string[],
): Promise<readonly Note[]> {
  const notes: Note[] = []
  for (const name of names.filter(each => each.endsWith('.json'))) {
    const bytes = await readFile(disk, `${dir}/notes/${name}`)
    if (bytes !== undefined) notes.push(decodeNote(bytes, `${dir}/notes/${name}`))
  }
  return notes
}

function encode(value: Uint8Array, version: number): readonly Uint8Array[] {
  const header = new Uint8Array(headerBytes)
  const view = viewOf(header)
  view.setUint32(0, magic)
  view.setUint32(4, format)
  view.setBigUint64(8, BigInt(version))
  view.setUint32(16, value.length)
  view.setUint32(20, checksum(header, value))
  return [header, value]
}

function decode(bytes: Uint8Array, dir: string): VersionedValue {
  const corrupt = (reason: string): MetaStoreCorruptError =>
    new MetaStoreCorruptError(
      `${dir}/${fileName} ${reason}: restore the metastore directory from a backup; nothing was changed`,
    )
  const view = viewOf(bytes)
  if (bytes.length < headerBytes || view.getUint32(0) !== magic)
    throw corrupt('is not a metastore file')
  if (view.getUint32(4) > format)
    throw new MetaStoreCorruptError(
      `${dir}/${fileName} has format ${view.getUint32(4)}, this version reads ${format}: upgrade logloom`,
    )
  const value = bytes.subarray(headerBytes)
  if (value.length !== view.getUint32(16) || value.length > valueBytesMax)
    throw corrupt(`holds ${value.length} bytes instead of ${view.getUint32(16)}`)
  if (view.getUint32(20) !== checksum(bytes.subarray(0, headerBytes), value))
    throw corrupt('has a wrong checksum')
  const version = Number(view.getBigUint64(8))
  if (!Number.isSafeInteger(version)) throw corrupt(`has the invalid version ${version}`)
  return { value, version }
}

/** Covers the header up to the checksum, and the value. */
function checksum(header: Uint8Array, value: Uint8Array): number {
  return crc32(value, crc32(header.subarray(0, headerBytes - 4)))
}

function decodeNote(bytes: Uint8Array, path: string): Note {
  try {
    const { note } = JSON.parse(new TextDecoder().decode(bytes)) as { note: Note }
    if (typeof note.id === 'string' && typeof note.spec === 'string') return note
  } catch {
    // Reported below.
  }
  throw new MetaStoreCorruptError(
    `${path} is not a valid note: delete it; the loglet that it refers to may be left behind`,
  )
}
