// The compacted tombstones of a log server (replica-store.ts), in `removed-replicas.json` of its data directory.
//
// A loglet's id starts with its segment's index, and indexes are never reused. One number therefore replaces the
// tombstones of all segments that a trim has dropped from the chain. Only the others are listed.

import { crc32c } from '../../wire/bytes/crc32c.ts'
import { readFile, replaceFile } from '../metastore/atomic-file.ts'
import type { Disk } from '../ports/ports.ts'
import { segmentIndexOf } from '../registry.ts'

/** A replica's own metadata takes precedence: it may not be deleted yet, or a backfill may have created it again. */
export interface RemovedReplicas {
  /** No loglet of an earlier segment will be in the chain again. */
  readonly firstIndex: number
  readonly ids: ReadonlySet<string>
  /** The file was unusable, so it counts as empty. */
  readonly isCorrupt?: boolean
}

export const removedFileName = 'removed-replicas.json'
const format = 1
const none: RemovedReplicas = { firstIndex: 0, ids: new Set() }

export function isRemoved({ firstIndex, ids }: RemovedReplicas, id: string): boolean {
  return segmentIndexOf(id) < firstIndex || ids.has(id)
}

export async function readRemoved(disk: Disk): Promise<RemovedReplicas> {
  const bytes = await readFile(disk, `./${removedFileName}`)
  if (bytes === undefined) return none
  try {
    const { crc, ...content } = { ...JSON.parse(Buffer.from(bytes).toString()) } as RemovedFile
    if (crc === checksum(content))
      return { firstIndex: content.firstIndex, ids: new Set(content.ids) }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  return { ...none, isCorrupt: true }
}

/** Atomic and durable. Returns what it has written, which omits the ids that `firstIndex` covers. */
export async function writeRemoved(
  disk: Disk,
  firstIndex: number,
  removed: readonly string[],
): Promise<RemovedReplicas> {
  const ids = new Set(removed.filter(id => !isRemoved({ ...none, firstIndex }, id)))
  const content = { format, firstIndex, ids: [...ids] }
  const file: RemovedFile = { ...content, crc: checksum(content) }
  await replaceFile(disk, '.', removedFileName, [Buffer.from(JSON.stringify(file))])
  return { firstIndex, ids }
}

interface RemovedFile {
  readonly format: number
  readonly firstIndex: number
  readonly ids: readonly string[]
  /** A corrupt `firstIndex` could reject all new replicas. */
  readonly crc: number
}

function checksum(content: Omit<RemovedFile, 'crc'>): number {
  return crc32c(Buffer.from(JSON.stringify(content)))
}
