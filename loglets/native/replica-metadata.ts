// What a log server records about a replica, in `<root>/<id>/replica.json` of its data directory.
//
// It stays there even if the segment files are in another log directory. A server that lost that disk therefore still
// knows which replicas it had, and never mistakes one of them for a replica that it has yet to create.

import { dataDirId, logletsRoot } from '../file/log-dir.ts'
import { readFile, replaceFile } from '../metastore/atomic-file.ts'
import type { Disk } from '../ports/ports.ts'
import { NativeError, nativeErrors } from './messages.ts'

export interface ReplicaMetadata {
  readonly placement?: string
  readonly options?: Readonly<Record<string, string>>
  /** The id of the log directory with the segment files; absent if they are next to the metadata. */
  readonly dir?: string
  readonly removed?: boolean
  /**
   * A power failure may have destroyed acked entries of this replica. Recorded before the replica is opened, since
   * recovery removes the evidence.
   */
  readonly cut?: boolean
  /** See `ReplicaState.end`. */
  readonly end?: number
  /** The newest chain version for which it was backfilled. Only a later chain can show that it is unused. */
  readonly version?: number
  /** The id of the log directory that it is being copied to. */
  readonly nextDir?: string
  /** A backfill has completed it, so its files in other log directories may be deleted. */
  readonly complete?: boolean
}

const format = 1
export const metadataFileName = 'replica.json'

/** Undefined if the replica was never created. */
export async function readMetadata(
  disk: Disk,
  directory: string,
): Promise<ReplicaMetadata | undefined> {
  const bytes = await readFile(disk, `${directory}/${metadataFileName}`)
  if (bytes === undefined) return undefined
  const { format: found, ...metadata } = JSON.parse(
    new TextDecoder().decode(bytes),
  ) as ReplicaMetadata & { format: number }
  if (found !== format)
    throw new NativeError(
      nativeErrors.unknownLoglet,
      `${directory}/${metadataFileName} has format ${found}, this version reads ${format}`,
    )
  return metadata
}

/** Atomic and durable. The directory must exist. */
export function writeMetadata(
  disk: Disk,
  directory: string,
  metadata: ReplicaMetadata,
): Promise<void> {
  const bytes = new TextEncoder().encode(JSON.stringify({ format, ...metadata }))
  return replaceFile(disk, directory, metadataFileName, [bytes])
}

/** The id of the log directory of each replica, by loglet id. */
export async function readReplicaDirs(disk: Disk): Promise<Map<string, string>> {
  const dirs = new Map<string, string>()
  if (!(await disk.exists(logletsRoot))) return dirs
  for (const id of await disk.list(logletsRoot)) {
    // Unreadable metadata affects only its own replica, whose requests fail with that error.
    const metadata = await readMetadata(disk, `${logletsRoot}/${id}`).catch(() => undefined)
    if (metadata?.placement !== undefined) dirs.set(id, metadata.dir ?? dataDirId)
  }
  return dirs
}
