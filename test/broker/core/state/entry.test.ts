// Corrupt or malicious entries are rejected with one error class, and never misread.

import { describe, expect, it } from 'vitest'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { EntryFormatError } from '../../../../broker/core/state/entry/command-format.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'

const batch = encodeBatch([{ value: 'v' }], { now: 1 })
const part = { topicId: 1, partition: 0, batch, header: readBatchHeader(batch) }
const commands: readonly Command[] = [
  { type: 'produce', ...part, expect: 3 },
  {
    type: 'publish',
    batches: [part, part],
    expect: [{ topicId: 1, partition: 0, offset: 2 }],
    maps: [[1, 3]],
  },
  { type: 'relocate', moves: [{ ...part, base: 1, lsn: 2, start: 40 }] },
  { type: 'deleteTopic', topicId: 1 },
]
const entry = encoded(commands)

function encoded(list: readonly Command[]): Uint8Array {
  const { buffers } = encodeEntry({ session: 1, sequence: 2, stamp: 3 }, list)
  return Uint8Array.from(Buffer.concat(buffers))
}

describe('an entry', () => {
  it('round-trips', () => {
    const read = parseEntry(entry).commands.map(({ command }) => command)
    expect(read).toEqual(commands)
  })

  it('is rejected if it is truncated anywhere', () => {
    for (let length = 0; length < entry.length; length++)
      expect(() => parseEntry(entry.subarray(0, length))).toThrow(EntryFormatError)
  })

  it('with any byte changed either parses or throws the same error class', () => {
    for (let at = 0; at < entry.length; at++)
      for (const change of [1, 0x80, 0xff]) {
        const corrupt = entry.slice()
        corrupt[at] = (corrupt[at] as number) ^ change
        try {
          parseEntry(corrupt)
        } catch (error) {
          expect(error).toBeInstanceOf(EntryFormatError)
        }
      }
  })

  it('takes its command type from the header, not from the map', () => {
    const bytes = encoded([{ type: 'deleteTopic', topicId: 1 }])
    const payload = packFrame({ type: 'stamp', topicId: 1 })
    const forged = new Uint8Array(40 + payload.length)
    forged.set(bytes.subarray(0, 40))
    forged.set(payload, 40)
    new DataView(forged.buffer).setUint32(36, payload.length)
    expect(parseEntry(forged).commands[0]?.command).toMatchObject({ type: 'deleteTopic' })
  })

  it('is rejected if a command overlaps the next one', () => {
    const bytes = encoded([commands[2] as Command, { type: 'deleteTopic', topicId: 1 }])
    // Claim one more move than the command holds.
    new DataView(bytes.buffer).setUint32(40, 2)
    expect(() => parseEntry(bytes)).toThrow(EntryFormatError)
  })
})
