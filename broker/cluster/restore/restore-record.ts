// Records in the data directory that it was restored, so that a restart without `--assume-loss` does not forget it.
//
//   metastore/restore.json   {"copyId", "id", "index", "counts"}

import { readFile, replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import type { Disk, Random } from '../../../loglets/ports/ports.ts'

export interface RestoreOptions {
  /** The setting of this name. It also says that this directory may have been rolled back in place. */
  readonly assumeLoss?: boolean | undefined
  /** The setting of this name. */
  readonly acceptLoss?: string | undefined
  /** Identifies the directory if it is a copy. */
  readonly copyId?: string | undefined
  /** Whether a broker has run on this copy. Releases up to 0.23.0 record that only in the state. */
  readonly hasRunOnCopy?: boolean | undefined
  /** Without a broker's state, only a record shows that a copy is of this release, so such a node always keeps one. */
  readonly isLogServer?: boolean | undefined
}

export interface RestoreRecord {
  readonly copyId?: string | undefined
  /** See `NodeRecovery`. */
  readonly id: string
  /** See `NodeRecovery`; absent until the node has recovered its vote, and -1 if it had nothing to recover. */
  readonly index?: number
  /** Set once the replicas up to `index` count again. */
  readonly counts?: boolean
}

const dir = 'metastore'
const fileName = 'restore.json'

/** Begins a record if this start is the first after a restore. Without `hasLog`, the node had nothing to forget. */
export async function openRestoreRecord(
  { disk, random }: { readonly disk: Disk; readonly random: Random },
  { assumeLoss = false, copyId, isLogServer = false, hasRunOnCopy = isLogServer }: RestoreOptions,
  hasLog: boolean,
): Promise<RestoreRecord | undefined> {
  const bytes = await readFile(disk, `${dir}/${fileName}`)
  const stored = bytes && parseRecord(bytes)
  const isCorrupt = bytes !== undefined && stored === undefined
  const isNewCopy = copyId !== undefined && copyId !== stored?.copyId
  const isMissing = isLogServer && bytes === undefined
  if (!assumeLoss && !isNewCopy && !isCorrupt && !isMissing) return stored
  const isIntact = !hasLog || (!assumeLoss && bytes === undefined && hasRunOnCopy)
  const record = { copyId, id: random.hex(8), ...(isIntact && { index: -1, counts: true }) }
  await writeRestoreRecord(disk, record).catch((error: NodeJS.ErrnoException) => {
    // A node must start on a full disk. Its next start comes to the same result.
    if (!isIntact || error.code !== 'ENOSPC') throw error
  })
  return record
}

export function writeRestoreRecord(disk: Disk, record: RestoreRecord): Promise<void> {
  return replaceFile(disk, dir, fileName, [new TextEncoder().encode(JSON.stringify(record))])
}

/** Undefined if it is corrupt. The node then recovers again. */
function parseRecord(bytes: Uint8Array): RestoreRecord | undefined {
  try {
    const record = JSON.parse(new TextDecoder().decode(bytes)) as RestoreRecord | null
    const isValid = typeof record?.id === 'string' && Number.isInteger(record.index ?? 0)
    return isValid ? record : undefined
  } catch (error) {
    if (error instanceof SyntaxError) return undefined
    throw error
  }
}
