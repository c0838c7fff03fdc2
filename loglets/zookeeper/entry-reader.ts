// Reads entries concurrently; an entry's node name follows from its position.
//
// Entry sizes are not known in advance, so the number of concurrent reads is based on a moving average of earlier
// sizes. At most `concurrentReadsMax` reads are in flight, each of at most 128 KiB.

import { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import {
  type GapKind,
  type LogItem,
  type Position,
  position,
  type Slice,
  type SliceResult,
} from '../contract.ts'
import { checkSlice, copySlices, positionOfSlice, readInParts, readSorted } from '../slices.ts'
import { type AppendId, appendIdOfEntry, decodeEntry, type StoredEntry } from './layout.ts'
import type { LogletStore } from './store.ts'

const concurrentReadsMax = 64
/** Weight of the newest entry in the moving average. */
const smoothingFactor = 1 / 8

type Gap = { readonly gap: GapKind }
type EntryNode = { readonly stored: StoredEntry; readonly data: Uint8Array }

export class EntryReader {
  private readonly store: LogletStore
  private readonly reads = new WeightedSemaphore(concurrentReadsMax)
  private expectedBytes = 4096

  constructor(store: LogletStore) {
    this.store = store
  }

  async readNext(from: Position, to: Position, maxBytes: number): Promise<readonly LogItem[]> {
    const items: LogItem[] = []
    let bytes = 0
    for (let at: number = from; at < to && (items.length === 0 || bytes < maxBytes); ) {
      if (at < this.store.trimmed) {
        const end = Math.min(this.store.trimmed, to)
        items.push({ kind: 'gap', gap: 'trimmed', from: position(at), to: position(end) })
        at = end
        continue
      }
      const fitting = Math.floor((maxBytes - bytes) / this.expectedBytes)
      const count = Math.min(Math.max(1, fitting), concurrentReadsMax, to - at)
      const found = await Promise.all(
        Array.from({ length: count }, (_, i) => this.readEntryNode(at + i)),
      )
      for (const each of found) {
        const length = 'gap' in each ? 0 : each.stored.length
        if (items.length > 0 && bytes + length > maxBytes) return items
        const whole = 'gap' in each ? each : await this.readWhole(at, each)
        if (whole instanceof Uint8Array) {
          items.push({ kind: 'entry', position: position(at), bytes: detach(whole) })
          this.expectedBytes += (length - this.expectedBytes) * smoothingFactor
          bytes += length
          // A trim overtook this read, so continue after the trim point.
        } else if (whole.gap === 'trimmed') break
        else items.push({ kind: 'gap', gap: whole.gap, from: position(at), to: position(at + 1) })
        at++
      }
    }
    return items
  }

  /** Reads each node once. */
  readSlices(slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    return readSorted(slices, positionOfSlice, sorted => {
      const runs: Slice[][] = []
      for (const slice of sorted) {
        const run = runs.at(-1)
        if (run?.[0]?.position === slice.position) run.push(slice)
        else runs.push([slice])
      }
      return readInParts(runs, concurrentReadsMax, async run => {
        const at = (run[0] as Slice).position
        const found: EntryNode | Gap =
          at < this.store.trimmed ? { gap: 'trimmed' } : await this.readEntryNode(at)
        return 'gap' in found ? run.map(() => found) : this.readEntrySlices(at, found, run)
      })
    })
  }

  /** Reads the node of an entry. */
  private async readEntryNode(at: number): Promise<EntryNode | Gap> {
    const data = await this.readNode(at, this.store.layout.entry(at))
    if (!(data instanceof Uint8Array)) return data
    const stored = decodeEntry(data)
    return stored === undefined ? { gap: 'lost' } : { stored, data }
  }

  private async readWhole(at: number, node: EntryNode): Promise<SliceResult> {
    const whole = { position: position(at), start: 0, length: node.stored.length }
    return node.stored.bytes ?? ((await this.readEntrySlices(at, node, [whole]))[0] as SliceResult)
  }

  /** Copies slices of one entry. Of a large entry, it fetches only the parts that they need. */
  private async readEntrySlices(
    at: number,
    { stored, data }: EntryNode,
    slices: readonly Slice[],
  ): Promise<readonly SliceResult[]> {
    for (const slice of slices) checkSlice(slice, stored.length)
    if (stored.bytes !== undefined) {
      const { bytes } = stored
      return copySlices(slices, ({ start, length }, target) => {
        target.set(bytes.subarray(start, start + length))
        return target
      })
    }
    const author = appendIdOfEntry(data) as AppendId
    const size = stored.partBytes
    const needed = new Set<number>()
    for (const { start, length } of slices)
      for (let i = Math.floor(start / size); i * size < start + length; i++) needed.add(i)
    const parts = new Map<number, Uint8Array | Gap>()
    await Promise.all(
      [...needed].map(async i =>
        parts.set(i, await this.readNode(at, this.store.layout.part(author, i))),
      ),
    )
    return copySlices(slices, ({ start, length }, target) => {
      const end = start + length
      for (let from = start - (start % size); from < end; from += size) {
        const part = parts.get(from / size) as Uint8Array | Gap
        if (!(part instanceof Uint8Array)) return part
        target.set(part.subarray(Math.max(0, start - from), end - from), Math.max(0, from - start))
      }
      // A slice cannot be verified here. The broker uses slices to read batches, which have their own CRC.
      const isChecked = stored.crc !== undefined && length === stored.length
      return isChecked && crc32(target) !== stored.crc ? { gap: 'lost' } : target
    })
  }

  /** Reads one node of the entry at position `at`. */
  private async readNode(at: number, path: string): Promise<Uint8Array | Gap> {
    for (;;) {
      const found = await this.reads.run(1, () =>
        this.store.request(zookeeper => zookeeper.get(path)),
      )
      if (found !== undefined) return found.data
      const gap = await this.store.classifyMissing(at, path)
      if (gap !== undefined) return { gap }
    }
  }
}

/** Copies a view that would pin a much larger buffer. */
function detach(bytes: Uint8Array): Uint8Array {
  return bytes.length * 2 < bytes.buffer.byteLength ? bytes.slice() : bytes
}
