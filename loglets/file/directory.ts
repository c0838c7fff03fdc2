// The files in one loglet's directory: lists them, removes what a crash left behind, and checks that no newer file is
// missing.

import { LogletLostError } from '../contract.ts'
import type { Disk, DiskFile } from '../ports/ports.ts'
import {
  decodeFileHeader,
  decodeTrailer,
  fileHeaderBytes,
  isSortedHeader,
  trailerBytes,
} from './format.ts'
import { scanRecords } from './scan.ts'
import { SegmentFile } from './segment-file.ts'

/** The segment files of a loglet in position order; none when there is no directory. Changes nothing. */
export async function listSegments(
  disk: Disk,
  directory: string,
  id: string,
): Promise<SegmentFile[]> {
  if (!(await disk.exists(directory))) return []
  const segments: SegmentFile[] = []
  for (const name of await disk.list(directory)) {
    const match = /^(\d{16})\.log$/.exec(name)
    if (match !== null)
      segments.push(new SegmentFile(disk, `${directory}/${name}`, id, Number(match[1])))
  }
  return segments
}

/** Removes temporary files that a crash left behind. */
export async function removeTemporaryFiles(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.exists(directory))) return
  for (const name of await disk.list(directory))
    if (name.endsWith('.tmp')) await disk.remove(`${directory}/${name}`)
}

/**
 * Checks that the newest file matches its name and that no later file is missing. A corrupt header is harmless, because
 * the salt in the records identifies their file. @throws LogletLostError
 */
export async function checkNewest(id: string, last: SegmentFile): Promise<void> {
  const file = await last.file()
  const header = await file.read(0, fileHeaderBytes)
  if (decodeFileHeader(header, id) !== last.first && !(await hasRecords(file, last.salt)))
    throw new LogletLostError(
      `${last.path} has neither a readable header nor records: its content is lost`,
      'unknown',
    )
  if (isSortedHeader(header) || (await hasTrailer(file)))
    throw new LogletLostError(
      `${last.path} was followed by another file, which is missing`,
      'unknown',
    )
}

/**
 * Removes the newest file if an interrupted roll left it without a complete header. Such a file is empty: the header is
 * synced before anything is written after it, and the previous file gets its trailer only afterwards. Any other file
 * without a header is corrupt, and is kept.
 */
export async function removeIncompleteFile(
  disk: Disk,
  directory: string,
  id: string,
  segments: SegmentFile[],
): Promise<void> {
  const last = segments.at(-1)
  const previous = segments.at(-2)
  if (last === undefined || previous === undefined) return
  const file = await last.file()
  if (decodeFileHeader(await file.read(0, fileHeaderBytes), id) !== undefined) return
  if (await hasRecords(file, last.salt)) return
  if (await hasTrailer(await previous.file())) return
  segments.pop()
  await last.close()
  await disk.remove(last.path)
  await disk.syncDir(directory)
}

async function hasRecords(file: DiskFile, salt: number): Promise<boolean> {
  for await (const item of scanRecords(file, 0, await file.size(), salt))
    if (item.kind === 'record') return true
  return false
}

async function hasTrailer(file: DiskFile): Promise<boolean> {
  const size = await file.size()
  const bytes = await file.read(Math.max(0, size - trailerBytes), trailerBytes)
  return decodeTrailer(bytes) !== undefined
}
