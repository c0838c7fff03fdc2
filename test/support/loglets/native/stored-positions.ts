// Reads which entries a replica has from its files alone, without the log server's own record of its gaps.

import { fileHeaderBytes, recordType, saltOf } from '../../../../loglets/file/format.ts'
import { logletsRoot } from '../../../../loglets/file/log-dir.ts'
import { scanRecords } from '../../../../loglets/file/scan.ts'
import type { Disk, DiskFile } from '../../../../loglets/ports/ports.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'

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
      if (item.kind === 'bad' || !item.isIntact) continue
      const { position, type } = item.header
      const sorted = type === recordType.table ? await reassemble(file, item.body) : undefined
      const body = type === recordType.data ? item.body : sorted
      if (body !== undefined) yield { position, body }
    }
    await file.close()
  }
}

/** The entry of a sorted file, read without the product's reader; undefined if it is corrupt. */
async function reassemble(file: DiskFile, body: Uint8Array): Promise<Uint8Array | undefined> {
  const table = Buffer.from(body)
  const pieces: Uint8Array[] = []
  for (let at = 4; at < table.length; at += 8)
    pieces.push(await file.read(table.readUInt32BE(at), table.readUInt32BE(at + 4)))
  const entry = Buffer.concat(pieces)
  return crc32(entry) === table.readUInt32BE(0) ? entry : undefined
}
