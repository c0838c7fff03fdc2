// `gaps.json`, next to a replica's files, records their gaps so that a restart need not read them again. It is only a
// cache: what it does not cover is read, such as the newest entries, or all files of a release that did not write it.

import type { FileLoglet, FileLogletLocation } from '../../file/file-loglet.ts'
import { readFile, replaceFile } from '../../metastore/atomic-file.ts'
import { isRanges, type Range, type Ranges } from '../../ranges.ts'

/** Bytes by file name. */
export type FileSizes = Readonly<Record<string, number>>

export interface GapIndex {
  /** It describes the segment files below this position. */
  readonly tail: number
  /** Positions that have yet to be read. */
  readonly unchecked: Ranges
  /** By the name of the backfill file; `log` stands for the segment files. */
  readonly gaps: Readonly<Record<string, Ranges>>
  readonly sizes: FileSizes
}

const format = 1
const fileName = 'gaps.json'
const dataFilePattern = /^(\d{16})(?:\.log|-(\d{16})\.backfill)$/

/** Undefined if there is none. Deletes one that is corrupt, or newer than the files, which end at `tail`. */
export async function loadGapIndex(
  { disk, directory }: FileLogletLocation,
  tail: number,
): Promise<GapIndex | undefined> {
  const bytes = await readFile(disk, `${directory}/${fileName}`)
  if (bytes === undefined) return undefined
  const index = decode(bytes)
  if (index !== undefined && index.tail <= tail) return index
  await disk.remove(`${directory}/${fileName}`)
  await disk.syncDir(directory)
  return undefined
}

export function saveGapIndex(
  { disk, directory }: FileLogletLocation,
  index: GapIndex,
): Promise<void> {
  const bytes = new TextEncoder().encode(JSON.stringify({ format, ...index }))
  return replaceFile(disk, directory, fileName, [bytes])
}

/** The sizes of the replica's files. Those in `known` are not measured again, except for the last segment file. */
export async function measureFiles(loglet: FileLoglet, known: FileSizes): Promise<FileSizes> {
  const { disk, directory } = loglet.location
  const growing = Object.keys(known).findLast(name => name.endsWith('.log'))
  const sizes: Record<string, number> = {}
  for (const name of (await disk.exists(directory)) ? await disk.list(directory) : []) {
    if (!dataFilePattern.test(name)) continue
    const size = known[name]
    if (size !== undefined && name !== growing) {
      sizes[name] = size
      continue
    }
    try {
      const file = await disk.open(`${directory}/${name}`)
      try {
        sizes[name] = loglet.usedBytes(name, await file.size())
      } finally {
        await file.close()
      }
    } catch (error) {
      // A trim may have deleted it since it was listed.
      if ((error as { code?: unknown }).code !== 'ENOENT') throw error
    }
  }
  return sizes
}

/** The positions that each file is for. The last segment file ends at `tail`, and may be empty. */
export function fileRanges(names: readonly string[], tail: number): ReadonlyMap<string, Range> {
  const ranges = new Map<string, Range>()
  let next = tail
  for (const name of names.toSorted().reverse()) {
    const [, from, to] = dataFilePattern.exec(name) ?? []
    ranges.set(name, [Number(from), Number(to ?? next)])
    if (to === undefined) next = Number(from)
  }
  return ranges
}

function decode(bytes: Uint8Array): GapIndex | undefined {
  try {
    const index = JSON.parse(new TextDecoder().decode(bytes)) as GapIndex & { format: number }
    const isValid =
      index.format === format &&
      Number.isSafeInteger(index.tail) &&
      [index.unchecked, index.gaps.log, ...Object.values(index.gaps)].every(isRanges) &&
      Object.keys(index.sizes).every(name => dataFilePattern.test(name))
    return isValid ? index : undefined
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return undefined
    throw error
  }
}
