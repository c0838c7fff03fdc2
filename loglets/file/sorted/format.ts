// The layout of a sorted file, which replaces a full segment file (../format.ts) and has the same entries. Each entry
// is split into pieces, and the pieces with the same key are stored together, as a run. All numbers are big-endian u32.
//
//   file      header | window … | directory page … | padding | index record | trailer
//   window    table record … | chunk …             as many entries as were sorted in memory at once
//
//   table record   the record header of an entry, and as its body: CRC-32 of the entry | (file offset, length) …
//   chunk          pieces of one key, in log order, each: position | its end in the entry | length | bytes
//   page           for each chunk, by key: key | position and end of its last piece | file offset | length | CRC-32
//   index record   the number of blocks | blocks | pages
//     block        consecutive table records: first position | file offset | length
//     page         first key | last key | file offset | length | CRC-32
//
// Positions are relative to the file's first. There are two independent ways to each byte: by position, through the
// table records, and by key, through the directory. A corrupt chunk or page thus only makes readers use the tables, and
// a corrupt table record loses one entry, as a corrupt record header does in a segment file. A scan finds the table
// records without the index.

/** A chunk is read and verified as a whole. A larger piece is a chunk of its own. */
export const chunkBytesMax = 16 << 10
export const pieceHeaderBytes = 12

/** The fields of a chunk in a directory page. */
export const chunkField = { key: 0, position: 1, end: 2, at: 3, length: 4, crc: 5 } as const
export const chunkFields = 6
export const pageChunksMax = 160

/** Consecutive table records, which are read together. */
export interface TableBlock {
  readonly position: number
  readonly at: number
  length: number
}

export interface DirectoryPage {
  readonly firstKey: number
  readonly lastKey: number
  readonly at: number
  readonly length: number
  readonly crc: number
}

export interface SortedIndex {
  readonly blocks: readonly TableBlock[]
  readonly pages: readonly DirectoryPage[]
}

const blockBytesMin = 8 << 10
const blockFields = 3
const pageFields = 5

/** Adds the table record of `length` bytes, including its header, at file offset `at`. */
export function addTable(blocks: TableBlock[], position: number, at: number, length: number): void {
  const last = blocks.at(-1)
  if (last !== undefined && last.at + last.length === at && last.length < blockBytesMin) {
    last.length += length
  } else blocks.push({ position, at, length })
}

export function encodeSortedIndex({ blocks, pages }: SortedIndex): Uint8Array {
  return encodeWords([
    blocks.length,
    ...blocks.flatMap(({ position, at, length }) => [position, at, length]),
    ...pages.flatMap(({ firstKey, lastKey, at, length, crc }) => [
      firstKey,
      lastKey,
      at,
      length,
      crc,
    ]),
  ])
}

export function decodeSortedIndex(bytes: Uint8Array): SortedIndex {
  const words = decodeWords(bytes)
  let next = 0
  const word = (): number => words[next++] as number
  const blocks = Array.from({ length: word() }, () => ({
    position: word(),
    at: word(),
    length: word(),
  }))
  const length = (words.length - 1 - blocks.length * blockFields) / pageFields
  const pages = Array.from({ length }, () => ({
    firstKey: word(),
    lastKey: word(),
    at: word(),
    length: word(),
    crc: word(),
  }))
  return { blocks, pages }
}

export function encodeWords(words: readonly number[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(4 * words.length))
  for (let i = 0; i < words.length; i++) view.setUint32(4 * i, words[i] as number)
  return new Uint8Array(view.buffer)
}

export function decodeWords({ buffer, byteOffset, length }: Uint8Array): Uint32Array {
  const view = new DataView(buffer, byteOffset, length)
  const words = new Uint32Array(length / 4)
  for (let i = 0; i < words.length; i++) words[i] = view.getUint32(4 * i)
  return words
}
