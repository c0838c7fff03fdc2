// Sorts the pages of a sweep by partition: they arrive in log order, and an archive has one partition after the other.
//
// Guarantees: memory is bounded. What exceeds it goes to small files in a temporary directory, each of which is deleted
// when it has been read, so a snapshot needs little more disk space than its archive.

import { appendFile, mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { getU32, putU32 } from '../../../wire/bytes/u64.ts'
import { LogloomError } from '../../../wire/errors.ts'

const defaultLimits = { memoryBytesMax: 64 << 20, fileBytesMax: 32 << 20 }
const writesInFlightMax = 4
const lengthBytes = 4

interface Spooled {
  /** The size of each file, in order. A file holds pages, each after its u32 length. */
  readonly files: number[]
  /** The pages after those in the files. */
  pages: Uint8Array[]
}

export class PageSpool {
  private readonly directory: string
  private readonly limits: typeof defaultLimits
  private readonly partitions = new Map<number, Spooled>()
  private memoryBytes = 0

  /** `directory` is created if it is needed. The spool MUST be closed. */
  constructor(directory: string, limits = defaultLimits) {
    this.limits = limits
    this.directory = directory
  }

  /** Retains the pages, which may be views of one response. */
  async add(pages: Iterable<readonly [partition: number, page: Uint8Array]>): Promise<void> {
    for (const [partition, page] of pages) {
      const spooled = this.partitions.get(partition) ?? { files: [], pages: [] }
      this.partitions.set(partition, spooled)
      spooled.pages.push(page)
      this.memoryBytes += page.length
    }
    if (this.memoryBytes >= this.limits.memoryBytesMax) await this.spill()
  }

  /** Yields a partition's pages in the order in which they were added, and forgets them. */
  async *take(partition: number): AsyncGenerator<Uint8Array, void> {
    const { files = [], pages = [] } = this.partitions.get(partition) ?? {}
    this.partitions.delete(partition)
    for (const [n, size] of files.entries()) {
      const path = this.pathOf(partition, n)
      const bytes = await readFile(path)
      if (bytes.length !== size)
        throw new LogloomError('INTERNAL', `${path} has ${bytes.length} bytes instead of ${size}`)
      await rm(path)
      for (let at = lengthBytes; at < size; ) {
        const end = at + getU32(bytes, at - lengthBytes)
        yield bytes.subarray(at, end)
        at = end + lengthBytes
      }
    }
    for (const page of pages) {
      this.memoryBytes -= page.length
      yield page
    }
  }

  close(): Promise<void> {
    return rm(this.directory, { recursive: true, force: true })
  }

  private async spill(): Promise<void> {
    // Like the archive, it is only for its owner.
    await mkdir(this.directory, { recursive: true, mode: 0o700 })
    const pending = [...this.partitions].filter(([, { pages }]) => pages.length > 0)
    await forEachConcurrentDrained(pending, writesInFlightMax, async ([partition, spooled]) => {
      const { files, pages } = spooled
      spooled.pages = []
      const bytes = Buffer.concat(pages.flatMap(page => [lengthOf(page), page]))
      if ((files.at(-1) ?? Infinity) >= this.limits.fileBytesMax) files.push(0)
      const n = files.length - 1
      files[n] = (files[n] as number) + bytes.length
      await appendFile(this.pathOf(partition, n), bytes)
    })
    this.memoryBytes = 0
  }

  private pathOf(partition: number, n: number): string {
    return join(this.directory, `${partition}-${n}`)
  }
}

function lengthOf(page: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(lengthBytes)
  putU32(bytes, 0, page.length)
  return bytes
}
