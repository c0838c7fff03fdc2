// The stored form of a lane is a sequence of varints, oldest decision first:
//
//   lane      1 · epoch − 1 · next · decision …
//   decision  Δsequence · count · length, then
//             if length is 0, an appended batch:  Δlsn · Δtimestamp · Δoffset
//             otherwise:                          the decision as JSON, in `length` bytes of UTF-8
//
// The epoch and the deltas are signed. The sequence and the offset are relative to where the previous request ended.
// The old form (old-formats/lane-map.ts) never starts with the byte 1.

import { VarintReader, VarintWriter } from '../../../../wire/bytes/varint-buffer.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import type { Decision } from '../commands.ts'
import { loadLaneMap } from '../old-formats/lane-map.ts'
import { rowBytes } from '../store/row-bytes.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import type { Lane } from './lane.ts'

const compactFormat = 1

const writer = new VarintWriter()
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** The result is allocated with {@link rowBytes}. */
export function packLane(lane: Lane): Uint8Array {
  writer.truncate()
  writer.unsigned(compactFormat)
  // A client can raise its epoch to 2^53, one past the safe integers.
  writer.signed(lane.epoch - 1)
  writer.unsigned(lane.next)
  const expected = { sequence: 0, lsn: 0, timestamp: 0, offset: 0 }
  for (let i = 0; i < lane.size; i++) {
    const count = lane.countAt(i)
    writer.signed(lane.sequenceAt(i) - expected.sequence)
    writer.unsigned(count)
    expected.sequence = lane.sequenceAt(i) + count
    const appended = lane.appendedAt(i)
    if (appended === undefined) {
      const json = encoder.encode(JSON.stringify(lane.decisionAt(i)))
      writer.unsigned(json.length)
      writer.raw(json)
      continue
    }
    writer.unsigned(0)
    writer.signed(appended.lsn - expected.lsn)
    writer.signed(appended.timestamp - expected.timestamp)
    writer.signed(appended.offset - expected.offset)
    expected.lsn = appended.lsn
    expected.timestamp = appended.timestamp
    expected.offset = appended.offset + count
  }
  const row = rowBytes(writer.length)
  row.set(writer.bytes)
  return row
}

/** Fills an empty lane from either form. The old one may be packed or already unpacked. */
export function loadLane(lane: Lane, stored: Uint8Array | Frame): void {
  if (!(stored instanceof Uint8Array)) loadLaneMap(lane, stored)
  else if (stored[0] === compactFormat) loadCompact(lane, new VarintReader(stored, 1))
  else loadLaneMap(lane, unpackTrusted(stored))
}

function loadCompact(lane: Lane, reader: VarintReader): void {
  lane.epoch = reader.signed() + 1
  lane.next = reader.unsigned()
  let sequence = 0
  let lsn = 0
  let timestamp = 0
  let offset = 0
  while (!reader.isDone) {
    sequence += reader.signed()
    const count = reader.unsigned()
    const length = reader.unsigned()
    if (length > 0)
      lane.record(sequence, count, JSON.parse(decoder.decode(reader.raw(length))) as Decision)
    else {
      lsn += reader.signed()
      timestamp += reader.signed()
      offset += reader.signed()
      lane.recordAppended(sequence, count, lsn, timestamp, offset)
      offset += count
    }
    sequence += count
  }
}
