// The disk of a broker without a data directory. A file exists in memory until it is renamed to its final name, and is
// then discarded. Checkpoints can therefore be written and verified as usual without leaving files in the working
// directory, where another broker could mistake them for its own.

import type { Disk, DiskFile } from '../../../loglets/ports/ports.ts'

export function ephemeralDisk(): Disk {
  const files = new Map<string, EphemeralFile>()
  return {
    open: async (path, options = {}) => {
      const existing = files.get(path)
      if (options.create === true) {
        if (existing !== undefined) throw fsError('EEXIST', path)
        const file = new EphemeralFile()
        files.set(path, file)
        return file
      }
      if (existing === undefined) throw fsError('ENOENT', path)
      return existing
    },
    list: async () => [],
    mkdir: async () => {},
    exists: async path => files.has(path),
    rename: async from => {
      files.delete(from)
    },
    remove: async path => {
      files.delete(path)
    },
    syncDir: async () => {},
  }
}

class EphemeralFile implements DiskFile {
  private content = Buffer.alloc(0)
  private length = 0

  async write(buffers: readonly Uint8Array[], at: number): Promise<void> {
    let end = at
    for (const buffer of buffers) {
      this.reserve(end + buffer.length)
      this.content.set(buffer, end)
      end += buffer.length
    }
    this.length = Math.max(this.length, end)
  }

  async read(at: number, length: number): Promise<Uint8Array> {
    return this.content.subarray(at, Math.min(at + length, this.length)).slice()
  }

  async datasync(): Promise<void> {}

  async truncate(length: number): Promise<void> {
    this.content.fill(0, length)
    this.length = length
  }

  async size(): Promise<number> {
    return this.length
  }

  async close(): Promise<void> {}

  /** Doubles the buffer, so that many small writes cause only a few copies. */
  private reserve(bytes: number): void {
    if (bytes <= this.content.length) return
    const larger = Buffer.alloc(Math.max(bytes, 2 * this.content.length))
    larger.set(this.content)
    this.content = larger
  }
}

function fsError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}: this broker has no data directory`), { code })
}
