// The trim point of a file loglet: one small file, replaced atomically. 0 u64 position, 8 u32 CRC-32 of [0, 8).

import { crc32 } from '../../wire/bytes/crc32.ts'
import { getU64, setU64 } from '../../wire/bytes/u64.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { replaceFile } from '../metastore/atomic-file.ts'
import type { Disk } from '../ports/ports.ts'

const name = 'trim'

/** Makes the trim point durable. */
export async function writeTrimPoint(
  disk: Disk,
  directory: string,
  position: number,
): Promise<void> {
  const bytes = new Uint8Array(12)
  const view = viewOf(bytes)
  setU64(view, 0, position)
  view.setUint32(8, crc32(bytes.subarray(0, 8)))
  await replaceFile(disk, directory, name, [bytes], '.tmp')
}

/** 0 if nothing was trimmed or the file is corrupt; in the latter case trimmed positions read as lost. */
export async function readTrimPoint(disk: Disk, directory: string): Promise<number> {
  const path = `${directory}/${name}`
  if (!(await disk.exists(path))) return 0
  const file = await disk.open(path)
  try {
    const bytes = await file.read(0, 12)
    if (bytes.length < 12) return 0
    const view = viewOf(bytes)
    if (view.getUint32(8) !== crc32(bytes.subarray(0, 8))) return 0
    return getU64(view, 0)
  } finally {
    await file.close()
  }
}
