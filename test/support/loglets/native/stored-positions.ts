// Reads which entries a replica has from its files alone, without the log server's own record of its gaps.

import { fileHeaderBytes, recordType, saltOf } from '../../../../loglets/file/format.ts'
import { logletsRoot } from '../../../../loglets/file/log-dir.ts'
import { scanRecords } from '../../../../loglets/file/scan.ts'
import type { Disk } from '../../../../loglets/ports/ports.ts'

/** The positions of the loglet's intact entries on the disk of a log directory. It may include trimmed ones. */
export async function storedPositions(disk: Disk, id: string): Promise<Set<number>> {
  const positions = new Set<number>()
  for await (const { position } of storedEntries(disk, id)) positions.add(position)
  return positions
}

/** A `body` is valid until the next step. */
export async function* storedEntries(
  disk: Disk,
  id: string,
): AsyncGenerator<{ readonly position: number; readonly body: Uint8Array }> {
  const directory = `${logletsRoot}/${id}`
  for (const name of (await disk.exists(directory)) ? await disk.list(directory) : []) {
    if (!/\.(log|backfill)$/.test(name)) continue
    const file = await disk.open(`${directory}/${name}`)
    const salt = saltOf(id, Number.parseInt(name, 10))
    for await (const item of scanRecords(file, fileHeaderBytes, await file.size(), salt)) {
      if (item.kind === 'record' && item.isIntact && item.header.type === recordType.data)
        yield { position: item.header.position, body: item.body }
    }
    await file.close()
  }
}
