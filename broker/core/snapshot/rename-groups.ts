// Renames groups in the pages of a snapshot.

import type { ChunkType } from './format.ts'
import {
  groupConfigRow,
  packPage,
  parseGroupConfigs,
  parseShareGroups,
  shareGroupRow,
} from './rows.ts'

/** The page may be of any type. */
export function renameGroups(
  type: ChunkType,
  page: Uint8Array,
  names: ReadonlyMap<string, string>,
): Uint8Array {
  if (names.size === 0) return page
  const rename = (group: string): string => names.get(group) ?? group
  if (type === 'shares') {
    return packPage(
      parseShareGroups(page).map(row => shareGroupRow({ ...row, group: rename(row.group) })),
    )
  }
  if (type !== 'groupConfigs') return page
  return packPage(
    parseGroupConfigs(page).map(([group, config]) => groupConfigRow([rename(group), config])),
  )
}
