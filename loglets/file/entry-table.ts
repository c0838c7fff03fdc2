// The file offset and length of each entry of one segment file, as far as they are known, so that a slice is one read
// of its own size. The table exists only in memory. The writer and recovery fill it; for older files, reads fill it
// from record headers. An entry takes 12 bytes, and open-files.ts bounds the total.

const pageEntries = 256
const pageBytes = pageEntries * (Float64Array.BYTES_PER_ELEMENT + Uint32Array.BYTES_PER_ELEMENT)

export interface EntryExtent {
  /** File offset of the record header. */
  readonly at: number
  /** Length of the entry, without the header. */
  readonly length: number
}

interface Page {
  /** 0 for an unknown entry; the file header is at that offset. */
  readonly offsets: Float64Array
  readonly lengths: Uint32Array
}

export class EntryTable {
  /** Paged, because positions can jump and reads can start anywhere. */
  private readonly pages = new Map<number, Page>()

  /** Memory in use. */
  get bytes(): number {
    return this.pages.size * pageBytes
  }

  get(position: number): EntryExtent | undefined {
    const page = this.pages.get(Math.floor(position / pageEntries))
    const slot = position % pageEntries
    const at = page?.offsets[slot]
    return at ? { at, length: page.lengths[slot] as number } : undefined
  }

  /** The first record of a position wins; a later one is a stray copy. */
  add(position: number, at: number, length: number): void {
    const key = Math.floor(position / pageEntries)
    let page = this.pages.get(key)
    if (page === undefined) {
      page = { offsets: new Float64Array(pageEntries), lengths: new Uint32Array(pageEntries) }
      this.pages.set(key, page)
    }
    const slot = position % pageEntries
    if (page.offsets[slot] !== 0) return
    page.offsets[slot] = at
    page.lengths[slot] = length
  }
}
