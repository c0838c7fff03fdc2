// Reads the copy of a JSON file, in which each line has a record's line number in the original, a tab, and the record.

import { closeSync, openSync, readSync } from 'node:fs'
import { noHeaders } from '../../../../wire/batches/batch-body.ts'
import type { ScannedRecord } from './records.ts'

const chunkBytes = 1 << 20
const [tab, newline, zero] = [0x09, 0x0a, 0x30]

/** A record's offset is its line number. */
export function* recordsOfFile(path: string): Generator<ScannedRecord[], void> {
  for (let position = 0, size = chunkBytes; ; ) {
    const buffer = Buffer.allocUnsafe(size)
    // A scan can be abandoned, so the file is not kept open.
    const file = openSync(path, 'r')
    const bytes = buffer.subarray(0, readSync(file, buffer, 0, size, position))
    closeSync(file)
    const records: ScannedRecord[] = []
    let from = 0
    for (let to = bytes.indexOf(newline); to >= 0; to = bytes.indexOf(newline, from)) {
      let offset = 0
      for (; bytes[from] !== tab; from++) offset = 10 * offset + (bytes[from] as number) - zero
      records.push({ key: null, value: bytes.subarray(from + 1, to), headers: noHeaders, offset })
      from = to + 1
    }
    if (from === 0 && bytes.length < size) return
    if (from === 0) size *= 2
    else yield records
    position += from
  }
}
