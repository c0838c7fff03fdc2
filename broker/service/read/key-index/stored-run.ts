// A run in a file, in the machine's byte order. A lookup reads one page, or as many as its postings fill.
//
//   file    page* · fence* · footer
//   page    up to 204 postings, sorted by hash and offset
//   fence   u32 hash and u32 offset of the page's first posting · u32 CRC of the page
//   footer  an f64 for each of `footerFields` · f64 CRC of the footer

import type { ByteCache } from '../../../../loglets/cache/byte-cache.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import type { RecordLocation } from '../../../core/engine/read/record-reads.ts'
import type { HistoryStamp } from './history-stamp.ts'
import {
  collectPostings,
  type Lookup,
  postingBytes,
  postingWords,
  type Run,
  type RunSummary,
} from './run.ts'
import type { RunFiles } from './run-files.ts'

export interface RunStorage {
  readonly files: RunFiles
  /** Pages and fences. */
  readonly cache: ByteCache<string, Uint32Array>
}

interface Footer extends RunSummary, HistoryStamp {
  readonly format: number
  readonly fencesCrc: number
}

/** A file of another format is rebuilt, so a change needs no migration. */
const runFormat = 1
const footerFields = [
  'format',
  'fencesCrc',
  'from',
  'to',
  'base',
  'postings',
  'records',
  'unreadable',
  'partitions',
  'logId',
  'timeline',
  'timelineStart',
  'position',
  'recoveredAt',
  'skipped',
] as readonly (keyof Footer)[]
const footerBytes = (footerFields.length + 1) * Float64Array.BYTES_PER_ELEMENT
const pagePostings = 204
const pageWords = pagePostings * postingWords
const fenceWords = 3
const chunkPages = 32
/** The size of a sequential read or write. */
export const chunkWords = chunkPages * pageWords

export class StoredRun implements Run {
  readonly path: string
  readonly summary: Footer
  /** Set once a read has failed. The run must then be rebuilt. */
  error: Error | undefined
  private readonly storage: RunStorage
  private readonly pages: number

  private constructor(storage: RunStorage, path: string, footer: Footer) {
    this.storage = storage
    this.path = path
    this.summary = footer
    this.pages = Math.ceil(footer.postings / pagePostings)
  }

  /** Undefined if the file is missing, incomplete, corrupt or of another format. */
  static async open(storage: RunStorage, path: string): Promise<StoredRun | undefined> {
    const bytes = await storage.files
      .read(path, -footerBytes, footerBytes)
      .catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT' || error.code === 'EIO') return new Uint8Array()
        throw error
      })
    if (bytes.length < footerBytes) return undefined
    const values = new Float64Array(new Uint8Array(bytes).buffer)
    if (values.at(-1) !== crcOf(values.subarray(0, -1)) || values[0] !== runFormat) return undefined
    const footer = Object.fromEntries(footerFields.map((field, i) => [field, values[i]]))
    return new StoredRun(storage, path, footer as unknown as Footer)
  }

  /** Each chunk but the last MUST have `chunkWords`. `describe` is called after the last one. */
  static async write(
    storage: RunStorage,
    path: string,
    chunks: AsyncIterable<Uint32Array>,
    describe: () => RunSummary & HistoryStamp,
  ): Promise<StoredRun> {
    let footer!: Footer
    async function* encode(): AsyncGenerator<Uint8Array> {
      const fences: number[] = []
      for await (const chunk of chunks) {
        for (let at = 0; at < chunk.length; at += pageWords) {
          const page = chunk.subarray(at, at + pageWords)
          fences.push(page[0] as number, page[1] as number, crcOf(page))
        }
        yield bytesOf(chunk)
      }
      const packed = Uint32Array.from(fences)
      footer = { ...describe(), format: runFormat, fencesCrc: crcOf(packed) }
      const values = Float64Array.from(footerFields, field => footer[field])
      yield Buffer.concat([packed, values, Float64Array.of(crcOf(values))].map(bytesOf))
    }
    try {
      await storage.files.write(path, encode())
    } catch (error) {
      await storage.files.remove(path)
      throw error
    }
    return new StoredRun(storage, path, footer)
  }

  get bytes(): number {
    return this.summary.postings * postingBytes + 4 * fenceWords * this.pages + footerBytes
  }

  async find(lookup: Lookup): Promise<RecordLocation[]> {
    const { hash, from, to, limit, isBackward } = lookup
    const { base } = this.summary
    const fences = await this.readFences()
    const first = Math.max(0, countFencesBelow(fences, hash, from - base + 1) - 1)
    const count = countFencesBelow(fences, hash, to - base) - first
    const found: RecordLocation[] = []
    for (let i = 0; i < count && found.length < limit; i++) {
      const page = first + (isBackward ? count - 1 - i : i)
      const words = await this.cached(page, () => this.readPages(fences, page, 1))
      collectPostings(words, base, lookup, found)
    }
    return found
  }

  async *sorted(): AsyncGenerator<Uint32Array, void> {
    const fences = await this.readFences()
    for (let page = 0; page < this.pages; page += chunkPages)
      yield await this.readPages(fences, page, chunkPages)
  }

  private readFences(): Promise<Uint32Array> | Uint32Array {
    const { postings, fencesCrc } = this.summary
    return this.cached('fences', () =>
      this.read(
        postings * postingWords,
        this.pages * fenceWords,
        words => crcOf(words) === fencesCrc,
      ),
    )
  }

  private readPages(fences: Uint32Array, first: number, count: number): Promise<Uint32Array> {
    const length = Math.min(
      count * pageWords,
      this.summary.postings * postingWords - first * pageWords,
    )
    return this.read(first * pageWords, length, words => {
      for (let at = 0, page = first; at < length; at += pageWords, page++)
        if (crcOf(words.subarray(at, at + pageWords)) !== fences[page * fenceWords + 2])
          return false
      return true
    })
  }

  private cached(part: number | 'fences', read: () => Promise<Uint32Array>) {
    const { cache } = this.storage
    const key = `${this.path}/${part}`
    return (
      cache.get(key) ??
      read().then(words => {
        cache.set(key, words, words.byteLength + 512)
        return words
      })
    )
  }

  /** `at` and `length` are in words. */
  private async read(at: number, length: number, isIntact: (words: Uint32Array) => boolean) {
    try {
      const bytes = await this.storage.files.read(this.path, 4 * at, 4 * length)
      const words = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >> 2)
      if (words.length === length && isIntact(words)) return words
      throw new Error(`${this.path} is corrupt at byte ${4 * at}`)
    } catch (error) {
      this.error ??= error as Error
      throw error
    }
  }
}

/** The number of pages that start before this hash and relative offset. */
function countFencesBelow(fences: Uint32Array, hash: number, offset: number): number {
  let [low, high] = [0, fences.length / fenceWords]
  while (low < high) {
    const middle = (low + high) >>> 1
    const first = fences[middle * fenceWords] as number
    const isBelow =
      first === hash ? (fences[middle * fenceWords + 1] as number) < offset : first < hash
    if (isBelow) low = middle + 1
    else high = middle
  }
  return low
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength)
}

const crcOf = (view: ArrayBufferView): number => crc32(bytesOf(view))
