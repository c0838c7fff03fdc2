// Lists the files of a directory that is changing. Files that a broker removes during the listing are skipped.

import type { Stats } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'

export interface FoundFile {
  readonly name: string
  readonly stats: Stats
}

export async function filesBelow(folder: string): Promise<readonly FoundFile[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => [])
  const found = await Promise.all(
    entries.map(async (entry): Promise<readonly FoundFile[]> => {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) return filesBelow(path)
      const stats = await stat(path).catch(() => undefined)
      return stats?.isFile() === true ? [{ name: entry.name, stats }] : []
    }),
  )
  return found.flat()
}
